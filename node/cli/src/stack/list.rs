//! `shoal stack ls`: lists the stacks, with their number of services.

use std::collections::BTreeMap;

use shoal_api_types::objects::Service;
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};

use super::STACK_LABEL;
use crate::{
    format::{
        natural,
        rows::{Layout, ListArgs, row},
    },
    session::Session,
};

const LAYOUT: Layout = Layout {
    table: "{{.Name}}\t{{.Services}}",
    headers: &[("Name", "NAME"), ("Services", "SERVICES")],
    quiet: "Name",
};

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: ListArgs) -> Result<(), CliError> {
    let filters = Filters::default().and("label", STACK_LABEL);
    let target = Target::new("/services").filtered(&filters);
    let services: Vec<Service> = session.client.get(&target).await?;
    let mut stacks: BTreeMap<&str, usize> = BTreeMap::new();
    for service in &services {
        if let Some(stack) = service.spec.labels.get(STACK_LABEL) {
            *stacks.entry(stack).or_default() += 1;
        }
    }
    let mut stacks: Vec<_> = stacks.into_iter().collect();
    stacks.sort_by(|a, b| natural::compare(a.0, b.0));
    let rows = stacks.iter().map(|(stack, count)| {
        row([
            ("Name", (*stack).to_owned()),
            ("Services", count.to_string()),
        ])
    });
    args.print(&mut session.out, &LAYOUT, rows.collect())
}
