//! A NAS for a lab: a folder of this computer, served by SFTP.

use std::{
    net::TcpListener,
    os::fd::OwnedFd,
    path::Path,
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex, PoisonError},
    thread,
};

use crate::Lab;

/// Dropping it ends its servers, which don't notice that a client has lost the power.
#[derive(Debug)]
pub struct Nas {
    folder: tempfile::TempDir,
    mount: String,
    servers: Arc<Mutex<Vec<Child>>>,
}

impl Nas {
    /// Serves an empty folder to the machines of a lab.
    ///
    /// # Panics
    /// If there is no folder or port for it.
    #[must_use]
    pub fn start(lab: &Lab) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let listener = TcpListener::bind((lab.address(254), 0)).expect("a free port");
        let address = listener.local_addr().expect("an address");
        let servers = Arc::new(Mutex::new(Vec::new()));
        let started = servers.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let input = OwnedFd::from(stream.try_clone().expect("a descriptor"));
                let mut server = Command::new("/usr/lib/openssh/sftp-server");
                server.stdin(input).stdout(OwnedFd::from(stream));
                let server = server.stderr(Stdio::null()).spawn().expect("sftp-server");
                (started.lock().unwrap_or_else(PoisonError::into_inner)).push(server);
            }
        });
        let mount = format!(
            "mkdir -p /srv/nas; sshfs -o directport={} {}:{} /srv/nas >/dev/null 2>&1",
            address.port(),
            address.ip(),
            folder.path().display()
        );
        Self {
            folder,
            mount,
            servers,
        }
    }

    /// Its files, on this computer.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The command that mounts it at `/srv/nas` of a machine.
    #[must_use]
    pub fn mount(&self) -> &str {
        &self.mount
    }

    /// Sends a signal such as `STOP` to its servers.
    ///
    /// # Panics
    /// If there is no program `kill`.
    pub fn signal(&self, name: &str) {
        let servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        let ids = servers.iter().map(|one| one.id().to_string());
        let kill = Command::new("kill").args(["-s", name]).args(ids).status();
        kill.expect("the program kill");
    }
}

impl Drop for Nas {
    fn drop(&mut self) {
        let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        for server in servers.iter_mut() {
            let _ = server.kill().and_then(|()| server.wait());
        }
    }
}
