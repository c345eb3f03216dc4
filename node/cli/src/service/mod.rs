//! `shoal service`: manages services.

mod attach;
mod container_flags;
mod create;
mod csv_record;
mod edit;
mod env_file;
mod flags;
mod follow;
mod list;
mod lists;
mod logs;
mod mounts;
pub(crate) mod ports;
mod pretty;
mod rollout_flags;
mod scale;
mod traffic;
mod update;

use clap::{Args, Subcommand};
pub(super) use list::{LsArgs, print as print_services};
pub(super) use logs::{detail, next_frame};
use shoal_api_types::objects::Service;
use shoal_client::{
    error::{CliError, each},
    query::{Filters, Target},
};
use shoal_options::values::WriteArgs;

use super::{
    closed_ports, inspect, inspect::InspectArgs, leases, remove, session::Session, tasks,
    tasks::TaskListArgs,
};

/// Subcommands of `service`.
#[derive(Subcommand, Debug)]
pub(crate) enum ServiceCommand {
    /// Create a service; Compose files and `docker service create` have more settings
    Create(Box<create::CreateArgs>),
    /// List services
    #[command(visible_alias = "list")]
    Ls(list::LsArgs),
    /// List the tasks of services
    Ps(PsArgs),
    /// Show all details of services
    Inspect(ServiceInspectArgs),
    /// Show the logs of a service or task
    Logs(logs::LogsArgs),
    /// Change the number of replicas
    Scale(scale::ScaleArgs),
    /// Change a service
    Update(Box<update::UpdateArgs>),
    /// Return a service to its spec before the last update
    Rollback(update::RollbackArgs),
    /// Show the network traffic that this node has carried for services since its agent started
    Traffic(traffic::TrafficArgs),
    /// Remove services and stop their tasks
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `service ps`.
#[derive(Args, Debug)]
pub(crate) struct PsArgs {
    /// Names or ids of services
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    tasks: TaskListArgs,
}

/// Options of `service inspect`.
#[derive(Args, Debug)]
pub(crate) struct ServiceInspectArgs {
    /// Names or ids of services
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
    /// Print in a form for people
    #[arg(long, conflicts_with = "format")]
    pretty: bool,
    #[command(flatten)]
    inspect: InspectArgs,
}

/// Options of `service rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Names or ids of services
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: ServiceCommand) -> Result<(), CliError> {
    match command {
        ServiceCommand::Create(args) => create::run(session, *args).await,
        ServiceCommand::Ls(args) => list::run(session, args).await,
        ServiceCommand::Ps(args) => ps(session, args).await,
        ServiceCommand::Inspect(args) => inspect_services(session, args).await,
        ServiceCommand::Logs(args) => logs::run(session, args).await,
        ServiceCommand::Scale(args) => scale::run(session, args).await,
        ServiceCommand::Update(args) => update::run(session, *args).await,
        ServiceCommand::Traffic(args) => traffic::print(session, args).await,
        ServiceCommand::Rollback(args) => update::rollback(session, args).await,
        ServiceCommand::Rm(args) => {
            remove::named(session, "/services", &args.services, args.write).await
        }
    }
}

/// The API's path of a service.
fn service_target(name: &str) -> Target {
    Target::new("/services").segment(name)
}

async fn inspect_services(session: &mut Session, args: ServiceInspectArgs) -> Result<(), CliError> {
    let targets: Vec<Target> = args
        .services
        .iter()
        .map(|name| service_target(name).with("insertDefaults", true))
        .collect();
    if !args.pretty {
        return inspect::run(session, &args.inspect, &targets).await;
    }
    each(&targets, async |target: &Target| {
        let mut service: Service = session.client.get(&target).await?;
        attach::name_networks(session, &mut service).await?;
        session.out.line(&pretty::text(&service))
    })
    .await
}

async fn ps(session: &mut Session, args: PsArgs) -> Result<(), CliError> {
    let mut filters = Filters::parse(&args.tasks.filter)?;
    let mut found = Vec::new();
    let result = each(&args.services, async |name: &String| {
        let service: Option<Service> = session.client.find(service_target(name)).await?;
        let Some(service) = service else {
            return Err(CliError::failed(format!("no such service: {name}")));
        };
        filters.add("service", &service.id);
        found.push(service);
        Ok(())
    })
    .await;
    if !found.is_empty() {
        let tasks = tasks::fetch(session, filters).await?;
        tasks::print(session, &args.tasks, tasks).await?;
        if args.tasks.list.is_table() {
            closed_ports::print(session, &found).await?;
            leases::print(session, &found).await?;
        }
    }
    result
}
