//! Completes names of services, nodes and other objects. The agent lists them.
//!
//! The name of an argument's value in the help decides which objects fit, so new commands need no changes here. If the
//! agent does not run, is slow or refuses the request, there are no names and no error.

use std::{collections::BTreeSet, ffi::OsString, time::Duration};

use clap::{Arg, Command};
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use serde::de::DeserializeOwned;
use shoal_api_types::objects::{File, Network, Node, Service, Token};
use shoal_client::client::AgentClient;
use shoal_options::socket_address::DEFAULT_SOCKET;
use tokio::time::timeout;

/// The longest time that the user waits for names after pressing Tab.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

/// A kind of object that has names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Config,
    Network,
    Node,
    Secret,
    Service,
    Stack,
    Token,
}

/// Makes clap offer names for all arguments that take the name of an existing object. `words` is the command line so
/// far, which may name the agent's socket.
pub(super) fn offered(mut command: Command, words: &[OsString], socket: Option<&str>) -> Command {
    let socket = socket_in(words).or(socket).unwrap_or(DEFAULT_SOCKET);
    // This makes clap add --help, so that it is treated like the other options.
    command.build();
    let is_option = |word: &OsString| word.as_encoded_bytes().starts_with(b"-");
    match words.last().is_some_and(is_option) {
        true => with_names("", command, socket),
        false => without_options(with_names("", command, socket)),
    }
}

/// Hides the options, so that only names and commands are offered. Used unless the unfinished word starts with a dash.
fn without_options(command: Command) -> Command {
    command
        .mut_args(|argument| {
            let is_hidden = argument.is_hide_set() || !argument.is_positional();
            argument.hide(is_hidden)
        })
        .mut_subcommands(without_options)
}

/// The socket that `--host` names. The last `--host=SOCKET` takes precedence over the last `--host SOCKET`.
fn socket_in(words: &[OsString]) -> Option<&str> {
    let words: Vec<&str> = words.iter().filter_map(|word| word.to_str()).collect();
    let after = words.windows(2).filter(|pair| pair[0] == "--host");
    let attached = words.iter().filter_map(|word| word.strip_prefix("--host="));
    let mut values = after.map(|pair| pair[1]).chain(attached);
    values.rfind(|value| value.starts_with("unix:"))
}

fn with_names(parent: &str, command: Command, socket: &str) -> Command {
    let name = command.get_name().to_owned();
    let command = command.mut_args(|argument| with_candidates(parent, &name, argument, socket));
    command.mut_subcommands(|inner| with_names(&name, inner, socket))
}

fn with_candidates(parent: &str, command: &str, argument: Arg, socket: &str) -> Arg {
    let value = argument.get_value_names().and_then(<[_]>::first);
    let Some(value) = value.map(ToString::to_string) else {
        return argument;
    };
    // `create` takes a new name, so existing names don't help.
    let is_new = command == "create" && argument.is_positional();
    let Some(kind) = kind(parent, &value).filter(|_| !is_new) else {
        return argument;
    };
    let socket = socket.to_owned();
    argument.add(ArgValueCandidates::new(move || {
        let mut names = names(kind, &socket);
        if value.starts_with("self|") {
            names.insert("self".into());
        }
        let end = if value.contains('=') { "=" } else { "" };
        let candidates = names.into_iter().map(|name| name + end);
        candidates.map(CompletionCandidate::new).collect()
    }))
}

/// The kind of object that an argument takes, from the name of its value, such as `SERVICE`, `self|NODE` or
/// `SERVICE=REPLICAS`.
fn kind(parent: &str, value: &str) -> Option<Kind> {
    let is_capital = |c: char| c.is_ascii_uppercase();
    let word = value.strip_prefix("self|").unwrap_or(value);
    match word.split(|c| !is_capital(c)).next()? {
        "CONFIG" => Some(Kind::Config),
        "NAME" if parent == "config" => Some(Kind::Config),
        "NAME" if parent == "secret" => Some(Kind::Secret),
        "NETWORK" => Some(Kind::Network),
        "NODE" => Some(Kind::Node),
        "SECRET" => Some(Kind::Secret),
        "SERVICE" => Some(Kind::Service),
        "STACK" => Some(Kind::Stack),
        "TOKEN" if parent == "token" => Some(Kind::Token),
        _ => None,
    }
}

/// Asks the agent at this socket for names.
fn names(kind: Kind, socket: &str) -> BTreeSet<String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let (Ok(runtime), Ok(address)) = (runtime, socket.parse()) else {
        return BTreeSet::new();
    };
    let client = &AgentClient::new(address);
    let names = runtime.block_on(async {
        match kind {
            Kind::Config => list(client, "/configs", |one: File| one.spec.name.clone()).await,
            Kind::Network => list(client, "/networks", |one: Network| one.name).await,
            Kind::Node => list(client, "/nodes", |one: Node| one.description.hostname).await,
            Kind::Secret => list(client, "/secrets", |one: File| one.spec.name.clone()).await,
            Kind::Service => list(client, "/services", |one: Service| one.spec.name.clone()).await,
            Kind::Stack => {
                list(client, "/services", |one: Service| {
                    one.spec.stack().unwrap_or_default().to_owned()
                })
                .await
            }
            Kind::Token => list(client, "/shoal/v1/tokens", |one: Token| one.id).await,
        }
    });
    names.into_iter().filter(|name| is_plain(name)).collect()
}

/// Whether a name starts with a letter or digit, and has only letters, digits, `_`, `.` and `-`. Other names are not
/// offered: shells insert a candidate without quoting, and a machine could join with the name `$(reboot)`.
fn is_plain(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_allowed)
}

async fn list<T: DeserializeOwned>(
    client: &AgentClient,
    path: &str,
    name: fn(T) -> String,
) -> Vec<String> {
    let answer = timeout(ANSWER_TIME_MAX, client.get::<Vec<T>>(path)).await;
    answer.into_iter().flatten().flatten().map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_value_decides_which_names_are_offered() {
        for (parent, value, expected) in [
            ("service", "SERVICE", Some(Kind::Service)),
            ("service", "SERVICE|TASK", Some(Kind::Service)),
            ("service", "SERVICE=REPLICAS", Some(Kind::Service)),
            ("shoal", "SERVICE[.SLOT]", Some(Kind::Service)),
            ("node", "self|NODE", Some(Kind::Node)),
            ("secret", "NAME", Some(Kind::Secret)),
            ("service", "NAME", None),
            ("shoal", "TOKEN", None),
            ("service", "KEY=VALUE", None),
        ] {
            assert_eq!(kind(parent, value), expected, "{parent} {value}");
        }
    }

    #[test]
    fn a_name_that_a_shell_would_interpret_is_not_offered() {
        assert!(is_plain("shop_web.1-b"));
        for name in ["", "$(reboot)", "a b", "a;b", "*", "-x", "a\n"] {
            assert!(!is_plain(name), "{name:?}");
        }
    }

    #[test]
    fn the_socket_in_the_line_is_used() {
        let words = |line: &str| -> Vec<OsString> { line.split(' ').map(OsString::from).collect() };
        let line = words("shoal --host unix:/a service create --host=unix:/b --host db:1.2.3.4 x");
        assert_eq!(socket_in(&line), Some("unix:/b"));
        assert_eq!(socket_in(&words("shoal service ps --host")), None);
        assert_eq!(socket_in(&words("shoal")), None);
    }
}
