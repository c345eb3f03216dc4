//! `shoal service ls` and `shoal stack services`, which print the same list.

use clap::Args;
use shoal_api_types::objects::Service;
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};

use super::ports::ingress_ports;
use crate::{
    failures,
    format::{
        natural,
        rows::{Layout, ListArgs, Row, row},
        words::{image, short_id},
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Name}}\t{{.Mode}}\t{{.Replicas}}\t{{.Image}}\t{{.Ports}}",
    headers: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Mode", "MODE"),
        ("Replicas", "REPLICAS"),
        ("Image", "IMAGE"),
        ("Ports", "PORTS"),
    ],
    quiet: "ID",
};

/// Options of commands that list services.
#[derive(Args, Debug)]
pub(crate) struct LsArgs {
    /// Only services that match, such as name=web or label=tier=front; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE")]
    pub(crate) filter: Vec<String>,
    #[command(flatten)]
    list: ListArgs,
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: LsArgs) -> Result<(), CliError> {
    let filters = Filters::parse(&args.filter)?;
    print(session, &args, &filters).await?;
    Ok(())
}

/// Prints the matching services, and returns their number.
pub(crate) async fn print(
    session: &mut Session,
    args: &LsArgs,
    filters: &Filters,
) -> Result<usize, CliError> {
    let target = Target::new("/services")
        .maybe("status", (!args.list.quiet).then_some(true))
        .filtered(filters);
    let mut services: Vec<Service> = session.client.get(&target).await?;
    services.sort_by(|a, b| natural::compare(&a.spec.name, &b.spec.name));
    let rows = services
        .iter()
        .map(|service| service_row(service, (session.now)()))
        .collect();
    args.list.print(&mut session.out, &LAYOUT, rows)?;
    if args.list.is_table() {
        failures::print_names(session, &services).await?;
        if services.iter().any(|service| service.spec.is_per_zone()) {
            crate::zone::tell_offline(session).await?;
        }
    }
    Ok(services.len())
}

fn service_row(service: &Service, now: jiff::Timestamp) -> Row {
    row([
        ("ID", short_id(&service.id, false)),
        ("Name", service.spec.name.clone()),
        ("Mode", mode(service).to_owned()),
        ("Replicas", replicas(service, now)),
        (
            "Image",
            image(&service.spec.task_template.container_spec.image),
        ),
        ("Ports", ingress_ports(service)),
    ])
}

/// The service's mode, as Docker names it.
pub(super) fn mode(service: &Service) -> &'static str {
    let mode = &service.spec.mode;
    match () {
        () if mode.global.is_some() => "global",
        () if mode.replicated_job.is_some() => "replicated job",
        () if mode.global_job.is_some() => "global job",
        () => "replicated",
    }
}

fn replicas(service: &Service, now: jiff::Timestamp) -> String {
    let status = service.service_status.clone().unwrap_or_default();
    let (running, desired) = (status.running_tasks, status.desired_tasks);
    let count = format!("{running}/{desired}");
    if let Some(schedule) = service.spec.schedule()
        && let Some(next) = schedule.next_after(now.as_second().unsigned_abs())
    {
        let last = if status.completed_tasks > 0 {
            "last run succeeded, "
        } else {
            ""
        };
        return format!("{count} ({last}next run {})", schedule.show(next));
    }
    match mode(service) {
        "replicated" => match service.spec.task_template.placement.max_replicas {
            0 => count,
            max => format!("{count} (max {max} per node)"),
        },
        "replicated job" => {
            let total = service
                .spec
                .mode
                .replicated_job
                .and_then(|job| job.total_completions)
                .unwrap_or(0);
            let zones = if service.spec.is_per_zone() {
                desired / service.spec.mode.slots().max(1)
            } else {
                1
            };
            let total = total.saturating_mul(zones);
            format!("{count} ({}/{total} completed)", status.completed_tasks)
        }
        "global job" => {
            let completed = status.completed_tasks;
            format!("{count} ({completed}/{} completed)", desired + completed)
        }
        _ => count,
    }
}
