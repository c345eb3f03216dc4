//! The two processes of a fence: `shoal __fence FOLDER UNTIL`.
//!
//! The first one listens for the agent's requests and passes them on to the second one. Apart from that, both do the
//! same. A socket connects them, so each notices the death of the other. If a process announces its end before it
//! exits, the task has ended. The other process then only kills what is left of the task.

use std::{
    ffi::OsString,
    io::{self, BufRead, BufReader, Read, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::{UnixListener, UnixStream},
    },
    process::{Command, ExitCode, Stdio},
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread,
    time::Duration,
};

use nix::{
    sys::signal::{SigSet, Signal},
    unistd,
};
use shoal_host::{own_binary::OWN_BINARY, priority};

use super::{
    SUBCOMMAND,
    deadline::Deadline,
    folder::FenceFolder,
    freeze::Frozen,
    kill::{kill_rest, kill_task},
    killed::Reason,
    request::{Request, milliseconds},
    sighted::Sighted,
    target::Target,
};
use crate::folder_socket;

/// The argument that marks the second process.
const SECOND: &str = "second";
/// How long the agent may take to send a request, once it has connected.
const PATIENCE: Duration = Duration::from_secs(1);
/// The longest request, in bytes.
const REQUEST_SIZE_MAX: u64 = 64;
/// How often a fence checks that its frozen task is still frozen, and still wanted.
const FROZEN_PACE: Duration = Duration::from_millis(250);
/// Stack size of each thread, in bytes.
const STACK_SIZE: usize = 128 << 10;

/// What the threads of a process report to its main thread.
enum Event {
    /// The lease ends.
    Deadline,
    /// A frozen task may go on.
    Thaw,
    /// The task must die.
    Kill(Reason),
    /// The task has ended.
    End,
}

/// Starts the fence in this folder. UNTIL is when the lease ends, in milliseconds since boot. This process exits as
/// soon as the fence works. In the two processes of the fence, this function returns when the fence has ended.
pub(crate) fn run(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let arguments: Vec<OsString> = arguments.collect();
    match start(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => refuse(&error.to_string()),
    }
}

/// Ends this process without a fence. The agent then refuses the task for this reason.
pub(crate) fn refuse(reason: &str) -> ExitCode {
    // The agent that started this process reads the reason here.
    let _ = writeln!(io::stderr(), "{reason}");
    ExitCode::FAILURE
}

fn start(arguments: &[OsString]) -> io::Result<()> {
    let [folder, until, rest @ ..] = arguments else {
        return Err(io::Error::other("the arguments are a folder and a time"));
    };
    let until = until.to_str().and_then(milliseconds);
    let until = until.ok_or_else(|| io::Error::other("the time is not a number"))?;
    std::env::set_current_dir(folder)?;
    let deadline = Deadline::new(until)?;
    // Ignore these signals. `systemctl stop shoal-tasks` sends them to all processes of the unit, and the task must
    // have time to end by itself. Without renewals, the fence ends soon, too.
    let ignored: SigSet = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP]
        .into_iter()
        .collect();
    ignored.thread_block()?;
    match rest.first() {
        None => first(deadline),
        Some(_) => second(deadline),
    }
}

fn first(deadline: Deadline) -> io::Result<()> {
    let listener = folder_socket::listen(FenceFolder::CONTROL)?;
    let partner = start_second(deadline.until())?;
    // This forks, so there must be only one thread. The calling process exits here, and the new one leads a new
    // session.
    unistd::daemon(true, false)?;
    guard(deadline, partner, Some(listener))
}

/// Starts the second process. Returns the connection to it.
fn start_second(until: Duration) -> io::Result<UnixStream> {
    let (ours, theirs) = UnixStream::pair()?;
    Command::new(OWN_BINARY)
        .args([SUBCOMMAND, ".", &until.as_millis().to_string(), SECOND])
        .env_clear()
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        // Nobody waits for this child, because its parent, this process, exits first.
        .map(drop)?;
    Ok(ours)
}

fn second(deadline: Deadline) -> io::Result<()> {
    // Other signals from the agent's terminal must not reach this process.
    unistd::setsid()?;
    let partner = io::stdin().as_fd().try_clone_to_owned()?;
    guard(deadline, partner.into(), None)
}

/// Guards the task until it has ended, or kills it. If this fails, the process exits, and its partner kills the task.
fn guard(
    deadline: Deadline,
    partner: UnixStream,
    listener: Option<UnixListener>,
) -> io::Result<()> {
    // A fence needs processor time when the task takes all of it.
    priority::raise(false);
    let folder = FenceFolder::at(".");
    // This finds nothing, but loads the code into memory. When the code is needed, the disk may be broken.
    let _ = Target::Group(String::new()).processes();
    let sighted = Arc::new(Sighted::default());
    let (searching, place) = (sighted.clone(), folder.clone());
    start_thread("search", move || searching.follow(&place))?;
    let (deadline, partner) = (Arc::new(deadline), Arc::new(partner));
    let (events, received) = mpsc::channel();
    let (timer, ends) = (deadline.clone(), events.clone());
    start_thread("deadline", move || {
        while timer.wait().is_ok() {
            let _ = ends.send(Event::Deadline);
        }
        let _ = ends.send(Event::Kill(Reason::LeaseEnds));
    })?;
    if let Some(listener) = listener {
        let (deadline, partner, events) = (deadline.clone(), partner.clone(), events.clone());
        start_thread("agent", move || {
            serve(&listener, &deadline, &partner, &events);
        })?;
    }
    let (timer, connection) = (deadline.clone(), partner.clone());
    start_thread("partner", move || {
        let _ = events.send(listen_to_partner(&connection, &timer, &events));
    })?;
    match follow(&received, &deadline, &folder, &sighted) {
        Some(reason) => kill_task(&folder, &sighted, deadline.until(), reason),
        None => kill_rest(&folder),
    }
    folder.remove_lease();
    folder.remove_socket();
    // This fails if the partner has already ended.
    let _ = writeln!(&*partner, "{}", Request::End);
    Ok(())
}

/// Freezes and thaws the task. Returns why it must be killed, or `None` when it has ended.
fn follow(
    events: &Receiver<Event>,
    deadline: &Deadline,
    folder: &FenceFolder,
    sighted: &Sighted,
) -> Option<Reason> {
    let mut frozen = None::<Frozen>;
    loop {
        let event = events.recv_timeout(if frozen.is_some() {
            FROZEN_PACE
        } else {
            Duration::MAX
        });
        let next = match (event, frozen.take()) {
            (Ok(Event::End), None) => return None,
            (Ok(Event::End), Some(_)) => return Some(Reason::StoppedFrozen),
            (Ok(Event::Kill(reason)), _) => return Some(reason),
            (Err(RecvTimeoutError::Disconnected), _) => return Some(Reason::FenceDied),
            (_, Some(_)) if !folder.freezes() => return Some(Reason::StoppedFrozen),
            (Ok(Event::Thaw), Some(task)) if !deadline.has_come() => {
                task.thaw(folder).map(|()| None)
            }
            (_, Some(mut task)) => task.hold().map(|_| Some(task)),
            (Ok(Event::Deadline), None) if !folder.freezes() => return Some(Reason::LeaseEnds),
            (Ok(Event::Deadline), None) => Frozen::new(folder, sighted, deadline.until()).map(Some),
            (_, None) => Ok(None),
        };
        match next {
            Ok(next) => frozen = next,
            Err(_) => return Some(Reason::NoFreeze),
        }
    }
}

fn start_thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let builder = thread::Builder::new().name(name.into());
    builder.stack_size(STACK_SIZE).spawn(work).map(drop)
}

/// Listens to the other process until that ends. The first process tells the second one each new deadline.
fn listen_to_partner(partner: &UnixStream, deadline: &Deadline, events: &Sender<Event>) -> Event {
    for line in BufReader::new(partner).lines().map_while(Result::ok) {
        match Request::parse(&line) {
            Some(request @ (Request::Extend(until) | Request::Thaw(until))) => {
                // If this fails, the earlier deadline stays.
                let _ = deadline.extend(until);
                pass_thaw_on(request, events);
            }
            Some(Request::End) => return Event::End,
            None => {}
        }
    }
    Event::Kill(Reason::FenceDied)
}

fn pass_thaw_on(request: Request, events: &Sender<Event>) {
    if let Request::Thaw(_) = request {
        let _ = events.send(Event::Thaw);
    }
}

/// Answers the agent's requests.
fn serve(
    listener: &UnixListener,
    deadline: &Deadline,
    partner: &UnixStream,
    events: &Sender<Event>,
) {
    loop {
        match listener.accept() {
            // Errors of a client concern only that client.
            Ok((client, _)) => drop(answer(&client, deadline, partner, events)),
            Err(_) => thread::sleep(PATIENCE),
        }
    }
}

fn answer(
    mut client: &UnixStream,
    deadline: &Deadline,
    mut partner: &UnixStream,
    events: &Sender<Event>,
) -> io::Result<()> {
    client.set_read_timeout(Some(PATIENCE))?;
    let mut line = String::new();
    BufReader::new(client.take(REQUEST_SIZE_MAX)).read_line(&mut line)?;
    match Request::parse(&line) {
        Some(request @ (Request::Extend(until) | Request::Thaw(until))) => {
            deadline.extend(until)?;
            pass_thaw_on(request, events);
            writeln!(partner, "{request}")?;
            client.write_all(b"\n")
        }
        Some(Request::End) => {
            let _ = events.send(Event::End);
            // The connection closes when this process has ended. The agent waits for that.
            loop {
                thread::park();
            }
        }
        None => Ok(()),
    }
}
