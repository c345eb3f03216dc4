//! `shoal events --orders`: lists who has ordered what, when, and through which node.

use jiff::Timestamp;
use shoal_api_types::objects::AuditEntry;
use shoal_client::error::CliError;

use super::{
    format::{
        moment,
        rows::{Layout, ListArgs, row},
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.Time}}\t{{.Person}}\t{{.Node}}\t{{.Action}}\t{{.Kind}}\t{{.Name}}",
    headers: &[
        ("Time", "TIME"),
        ("Person", "PERSON"),
        ("Node", "NODE"),
        ("NodeID", "NODE ID"),
        ("Action", "ACTION"),
        ("Kind", "KIND"),
        ("Name", "NAME"),
    ],
    quiet: "Name",
};

/// `span`: the options `--since` and `--until`.
pub(super) async fn list(
    session: &mut Session,
    span: [Option<String>; 2],
    format: Option<String>,
) -> Result<(), CliError> {
    let now = (session.now)();
    let [since, until] =
        span.map(|text| text.map(|text| moment::since_1970(&text, now)).transpose());
    let seconds =
        |text: Option<String>| text.and_then(|text| text.split('.').next()?.parse::<i64>().ok());
    let span = seconds(since.map_err(CliError::Usage)?).unwrap_or(i64::MIN)
        ..=seconds(until.map_err(CliError::Usage)?).unwrap_or(i64::MAX);
    let orders: Vec<AuditEntry> = session.client.get("/shoal/v1/orders").await?;
    let rows = orders.iter().filter_map(|order| {
        let at: Timestamp = order.time.parse().ok()?;

        span.contains(&at.as_second()).then(|| {
            row([
                ("Time", format!("{at:.0}")),
                (
                    "Person",
                    order.person.as_deref().unwrap_or("(socket)").to_owned(),
                ),
                ("Node", order.node.clone()),
                ("NodeID", order.node_id.clone()),
                ("Action", order.action.clone()),
                ("Kind", order.kind.clone()),
                ("Name", order.name.clone()),
            ])
        })
    });
    ListArgs {
        format,
        quiet: false,
    }
    .print(&mut session.out, &LAYOUT, rows.collect())
}
