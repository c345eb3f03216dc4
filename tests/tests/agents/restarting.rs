//! Clients of a node while systemd restarts its agent, and the messages between the agent and systemd.
//!
//! Child processes inherit the sockets that [`ServiceManager`] stores. So a process of another test can keep a port
//! open until that process ends.

use std::{
    env,
    io::{self, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    os::unix::net::UnixStream,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use nix::sys::signal::Signal;
use shoal_tests::{Cluster, ServiceManager, get, shoal_binary, within};

const SOON: Duration = Duration::from_secs(20);
const PORT: u16 = 8090;
const SERVER: &str = "restarting::sends_everything_back";

/// The program of a task. It sends back everything that it receives, and leaves connections open until the client
/// closes them.
#[test]
#[ignore = "a task, started by another test"]
fn sends_everything_back() {
    let Ok(port) = env::var("PORT") else { return };
    let listener = TcpListener::bind(("127.0.0.1", port.parse().unwrap())).unwrap();
    for client in listener.incoming() {
        let client = client.unwrap();
        thread::spawn(move || io::copy(&mut &client, &mut &client));
    }
}

/// A cluster of one node, whose agent believes that systemd started it.
fn managed() -> (Cluster, ServiceManager) {
    let mut cluster = Cluster::empty();
    let at = cluster.add_node();
    let folder = cluster.folder().to_owned();
    let manager = ServiceManager::of(&mut cluster[at], &folder);
    let watchdog = ("WATCHDOG_USEC".to_owned(), "400000".to_owned());
    cluster[at].environment.push(watchdog);
    cluster.found_or_join(at);
    (cluster, manager)
}

/// Creates a service with this image and command, and returns the address of its published port.
fn create(cluster: &Cluster, what: &[&str]) -> SocketAddr {
    let publish = format!("{PORT}:80");
    let create = ["service", "create", "--detach", "--name", "web"];
    let options = ["--publish", &publish];
    cluster[0]
        .shoal(&[&create[..], &options, what].concat())
        .ok();
    SocketAddr::new(cluster[0].listen.ip(), PORT)
}

/// Creates a service whose task sends everything back.
fn create_echo(cluster: &Cluster) -> SocketAddr {
    let program = env::current_exe().expect("this test has a path");
    let program = program.to_string_lossy();
    let test = [SERVER, "--exact", "--ignored", "--nocapture"];
    create(cluster, &[&["scratch", &program][..], &test].concat())
}

fn publish(cluster: &Cluster) -> SocketAddr {
    let program = shoal_binary();
    let program = program.to_string_lossy();
    let address = create(cluster, &["scratch", &program, "__web"]);
    within(SOON, "an answer", || get(address).map(drop));
    address
}

fn wait_for_message(manager: &ServiceManager, line: &str) {
    within(SOON, line, || match manager.heard() {
        heard if heard.iter().any(|one| one.starts_with(line)) => Ok(()),
        heard => Err(format!("{heard:?}")),
    });
}

fn request(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
}

fn ask(socket: &Path, path: &str) -> io::Result<String> {
    let (mut person, mut answer) = (UnixStream::connect(socket)?, String::new());
    person.write_all(request(path).as_bytes())?;
    person.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Sends requests to the API without a pause. The returned function stops the requests and returns all answers.
fn ask_without_end(socket: &Path) -> impl FnOnce() -> Vec<String> + use<> {
    let (socket, is_over) = (socket.to_owned(), Arc::new(AtomicBool::new(false)));
    let must_stop = is_over.clone();
    let asker = thread::spawn(move || {
        let mut answers = Vec::new();
        while !must_stop.load(Ordering::Relaxed) {
            let answer = ask(&socket, "/services");
            answers.push(answer.expect("the socket is always open"));
        }
        answers
    });
    move || {
        is_over.store(true, Ordering::Relaxed);
        asker.join().expect("every request was answered")
    }
}

/// Sends a byte, and waits until it comes back.
fn exchange(connection: &mut TcpStream) -> io::Result<()> {
    connection.set_read_timeout(Some(SOON))?;
    connection.write_all(b"?")?;
    connection.read_exact(&mut [0])
}

/// A client must notice that its connection was lost with the agent. Otherwise it would not connect again.
fn assert_ended(mut connection: TcpStream) {
    connection
        .set_read_timeout(Some(SOON))
        .expect("a time limit");
    match connection.read(&mut [0]) {
        Ok(0) => {}
        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {}
        other => panic!("the connection is still open: {other:?}"),
    }
}

#[test]
fn a_client_that_connects_while_the_agent_restarts_waits_and_is_served() {
    let (mut cluster, manager) = managed();
    wait_for_message(&manager, "READY=1");
    wait_for_message(&manager, "WATCHDOG=1");
    let address = publish(&cluster);
    wait_for_message(&manager, "STATUS=Ready nodes: 1 of 1; one task runs here");
    let name = format!("tcp-{PORT}");
    within(SOON, "both sockets are kept", || match manager.kept() {
        kept if kept.contains(&name) && kept.contains(&"api".to_owned()) => Ok(()),
        kept => Err(format!("{kept:?}")),
    });
    let asking = ask_without_end(&cluster[0].socket);
    cluster[0].signal(Signal::SIGTERM);
    assert_eq!(cluster[0].wait_end(SOON), 0);
    wait_for_message(&manager, "STOPPING=1");
    // No agent runs that could accept these connections.
    let ask = b"GET / HTTP/1.0\r\n\r\n";
    let mut client = TcpStream::connect(address).expect("the port is open");
    client.write_all(ask).unwrap();
    let mut person = UnixStream::connect(&cluster[0].socket).expect("the API's socket is open");
    person.write_all(request("/_ping").as_bytes()).unwrap();
    // One of the stored sockets listens on a port that no service publishes any longer.
    let old = TcpListener::bind((cluster[0].listen.ip(), 0)).unwrap();
    let closed = old.local_addr().unwrap();
    manager.keep("tcp-1", old);
    manager.hand_over(&mut cluster[0]);
    cluster[0].start(&[]);
    let mut answers = [String::new(), String::new()];
    client.read_to_string(&mut answers[0]).unwrap();
    person.read_to_string(&mut answers[1]).unwrap();
    for answer in answers {
        assert!(answer.contains(" 200 OK"), "{answer:?}");
    }
    for answer in asking() {
        assert!(answer.contains(" 200 OK"), "{answer:?}");
    }
    let is_closed = |address, left: &[&str]| {
        within(
            SOON,
            "the port and the stored socket are closed",
            || match (TcpStream::connect(address), manager.kept()) {
                (Err(_), kept) if kept == left => Ok(()),
                (connected, kept) => Err(format!("{connected:?} {kept:?}")),
            },
        );
    };
    is_closed(closed, &["api", &name]);
    manager.while_busy(|| {
        cluster[0].shoal(&["service", "rm", "web"]).ok();
        within(SOON, "the port is closed", || {
            match TcpStream::connect(address) {
                Err(_) => Ok(()),
                Ok(_) => Err("the port is open".to_owned()),
            }
        });
        // The port can be published again although systemd has not closed its copy of the socket yet.
        publish(&cluster);
    });
    cluster[0].shoal(&["service", "rm", "web"]).ok();
    is_closed(address, &["api"]);
}

#[test]
fn an_agent_that_restarts_finishes_requests_but_does_not_wait_for_connections_that_stay_open() {
    let (mut cluster, manager) = managed();
    let address = create_echo(&cluster);
    let connect = || {
        within(SOON, "a connection to the task", || {
            let connected = TcpStream::connect(address).and_then(|mut connection| {
                exchange(&mut connection)?;
                Ok(connection)
            });
            connected.map_err(|error| error.to_string())
        })
    };
    let (mut request, endless) = (connect(), connect());
    cluster[0].signal(Signal::SIGTERM);
    wait_for_message(&manager, "STOPPING=1");
    let heartbeats = || {
        let heard = manager.heard();
        heard.iter().filter(|line| *line == "WATCHDOG=1").count()
    };
    // The agent sends ten heartbeats a second. Without an open request, it would end after 0.3 s.
    let before = heartbeats();
    within(SOON, "the agent continues", || {
        match heartbeats() - before {
            more if more > 5 => Ok(()),
            more => Err(format!("{more} heartbeats")),
        }
    });
    exchange(&mut request).expect("the agent still forwards the request");
    drop(request);
    assert_eq!(cluster[0].wait_end(SOON), 0);
    assert_ended(endless);
}

/// Found in an upgrade under load: a request through another node began in the agent's last moment, and was cut off.
#[test]
fn an_agent_that_restarts_accepts_no_request_of_another_node_that_it_would_cut_off() {
    let (mut cluster, _manager) = managed();
    create_echo(&cluster);
    cluster.wait_until_settled("web", 1, SOON);
    let other = cluster.add_node();
    cluster.found_or_join(other);
    let address = SocketAddr::new(cluster[other].listen.ip(), PORT);
    // A request that has reached the task takes a while.
    let begin = move || {
        let mut connection = TcpStream::connect(address)?;
        exchange(&mut connection)?;
        io::Result::Ok(thread::spawn(move || {
            thread::sleep(Duration::from_millis(100));
            exchange(&mut connection)
        }))
    };
    let first = within(SOON, "a request", || {
        begin().map_err(|error| error.to_string())
    });
    let mut requests = vec![first];
    cluster[0].signal(Signal::SIGTERM);
    // In the end, the service has no other task that could take the requests.
    while let Ok(request) = begin() {
        requests.push(request);
        thread::sleep(Duration::from_millis(10));
    }
    for request in requests {
        request.join().unwrap().expect("the request is finished");
    }
}
