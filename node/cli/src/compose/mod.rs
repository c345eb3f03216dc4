//! `shoal compose`: the commands of `docker compose`, for the whole cluster.
//!
//! A project is an ordinary stack. `up` reads the files in Compose's dialect, adds what depends on this machine (`images`,
//! `folders`, `homes`, `takeover`), and deploys the result as `stack deploy` does. The cluster keeps the files (`storing`).
//! Most other commands only need the project's services in the cluster.

mod anonymous;
mod checkout;
mod cluster;
mod config;
mod containers;
mod copies;
mod coverage;
mod cp;
mod deploying;
mod docker;
mod down;
mod draft;
mod events;
mod exclusions;
mod exec;
mod folders;
mod fresh_start;
mod health;
mod homes;
mod images;
mod leave;
mod listing;
mod logs;
mod mirror;
mod one_off;
mod other_apps;
mod own_machine;
mod planning;
mod project;
mod ps;
mod reading;
mod refusals;
mod room;
mod run;
mod shares;
mod stopping;
mod storing;
mod summary;
mod takeover;
mod travelling;
mod undo;
mod up;
mod waiting;

use clap::{Args, Subcommand};
use shoal_client::error::CliError;

use self::reading::ProjectArgs;
pub(super) use self::{checkout::write_if_missing, refusals::refusal, waiting::until_running};
use super::session::Session;

/// Options of `compose`.
#[derive(Args, Debug)]
pub(crate) struct ComposeArgs {
    #[command(flatten)]
    project: ProjectArgs,
    /// When to use colours, and to redraw lines
    #[arg(long, value_parser = ["auto", "never", "always"])]
    ansi: Option<String>,
    /// How to show progress
    #[arg(long, value_parser = ["auto", "tty", "plain", "quiet"])]
    progress: Option<String>,
    /// Accepted for scripts. Pulls and builds run one at a time
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    parallel: Option<i64>,
    #[command(subcommand)]
    command: ComposeCommand,
}

#[derive(Subcommand, Debug)]
enum ComposeCommand {
    /// Create or update the app's services, and start them
    Up(up::UpArgs),
    /// Remove the app's services and networks; its data stays
    Down(down::DownArgs),
    /// Bring the app's data and images to the machine with its folder, and remove it from Shoal; `docker compose up -d` then goes on with it
    Leave(leave::LeaveArgs),
    /// Create or update services, without starting them
    Create(up::CreateArgs),
    /// Set the number of replicas of services, until the next `up`
    Scale(up::ScaleArgs),
    /// Run a command in a new container of a service, on the machine with its data
    Run(run::RunArgs),
    /// Start services that were stopped or have ended
    Start(stopping::StartArgs),
    /// Replace the tasks of services
    Restart(stopping::RestartArgs),
    /// Pull the images of services, for the next `up`
    Pull(images::PullArgs),
    /// Build the images of services, for the next `up`
    Build(images::BuildArgs),
    /// Push the built images of services to their registries
    Push(images::PushArgs),
    /// Print the merged Compose file
    Config(config::ConfigArgs),
    /// Write the app's files, which the cluster keeps, into a folder
    Checkout(checkout::CheckoutArgs),
    /// List the apps of the cluster
    Ls(listing::LsArgs),
    /// Show the version
    Version(listing::VersionArgs),
    #[command(flatten)]
    Named(NamedCommand),
}

// The commands that need only the name of the project.
#[derive(Subcommand, Debug)]
enum NamedCommand {
    /// Go back to the version before the last update, with the data of that time; the present data is kept as a snapshot
    Undo(undo::UndoArgs),
    /// List the revisions of the app's files that the cluster keeps
    History(crate::format::rows::ListArgs),
    /// List the app's tasks
    Ps(ps::PsArgs),
    /// Show the output of services
    Logs(logs::LogsArgs),
    /// Run a command in a service's container, on whichever machine it is
    Exec(exec::ExecArgs),
    /// Copy files between this machine and a service's containers
    Cp(cp::CpArgs),
    /// Stop services without removing them
    Stop(stopping::StopArgs),
    /// Send a signal to the containers of services; SIGKILL stops the services
    Kill(stopping::KillArgs),
    /// Remove services that are stopped or have ended
    Rm(down::RmArgs),
    /// Show when containers are created, start and end
    Events(events::EventsArgs),
    /// List the images of the app's containers
    Images(listing::ItemsArgs),
    /// List the app's volumes
    Volumes(listing::ItemsArgs),
    /// Print the address at which a port of a service is published
    Port(listing::PortArgs),
    /// Wait until the containers of services have ended, and exit with their status
    Wait {
        /// Remove the app afterwards
        #[arg(long)]
        down_project: bool,
        #[command(flatten)]
        only: Selection,
    },
    #[command(flatten)]
    Container(containers::ContainerCommand),
}

#[derive(Args, Debug, Default)]
struct Selection {
    /// Names of services in the file [default: all]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

impl ComposeCommand {
    const fn has_plan(&self) -> bool {
        matches!(
            self,
            Self::Up(_)
                | Self::Create(_)
                | Self::Scale(_)
                | Self::Down(_)
                | Self::Leave(_)
                | Self::Start(_)
                | Self::Restart(_)
                | Self::Named(NamedCommand::Stop(_) | NamedCommand::Undo { .. })
        )
    }
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: ComposeArgs) -> Result<(), CliError> {
    if let Some(when @ ("never" | "always")) = args.ansi.as_deref() {
        (session.out.has_colours, session.out.redraws) = (when == "always", when == "always");
    }
    match args.progress.as_deref() {
        Some("quiet") => session.out.is_quiet = true,
        Some(how @ ("tty" | "plain")) => session.out.redraws = how == "tty",
        _ => {}
    }
    let project = &args.project;
    if project.dry_run && !args.command.has_plan() {
        return Err(CliError::usage(
            "this command has no plan to show, so it has no --dry-run. Nothing was changed",
        ));
    }
    match args.command {
        ComposeCommand::Up(args) => up::run(session, project, args).await,
        ComposeCommand::Down(args) => down::run(session, project, args).await,
        ComposeCommand::Leave(args) => leave::run(session, project, &args).await,
        ComposeCommand::Create(args) => up::create(session, project, args).await,
        ComposeCommand::Scale(args) => up::scale(session, project, args).await,
        ComposeCommand::Run(args) => run::run(session, project, args).await,
        ComposeCommand::Start(args) => stopping::start(session, project, args).await,
        ComposeCommand::Restart(args) => stopping::restart(session, project, args).await,
        ComposeCommand::Pull(args) => images::pull_command(session, project, &args).await,
        ComposeCommand::Build(args) => images::build_command(session, project, &args).await,
        ComposeCommand::Push(args) => images::push_command(session, project, &args).await,
        ComposeCommand::Config(args) => config::run(session, project, &args).await,
        ComposeCommand::Checkout(args) => checkout::run(session, project, args).await,
        ComposeCommand::Ls(args) => listing::ls(session, &args).await,
        ComposeCommand::Version(args) => listing::version(session, &args),
        ComposeCommand::Named(command) => run_named(session, project, command).await,
    }
}

async fn run_named(
    session: &mut Session,
    project: &ProjectArgs,
    command: NamedCommand,
) -> Result<(), CliError> {
    let name = &project.name()?;
    summary::warn(session, name).await?;
    match command {
        NamedCommand::Undo(args) => undo::run(session, name, &args, project.dry_run).await,
        NamedCommand::History(list) => checkout::history(session, name, &list).await,
        NamedCommand::Ps(args) => ps::run(session, name, args).await,
        NamedCommand::Logs(args) => logs::run(session, name, &args).await,
        NamedCommand::Exec(args) => exec::run(session, name, args).await,
        NamedCommand::Cp(args) => cp::run(session, name, &args).await,
        NamedCommand::Stop(args) => stopping::stop_command(session, project, name, &args).await,
        NamedCommand::Kill(args) => stopping::kill(session, project, name, &args).await,
        NamedCommand::Rm(args) => down::rm(session, name, &args).await,
        NamedCommand::Events(args) => events::run(session, name, &args).await,
        NamedCommand::Images(args) => listing::images(session, name, &args).await,
        NamedCommand::Volumes(args) => listing::volumes(session, name, &args).await,
        NamedCommand::Port(args) => listing::port(session, name, &args).await,
        NamedCommand::Container(command) => containers::run(session, name, command).await,
        NamedCommand::Wait { down_project, only } => {
            let status = containers::wait(session, name, &only.services).await?;
            if down_project {
                down::run(session, project, down::DownArgs::default()).await?;
            }
            session.out.flush().and(docker::exit_with(status))
        }
    }
}
