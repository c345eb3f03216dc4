//! Podman instead of Docker, in a cluster with a second node that has no engine: each service runs where it can.

use std::{
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};

use serde_json::Value;
use shoal_tests::{Cluster, Said, always_for, within};
use tempfile::TempDir;

const SOON: Duration = Duration::from_secs(30);
const IMAGE: &str = "localhost/shoal-test:1";
/// Podman's own defaults may exceed the limits of the machine.
const SETTINGS: &str = "[containers]\ndefault_ulimits = [\"nofile=1024:1024\", \"nproc=4096:4096\"]\n\
                        [engine]\ncgroup_manager = \"cgroupfs\"\nevents_logger = \"file\"\n\
                        lock_type = \"file\"\n";

/// Podman with its own storage and its own network.
struct Podman {
    folder: TempDir,
    service: Option<Child>,
}

impl Podman {
    /// If this machine can't run Podman, returns `None` and prints the reason.
    #[expect(clippy::print_stdout, reason = "says what was skipped, and why")]
    fn start() -> Option<Self> {
        let found = |program: &str| Command::new(program).arg("--version").output().is_ok();
        if !found("podman") || !found("busybox") || !nix::unistd::geteuid().is_root() {
            println!(
                "skipped: Podman (needs root, podman and busybox: apt-get install podman busybox-static)"
            );
            return None;
        }
        let folder = tempfile::Builder::new()
            .prefix("pod-")
            .tempdir()
            .expect("a temporary folder");
        std::fs::write(folder.path().join("containers.conf"), SETTINGS).expect("its settings");
        let mut podman = Self {
            folder,
            service: None,
        };
        podman.make_image();
        podman.serve();
        Some(podman)
    }

    fn socket(&self) -> PathBuf {
        self.folder.path().join("podman.sock")
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let folder = self.folder.path();
        // Linux shares the processors out among sessions. In the session of all tests and compilers, Podman would starve.
        let mut command = Command::new("setsid");
        command
            .args(["unshare", "--net", "podman", "--root"])
            .arg(folder.join("root"))
            .arg("--runroot")
            .arg(folder.join("run"))
            .args(arguments)
            .env("CONTAINERS_CONF", folder.join("containers.conf"))
            .stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Said {
        self.command(arguments)
            .output()
            .expect("podman starts")
            .into()
    }

    fn make_image(&self) {
        let tree = self.folder.path().join("tree/bin");
        std::fs::create_dir_all(&tree).expect("the image's folder");
        let busybox = Said::from(
            Command::new("which")
                .arg("busybox")
                .output()
                .expect("which"),
        );
        std::fs::copy(busybox.ok(), tree.join("busybox")).expect("busybox");
        for name in ["sh", "sleep", "echo"] {
            std::os::unix::fs::symlink("busybox", tree.join(name)).expect("a link");
        }
        let tar = self.folder.path().join("image.tar");
        let mut pack = Command::new("tar");
        pack.arg("-C").arg(self.folder.path().join("tree"));
        pack.arg("-cf").arg(&tar).arg(".");
        Said::from(pack.output().expect("tar")).ok();
        self.run(&["import", &tar.display().to_string(), IMAGE])
            .ok();
    }

    fn serve(&mut self) {
        let address = format!("unix://{}", self.socket().display());
        let mut service = self.command(&["system", "service", "--time=0", &address]);
        let log = std::fs::File::create(self.folder.path().join("log")).expect("a log");
        self.service = Some(
            service
                .stdout(Stdio::null())
                .stderr(log)
                .spawn()
                .expect("podman starts"),
        );
        within(
            SOON,
            "Podman listens",
            || match std::os::unix::net::UnixStream::connect(self.socket()) {
                Ok(_) => Ok(()),
                Err(error) => Err(error.to_string()),
            },
        );
    }

    fn stop(&mut self) {
        if let Some(mut service) = self.service.take() {
            // The service may have ended by itself.
            let _ = service.kill();
            let _ = service.wait();
        }
    }

    /// The names and ids of its running containers, sorted.
    fn containers(&self) -> Result<Vec<(String, String)>, String> {
        let said = self.run(&["ps", "--format", "{{.Names}} {{.ID}}"]);
        let lines = said.checked()?.lines().map(|line| {
            let (name, id) = line.split_once(' ').unwrap_or((line, ""));
            (name.to_owned(), id.to_owned())
        });
        let mut found: Vec<_> = lines.collect();
        found.sort();
        Ok(found)
    }

    fn runs(&self, service: &str, slots: usize) -> Result<Vec<(String, String)>, String> {
        let mut found = self.containers()?;
        found.retain(|(name, _)| name.split('.').next() == Some(service));
        match found.len() == slots {
            true => Ok(found),
            false => Err(format!("{found:?}")),
        }
    }
}

impl Drop for Podman {
    #[expect(clippy::print_stdout, reason = "explains why a test failed")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.folder.path().join("log"));
            println!("--- Podman's log\n{}", log.unwrap_or_default());
        }
        self.stop();
        // The folder can be removed only after its containers and mounts. `podman system reset` would affect other
        // installations, too.
        let _ = self.run(&["rm", "--all", "--force", "--time", "0"]);
        let overlay = self.folder.path().join("root/overlay");
        let _ = Command::new("umount")
            .arg("--recursive")
            .arg(overlay)
            .output();
    }
}

/// Starts two nodes. Only the first has an engine.
fn cluster(podman: &Podman) -> Cluster {
    let mut cluster = Cluster::empty();
    for engine in [Some(podman.socket()), None] {
        let at = cluster.add_node();
        cluster[at].engine = engine;
        cluster.found_or_join(at);
    }
    cluster.wait_until_all_ready();
    cluster
}

#[test]
fn containers_run_only_on_the_node_with_podman() {
    let Some(mut podman) = Podman::start() else {
        return;
    };
    let mut cluster = cluster(&podman);
    let script = "echo out; echo err >&2; while true; do sleep 1; done";
    let create = ["service", "create", "--detach", "--replicas", "2"];
    let limits = ["--limit-memory", "64m", "--cap-drop", "ALL"];
    let more = [
        "--mount",
        "type=volume,source=data,target=/data",
        "--stop-grace-period",
        "1s",
        "--restart-delay",
        "1s",
    ];
    let web = ["--name", "web", IMAGE, "sh", "-c", script];
    cluster[1]
        .shoal(&[&create[..], &limits, &more, &web].concat())
        .ok();
    let plain = ["--name", "plain", "scratch", "sleep", "100000"];
    cluster[0].shoal(&[&create[..], &plain].concat()).ok();
    let before = within(SOON, "two containers", || podman.runs("web", 2));

    expect_each_service_on_the_node_with_its_runtime(&cluster);
    within(SOON, "the logs of both tasks", || {
        let logs = cluster[1].shoal(&["service", "logs", "--raw", "web"]);
        match (
            logs.out.matches("out").count(),
            logs.err.matches("err").count(),
        ) {
            (2, 2) => Ok(()),
            _ => Err(format!("{logs:?}")),
        }
    });

    // A container that ends is replaced by exactly one new container.
    podman.run(&["kill", &before[0].1]).ok();
    let after = within(SOON, "a new container replaces it", || {
        let found = podman.runs("web", 2)?;
        match found.contains(&before[0]) {
            false => Ok(found),
            true => Err(format!("{found:?}")),
        }
    });
    assert!(after.contains(&before[1]), "{before:?} became {after:?}");

    // Neither a restart of the agent nor one of the engine creates new containers.
    cluster[0].kill_agent();
    cluster[0].start(&[]);
    podman.stop();
    podman.serve();
    cluster.wait_until_in_sync(SOON);
    cluster.wait_until_all_ready();
    always_for(Duration::from_secs(5), "the same containers", || {
        let found = podman.runs("web", 2)?;
        match found == after {
            true => Ok(()),
            false => Err(format!("{after:?} became {found:?}")),
        }
    });

    expect_an_error_for_a_missing_image(&cluster);
    cluster[1]
        .shoal(&["service", "rm", "web", "plain", "bad"])
        .ok();
    within(SOON, "nothing left", || {
        let said = podman.run(&["ps", "--all", "--format", "{{.Names}}"]);
        match said.checked()? {
            "" => Ok(()),
            left => Err(left.to_owned()),
        }
    });
}

/// The services `web` and `plain` have two tasks each. A service does not use a node without its runtime, even if that
/// node is free.
fn expect_each_service_on_the_node_with_its_runtime(cluster: &Cluster) {
    within(SOON, "all run", || {
        let tasks = cluster[0].tasks()?;
        let running = tasks.iter().filter(|task| task.state == "running");
        match running.count() {
            4 => Ok(()),
            _ => Err(format!("{tasks:#?}")),
        }
    });
    let list = ["service", "ps", "-f", "desired-state=running"];
    for (service, node) in [("web", "n1"), ("plain", "n2")] {
        let said = cluster[0].shoal(&[&list[..], &["--format", "{{.Node}}", service]].concat());
        let nodes: Vec<&str> = said.ok().lines().collect();
        assert_eq!(nodes, [node, node], "{service}");
    }
    let why = cluster[1].shoal(&["why", "web.1"]);
    let words = "no container engine is running";
    assert!(why.ok().contains(words), "{}", why.out);
}

/// If an image does not exist, the task shows Podman's error message.
fn expect_an_error_for_a_missing_image(cluster: &Cluster) {
    let create = [
        "service",
        "create",
        "-d",
        "--name",
        "bad",
        "nosuch.invalid/x:1",
    ];
    cluster[1].shoal(&create).ok();
    within(SOON, "a refusal", || {
        let tasks = cluster[1].get("/tasks")?;
        let said = |task: &Value| {
            task["Status"]["Err"]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        let words: Vec<String> = tasks.as_array().into_iter().flatten().map(said).collect();
        match words
            .iter()
            .any(|words| words.contains("No such image: nosuch.invalid/x:1"))
        {
            true => Ok(()),
            false => Err(format!("{words:?}")),
        }
    });
}
