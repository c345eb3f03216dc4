//! `shoal node held-back`: lists, accepts or drops held-back changes. These may come from the thief of a node, so they
//! have no effect until a user accepts them.

use clap::Args;
use shoal_api_types::objects::{HeldChange, Settled};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;

use super::super::{
    format::{
        human::ago,
        rows::{Layout, ListArgs, row},
        words::counted,
    },
    session::Session,
};

const PATH: &str = "/shoal/v1/held-back";

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Kind}}\t{{.Name}}\t{{.What}}\t{{.Written}}",
    headers: &[
        ("ID", "ID"),
        ("Kind", "KIND"),
        ("Name", "NAME"),
        ("What", "WHAT"),
        ("Written", "WRITTEN"),
    ],
    quiet: "ID",
};

/// Options of `node held-back`.
#[derive(Args, Debug)]
pub(crate) struct HeldBackArgs {
    /// Ids of the changes to accept or to drop [default: all]
    #[arg(value_name = "CHANGE")]
    changes: Vec<String>,
    /// Accept the changes, so that they take effect
    #[arg(long, conflicts_with = "drop")]
    accept: bool,
    /// Delete the changes from this node
    #[arg(long)]
    drop: bool,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: HeldBackArgs) -> Result<(), CliError> {
    let held: Vec<HeldChange> = session.client.get(PATH).await?;
    if !args.accept && !args.drop {
        let now = (session.now)();
        let rows = held.iter().map(|change| {
            let what = match change.removed {
                true => "removal",
                false => "change",
            };
            row([
                ("ID", change.id.clone()),
                ("Kind", change.kind.clone()),
                ("Name", change.name.clone()),
                ("What", what.to_owned()),
                ("Written", ago(&change.written_at, now)),
            ])
        });
        return args.list.print(&mut session.out, &LAYOUT, rows.collect());
    }
    let ids = (!args.changes.is_empty()).then(|| args.changes.join(","));
    let target = Target::new(PATH)
        .maybe("accept", args.accept.then_some(1))
        .maybe("ids", ids)
        .concern(args.write);
    let written = session.client.post(&target, None).await?;
    let changes = counted(&written.read::<Settled>()?.settled, "change");
    session.out.line(&format!("{changes} settled"))?;
    session.warn(&written)
}
