//! The network between containers, as programs see it. The tests open their sockets in the containers' network namespaces.

mod lan;
mod names;
mod other_programs;
mod outages;
mod proxy;
mod sockets;

use std::{
    io::{self, Read, Write},
    net::{IpAddr, SocketAddr, TcpListener, TcpStream},
    time::Duration,
};

use shoal_tests::{LAB_IMAGE, Lab, in_network_of, within};

use crate::machine::on;

const SOON: Duration = Duration::from_secs(60);

/// Runs a script that must succeed. `IMAGE` is the lab's image.
fn sh(lab: &Lab, machine: usize, script: &str) -> String {
    on(
        lab,
        machine,
        &format!("set -e; {}", script.replace("IMAGE", LAB_IMAGE)),
    )
    .ok()
    .to_owned()
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

struct Container<'a> {
    lab: &'a Lab,
    machine: usize,
    name: String,
    pid: i32,
    /// IPv4 first.
    addresses: Vec<IpAddr>,
}

impl<'a> Container<'a> {
    /// Waits for the container whose name matches.
    fn find(lab: &'a Lab, machine: usize, pattern: &str) -> Self {
        let name = within(SOON, pattern, || {
            let said = lab.engine(
                machine,
                &["ps", "-q", "--filter", &format!("name={pattern}")],
            );
            said.out.lines().next().map(str::to_owned).ok_or(said.err)
        });
        let format = "{{.State.Pid}}{{range .NetworkSettings.Networks}} {{.IPAddress}} {{.GlobalIPv6Address}}{{end}}";
        let said = lab.engine(machine, &["inspect", "--format", format, &name]);
        let found = words(said.ok());
        Self {
            lab,
            machine,
            name,
            pid: found[0].parse().expect("a process"),
            addresses: found.iter().filter_map(|word| word.parse().ok()).collect(),
        }
    }

    /// The task of a new service. Its network is the part of its name before the hyphen.
    fn task(lab: &'a Lab, machine: usize, service: &str, options: &str) -> Self {
        let network = service.split('-').next().unwrap_or_default();
        let create = format!(
            "service create -d --name {service} --network {network} --constraint node.hostname==m{machine} --stop-signal KILL {options} {LAB_IMAGE}"
        );
        lab.docker(1, &words(&create)).ok();
        Self::find(lab, machine, service)
    }

    fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        in_network_of(self.pid, work)
    }

    fn run(&self, command: &str) -> String {
        self.lab
            .engine(
                self.machine,
                &words(&format!("exec {} busybox {command}", self.name)),
            )
            .out
    }

    /// Waits until a name has an address of this type.
    fn resolve(&self, kind: &str, name: &str) -> IpAddr {
        within(SOON, name, || {
            let said = self.run(&format!("nslookup -type={kind} {name}"));
            said.split_once("Name:")
                .and_then(|(_, rest)| words(rest).iter().find_map(|word| word.parse().ok()))
                .ok_or(said)
        })
    }

    fn listen(&self, port: u16) -> TcpListener {
        let listener = self
            .inside(|| TcpListener::bind(("::", port)))
            .expect("a free port");
        socket2::SockRef::from(&listener)
            .set_read_timeout(Some(SOON / 6))
            .expect("a timeout");
        listener
    }

    fn connect(&self, to: impl Into<SocketAddr> + Send) -> io::Result<TcpStream> {
        self.inside(|| TcpStream::connect_timeout(&to.into(), SOON / 6))
    }

    /// Waits until a connection reaches a listener.
    fn reach(&self, to: IpAddr, listener: &TcpListener) -> Pair {
        let port = listener.local_addr().expect("an address").port();
        within(SOON, &format!("m{} reaches {to}", self.machine), || {
            Pair::of(self.connect((to, port)), listener).map_err(|error| error.to_string())
        })
    }
}

/// The client's and the server's end of a connection.
struct Pair([TcpStream; 2]);

impl Pair {
    fn of(client: io::Result<TcpStream>, listener: &TcpListener) -> io::Result<Self> {
        let ends = [client?, listener.accept()?.0];
        for end in &ends {
            end.set_nodelay(true)?;
            end.set_read_timeout(Some(SOON))?;
            end.set_write_timeout(Some(SOON))?;
        }
        Ok(Self(ends))
    }

    /// Sends some bytes there and back.
    fn talk(&self) -> io::Result<()> {
        for side in [0, 1] {
            (&self.0[side]).write_all(&[7; 3_000])?;
            (&self.0[1 - side]).read_exact(&mut [0; 3_000])?;
        }
        Ok(())
    }
}

/// Removes a network, and the services whose names begin with its name.
fn remove(lab: &Lab, network: &str) {
    sh(
        lab,
        1,
        &format!(
            "shoal service rm $(shoal service ls -q --filter name={network}-); shoal network rm {network}"
        ),
    );
}
