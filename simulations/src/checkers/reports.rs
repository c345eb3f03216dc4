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
        world.lacking_report().map_or(Ok(()), |(index, record)| {
            Err(format!(
                "of topic {} of {}, n{} has another version than {:?}",
                record.topic.0,
                record.node,
                index + 1,
                record.version()
            ))
        })
    }
}
