//! `shoal compose`: the commands of `docker compose`, for the whole cluster.
//!
//! A project is an ordinary stack. `up` reads the files in Compose's dialect, adds what depends on this machine (`images`,
//! `folders`, `homes`, `takeover`), and deploys the result as `stack deploy` does. The other commands keep no state: they
//! find the project's services in the cluster.

mod cluster;
mod config;
mod copies;
mod coverage;
mod docker;
mod down;
mod draft;
mod exec;
mod folders;
mod homes;
mod images;
mod logs;
mod project;
mod ps;
mod stopping;
mod summary;
mod takeover;
mod travelling;
mod up;
mod waiting;

use clap::{Args, Subcommand};
use shoal_client::error::CliError;

use self::{cluster::Deployed, project::ProjectArgs};
use super::session::Session;

/// Options of `compose`.
#[derive(Args, Debug)]
pub(crate) struct ComposeArgs {
    #[command(flatten)]
    project: ProjectArgs,
    #[command(subcommand)]
    command: ComposeCommand,
}

#[derive(Subcommand, Debug)]
enum ComposeCommand {
    /// Create or update the app's services, and start them
    Up(up::UpArgs),
    /// Remove the app's services and networks; its data stays
    Down(down::DownArgs),
    /// Go back to the version before the last update, with the data of that time; the present data is kept as a snapshot
    Undo {
        /// Don't ask before going back more than an hour
        #[arg(short, long)]
        yes: bool,
    },
    /// List the app's tasks
    Ps(ps::PsArgs),
    /// Show the output of services
    Logs(logs::LogsArgs),
    /// Run a command in a service's container, on whichever machine it is
    Exec(exec::ExecArgs),
    /// Stop services without removing them
    Stop(Selection),
    /// Start services that were stopped or have ended
    Start(Selection),
    /// Replace the tasks of services
    Restart(Selection),
    /// Pull the images of services, for the next `up`
    Pull(images::PullArgs),
    /// Build the images of services, for the next `up`
    Build(images::BuildArgs),
    /// Print the merged Compose file
    Config(config::ConfigArgs),
}

#[derive(Args, Debug, Default)]
struct Selection {
    /// Names of services in the file [default: all]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

/// Runs the command.
pub(super) async fn run(
    session: &mut Session,
    ComposeArgs { project, command }: ComposeArgs,
) -> Result<(), CliError> {
    match command {
        ComposeCommand::Up(args) => up::run(session, &project, args).await,
        ComposeCommand::Down(args) => down::run(session, &project, args).await,
        ComposeCommand::Undo { yes } => crate::undo::run(session, &project.name()?, yes).await,
        ComposeCommand::Ps(args) => ps::run(session, &project.name()?, args).await,
        ComposeCommand::Logs(args) => logs::run(session, &project.name()?, &args).await,
        ComposeCommand::Exec(args) => exec::run(session, &project.name()?, args).await,
        ComposeCommand::Stop(only) => {
            let services = Deployed::named(session, &project.name()?, &only.services).await?;
            stopping::stop(session, &services).await
        }
        ComposeCommand::Start(only) => {
            stopping::start(session, &project, only.services, false).await
        }
        ComposeCommand::Restart(only) => {
            stopping::start(session, &project, only.services, true).await
        }
        ComposeCommand::Pull(args) => images::pull_command(session, &project, &args).await,
        ComposeCommand::Build(args) => images::build_command(session, &project, &args).await,
        ComposeCommand::Config(args) => config::run(session, &project, &args),
    }
}
