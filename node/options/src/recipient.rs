//! The address of `--notify`.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

use std::{fmt, str::FromStr};

use hyper::Uri;

/// What takes the messages at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Service {
    Webhook,
    Ntfy,
    Slack,
    Discord,
    Gotify,
    Telegram,
    Mail,
    /// It gets no messages, but regular calls while there is no alarm.
    Heartbeat,
}

/// The predecessor of [`Service`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Webhook,
    Ntfy,
    Slack,
    Discord,
}

/// Where messages go. The address is a secret, so only its host is ever printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Recipient {
    uri: Uri,
    service: Service,
}

fn is_mail(uri: &Uri) -> bool {
    matches!(uri.scheme_str(), Some("smtp" | "smtps"))
}

/// Escapes the signs that would end a password early, unless the text before them can be a host with its port.
fn with_escaped_password(address: &str) -> String {
    let parts = address.split_once("://").and_then(|(scheme, rest)| {
        let (login, rest) = rest.split_once('@')?;
        let (start, _) = login.split_once(['#', '/', '?'])?;
        let (_, port) = start.split_once(':').filter(|_| !start.starts_with('['))?;
        // No server gets a fragment, so nobody writes one.
        let is_login = port.parse::<u16>().is_err() || !login.contains(['/', '?']);
        is_login.then_some((scheme, login, rest))
    });
    let Some((scheme, login, rest)) = parts else {
        return address.to_owned();
    };
    let login = login.replace('#', "%23").replace('/', "%2F");
    format!("{scheme}://{}@{rest}", login.replace('?', "%3F"))
}

impl FromStr for Recipient {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let forms = [
            ("gotify+", Service::Gotify),
            ("telegram+", Service::Telegram),
            ("ntfy+", Service::Ntfy),
            ("slack+", Service::Slack),
            ("discord+", Service::Discord),
            ("webhook+", Service::Webhook),
            ("heartbeat+", Service::Heartbeat),
        ];
        let named = forms
            .into_iter()
            .find_map(|(prefix, form)| Some((text.strip_prefix(prefix)?, form)));
        let uri = with_escaped_password(named.map_or(text, |(rest, _)| rest))
            .parse::<Uri>()
            .ok();
        let uri = uri.filter(|uri| {
            (matches!(uri.scheme_str(), Some("http" | "https"))
                || (is_mail(uri) && named.is_none()))
                && uri.host().is_some_and(|host| !host.is_empty())
        });
        let uri = uri.ok_or(
            "write an address that begins with https://, http://, smtps:// or smtp://, such as https://ntfy.sh/TOPIC",
        )?;
        let service = match (named, uri.host().unwrap_or_default()) {
            (Some((_, form)), _) => form,
            _ if is_mail(&uri) => Service::Mail,
            (_, "api.telegram.org") => Service::Telegram,
            (_, "hooks.slack.com") => Service::Slack,
            (_, "discord.com" | "discordapp.com") => Service::Discord,
            (_, "hc-ping.com") => Service::Heartbeat,
            // Uptime Kuma.
            _ if uri.path().starts_with("/api/push/") => Service::Heartbeat,
            (_, host) if host.starts_with("ntfy.") => Service::Ntfy,
            (_, host) if host.starts_with("gotify.") => Service::Gotify,
            _ => Service::Webhook,
        };
        let has_mailbox = uri
            .query()
            .is_some_and(|query| query.split('&').any(|one| one.starts_with("to=")));
        if service == Service::Mail && !has_mailbox {
            return Err(
                "name the mailbox, as in smtps://USER:PASSWORD@HOST?to=you@example.org".to_owned(),
            );
        }
        Ok(Self { uri, service })
    }
}

impl fmt::Debug for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.uri.host().unwrap_or_default())
    }
}

impl Recipient {
    pub fn uri(&self) -> &Uri {
        &self.uri
    }

    /// A short hash of the address. Nodes compare it to find out whether they share a recipient.
    pub fn digest(&self) -> u32 {
        let [a, b, c, d, ..] = blake3::derive_key(
            "shoal 2026 recipient of notifications",
            self.uri.to_string().as_bytes(),
        );
        u32::from_le_bytes([a, b, c, d])
    }

    pub fn service(&self) -> Service {
        self.service
    }

    /// The same, with a webhook for each service that [`Form`] lacks.
    pub fn form(&self) -> Form {
        match self.service {
            Service::Ntfy => Form::Ntfy,
            Service::Slack => Form::Slack,
            Service::Discord => Form::Discord,
            _ => Form::Webhook,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Recipient {
        text.parse().unwrap()
    }

    #[test]
    fn a_password_is_read_as_if_its_signs_were_escaped() {
        let signs = ['a', '7', '#', '/', '?', ':', '-'];
        for seed in 0..2_000_u32 {
            let bytes = *blake3::hash(&seed.to_le_bytes()).as_bytes();
            let rest = bytes[..6]
                .iter()
                .map(|byte| signs[usize::from(*byte) % signs.len()]);
            let password = String::from_iter(['p'].into_iter().chain(rest));
            let typed = read(&format!("smtps://me:{password}@nas:465?to=me@example.org"));
            let escaped = password
                .replace('#', "%23")
                .replace('/', "%2F")
                .replace('?', "%3F");
            let expected = format!("smtps://me:{escaped}@nas:465/?to=me@example.org");
            assert_eq!(typed.uri().to_string(), expected);
        }
        assert_eq!(read("http://me:12#34@nas/x").uri().host(), Some("nas"));
    }

    #[test]
    fn an_at_sign_after_the_host_belongs_to_no_password() {
        for text in [
            "http://nas:81/a@b",
            "http://nas/a:b@c",
            "http://[::1]/?a=b@c",
        ] {
            assert_eq!(read(text).uri().to_string(), text);
        }
    }

    #[test]
    fn heartbeat_addresses_are_recognised() {
        for text in [
            "https://hc-ping.com/id",
            "http://kuma:3001/api/push/key?status=up&msg=OK&ping=",
            "heartbeat+https://nas/ping/id",
        ] {
            assert_eq!(read(text).service(), Service::Heartbeat);
        }
    }
}
