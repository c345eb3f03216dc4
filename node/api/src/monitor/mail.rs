//! Sends a message as an e-mail, with curl. The address has a password, so curl gets it through a pipe.

use std::process::Stdio;

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use hyper::Uri;
use percent_encoding::percent_decode_str;
use shoal_host::{http_client::BoxError, wall_time};
use tokio::{io::AsyncWriteExt, process::Command};

/// The input has the options, and the variable has the mail.
const CURL: &str = r#"exec 3<&0; printf %s "$LETTER" | curl --disable --silent --show-error --max-time 30 --config /dev/fd/3 --upload-file -"#;
/// A shell's exit status if a program is missing.
const MISSING: i32 = 127;
const SUBJECT_CHARS_MAX: usize = 60;
/// So many bytes make a line of 76 characters.
const LINE_BYTES: usize = 57;

/// The values of a parameter. A `+` is part of the mailbox.
fn mailboxes(uri: &Uri, prefix: &str) -> Result<Vec<String>, BoxError> {
    let values = uri
        .query()
        .unwrap_or_default()
        .split('&')
        .filter_map(|one| one.strip_prefix(prefix));
    let read = |value| {
        let mailbox = percent_decode_str(value).decode_utf8_lossy();
        match mailbox.contains('@')
            && mailbox
                .chars()
                .all(|one| one.is_ascii_graphic() && !r#"<>",\"#.contains(one))
        {
            true => Ok(mailbox.into_owned()),
            false => Err(format!("write a mailbox such as {prefix}you@example.org").into()),
        }
    };
    values.flat_map(|list| list.split(',')).map(read).collect()
}

fn options(uri: &Uri, from: &str, to: &[String]) -> String {
    let (scheme, authority) = (
        uri.scheme_str().unwrap_or_default(),
        uri.authority().map_or("", |one| one.as_str()),
    );
    // The user is often a mailbox. No password goes out without TLS.
    let (server, tls) = match authority.rsplit_once('@') {
        Some((login, host)) => (
            format!("{}@{host}", login.replace('@', "%40")),
            "ssl-reqd\n",
        ),
        None => (authority.to_owned(), ""),
    };
    let recipients = String::from_iter(to.iter().map(|one| format!("mail-rcpt \"{one}\"\n")));
    format!("globoff\nurl \"{scheme}://{server}\"\n{tls}mail-from \"{from}\"\n{recipients}")
}

fn letter(from: &str, to: &[String], text: &str) -> Result<String, BoxError> {
    let now = wall_time::now();
    let first = text
        .lines()
        .next()
        .unwrap_or_default()
        .chars()
        .take(SUBJECT_CHARS_MAX);
    let subject =
        String::from_iter(first.map(|one| if one.is_ascii_graphic() { one } else { ' ' }));
    let date = jiff::Timestamp::from_second(now.as_secs().cast_signed())?
        .strftime("%a, %d %b %Y %H:%M:%S +0000");
    let head = [
        format!("From: Shoal <{from}>"),
        format!("To: {}", to.join(", ")),
        format!("Subject: Shoal: {subject}"),
        format!("Date: {date}"),
        format!("Message-ID: <{}.{from}>", now.as_nanos()),
        "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n".to_owned(),
    ];
    let text = text.replace('\n', "\r\n");
    let body = text
        .as_bytes()
        .chunks(LINE_BYTES)
        .map(|line| BASE64.encode(line));
    Ok(head
        .into_iter()
        .chain(body)
        .map(|line| line + "\r\n")
        .collect())
}

pub(super) async fn send(uri: &Uri, text: &str) -> Result<(), BoxError> {
    let (senders, to) = (mailboxes(uri, "from=")?, mailboxes(uri, "to=")?);
    let from = senders
        .first()
        .or(to.first())
        .ok_or("the address names no mailbox")?;
    let mut curl = Command::new("sh")
        .args(["-c", CURL])
        .env("LETTER", letter(from, &to, text)?)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut input) = curl.stdin.take() {
        // If curl ends early, its status says why.
        let _ = input.write_all(options(uri, from, &to).as_bytes()).await;
    }
    let output = curl.wait_with_output().await?;
    match output.status.code() {
        Some(0) => Ok(()),
        Some(MISSING) => Err("e-mail needs curl on each machine: sudo apt install curl".into()),
        _ => Err(String::from_utf8_lossy(&output.stderr)
            .lines()
            .next()
            .unwrap_or("curl has failed")
            .into()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// Sends a mail to a server without TLS. Returns whether that has worked, and what the server has got.
    async fn exchange(login: &str, text: &str) -> (bool, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!(
            "smtp://{login}{}?to=a+b@example.org,c@example.org",
            listener.local_addr().unwrap()
        );
        let serving = async {
            let (input, mut output) = listener.accept().await.unwrap().0.into_split();
            let (mut lines, mut got, mut answer) = (
                BufReader::new(input).lines(),
                String::new(),
                "220 ready\r\n",
            );
            while output.write_all(answer.as_bytes()).await.is_ok()
                && let Ok(Some(line)) = lines.next_line().await
            {
                got += &format!("{line}\n");
                answer = match line.split(' ').next() {
                    Some("EHLO") => "250-hello\r\n250 AUTH PLAIN\r\n",
                    Some("DATA") => "354 go on\r\n",
                    Some("MAIL" | "RCPT" | "AUTH" | "QUIT" | ".") => "250 done\r\n",
                    _ => "",
                };
            }
            got
        };
        let (uri, limit) = (uri.parse().unwrap(), std::time::Duration::from_secs(60));
        let (sent, got) = tokio::join!(send(&uri, text), tokio::time::timeout(limit, serving));
        (sent.is_ok(), got.unwrap())
    }

    #[tokio::test]
    async fn each_mailbox_gets_the_text_as_text() {
        let (is_sent, got) = exchange("", "pi is down\rBcc: x\n.\nü").await;
        let body = BASE64.encode("pi is down\rBcc: x\r\n.\r\nü");
        for part in [
            "RCPT TO:<a+b@example.org>\nRCPT TO:<c@example.org>\n",
            "\nSubject: Shoal: pi is down Bcc: x\n",
            &format!("\n\n{body}\n.\n"),
        ] {
            assert!(is_sent && got.contains(part), "{got}");
        }
        assert!(mailboxes(&"smtp://nas?to=a@b%0Aurl".parse().unwrap(), "to=").is_err());
    }

    #[tokio::test]
    async fn no_password_is_sent_without_tls() {
        let (is_sent, got) = exchange("me@example.org:secret@", "x").await;
        assert!(
            !is_sent && got.contains("EHLO") && !got.contains("AUTH"),
            "{got}"
        );
    }
}
