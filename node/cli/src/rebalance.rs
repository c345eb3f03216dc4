//! `shoal rebalance`: moves apps with their data, one after the other, until the machines are about equally full.

use clap::Args;
use shoal_api_types::objects::Rebalance;
use shoal_client::error::CliError;
use shoal_options::values::WriteArgs;
use shoal_scheduler::capacity::size_text;

use crate::{
    format::{table::align, words::harmless},
    session::Session,
    status::memory_text,
    volume::moving::{self, MoveArgs},
};

/// Options of `rebalance`.
#[derive(Args, Debug)]
pub(crate) struct RebalanceArgs {
    /// Only show which apps would move
    #[arg(long)]
    plan: bool,
    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) async fn run(session: &mut Session, args: &RebalanceArgs) -> Result<(), CliError> {
    let plan: Option<Rebalance> = session.client.find("/shoal/v1/rebalance").await?;
    let plan =
        plan.ok_or_else(|| CliError::failed("the agent is too old for this command: upgrade it"))?;
    if plan.moves.is_empty() {
        return session.out.line("No move would spread the apps better.");
    }
    session.out.data(tables(&plan))?;
    if args.plan {
        return session.out.line(
            "Each app stops only while its last changes are copied. To move them: shoal rebalance",
        );
    }
    if !crate::restoring::is_admin(session).await? {
        return Err(CliError::failed("only an admin may move apps"));
    }
    for one in &plan.moves {
        session
            .out
            .line(&harmless(&format!("Moving {} to {}", one.app, one.to)))?;
        session.out.flush()?;
        let moves = Vec::from_iter(
            one.slots
                .iter()
                .map(|(service, slot)| MoveArgs::new(service, *slot, args.write)),
        );
        moving::move_all(session, &moves, &one.to_id).await?;
    }
    Ok(())
}

fn tables(plan: &Rebalance) -> String {
    let mut moves = vec!["APP\tMEMORY\tFROM\tTO\tFOLDERS THAT BECOME READ-ONLY".to_owned()];
    moves.extend(plan.moves.iter().map(|one| {
        [
            &one.app,
            &size_text(one.memory),
            &one.from,
            &one.to,
            &one.folders.join(", "),
        ]
        .map(|cell| harmless(cell))
        .join("\t")
    }));
    let mut machines = vec!["MACHINE\tMEMORY AFTERWARDS".to_owned()];
    machines.extend(
        plan.machines
            .iter()
            .map(|(name, memory)| format!("{}\t{}", harmless(name), memory_text(memory))),
    );
    format!("{}\n{}\n", align(&moves), align(&machines))
}
