//! `shoal notify`: the addresses that get the alarms of the cluster. Each is a secret, because it lets anybody send messages.

use clap::Subcommand;
use serde_json::json;
use shoal_api_types::{apps::NOTIFY_LABEL, objects::File};
use shoal_client::{
    error::{CliError, each},
    query::{Filters, Target},
};
use shoal_options::recipient::{Recipient, Service};
use shoal_scheduler::spec::FileSpec;

use crate::{
    file,
    format::{
        rows::{Layout, ListArgs, row},
        words::harmless,
    },
    session::Session,
};

const PREFIX: &str = "notify-";
const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Host}}",
    headers: &[("ID", "ID"), ("Host", "HOST")],
    quiet: "ID",
};

/// Subcommands of `notify`.
#[derive(Subcommand, Debug)]
pub(crate) enum NotifyCommand {
    /// Send a test message to an address, and from now on all alarms
    Add {
        /// An address of ntfy, Gotify, Telegram, Slack, Discord, a mail server or a webhook, such as `https://ntfy.sh/TOPIC`, or - for stdin
        url: String,
    },
    /// List the addresses, by their hosts
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Remove an address
    #[command(visible_alias = "remove")]
    Rm {
        /// Its id, its host, or the address itself
        id: String,
    },
    /// Send a test message to all addresses
    Test,
}

pub(crate) async fn run(session: &mut Session, command: NotifyCommand) -> Result<(), CliError> {
    let all: Vec<File> = session
        .client
        .get(Target::new("/secrets").filtered(&Filters::default().and("label", NOTIFY_LABEL)))
        .await?;
    let host = |one: &File| {
        one.spec
            .labels
            .get(NOTIFY_LABEL)
            .cloned()
            .unwrap_or_default()
    };
    let name_of = |recipient: &Recipient| format!("{PREFIX}{:08x}", recipient.digest());
    match command {
        NotifyCommand::Add { mut url } => {
            // Every user of a machine can read the arguments of its processes.
            if url == "-" {
                url = String::from_utf8_lossy(&file::read("-".as_ref())?)
                    .trim()
                    .to_owned();
            }
            let recipient: Recipient = url.parse().map_err(CliError::Usage)?;
            test(session, Some(&url))
                .await
                .map_err(|error| CliError::failed(format!("{error}\nThe address was not added")))?;
            if all.iter().all(|one| one.spec.name != name_of(&recipient)) {
                let labels = [
                    (NOTIFY_LABEL.to_owned(), format!("{recipient:?}")),
                    (FileSpec::MANAGERS_LABEL.to_owned(), "true".to_owned()),
                ];
                let spec = file::spec(&name_of(&recipient), labels, None, url.as_bytes());
                let written = session.client.post("/secrets/create", Some(&spec)).await?;
                session.warn(&written)?;
            }
            let promise = match recipient.service() {
                Service::Heartbeat => {
                    "It is called twice a minute from now on, while there is no alarm"
                }
                _ => "The alarms of all machines go there from now on",
            };
            session
                .out
                .line(&format!("{promise}. Its id is {:08x}", recipient.digest()))
        }
        NotifyCommand::Ls(list) => {
            let rows = all.iter().map(|one| {
                row([
                    ("ID", one.spec.name.replacen(PREFIX, "", 1)),
                    ("Host", host(one)),
                ])
            });
            list.print(&mut session.out, &LAYOUT, rows.collect())
        }
        NotifyCommand::Rm { id } => {
            let name = id
                .parse()
                .map_or(format!("{PREFIX}{id}"), |recipient| name_of(&recipient));
            match Vec::from_iter(
                all.iter()
                    .filter(|one| one.spec.name == name || host(one) == id),
            )[..]
            {
                [one] => session
                    .client
                    .delete(Target::new("/secrets").segment(&one.id))
                    .await
                    .and_then(|written| session.warn(&written)),
                _ => Err(CliError::failed(
                    "name one address by its id: see shoal notify ls",
                )),
            }
        }
        NotifyCommand::Test => test(session, None).await,
    }
}

async fn test(session: &mut Session, url: Option<&str>) -> Result<(), CliError> {
    let results: Vec<(String, Option<String>)> = session
        .client
        .post("/shoal/v1/notifications/test", Some(&json!(url)))
        .await?
        .read()?;
    if results.is_empty() {
        return Err(CliError::failed(
            "this machine has no address of the cluster. To add one, type on a manager: shoal notify add URL",
        ));
    }
    each(&results, async |(host, error)| match error {
        Some(error) => Err(CliError::failed(harmless(&format!(
            "can't send a message to {host}: {error}"
        )))),
        None => session
            .out
            .line(&harmless(&format!("Sent a test message to {host}"))),
    })
    .await
}
