//! Runs restic, and connects it to a repository on another node.
//!
//! restic reaches such a repository through a port of the loopback interface. Every local user can connect to that port,
//! so the agent turns other users away, and each run has a random password.

use std::{
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Stdio,
};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use serde::Deserialize;
use shoal_api_types::repository::{Location, Repository};
use shoal_host::entropy;
use shoal_scheduler::volume::CopyFailure;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    process::Command,
};

use super::{
    forwarding::forward,
    locks::RunName,
    restic_cache,
    restic_errors::{Cause, ResticError, explain, first_errors, unreadable},
    standstill::standstill,
};
use crate::{machine::Machine, repository::ID_LENGTH, rsync::CONFINE};

/// The host of all snapshots. With one name for all machines, restic finds the last snapshot even after a move.
pub(crate) const HOST: &str = "shoal";
/// Runs restic with a lower priority than the agent.
const PLAIN: &str = r#"echo 500 >/proc/self/oom_score_adj; exec nice -n "$NICER" restic "$@""#;
/// What to add to the agent's niceness for the priority of tasks, and for the lowest one.
const LIKE_TASKS: &str = "10";
const LOWEST: &str = "39";
/// First mounts each volume below the folder `$0`, under its name. The mounts follow no symbolic link. Otherwise, a
/// container could replace a folder with a link while restic reads it, and so get any file of the machine restored.
/// Temporary files are in memory, because the disk may be full.
const WITH_VOLUMES: &str = r#"set -e; mount --no-mtab -t tmpfs volumes "$0"; cd "$0"; export PWD TMPDIR="$0"
while [ "$1" != -- ]; do at=./$1; mkdir "$at"; if [ -f "$2" ]; then at=$at/$SINGLE_FILE; : >"$at"; fi
confine "$2" "$0/$at"; shift 2; done; shift; set +e"#;
/// If a connection breaks, the files that restic was sending are lost. By default, it sends five of 16 MiB at a time. So
/// a slow link that breaks each minute would never finish one.
const SMALL_STEPS: [&str; 2] = ["--pack-size=4", "--option=rest.connections=2"];
/// A shell's exit status if a program is missing.
const MISSING: i32 = 127;
/// restic's exit status if a snapshot lacks files that it could not read.
const INCOMPLETE: i32 = 3;
/// So many locks of ended runs are removed for one run.
const UNLOCKS_MAX: usize = 8;
const OUTPUT_BYTES_MAX: u64 = 256 << 20;

/// One run of restic.
#[derive(Clone, Default)]
pub(crate) struct Run<'a> {
    pub(crate) arguments: Vec<String>,
    /// The volumes that restic sees in its current folder, each with its name and the folder with its files.
    pub(crate) volumes: &'a [(String, PathBuf)],
    pub(crate) input: &'a [u8],
    /// Gets the output while it arrives, in place of the caller.
    pub(crate) output: Option<&'a tokio::sync::mpsc::Sender<Result<Vec<u8>, CopyFailure>>>,
    /// Whether tasks may remove files while restic reads them.
    pub(crate) has_writers: bool,
    /// A run that has ended. This one gets its host name, and sees none of the machine's processes.
    pub(crate) stands_for: Option<RunName>,
}

/// The folder in which restic sees [volumes](Run::volumes).
pub(crate) fn volumes_folder(data_dir: &Path) -> PathBuf {
    data_dir.join("volumes")
}

impl Run<'_> {
    pub(crate) fn of<T: ToString>(arguments: impl IntoIterator<Item = T>) -> Self {
        let arguments = arguments.into_iter().map(|one| one.to_string());
        Self {
            arguments: arguments.collect(),
            ..Self::default()
        }
    }
}

/// A snapshot, as restic lists it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Listed {
    pub(crate) id: String,
    pub(crate) short_id: String,
    /// In the format of RFC 3339.
    pub(crate) time: String,
    pub(crate) hostname: String,
    pub(crate) paths: Vec<String>,
    pub(crate) tags: Vec<String>,
    /// If it was copied from another repository: its id there.
    pub(crate) original: Option<String>,
}

impl Listed {
    /// The value of a tag of the form `name=value`.
    pub(crate) fn tag(&self, name: &str) -> Option<&str> {
        self.tags
            .iter()
            .find_map(|tag| tag.strip_prefix(name)?.strip_prefix('='))
    }
}

/// restic with one repository.
#[derive(Clone, Copy)]
pub(crate) struct Restic<'a>(pub(crate) &'a Machine, pub(crate) &'a Repository);

impl Restic<'_> {
    /// The id of the repository. `None`: it does not exist.
    pub(crate) async fn id(self) -> Result<Option<String>, CopyFailure> {
        let config = match self
            .diagnose(Run::of(["cat", "config", "--no-lock", "--quiet"]))
            .await
        {
            Err(error) if error.cause == Cause::NoRepository => return Ok(None),
            config => serde_json::from_slice::<serde_json::Value>(&config?).unwrap_or_default(),
        };
        config["id"]
            .as_str()
            .map(|id| Some(id.to_owned()))
            .ok_or_else(unreadable)
    }

    /// Creates the repository, unless it exists. Returns its id, and whether it is new.
    pub(crate) async fn create(self) -> Result<(String, bool), CopyFailure> {
        if let Some(id) = self.id().await? {
            return Ok((id, false));
        }
        self.run(Run::of(["init"])).await?;
        Ok((self.id().await?.ok_or_else(unreadable)?, true))
    }

    /// The snapshots, the oldest first.
    pub(crate) async fn list(self) -> Result<Vec<Listed>, CopyFailure> {
        let output = self
            .run(Run::of(["snapshots", "--json", "--no-lock"]))
            .await?;
        let listed: Option<Vec<Listed>> =
            serde_json::from_slice(&output).map_err(|_| unreadable())?;
        let mut listed = listed.unwrap_or_default();
        listed.sort_by_cached_key(|one| one.time.parse::<jiff::Timestamp>().ok());
        self.trim_cache(listed.iter().map(|one| one.id.clone()).collect())
            .await;
        Ok(listed)
    }

    /// `kept`: the ids of all snapshots that the repository has.
    pub(crate) async fn trim_cache(self, kept: Vec<String>) {
        let data_dir = self.0.data_dir.clone();
        // This fails if the agent is stopping.
        let _ = tokio::task::spawn_blocking(move || restic_cache::trim(&data_dir, &kept)).await;
    }

    /// Makes a snapshot. Returns its id.
    pub(crate) async fn back_up(self, run: Run<'_>) -> Result<String, CopyFailure> {
        Ok(self.store(run).await?)
    }

    /// The same, with the cause of a failure.
    pub(crate) async fn store(self, mut run: Run<'_>) -> Result<String, ResticError> {
        let first = ["backup", "--json", "--quiet", "--host", HOST].map(str::to_owned);
        run.arguments.splice(..0, first);
        run.arguments
            .extend(run.volumes.iter().map(|(name, _)| name.clone()));
        let output = self.diagnose(run).await?;
        let data_dir = self.0.data_dir.clone();
        // Nobody waits for this, because an app may be paused.
        tokio::task::spawn_blocking(move || restic_cache::trim(&data_dir, &[]));
        let mut lines = output.rsplit(|byte| *byte == b'\n');
        let id = lines.find_map(|line| {
            let line: serde_json::Value = serde_json::from_slice(line).ok()?;
            Some(line["snapshot_id"].as_str()?.get(..ID_LENGTH)?.to_owned())
        });
        Ok(id.ok_or_else(unreadable)?)
    }

    /// Deletes snapshots, and frees their space.
    pub(crate) async fn forget(self, ids: &[String]) -> Result<(), CopyFailure> {
        let ids = ids.iter().map(String::as_str);
        self.run(Run::of(
            ["forget", "--prune", "--quiet"].into_iter().chain(ids),
        ))
        .await
        .map(drop)
    }

    /// Runs restic, and returns its output.
    pub(crate) async fn run(self, run: Run<'_>) -> Result<Vec<u8>, CopyFailure> {
        Ok(self.diagnose(run).await?)
    }

    /// The same, with the cause of a failure.
    pub(crate) async fn diagnose(self, run: Run<'_>) -> Result<Vec<u8>, ResticError> {
        let mut tried = Vec::new();
        loop {
            let mut error = match self.run_once(&run).await {
                Ok(output) => return Ok(output),
                Err(error) => error,
            };
            let Cause::Locked(holder) = error.cause else {
                return Err(error);
            };
            if tried.contains(&holder) || tried.len() == UNLOCKS_MAX {
                error.failure.is_interruption = true;
                return Err(error);
            }
            tried.push(holder);
            let mut unlock = Run::of(["unlock"]);
            if let Some(holder) = holder
                && holder.has_ended(self.0).await
            {
                unlock.stands_for = Some(holder);
            }
            self.run_once(&unlock).await?;
        }
    }

    /// Copies a snapshot of another repository into this one. Only what this one lacks is read. `rate`: in bytes per second.
    pub(crate) async fn copy(
        self,
        from: &Repository,
        id: &str,
        rate: Option<u64>,
    ) -> Result<(), CopyFailure> {
        let copying = |address: String, _| async move {
            let mut both = self.1.clone();
            both.variables.extend(from.variables.clone());
            both.variables
                .insert("RESTIC_FROM_REPOSITORY".to_owned(), address);
            both.variables
                .insert("RESTIC_FROM_PASSWORD".to_owned(), from.password.clone());
            let mut run = Run::of(
                ["copy", "--quiet", "--no-lock", id]
                    .into_iter()
                    .chain(SMALL_STEPS),
            );
            if let Some(rate) = rate {
                let limit = |way| format!("--limit-{way}={}", (rate >> 10).max(1));
                run.arguments.extend(["download", "upload"].map(limit));
            }
            Restic(self.0, &both).run(run).await
        };
        // The sender limits each connection, too. Otherwise the buffers on the way would fill at full speed.
        Restic(self.0, from)
            .connected(rate, copying)
            .await
            .map(drop)
    }

    async fn run_once(self, run: &Run<'_>) -> Result<Vec<u8>, ResticError> {
        self.connected(None, |address, is_forwarded| async move {
            let mut run = run.clone();
            if is_forwarded && !run.arguments.iter().any(|one| one == SMALL_STEPS[0]) {
                run.arguments.extend(SMALL_STEPS.map(str::to_owned));
            }
            self.run_at(&address, &run).await
        })
        .await
    }

    /// Does some work with the address of the repository. The work also gets whether that leads to another node.
    async fn connected<F, E: From<CopyFailure>>(
        self,
        rate: Option<u64>,
        work: impl FnOnce(String, bool) -> F,
    ) -> Result<Vec<u8>, E>
    where
        F: Future<Output = Result<Vec<u8>, E>>,
    {
        let parts = self.0;
        let (node, folder) = match &self.1.location {
            Location::Remote(address) => return work(address.clone(), false).await,
            Location::OnNode { node, folder } => (
                node.parse().map_err(|_| {
                    CopyFailure::lasting("the id of a node is not valid".to_owned())
                })?,
                folder,
            ),
        };
        if node == parts.me() {
            let path = folder.path(&parts.copies_folder())?;
            return work(format!("local:{}", path.display()), false).await;
        }
        let listening = async {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            let login = format!("shoal:{}", hex::encode(entropy::bytes::<16>()?));
            let address = format!("rest:http://{login}@{}/", listener.local_addr()?);
            Ok((listener, format!("Basic {}", BASE64.encode(login)), address))
        };
        let (listener, authorization, address) = listening
            .await
            .map_err(|error| self.can_not_start(&error))?;
        tokio::select! {
            biased;
            // restic would try again for minutes.
            failure = forward(parts, &listener, node, folder, &authorization, rate) => Err(failure.into()),
            output = work(address, true) => output,
        }
    }

    fn can_not_start(self, error: &io::Error) -> CopyFailure {
        CopyFailure::lasting(format!("{} can't run restic: {error}", self.0.own_name()))
    }

    fn command(self, address: &str, run: &Run<'_>, name: Option<RunName>) -> io::Result<Command> {
        // restic's own `unlock` takes other locks of this machine for stale only under the machine's name.
        let is_plain_unlock = run.stands_for.is_none() && run.arguments == ["unlock"];
        let name = name.filter(|_| !is_plain_unlock);
        let mut command = Command::new(if run.volumes.is_empty() && name.is_none() {
            "env"
        } else {
            "unshare"
        });
        if name.is_some() && run.stands_for.is_some() {
            command.args(["--pid", "--kill-child"]);
        }
        let naming = name.map(|own| run.stands_for.unwrap_or(own).give_to(&mut command));
        let script = format!("{}\n{PLAIN}", naming.unwrap_or_default());
        if run.volumes.is_empty() {
            command.args(["sh", "-c", &script, "restic"]);
        } else {
            let folder = volumes_folder(&self.0.data_dir);
            std::fs::create_dir_all(&folder)?;
            command
                .args([
                    "--mount",
                    "sh",
                    "-c",
                    &format!("{CONFINE}\n{WITH_VOLUMES}\n{script}"),
                ])
                .arg(folder)
                .env("SINGLE_FILE", shoal_runtime::docker::SINGLE_FILE);
            command
                .args(
                    run.volumes
                        .iter()
                        .flat_map(|(name, path)| [Path::new(name), path]),
                )
                .arg("--");
        }
        let can_write = crate::disks::defect_at(&self.0.data_dir).is_none();
        command
            .args(&run.arguments)
            .arg(if can_write {
                "--cleanup-cache"
            } else {
                "--no-cache"
            })
            .envs(&self.1.variables);
        // restic reads these variables only since version 0.16.
        for (variable, flag) in [
            ("RESTIC_CACERT", "--cacert"),
            ("RESTIC_TLS_CLIENT_CERT", "--tls-client-cert"),
        ] {
            let files = self.1.variables.get(variable);
            command.args(files.map(|files| format!("{flag}={files}")));
        }

        command
            .env("RESTIC_REPOSITORY", address)
            .env("RESTIC_PASSWORD", &self.1.password);
        command
            .env(
                "RESTIC_CACHE_DIR",
                self.0.data_dir.join(restic_cache::FOLDER),
            )
            .env("LC_ALL", "C");
        // An app may be down until its operation has ended, which may also wait for the lock of another run.
        let is_awaited = self.0.apps().values().any(|app| app.operation.is_some());
        command.env("NICER", if is_awaited { LIKE_TASKS } else { LOWEST });
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        Ok(command)
    }

    async fn run_at(self, address: &str, run: &Run<'_>) -> Result<Vec<u8>, ResticError> {
        let name = RunName::new(self.0.me()).await;
        let started = self
            .command(address, run, name)
            .and_then(|mut command| command.spawn());
        let mut child = started.map_err(|error| self.can_not_start(&error))?;
        child
            .id()
            .into_iter()
            .for_each(shoal_runtime::process::move_to_background);
        let pipes = child
            .stdin
            .take()
            .zip(child.stdout.take())
            .zip(child.stderr.take());
        let ((mut input, mut output), errors) = pipes.ok_or_else(unreadable)?;
        let writing = async move {
            // If restic ends early, its errors say why.
            let _ = input.write_all(run.input).await;
            Ok(())
        };
        let reading = async {
            while let Some(pieces) = run.output {
                let mut piece = Vec::with_capacity(64 << 10);
                if output
                    .read_buf(&mut piece)
                    .await
                    .map_err(|_| unreadable())?
                    == 0
                {
                    break;
                }
                pieces.send(Ok(piece)).await.map_err(|_| unreadable())?;
            }
            let (mut bytes, mut limited) = (Vec::new(), output.take(OUTPUT_BYTES_MAX));
            limited
                .read_to_end(&mut bytes)
                .await
                .map(|_| bytes)
                .map_err(|_| ResticError::from(unreadable()))
        };
        let piping =
            async { tokio::try_join!(writing, reading, first_errors(errors, run.has_writers)) };
        let ((), output, errors) = tokio::select! {
            piped = piping => piped?,
            failure = standstill(child.id()) => return Err(failure.into()),
        };
        let status = child
            .wait()
            .await
            .map_err(|error| self.can_not_start(&error))?;
        match status.code() {
            Some(0) => Ok(output),
            Some(INCOMPLETE) if run.has_writers && errors.is_empty() => Ok(output),
            Some(MISSING) => Err(CopyFailure::lasting(format!(
                "{} lacks restic. To install it there: sudo apt install restic",
                self.0.own_name()
            ))
            .into()),
            _ if errors.is_empty() => {
                Err(CopyFailure::interruption(format!("restic has ended: {status}")).into())
            }
            _ => Err(explain(&errors)),
        }
    }
}
