//! The DNS servers that this machine uses, and those that its containers get.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
};

/// Files that list this machine's DNS servers. The second is for machines with systemd-resolved: there the first file
/// names only a server on the loopback address, which containers can't reach.
const FILES: [&str; 2] = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/// The maximum number of DNS servers of a container: C libraries ignore further ones.
const OF_CONTAINER_MAX: usize = 3;

/// The DNS servers of a container. First comes this node, with its addresses on the container's networks (`own`). Then
/// come the servers in the service's spec (`configured`), or those of this machine if the spec names none. While the
/// agent does not run, the container uses only these other servers.
#[must_use]
pub fn of_container(own: &[Ipv4Addr], configured: Option<Vec<String>>) -> Vec<String> {
    let others = configured
        .filter(|configured| !configured.is_empty())
        .unwrap_or_else(|| {
            let servers = reachable_from_containers().into_iter();
            servers.map(|server| server.to_string()).collect()
        });
    let own = own.iter().map(ToString::to_string);
    own.chain(others).take(OF_CONTAINER_MAX).collect()
}

/// The servers that the engine asks for a plain container: those in its settings, or else the machine's. These may be on a
/// loopback address.
#[must_use]
pub fn of_this_machine() -> Vec<IpAddr> {
    sources()
        .find(|servers| !servers.is_empty())
        .unwrap_or_default()
}

fn reachable_from_containers() -> Vec<IpAddr> {
    let mut found = sources()
        .map(|servers| Vec::from_iter(servers.into_iter().filter(|server| !server.is_loopback())));
    found
        .find(|servers| !servers.is_empty())
        .unwrap_or_default()
}

fn sources() -> impl Iterator<Item = Vec<IpAddr>> {
    let text = |path: &str| fs::read_to_string(path).unwrap_or_default();
    // Docker's API does not tell this setting.
    let command = text("/run/docker.pid")
        .trim()
        .parse()
        .map(|pid: u32| text(&format!("/proc/{pid}/cmdline")));
    let of_engine = of_engine(&command.unwrap_or_default(), text);
    std::iter::once(of_engine).chain(FILES.into_iter().map(move |file| read(&text(file))))
}

/// The servers in dockerd's arguments, or in its configuration file.
fn of_engine(command: &str, text: impl Fn(&str) -> String) -> Vec<IpAddr> {
    let words = Vec::from_iter(command.split(['\0', '=']));
    let values = |option: &'static str| {
        words
            .windows(2)
            .filter(move |pair| pair[0] == option)
            .map(|pair| pair[1])
    };
    let file = values("--config-file")
        .next()
        .unwrap_or("/etc/docker/daemon.json");
    let settings: serde_json::Value = serde_json::from_str(&text(file)).unwrap_or_default();
    let in_file = settings["dns"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|server| server.as_str());
    values("--dns")
        .chain(in_file)
        .filter_map(|server| server.parse().ok())
        .collect()
}

fn read(text: &str) -> Vec<IpAddr> {
    let lines = text.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        (words.next() == Some("nameserver")).then(|| words.next()?.parse().ok())?
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_asks_this_node_first_and_then_the_servers_of_its_spec() {
        let own = [Ipv4Addr::new(10, 0, 0, 1)];
        let configured = ["1.1.1.1", "8.8.8.8", "9.9.9.9"]
            .map(str::to_owned)
            .to_vec();
        let asked = of_container(&own, Some(configured));
        assert_eq!(asked, ["10.0.0.1", "1.1.1.1", "8.8.8.8"]);
        assert_eq!(
            of_container(&own, Some(Vec::new())),
            of_container(&own, None)
        );
        assert_eq!(of_container(&own, None)[0], "10.0.0.1");
    }

    #[test]
    fn servers_are_read_in_their_order() {
        let text = "# a comment\nnameserver 127.0.0.53\nsearch lan\nnameserver 192.168.0.1 \n\
            nameserver fe80::1%eth0\nnameserver\n nameserver 2001:db8::1\noptions ndots:1\n";
        let expected: [IpAddr; 3] = [
            "127.0.0.53".parse().unwrap(),
            "192.168.0.1".parse().unwrap(),
            "2001:db8::1".parse().unwrap(),
        ];
        assert_eq!(read(text), expected);
    }

    #[test]
    fn the_engines_own_servers_come_from_its_arguments_or_its_file() {
        let text = |path: &str| {
            if path == "/a.json" {
                r#"{"dns": ["192.0.2.3"]}"#
            } else {
                "{"
            }
            .to_owned()
        };
        let servers = |command: &str| format!("{:?}", of_engine(&command.replace(' ', "\0"), text));
        assert_eq!(
            servers("dockerd --dns 192.0.2.1 --dns=::1 --dns-search lan"),
            "[192.0.2.1, ::1]"
        );
        assert_eq!(servers("dockerd --config-file=/a.json"), "[192.0.2.3]");
        assert_eq!(servers(""), "[]");
    }
}
