//! The command line. Most commands are clients of the API at an agent's socket.
//!
//! They keep no state, and change the cluster only through that socket, so curl can do the same. Commands and columns
//! that Docker has, too, have Docker's names; the tests compare the output with recordings of Docker's. Data goes to
//! stdout, everything else to stderr. Exit status: 0 for success, 1 for a failure, 2 for wrong usage, 3 for an agent
//! that can't run until the user does something, 4 for alarms in `status`, 130 after ^C.

mod address;
mod app;
mod backup;
mod closed_ports;
mod cluster_labels;
mod commands;
mod compat;
mod completion;
mod compose;
mod conflicts;
mod connect;
pub mod demo;
mod demo_args;
mod disk_use;
mod drill;
mod environment;
mod events;
mod export;
mod failures;
mod file;
mod format;
mod growth;
mod help;
mod import;
mod inspect;
mod job_words;
mod join;
mod leases;
mod lock;
mod machine;
mod mirror;
mod network;
mod node;
mod notify;
mod orders;
mod output;
mod parts;
mod pinning;
mod plan;
mod ps;
mod question;
mod quota;
mod rebalance;
mod record;
mod recover;
mod registry;
mod remove;
mod restoring;
mod revisions;
mod service;
mod session;
mod site;
mod snapshot;
mod stack;
mod status;
mod steps;
mod streamed;
mod swarm;
mod tasks;
mod token;
mod top;
mod ui;

mod user;
mod version;
mod volume;
mod voters;
mod wait;
mod why;
mod x_shoal;
mod zone;

#[cfg(test)]
mod tests;

use std::{ffi::OsString, process::ExitCode};

use clap::{Arg, ArgAction, Command, CommandFactory, FromArgMatches, Parser};
use jiff::Timestamp;
pub(crate) use shoal_client::{client::AgentClient, error::CliError};
use shoal_options::socket_address::{DEFAULT_SOCKET, SOCKET_ARGUMENT, socket_option};
pub use shoal_options::{
    agent::{AgentArgs, ProfileChoice, RuntimeChoice},
    failure::Failure,
    socket_address::SocketAddress,
    values::Concern,
};

use self::{
    commands::{TopCommand, dispatch},
    output::Output,
    parts::{left_out, on_a_worker},
    session::Session,
};
pub use self::{
    completion::script as completion_script,
    demo_args::DemoArgs,
    parts::{Parts, Running, SendRunning},
    stack::{FilePlan, LoadStack, StackPlan, load_stack},
};

#[allow(deprecated, reason = "released paths")]
pub use crate::compat::Entry;

/// A container scheduler with no manager
#[derive(Parser, Debug)]
#[command(
    name = "shoal",
    version = version::LINE.as_str(),
    subcommand_required = true,
    arg_required_else_help = true
)]
struct Cli {
    #[command(subcommand)]
    command: TopCommand,
}

/// Runs the program with these arguments, the first of which is its name. Returns the exit status.
pub fn run(parts: &Parts, arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let socket = std::env::var("SHOAL_HOST").ok();
    let arguments: Vec<_> = arguments.into_iter().collect();
    let completed = completion::answer(command, &arguments, socket.as_deref(), Output::process);
    if let Some(code) = completed {
        return code;
    }
    let surroundings = Surroundings {
        socket,
        out: Output::process(),
        now: Timestamp::now,
    };
    start(parts, arguments, surroundings)
}

/// What a run takes from its environment. Tests replace it.
struct Surroundings {
    /// SHOAL_HOST
    socket: Option<String>,
    out: Output,
    now: fn() -> Timestamp,
}

fn start(parts: &Parts, arguments: Vec<OsString>, mut surroundings: Surroundings) -> ExitCode {
    if arguments.get(1).is_some_and(|command| command == "agent") {
        for warning in environment::comments(std::env::vars_os()) {
            // The agent also works without a log.
            let _ = surroundings.out.note(&warning);
        }
    }
    let matches = match environment::without_empty(command()).try_get_matches_from(&arguments) {
        Ok(matches) => matches,
        Err(error) => {
            return match compose::refusal(&error, &arguments) {
                Some(refusal) => finish(Err(refusal), surroundings.out),
                None => clap_answer(&error, &mut surroundings.out),
            };
        }
    };
    let cli = match Cli::from_arg_matches(&matches) {
        Ok(cli) => cli,
        Err(error) => return clap_answer(&error, &mut surroundings.out),
    };
    let socket = socket_option(&matches)
        .or_else(|| surroundings.socket.filter(|text| !text.is_empty()))
        .unwrap_or_else(|| DEFAULT_SOCKET.into());
    match cli.command {
        TopCommand::Agent(args) => {
            let agent = parts
                .agent
                .map(|agent| move |args| on_a_worker(agent(args)));
            long_running(agent, *args, "agent", surroundings.out)
        }
        TopCommand::Demo(args) => long_running(parts.demo, args, "demo", surroundings.out),
        TopCommand::Task { dir } => match parts.task_shim {
            Some(shim) => shim(&dir),
            None => finish(Err(left_out("process runtime")), surroundings.out),
        },
        TopCommand::Completion(args) => {
            let result = completion::run(&mut surroundings.out, &args);
            finish(result, surroundings.out)
        }
        command => match socket.parse::<SocketAddress>() {
            Err(message) => finish(Err(CliError::usage(message)), surroundings.out),
            Ok(address) => {
                let session = Session {
                    client: AgentClient::new(address),
                    out: surroundings.out,
                    now: surroundings.now,
                };
                run_client(parts, command, session)
            }
        },
    }
}

/// The whole command line as clap defines it, for parsing and for the manual pages. Adds `--host` to all commands
/// except `agent`, `demo`, `completion` and `__task`: these don't use the agent that runs on this machine.
#[must_use]
pub fn command() -> Command {
    fn with_socket(command: Command) -> Command {
        let command = command.mut_subcommands(with_socket);
        let has_own = command
            .get_arguments()
            .any(|one| one.get_long() == Some("host"));
        if has_own
            || matches!(
                command.get_name(),
                "agent" | "demo" | "completion" | "__task"
            )
        {
            return command;
        }
        command.arg(
            Arg::new(SOCKET_ARGUMENT)
                .long("host")
                .value_name("unix:PATH")
                .action(ArgAction::Set)
                .help(format!(
                    "Socket of the agent [env: SHOAL_HOST] [default: {DEFAULT_SOCKET}]"
                )),
        )
    }
    help::grouped(with_socket(Cli::command()))
}

/// Prints help and version to stdout, and usage errors to stderr.
fn clap_answer(error: &clap::Error, out: &mut Output) -> ExitCode {
    let text = help::pointer(error).unwrap_or_else(|| error.render().to_string());
    let printed = match error.use_stderr() {
        true => out.raw_note(text),
        false => out.data(text).and_then(|()| out.flush()),
    };
    match printed {
        Ok(()) => ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2)),
        Err(error) => ExitCode::from(error.exit_status()),
    }
}

fn long_running<A, E: Into<Failure>, F: Future<Output = Result<(), E>>>(
    part: Option<impl FnOnce(A) -> F>,
    args: A,
    name: &str,
    out: Output,
) -> ExitCode {
    let Some(part) = part else {
        return finish(Err(left_out(name)), out);
    };
    let result = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(|error| Failure::Passing(format!("can't start threads: {error}")))
        .and_then(|runtime| runtime.block_on(part(args)).map_err(Into::into));
    finish(result.map_err(CliError::from), out)
}

fn run_client(parts: &Parts, command: TopCommand, mut session: Session) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(dispatch(parts, command, &mut session)),
        Err(error) => Err(CliError::failed(format!(
            "can't start the async runtime: {error}"
        ))),
    };
    finish(result, session.out)
}

/// Prints the error, if there is one, and returns the exit status.
fn finish(result: Result<(), CliError>, mut out: Output) -> ExitCode {
    let result = result.and_then(|()| out.flush());
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    let message = error.to_string();
    if !matches!(error, CliError::ClosedPipe) && !message.is_empty() {
        // If the message can't be written either, only the exit status shows that there was an error.
        let _ = out.note(&message);
    }
    ExitCode::from(error.exit_status())
}
