//! Published ports: parses `-p 8080:80/udp` and `-p mode=host,target=80`, and formats the ports for lists.

use serde_json::{Value, json};
use shoal_api_types::objects::Service;
use shoal_compose::port_mapping;
use shoal_scheduler::spec::{PortConfig, PublishMode};

/// The ports that one option publishes.
#[derive(Clone, Debug)]
pub(crate) struct PortList(pub(crate) Vec<Value>);

/// Parses an option. A range gives several ports.
///
/// # Errors
/// If the option is invalid.
pub(crate) fn parse(text: &str) -> Result<PortList, String> {
    if text.contains('=') {
        return long(text).map(|port| PortList(vec![port]));
    }
    let mapping = port_mapping::parse(text)?;
    let ports = mapping.ports.into_iter();
    let ports =
        ports.map(|(published, target)| port(mapping.protocol, target, published, "ingress"));
    Ok(PortList(ports.collect()))
}

/// Whether two entries are for the same port of the container.
pub(super) fn same_target(left: &PortConfig, right: &PortConfig) -> bool {
    left.target_port == right.target_port && left.protocol == right.protocol
}

/// Whether `--publish-rm` removes the entry `old` from `all` published ports of a service. If the container's port has
/// an entry for each mode, only the entry with the given mode is removed, as with `docker`.
pub(super) fn is_removed(old: &PortConfig, removed: &PortConfig, all: &[PortConfig]) -> bool {
    let is_meant =
        |port: &PortConfig| same_target(port, removed) && port.publish_mode == removed.publish_mode;
    is_meant(old) || same_target(old, removed) && !all.iter().any(is_meant)
}

fn long(text: &str) -> Result<Value, String> {
    let (mut target, mut published) = (None, 0);
    let (mut protocol, mut mode) = ("tcp", "ingress");
    for part in text.split(',') {
        let (key, value) = part.split_once('=').unwrap_or((part, ""));
        match key.trim().to_ascii_lowercase().as_str() {
            "target" => target = Some(number(value, text)?),
            "published" => published = number(value, text)?,
            "protocol" => protocol = checked(value, &["tcp", "udp", "sctp"], text)?,
            "mode" => mode = checked(value, &["ingress", "host"], text)?,
            other => {
                return Err(format!(
                    "unknown key {other:?} in {text:?}: use target, published, protocol or mode"
                ));
            }
        }
    }
    let target = target.ok_or_else(|| format!("{text:?} has no target=PORT"))?;
    Ok(port(protocol, target, published, mode))
}

fn port(protocol: &str, target: u16, published: u16, mode: &str) -> Value {
    let mut port = json!({"Protocol": protocol, "TargetPort": target, "PublishMode": mode});
    if published > 0 {
        port["PublishedPort"] = published.into();
    }
    port
}

fn number(text: &str, whole: &str) -> Result<u16, String> {
    match text.trim().parse() {
        Ok(port) if port > 0 => Ok(port),
        _ => Err(format!("{text:?} in {whole:?} is not a port (1 to 65535)")),
    }
}

fn checked<'a>(value: &'a str, known: &[&str], whole: &str) -> Result<&'a str, String> {
    if known.contains(&value) {
        return Ok(value);
    }
    Err(format!(
        "unknown value {value:?} in {whole:?}: use one of {}",
        known.join(", ")
    ))
}

/// Consecutive ports, which lists show as one range.
struct PortRange {
    protocol: String,
    published: (u64, u64),
    target: (u64, u64),
}

impl PortRange {
    fn text(&self) -> String {
        let span = |(start, end): (u64, u64)| match end > start {
            true => format!("{start}-{end}"),
            false => start.to_string(),
        };
        format!(
            "*:{}->{}/{}",
            span(self.published),
            span(self.target),
            self.protocol
        )
    }

    /// Whether the next port continues this range, by Docker's rule.
    fn takes(&self, protocol: &str, published: u64, target: u64) -> bool {
        let is_range = self.target.1 != self.target.0;
        let overlaps = target <= self.target.1;
        protocol == self.protocol
            && published <= self.published.1 + 1
            && target <= self.target.1 + 1
            && !(is_range && overlaps)
    }
}

/// The ports that `service ls` shows: those published on every node, as ranges.
pub(super) fn ingress_ports(service: &Service) -> String {
    let mut ports: Vec<(String, u64, u64)> = service
        .endpoint
        .ports
        .iter()
        .filter(|port| port.publish_mode == PublishMode::Ingress)
        .map(|port| {
            let protocol = port.protocol.to_string();
            (
                protocol,
                port.published_port.into(),
                port.target_port.into(),
            )
        })
        .collect();
    ports.sort();
    let mut ranges: Vec<PortRange> = Vec::new();
    for (protocol, published, target) in ports {
        match ranges.last_mut() {
            Some(range) if range.takes(&protocol, published, target) => {
                range.published.1 = published;
                range.target.1 = target;
            }
            _ => ranges.push(PortRange {
                protocol,
                published: (published, published),
                target: (target, target),
            }),
        }
    }
    ranges
        .iter()
        .map(PortRange::text)
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use shoal_samples::typed;

    use super::*;

    #[test]
    fn short_and_long_options_are_parsed() {
        assert_eq!(
            parse("8080:80/udp").unwrap().0,
            [
                json!({"Protocol": "udp", "TargetPort": 80, "PublishMode": "ingress",
                    "PublishedPort": 8080})
            ]
        );
        assert_eq!(
            parse("mode=host,target=81,published=8081").unwrap().0,
            [
                json!({"Protocol": "tcp", "TargetPort": 81, "PublishMode": "host",
                    "PublishedPort": 8081})
            ]
        );
        assert_eq!(parse("80").unwrap().0.len(), 1);
        assert_eq!(parse("8080-8082:80-82").unwrap().0.len(), 3);
        for text in [
            "",
            "x",
            "0",
            "70000",
            "1:2:3",
            "1-3:1-2",
            "3-1",
            "published=1",
            "80/x",
            "target=1,x=2",
            "1-65535",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn if_a_port_is_published_in_both_modes_only_the_entry_with_the_given_mode_is_removed() {
        let port = |text: &str| parse(text).unwrap().0.remove(0);
        let both = [
            port("8080:80"),
            json!({"TargetPort": 80, "PublishedPort": 9090, "PublishMode": "host"}),
        ];
        let removed = |option: &str, all: &[Value]| -> Vec<bool> {
            let option = port(option);
            all.iter()
                .map(|old| is_removed(&typed(old), &typed(&option), &typed::<Vec<_>>(all)))
                .collect()
        };
        assert_eq!(removed("80", &both), [true, false]);
        assert_eq!(removed("mode=host,target=80", &both), [false, true]);
        assert_eq!(removed("80", &both[1..]), [true], "no other port is meant");
        assert_eq!(removed("80/udp", &both), [false, false]);
    }

    #[test]
    fn consecutive_ports_are_shown_as_a_range() {
        let port = |published: u16, target: u16| {
            json!({"Protocol": "tcp", "PublishedPort": published, "TargetPort": target,
                   "PublishMode": "ingress"})
        };
        let service = |ports: Vec<Value>| typed(json!({"Endpoint": {"Ports": ports}}));
        let shown = ingress_ports(&service(vec![
            port(82, 8082),
            port(80, 8080),
            port(81, 8081),
        ]));
        assert_eq!(shown, "*:80-82->8080-8082/tcp");
        let shown = ingress_ports(&service(vec![port(80, 8080), port(443, 8443)]));
        assert_eq!(shown, "*:80->8080/tcp, *:443->8443/tcp");
    }

    proptest! {
        #[test]
        fn no_text_panics(text in "[0-9:/,=a-z-]{0,20}") {
            let _ = parse(&text);
        }
    }
}
