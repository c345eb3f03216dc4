//! `shoal volume move`: moves an app or a slot to another node with its data, and shows the progress.

use std::time::Duration;

use clap::Args;
use shoal_api_types::objects::{MoveEstimate, Node, Service, SlotData, Volume};
use shoal_client::{error::CliError, query::Target};
use shoal_options::{size, values::WriteArgs};
use tokio::time::Instant;

use super::app_move;
use crate::{
    format::{human, words::harmless},
    session::Session,
    wait,
    wait::{EarlierUpdates, Goal, Wait},
};

const PATH: &str = "/shoal/v1/volumes/move";
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The news of a move may need this long to reach the agent.
const NEWS_TIME_MAX: Duration = Duration::from_secs(5);
/// How long the command waits for the task after its data has moved.
const START_TIME_MAX: Duration = Duration::from_secs(600);

/// Options of `volume move`.
#[derive(Args, Debug)]
pub(crate) struct CommandArgs {
    /// Name of the app, or name or id of a service
    #[arg(value_name = "APP|SERVICE")]
    name: String,
    /// Name or id of the node that gets the data. To move only one slot of a service, put its number before the node
    #[arg(value_name = "[SLOT] NODE", num_args = 1..=2, required_unless_present = "cancel")]
    place: Vec<String>,
    #[command(flatten)]
    options: Options,
}

#[derive(Args, Clone, Debug, Default)]
struct Options {
    /// Only show how much data would move, and how long that would take
    #[arg(long)]
    plan: bool,
    /// Send at most this many bytes per second while the task runs, such as 500k or 10m
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    limit: Option<u64>,
    /// Cancel a move that is under way; the task runs on where it is
    #[arg(long, conflicts_with_all = ["plan", "limit"])]
    cancel: bool,
    /// With --cancel: the zone of the move, for a service that runs in each zone
    #[arg(long, requires = "cancel", value_parser = shoal_scheduler::spec::zone::parse)]
    zone: Option<String>,
    /// Don't wait until the data has moved
    #[arg(short, long)]
    detach: bool,
    #[command(flatten)]
    write: WriteArgs,
}

/// The move of one slot.
pub(crate) struct MoveArgs {
    service: String,
    slot: u64,
    options: Options,
}

impl MoveArgs {
    pub(crate) fn new(service: &str, slot: u64, write: WriteArgs) -> Self {
        Self {
            service: service.to_owned(),
            slot,
            options: Options {
                write,
                ..Options::default()
            },
        }
    }

    fn target(&self, path: &str) -> Target {
        Target::new(path)
            .with("service", &self.service)
            .with("slot", self.slot)
            .maybe("zone", self.options.zone.as_ref())
    }
}

pub(super) async fn run(session: &mut Session, args: &CommandArgs) -> Result<(), CliError> {
    let (slot, node) = match (&args.place[..], args.options.cancel) {
        ([], true) => (None, None),
        ([slot], true) => (Some(slot), None),
        ([node], false) => (None, Some(node.as_str())),
        ([slot, node], false) => (Some(slot), Some(node.as_str())),
        _ => return Err(CliError::usage("--cancel takes no node")),
    };
    let of_slot = |(service, slot)| MoveArgs {
        service,
        slot,
        options: args.options.clone(),
    };
    if let Some(slot) = slot {
        let slot = slot.parse().ok().filter(|number| *number > 0);
        let slot = slot.ok_or_else(|| CliError::usage("the slot must be a number, from 1"))?;
        return run_one(session, &of_slot((args.name.clone(), slot)), node).await;
    }
    let to: Option<Node> = match node {
        Some(node) => Some(
            session
                .client
                .get(Target::new("/nodes").segment(node))
                .await?,
        ),
        None => None,
    };
    let is_wanted = |one: &Volume| {
        to.as_ref()
            .map_or(one.current_move.is_some(), |to| to.id != one.node_id)
    };
    let all = app_move::slots(session, &args.name, is_wanted).await?;
    if all.is_empty() {
        return Err(CliError::failed(harmless(&match node {
            Some(node) => format!("{} has no data that is not on {node} already", args.name),
            None => format!("no data of {} is moving", args.name),
        })));
    }
    for (index, slot) in all.into_iter().enumerate() {
        // It may have moved along with another one.
        if index == 0
            || app_move::slots(session, &args.name, is_wanted)
                .await?
                .contains(&slot)
        {
            run_one(session, &of_slot(slot), node).await?;
        }
    }
    Ok(())
}

/// Without a node, cancels the move.
async fn run_one(
    session: &mut Session,
    args: &MoveArgs,
    node: Option<&str>,
) -> Result<(), CliError> {
    let name = format!("{}.{}", args.service, args.slot);
    let Some(node) = node else {
        let answer = session
            .client
            .delete(args.target(PATH).concern(args.options.write))
            .await?;
        session.out.line(&name)?;
        return session.warn(&answer);
    };
    if args.options.plan {
        return plan(session, args, node).await;
    }
    let to: Node = session
        .client
        .get(Target::new("/nodes").segment(node))
        .await?;
    let order = order(session, args, node).await?;
    session.out.line(&name)?;
    match args.options.detach {
        true => Ok(()),
        false => finish(session, args, &order, &to).await,
    }
}

/// Moves the slots of one app. All are ordered first, so that the app stays whole after Ctrl-C.
pub(crate) async fn move_all(
    session: &mut Session,
    all: &[MoveArgs],
    node: &str,
) -> Result<(), CliError> {
    let to: Node = session
        .client
        .get(Target::new("/nodes").segment(node))
        .await?;
    let mut orders = Vec::new();
    for args in all {
        orders.push(order(session, args, node).await?);
    }
    for (args, order) in all.iter().zip(&orders) {
        finish(session, args, order, &to).await?;
    }
    Ok(())
}

/// Returns the id of the order.
async fn order(session: &mut Session, args: &MoveArgs, node: &str) -> Result<String, CliError> {
    let target = args
        .target(PATH)
        .with("node", node)
        .maybe("rate", args.options.limit);
    let answer = session
        .client
        .post(target.concern(args.options.write), None)
        .await?;
    session.warn(&answer)?;
    answer.id()
}

/// Waits until the data has moved, and the task runs, unless it has done its work.
async fn finish(
    session: &mut Session,
    args: &MoveArgs,
    order: &str,
    to: &Node,
) -> Result<(), CliError> {
    let name = format!("{}.{}", args.service, args.slot);
    let on_interrupt = format!(
        "The move goes on. To see its progress: shoal volume ls. To cancel it: shoal volume move --cancel {} {}",
        args.service, args.slot
    );
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => return Err(CliError::Interrupted(on_interrupt)),
        moved = follow(session, args, order, &to.id) => moved?,
    }
    let to = harmless(&to.description.hostname);
    session
        .out
        .note(&format!("the data of {name} is on {to} now"))?;
    let service: Service = session
        .client
        .get(Target::new("/services").segment(&args.service))
        .await?;
    let wait = Wait {
        services: vec![service.id.clone()],
        earlier: EarlierUpdates::of(&[service]),
        settle: Duration::ZERO,
        limit: START_TIME_MAX,
        quiet: false,
        rollback_ordered: false,
        on_interrupt: format!(
            "To see whether the task runs: shoal service ps {}",
            args.service
        ),
    };
    wait::run_until(session, &wait, Goal::Resumed).await
}

/// Shows the progress of the order with this id, until the data is on the node with this id.
async fn follow(
    session: &mut Session,
    args: &MoveArgs,
    order: &str,
    to: &str,
) -> Result<(), CliError> {
    let step = session.out.step("Waiting until the move begins");
    let mut seen_at = Instant::now();
    loop {
        let data: SlotData = session
            .client
            .get(args.target(PATH).with("node", to))
            .await?;
        let current = data.current_move.unwrap_or_default();
        let message = harmless(&current.message);
        let is_own = current.order.to_string() == order;
        let end = match (data.node_id.as_deref() == Some(to), is_own) {
            (true, _) => Some(Ok(())),
            (_, true) if current.has_failed => Some(Err(message.clone())),
            (_, false) if seen_at.elapsed() > NEWS_TIME_MAX => {
                Some(Err("the move was cancelled".to_owned()))
            }
            _ => None,
        };
        if let Some(end) = end {
            return end.map_err(|reason| {
                CliError::failed(format!("the data stays where it is: {reason}"))
            });
        }
        if is_own {
            seen_at = Instant::now();
            step.set(&message);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn plan(session: &mut Session, args: &MoveArgs, node: &str) -> Result<(), CliError> {
    let target = args.target(&format!("{PATH}/plan")).with("node", node);
    let plan: MoveEstimate = session.client.get(target).await?;
    let (bytes, measured) = (plan.bytes, plan.rate.max(1));
    let rate = args
        .options
        .limit
        .filter(|limit| *limit > 0)
        .map_or(measured, |limit| limit.min(measured));
    let time = human::span(i64::try_from(bytes.div_ceil(rate)).unwrap_or(i64::MAX)).to_lowercase();
    let (volumes, from) = (plan.volumes.join(", "), plan.from.as_str());
    let (name, bytes, rate) = (
        format!("{}.{}", args.service, args.slot),
        size::show(bytes),
        size::show(rate),
    );
    session.out.line(&harmless(&format!(
        "{name} would move from {from} to {node}, with {bytes} in {volumes}."
    )))?;
    session.out.line(&format!(
        "At {rate} per second, the link needs {time} for that. Slow disks need longer."
    ))?;
    session
        .out
        .line("The task runs meanwhile, and stops only while its last changes are copied.")?;
    for warning in &plan.warnings {
        session
            .out
            .note(&format!("warning: {}", harmless(warning)))?;
    }
    Ok(())
}
