//! `shoal stack`: manages stacks. A stack is a group of services, with their networks, secrets and configs, that one or
//! more Compose files define.

mod changes;
mod deploy;
mod dialects;
mod files;
mod list;
mod load;
mod networks;
mod renamed;
mod services;
mod versions;

use clap::{Args, Subcommand};
pub use files::FilePlan;
pub(crate) use load::constraints_of;
pub use load::{LoadStack, StackPlan, load_stack};
use shoal_api_types::objects::Service;
use shoal_client::{
    error::{CliError, each},
    query::{Filters, Target},
};
use shoal_options::values::WriteArgs;
pub(super) use versions::LABEL as VERSION_LABEL;

pub(super) use self::{
    changes::Changes,
    dialects::show_switch,
    load::{in_memory, open},
    services::Resolve,
};
use super::{
    file::Kind,
    format::rows::ListArgs,
    remove,
    service::{LsArgs, print_services},
    session::Session,
    tasks,
    tasks::TaskListArgs,
};
use shoal_api_types::apps::request::{Change, ObjectKind};

/// The label that marks the objects of a stack. Its value is the stack's name.
pub(super) const STACK_LABEL: &str = "com.docker.stack.namespace";

/// Subcommands of `stack`.
#[derive(Subcommand, Debug)]
pub(crate) enum StackCommand {
    /// Create or update a stack
    #[command(visible_alias = "up")]
    Deploy(deploy::DeployArgs),
    /// List stacks
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// List the tasks of a stack
    Ps(PsArgs),
    /// List the services of a stack
    Services(ServicesArgs),
    /// Print the merged Compose file as Shoal reads it, without deploying it
    Config(deploy::ConfigArgs),
    /// Remove stacks
    #[command(visible_alias = "remove", visible_alias = "down")]
    Rm(RmArgs),
}

/// Options of `stack ps`.
#[derive(Args, Debug)]
pub(crate) struct PsArgs {
    /// Name of the stack
    stack: String,
    #[command(flatten)]
    tasks: TaskListArgs,
}

/// Options of `stack services`.
#[derive(Args, Debug)]
pub(crate) struct ServicesArgs {
    /// Name of the stack
    stack: String,
    #[command(flatten)]
    list: LsArgs,
}

/// Options of `stack rm`.
#[derive(Args, Debug)]
pub(crate) struct RmArgs {
    /// Names of stacks
    #[arg(required = true, value_name = "STACK")]
    stacks: Vec<String>,
    /// Show which tasks would stop, and change nothing
    #[arg(long)]
    plan: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(
    session: &mut Session,
    load: Option<LoadStack>,
    command: StackCommand,
) -> Result<(), CliError> {
    match command {
        StackCommand::Deploy(args) => deploy::run(session, load, args).await,
        StackCommand::Config(args) => deploy::config(session, load, &args),
        StackCommand::Ls(args) => list::run(session, args).await,
        StackCommand::Ps(args) => ps(session, args).await,
        StackCommand::Services(args) => services(session, args).await,
        StackCommand::Rm(args) => rm(session, args).await,
    }
}

/// A filter for the objects of a stack.
pub(super) fn of_stack(stack: &str) -> Filters {
    Filters::default().and("label", &format!("{STACK_LABEL}={stack}"))
}

/// The services of a stack. Their specs are as they were written, so that they can be compared with those of a file.
pub(super) async fn stack_services(
    session: &Session,
    stack: &str,
) -> Result<Vec<Service>, CliError> {
    let target = Target::new("/services").with("as-written", true);
    let target = target.filtered(&of_stack(stack));
    session.client.get(&target).await
}

async fn ps(session: &mut Session, args: PsArgs) -> Result<(), CliError> {
    let filters = Filters::parse(&args.tasks.filter)?;
    let label = format!("{STACK_LABEL}={}", args.stack);
    let found = tasks::fetch(session, filters.and("label", &label)).await?;
    if found.is_empty() {
        let stack = &args.stack;
        return Err(CliError::failed(format!("nothing found in stack: {stack}")));
    }
    tasks::print(session, &args.tasks, found).await
}

async fn services(session: &mut Session, args: ServicesArgs) -> Result<(), CliError> {
    let label = format!("{STACK_LABEL}={}", args.stack);
    let filters = Filters::parse(&args.list.filter)?.and("label", &label);
    if print_services(session, &args.list, &filters).await? == 0 {
        let note = format!("Nothing found in stack: {}", args.stack);
        session.out.note(&note)?;
    }
    Ok(())
}

async fn rm(session: &mut Session, args: RmArgs) -> Result<(), CliError> {
    each(&args.stacks, async |stack: &String| {
        if !args.plan { return remove_stack(session, stack, args.write).await; }
let services = stack_services(session, stack).await?;
crate::plan::show(session, services.iter().map(|one| crate::plan::planned_change(Some(&one.id), None)).collect()).await?;
session.out.line("The stack's networks, secrets and configs would be removed, too. Its volumes would stay.") })
    .await
}

/// Removes the services, secrets, configs and networks of a stack.
async fn remove_stack(
    session: &mut Session,
    stack: &str,
    write: WriteArgs,
) -> Result<(), CliError> {
    let (mut services, others) = (
        stack_services(session, stack).await?,
        other_objects(session, stack).await?,
    );
    if services.is_empty() && others.is_empty() {
        return session
            .out
            .note(&format!("Nothing found in stack: {stack}"));
    }
    services.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    remove_all(
        session,
        &Vec::from_iter(services.iter().map(Change::removal_of)),
        write,
    )
    .await?;
    remove_all(session, &others, write).await
}

/// The removals of a stack's secrets, configs and networks.
pub(super) async fn other_objects(session: &Session, stack: &str) -> Result<Vec<Change>, CliError> {
    let mut all = Vec::new();
    for (kind, object) in [
        (Kind::Secret, ObjectKind::Secret),
        (Kind::Config, ObjectKind::Config),
    ] {
        all.extend(
            files::in_stack(session, kind, stack)
                .await?
                .iter()
                .map(|one| object.removal(&one.id, &one.spec.name)),
        );
    }
    all.extend(
        networks::in_stack(session, stack)
            .await?
            .iter()
            .map(|one| ObjectKind::Network.removal(&one.id, &one.name)),
    );
    Ok(all)
}

/// Makes removals one by one, as the docker client does.
pub(super) async fn remove_all(
    session: &mut Session,
    removals: &[Change],
    write: WriteArgs,
) -> Result<(), CliError> {
    each(removals, async |change: &Change| match change {
        Change::Remove { kind, id, name } => {
            remove::part(session, kind.word(), id, name, write).await
        }
        Change::Put { .. } => Ok(()),
    })
    .await
}
