//! Starts the agent, and starts it again when it leaves or changes its cluster.

use std::{
    io::ErrorKind,
    net::{SocketAddr, UdpSocket},
    time::Duration,
};

use shoal_api::{NewLink, Socket};
use shoal_host::{last_words, systemd::Systemd};
use shoal_options::{agent::AgentArgs, failure::Failure};
use shoal_scheduler::spec::Availability;
use shoal_storage::store::{DirectoryLock, is_in_cluster, migrate};
use tokio::{
    runtime::{Builder, Handle},
    time::{Instant, sleep},
};

use super::{ended::Next, one_run::run_once, watching};
use crate::system::{log, own_disk, signals::Signals};

/// How often to check whether the port is free.
const PORT_LOOK_EVERY: Duration = Duration::from_millis(10);
/// After this time, another program must have the port. QUIC releases it within a moment.
const PORT_WAIT_MAX: Duration = Duration::from_secs(30);
/// The number of threads for the peer's owner and the endpoint, so that neither waits while the other works.
const OWNER_THREADS: usize = 2;

/// Runs an agent until it is told to stop.
///
/// # Errors
/// One sentence for the user: what was wrong, where, and what to do.
pub async fn run(mut args: AgentArgs) -> Result<(), Failure> {
    log::start();
    keep_out_of_dumps();
    shoal_host::descriptors::raise();
    let systemd = Systemd::of_environment()?;
    shoal_host::priority::raise(systemd.is_there());
    own_disk::wait(&args.data_dir, args.api.path(), &systemd).await;
    let _lock = DirectoryLock::take(&args.data_dir).map_err(|error| error.to_string())?;
    if let Err(error) = own_disk::remember(&args.data_dir) {
        tracing::debug!(%error, "can't note the disk of the data directory");
    }
    migrate(&args.data_dir)
        .map_err(|error| format!("can't migrate the data directory: {error}"))?;
    own_disk::move_copies(&args.data_dir, &systemd).await;
    args.join = token_text(&args)?;
    let socket = Socket::take(args.api.path().to_owned(), &systemd);
    let socket = socket.map_err(|error| error.to_string())?;
    let new_link = watching::open_ports(&args);
    // The owner has threads of its own, so that it answers other nodes even if API, balancer and logs are busy.
    let owner = Builder::new_multi_thread()
        .worker_threads(OWNER_THREADS)
        .thread_name("shoal-owner")
        .enable_all()
        .build()
        .map_err(|error| format!("can't start threads: {error}"))?;
    let main_task = owner.spawn(run_until_end(
        args,
        socket,
        systemd,
        new_link,
        Handle::current(),
    ));
    let ended = main_task.await;
    // Dropping a Tokio runtime waits for its threads, which async code must not do.
    owner.shutdown_background();
    match ended {
        Ok(ended) => ended,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(error) => Err(format!("the agent's main task was cancelled: {error}").into()),
        },
    }
}

/// The text of the token that this agent was started with. A member needs none, so its file may be missing.
fn token_text(args: &AgentArgs) -> Result<Option<String>, Failure> {
    match args.token_text() {
        Ok(text) => Ok(text),
        Err(error) if is_in_cluster(&args.data_dir) => {
            tracing::info!(%error, "this node is a member already: --join-file is ignored");
            Ok(None)
        }
        Err(error) => Err(Failure::Lasting(error)),
    }
}

/// Runs the agent, and starts it again if it has changed or left its cluster.
async fn run_until_end(
    mut args: AgentArgs,
    socket: Socket,
    systemd: Systemd,
    new_link: Option<NewLink>,
    others: Handle,
) -> Result<(), Failure> {
    let mut signals = Signals::new()?;
    let mut has_new_key = false;
    let path = args.api.path().to_owned();
    last_words::remove(&path);
    loop {
        let life = run_once(
            args.clone(),
            &socket,
            &mut signals,
            systemd.clone(),
            new_link.clone(),
            others.clone(),
        );
        let next = life.await;
        if let Err(Failure::Lasting(why)) = &next {
            last_words::write(&path, why);
        }
        let next = next?;
        if is_over(next, has_new_key)? {
            return Ok(());
        }
        match next {
            Next::End => {}
            Next::StartAnew => has_new_key = true,
            // The node has left the cluster that the options are for.
            Next::Idle => {
                args.join = None;
                args.availability = Availability::default();
            }
            Next::Moved(availability) => {
                args.join = None;
                args.availability = availability;
            }
        }
        wait_for_port(args.listen).await;
    }
}

/// Whether the process ends after this run. `has_new_key`: the node has already taken a new key in this process.
///
/// # Errors
/// If another machine runs with the new key, too. Trying again at once would not help.
fn is_over(next: Next, has_new_key: bool) -> Result<bool, Failure> {
    match next {
        Next::End => Ok(true),
        Next::StartAnew if has_new_key => Err(Failure::Passing(
            "another machine also runs with the new key that this node took: make sure that no other machine uses or copies \
             the disk of this one"
                .to_owned(),
        )),
        Next::StartAnew | Next::Idle | Next::Moved(_) => Ok(false),
    }
}

/// Waits until QUIC has released the port of the last run. If another program has taken the port since then, this
/// function gives up after a while, and the next run ends with an error that names the program.
async fn wait_for_port(address: SocketAddr) {
    let give_up = Instant::now() + PORT_WAIT_MAX;
    let is_taken =
        || UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
    while is_taken() && Instant::now() < give_up {
        sleep(PORT_LOOK_EVERY).await;
    }
}

/// Turns off core dumps of this process, because the values of secrets pass through it on their way to tasks. Other
/// processes of the same user can't read its memory either. The processes that it starts are not affected.
fn keep_out_of_dumps() {
    if let Err(error) = nix::sys::prctl::set_dumpable(false) {
        tracing::warn!(%error, "can't turn off core dumps of this agent: they could contain secrets");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_whose_new_key_is_copied_too_ends_with_an_error() {
        assert_eq!(is_over(Next::End, true), Ok(true));
        assert_eq!(is_over(Next::StartAnew, false), Ok(false));
        let again = is_over(Next::StartAnew, true);
        assert!(matches!(again, Err(Failure::Passing(_))), "{again:?}");
    }

    /// Otherwise the agent would wait forever, and not even end when it is told to stop.
    #[tokio::test(start_paused = true)]
    async fn an_agent_does_not_wait_forever_for_a_port_that_another_program_has() {
        let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
        let waiting = wait_for_port(taken.local_addr().unwrap());
        let ended = tokio::time::timeout(PORT_WAIT_MAX * 2, waiting).await;
        assert_eq!(ended, Ok(()));
    }
}
