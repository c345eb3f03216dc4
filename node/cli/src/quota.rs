//! `shoal quota`: limits how much the services of a namespace may use.

use clap::{Args, Subcommand};
use serde_json::json;
use shoal_api_types::objects::NamespaceQuota;
use shoal_client::{error::CliError, query::Target};
use shoal_options::{size, values::WriteArgs};
use shoal_scheduler::access::Quota;

use super::{
    format::rows::{Layout, ListArgs, row},
    remove,
    session::Session,
};

const PATH: &str = "/shoal/v1/quotas";

const LAYOUT: Layout = Layout {
    table: "{{.Namespace}}\t{{.CPUs}}\t{{.Memory}}\t{{.Replicas}}\t{{.Volumes}}\t{{.Ports}}",
    headers: &[
        ("Namespace", "NAMESPACE"),
        ("CPUs", "CPUS"),
        ("Memory", "MEMORY"),
        ("Replicas", "REPLICAS"),
        ("Volumes", "VOLUMES"),
        ("Ports", "PORTS"),
    ],
    quiet: "Namespace",
};

/// Subcommands of `quota`.
#[derive(Subcommand, Debug)]
pub(crate) enum QuotaCommand {
    /// Set limits of a namespace, and keep its other limits; tasks beyond them stay pending
    Set(SetArgs),
    /// List quotas: what each namespace uses, and its limits
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    /// Remove all limits of namespaces
    #[command(visible_alias = "remove")]
    Rm {
        /// The namespaces
        #[arg(required = true, value_name = "NAMESPACE")]
        namespaces: Vec<String>,
        #[command(flatten)]
        write: WriteArgs,
    },
}

/// Options of `quota set`.
#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    /// The namespace
    namespace: String,
    /// Sum of the tasks' processor limits, such as 1.5; each service then needs a limit
    #[arg(long, value_name = "NUMBER", value_parser = size::parse_cpus)]
    cpus: Option<u64>,
    /// Sum of the tasks' memory limits, such as 512m; each service then needs a limit
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    memory: Option<u64>,
    /// Number of tasks
    #[arg(long, value_name = "N")]
    replicas: Option<u64>,
    /// Number of volumes that services mount
    #[arg(long, value_name = "N")]
    volumes: Option<u64>,
    /// Number of published ports
    #[arg(long, value_name = "N")]
    ports: Option<u64>,
    /// Remove this limit; may be repeated
    #[arg(long, value_name = "LIMIT", value_parser = ["cpus", "memory", "replicas", "volumes", "ports"])]
    unset: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(crate) async fn run(session: &mut Session, command: QuotaCommand) -> Result<(), CliError> {
    match command {
        QuotaCommand::Set(args) => set(session, args).await,
        QuotaCommand::Ls(args) => ls(session, args).await,
        QuotaCommand::Rm { namespaces, write } => {
            remove::named(session, PATH, &namespaces, write).await
        }
    }
}

async fn set(session: &mut Session, args: SetArgs) -> Result<(), CliError> {
    if [
        args.cpus,
        args.memory,
        args.replicas,
        args.volumes,
        args.ports,
    ] == [None; 5]
        && args.unset.is_empty()
    {
        return Err(CliError::usage(
            "give at least one limit: --cpus, --memory, --replicas, --volumes or --ports",
        ));
    }
    let all: Vec<NamespaceQuota> = session.client.get(PATH).await?;
    let known = all.iter().find(|one| one.namespace == args.namespace);
    let old: Quota = known.map(|one| one.quota).unwrap_or_default();
    let kept = |name: &str, limit: Option<u64>| {
        limit.filter(|_| !args.unset.iter().any(|one| one == name))
    };
    let quota = Quota {
        nano_cpus: args.cpus.or(kept("cpus", old.nano_cpus)),
        memory_bytes: args.memory.or(kept("memory", old.memory_bytes)),
        replicas: args.replicas.or(kept("replicas", old.replicas)),
        volumes: args.volumes.or(kept("volumes", old.volumes)),
        ports: args.ports.or(kept("ports", old.ports)),
    };
    let target = Target::new(PATH)
        .segment(&args.namespace)
        .concern(args.write);
    let written = session.client.post(&target, Some(&json!(quota))).await?;
    session.out.line(&args.namespace)?;
    session.warn(&written)
}

async fn ls(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let all: Vec<NamespaceQuota> = session.client.get(PATH).await?;
    let rows = all.iter().map(|one| {
        let share = |used: u64, limit: Option<u64>, show: fn(u64) -> String| {
            let limit = limit.map_or_else(|| "any".to_owned(), show);
            format!("{}/{limit}", show(used))
        };
        let count = |number: u64| number.to_string();
        row([
            ("Namespace", one.namespace.clone()),
            (
                "CPUs",
                share(one.used.nano_cpus, one.quota.nano_cpus, |nano| {
                    (nano as f64 / 1e9).to_string()
                }),
            ),
            (
                "Memory",
                share(one.used.memory_bytes, one.quota.memory_bytes, size::show),
            ),
            (
                "Replicas",
                share(one.used.replicas, one.quota.replicas, count),
            ),
            ("Volumes", share(one.used.volumes, one.quota.volumes, count)),
            ("Ports", share(one.used.ports, one.quota.ports, count)),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())
}
