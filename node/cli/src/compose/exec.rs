//! `shoal compose exec`: runs a command in the container of a service.

use std::io::{IsTerminal, stdin, stdout};

use clap::Args;
use shoal_client::error::CliError;

use super::{containers, docker};
use crate::session::Session;

#[derive(Args, Debug)]
pub(super) struct ExecArgs {
    /// Run the command in the background
    #[arg(short, long)]
    detach: bool,
    /// Set a variable
    #[arg(short, long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Number of the replica [default: the first that runs]
    #[arg(long)]
    index: Option<u64>,
    /// Don't allocate a terminal
    #[arg(short = 'T', long, alias = "no-TTY")]
    no_tty: bool,
    /// Give the command all capabilities
    #[arg(long)]
    privileged: bool,
    /// Run the command as this user
    #[arg(short, long)]
    user: Option<String>,
    /// Run the command in this folder
    #[arg(short, long, value_name = "FOLDER")]
    workdir: Option<String>,
    /// Pass the standard input on (the default)
    #[arg(short, long)]
    interactive: bool,
    /// Allocate a terminal (the default in a terminal)
    #[arg(short, long)]
    tty: bool,
    /// Name of the service, then the command and its arguments
    #[arg(required = true, num_args = 2.., trailing_var_arg = true, value_names = ["SERVICE", "COMMAND"])]
    words: Vec<String>,
}

pub(super) async fn run(
    session: &mut Session,
    project: &str,
    args: ExecArgs,
) -> Result<(), CliError> {
    let (name, words) = args.words.split_at(1);
    let container = &containers::one(session, project, &name[0], args.index).await?;
    let has_terminal =
        !args.no_tty && stdin().is_terminal() && (args.tty || stdout().is_terminal());
    let mut command = docker::command(session, "exec");
    command
        .arg(if args.detach {
            "--detach"
        } else {
            "--interactive"
        })
        .args(has_terminal.then_some("--tty"))
        .args(args.privileged.then_some("--privileged"))
        .args(args.env.iter().map(|pair| format!("--env={pair}")))
        .args(args.user.iter().map(|user| format!("--user={user}")))
        .args(
            args.workdir
                .iter()
                .map(|folder| format!("--workdir={folder}")),
        )
        .args(["--", container])
        .args(words);
    docker::run(&mut command, None).await
}
