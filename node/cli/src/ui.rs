//! `shoal ui`: prints a link to the page, and serves the page unless the agent does.

use std::{net::IpAddr, time::Duration};

use shoal_api_types::objects::Info;
use shoal_client::{
    error::CliError,
    page::{Page, SignInLink},
};
use shoal_options::page_args::PageArgs;
use tokio::{
    net::TcpStream,
    signal::unix::{SignalKind, signal},
    sync::mpsc,
    time::timeout,
};

use super::session::Session;

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: PageArgs) -> Result<(), CliError> {
    let info: Info = session.client.get("/info").await?;
    let machine = Some(info.swarm.node_addr.as_str())
        .filter(|address| !address.is_empty())
        .unwrap_or("localhost");
    if args.http.is_none() && args.http_name.is_empty() && args.http_cert.is_none() {
        match session
            .client
            .try_post("/shoal/v1/page/links", None)
            .await?
        {
            Ok(answer) => {
                let link: SignInLink = answer.read().unwrap_or_default();
                let floating = answer.body["FloatingAddress"]
                    .as_str()
                    .filter(|_| link.host.is_empty());
                if let Some(address) = floating {
                    if answers(address, link.port).await {
                        return print(session, &link, address);
                    }
                    session.out.note(&format!("The page does not answer at {address}. For that, each manager needs SHOAL_HTTP"))?;
                }
                return print(session, &link, machine);
            }
            // A viewer may not sign in to the agent's page, which acts as the machine.
            Err(refusal) if !matches!(refusal.status, 403 | 404) => return Err(refusal.into()),
            Err(_) => {}
        }
    }
    shoal_host::descriptors::raise();
    let page =
        Page::start(&args, session.client.address().clone(), None).map_err(CliError::Failed)?;
    print(session, &page.new_link(), machine)?;
    session
        .out
        .note("Press Enter for another link. Ctrl-C ends the page.")?;
    // A thread of Tokio that waits for input would keep the process from ending.
    let (lines, mut entered) = mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|_| lines.blocking_send(()))
    });
    let (mut ended, mut hung_up) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::hangup())?,
    );
    loop {
        tokio::select! {
            _ = tokio::signal::ctrl_c() => break,
            _ = ended.recv() => break,
            _ = hung_up.recv() => break,
            Some(()) = entered.recv() => print(session, &page.new_link(), machine)?,
        }
    }
    page.end_terminals().await;
    Ok(())
}

/// The machine that holds a floating address may serve no page.
async fn answers(address: &str, port: u16) -> bool {
    let connecting = timeout(Duration::from_secs(2), TcpStream::connect((address, port)));
    matches!(connecting.await, Ok(Ok(_)))
}

fn print(session: &mut Session, link: &SignInLink, machine: &str) -> Result<(), CliError> {
    let SignInLink {
        code,
        host,
        port,
        is_https,
        fingerprint,
    } = link;
    let host = if host.is_empty() { machine } else { host };
    let is_local = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let host = if host.contains(':') {
        format!("[{host}]")
    } else {
        host.to_owned()
    };
    session
        .out
        .note("Open this link in a browser. It works once, within 10 minutes:")?;
    session.out.line(&format!(
        "{}://{host}:{port}/#sign-in={code}",
        if *is_https { "https" } else { "http" }
    ))?;
    if let Some(fingerprint) = fingerprint {
        session.out.note(&format!("The browser warns, because the certificate is self-signed. Its SHA-256 fingerprint must be\n{fingerprint}"))?;
    }
    if is_local {
        session.out.note(&format!("Only this machine can open the link. For another computer, first run this on that computer: ssh -L {port}:{host}:{port} {machine}"))?;
    }
    session.out.flush()
}
