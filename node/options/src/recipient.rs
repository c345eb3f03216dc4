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
        ];
        let named = forms
            .into_iter()
            .find_map(|(prefix, form)| Some((text.strip_prefix(prefix)?, form)));
        let uri = named.map_or(text, |(rest, _)| rest).parse::<Uri>().ok();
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
