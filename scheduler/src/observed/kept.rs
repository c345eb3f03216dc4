//! A record in the form in which a node keeps it.

use std::sync::Arc;

use shoal_membership::codec::{self, DecodeError};

use super::{Confirmation, Record, Topic};
use crate::{
    registry::Leaf,
    task::{ADDRESSES_MAX, REPORTED_MAX, RunningSlots, Slot, TaskReport, running_slots},
};

/// The maximum number of addresses of all tasks of a node. Each view of the cluster compares the addresses of all
/// nodes. So a hostile node could otherwise keep all others busy.
pub(crate) const ADDRESSES_OF_NODE_MAX: usize = REPORTED_MAX;

/// A record with its digests and its decoded content. Copies share their memory.
#[derive(Clone, Debug)]
pub struct KeptRecord(Arc<Decoded>);

#[derive(Debug)]
struct Decoded {
    record: Record,
    digests: (u64, u64),
    content: Content,
}

/// The content of the records that grow with the number of tasks. Other records are decoded at each use.
#[derive(Debug)]
pub(crate) enum Content {
    Tasks(ReportedTasks),
    /// A report of tasks can't be read, for this reason.
    UnreadableTasks(DecodeError),
    /// Sorted, and without duplicates.
    Confirmations(Vec<Confirmation>),
    Zone(Box<super::ZoneReport>),
    Other,
}

/// The tasks in a record.
#[derive(Debug)]
pub(crate) struct ReportedTasks {
    pub(crate) tasks: Arc<Vec<Arc<TaskReport>>>,
    /// The slots of the tasks that have not ended.
    pub(crate) slots: RunningSlots,
}

impl From<Record> for KeptRecord {
    fn from(record: Record) -> Self {
        let content = match record.topic {
            Topic::TASKS | Topic::ZONE_TASKS => {
                read_tasks(&record).map_or_else(Content::UnreadableTasks, Content::Tasks)
            }
            Topic::CONFIRMED => {
                let mut all = codec::decode_known(&record.body).unwrap_or_default();
                all.sort_unstable();
                all.dedup();
                all.shrink_to_fit();
                Content::Confirmations(all)
            }
            Topic::ZONE => Content::Zone(Box::new(super::ZoneReport::read(&record.body))),
            _ => Content::Other,
        };
        let digests = (record.digest(), record.leaf());
        Self(Arc::new(Decoded {
            record,
            digests,
            content,
        }))
    }
}

impl KeptRecord {
    /// The record.
    #[must_use]
    pub fn record(&self) -> &Record {
        &self.0.record
    }

    /// Its leaf if all zones get it, and otherwise 0.
    pub(super) fn common_leaf(&self) -> u64 {
        if self.record().topic.is_of_zone() {
            0
        } else {
            self.0.digests.1
        }
    }

    pub(crate) fn content(&self) -> &Content {
        &self.0.content
    }
}

impl Leaf for KeptRecord {
    fn digests(&self) -> (u64, u64) {
        self.0.digests
    }
}

fn read_tasks(record: &Record) -> Result<ReportedTasks, DecodeError> {
    let mut tasks: Vec<TaskReport> = codec::decode_known(&record.body)?;
    tasks.truncate(REPORTED_MAX);
    // A node can run only its own slot of a global service.
    tasks.retain(|task| !matches!(task.slot, Slot::Node(node) if node != record.node));
    tasks.iter_mut().for_each(TaskReport::make_harmless);
    let mut left = ADDRESSES_OF_NODE_MAX;
    for task in &mut tasks {
        task.addresses.truncate(left.min(ADDRESSES_MAX));
        left -= task.addresses.len();
    }
    Ok(ReportedTasks {
        slots: running_slots(tasks.iter()),
        tasks: Arc::new(tasks.into_iter().map(Arc::new).collect()),
    })
}
