//! All running nodes hold the same reports.
//!
//! Why: nodes start and stop tasks by these reports. If others ignore a node's new reports, the node seems to run what
//! it ran long ago.

use super::Checker;
use crate::World;

#[derive(Debug)]
pub(super) struct Reports;

impl Checker for Reports {
    fn name(&self) -> &'static str {
        "nodes hold the same reports"
    }

    fn at_rest(&self, world: &World) -> Result<(), String> {
        if world.reports_agree() {
            return Ok(());
        }
        let held = || {
            world
                .machines
                .iter()
                .enumerate()
                .filter_map(|(index, one)| Some((index + 1, one.peer.as_ref()?.observed())))
        };
        let lacking = held()
            .flat_map(|(_, all)| all.records())
            .find_map(|record| {
                let (number, all) =
                    held().find(|(_, all)| all.get(&record.node, record.topic) != Some(record))?;
                let own = all.get(&record.node, record.topic).map(|own| own.version());
                Some(format!(
                    "of topic {} of {}, n{number} has version {own:?}, and another node {:?}",
                    record.topic.0,
                    record.node,
                    record.version()
                ))
            });
        Err(lacking.unwrap_or_default())
    }
}
