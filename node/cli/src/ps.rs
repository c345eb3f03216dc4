//! `shoal ps`: the containers of all machines.

use clap::Args;
use shoal_api_types::objects::{Container, Containers};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};

use super::{
    format::{
        natural,
        rows::{Layout, ListArgs, row},
        words::{image, short_id},
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.ID}}\t{{.Node}}\t{{.Image}}\t{{.Status}}\t{{.Names}}",
    headers: &[
        ("ID", "CONTAINER ID"),
        ("Node", "NODE"),
        ("Image", "IMAGE"),
        ("Command", "COMMAND"),
        ("State", "STATE"),
        ("Status", "STATUS"),
        ("Names", "NAMES"),
    ],
    quiet: "ID",
};

/// Options of `ps`.
#[derive(Args, Debug)]
pub(crate) struct PsArgs {
    /// Also list containers that don't run
    #[arg(short, long)]
    all: bool,
    /// Only containers that match, as for docker ps, such as name=web; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE")]
    filter: Vec<String>,
    /// Don't shorten values
    #[arg(long)]
    no_trunc: bool,
    #[command(flatten)]
    list: ListArgs,
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: PsArgs) -> Result<(), CliError> {
    let target = Target::new("/shoal/v1/containers").maybe("all", args.all.then_some(true));
    let answer: Containers = session
        .client
        .get(target.filtered(&Filters::parse(&args.filter)?))
        .await?;
    let mut containers: Vec<&Container> = answer.containers.iter().collect();
    containers.sort_by(|a, b| natural::compare(a.name(), b.name()));
    let rows = containers.iter().map(|one| {
        let name = one.image.as_str();
        row([
            ("ID", short_id(&one.id, args.no_trunc)),
            ("Node", one.node.clone()),
            (
                "Image",
                match name.strip_prefix("sha256:") {
                    _ if args.no_trunc => name.to_owned(),
                    Some(id) => short_id(id, false),
                    None => image(name),
                },
            ),
            ("Command", one.command.clone()),
            ("State", one.state.clone()),
            ("Status", one.status.clone()),
            ("Names", one.name().to_owned()),
        ])
    });
    args.list.print(&mut session.out, &LAYOUT, rows.collect())?;
    answer
        .warnings
        .iter()
        .try_for_each(|warning| session.out.note(&format!("warning: {warning}")))
}
