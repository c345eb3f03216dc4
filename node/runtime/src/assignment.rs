//! A task for this node, with what the task may learn about the node.

use std::{
    collections::BTreeMap,
    ops::{Deref, DerefMut},
};

use serde::{Deserialize, Serialize};

use crate::Launch;

/// A task to start. [`Launch`] can't get further fields, so these are here.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Assignment {
    /// The task.
    #[serde(flatten)]
    pub launch: Launch,
    /// The labels of its node, for templates.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_labels: BTreeMap<String, String>,
}

impl Assignment {
    /// A task on a node with these labels.
    #[must_use]
    pub fn new(launch: Launch, node_labels: BTreeMap<String, String>) -> Self {
        Self {
            launch,
            node_labels,
        }
    }

    /// Reads what any version has stored.
    pub(crate) fn from_json(text: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Rest {
            #[serde(default)]
            node_labels: BTreeMap<String, String>,
        }
        let mut read = Self::from(serde_json::from_str::<Launch>(text)?);
        read.node_labels
            .extend(serde_json::from_str::<Rest>(text)?.node_labels);
        Ok(read)
    }
}

impl Deref for Assignment {
    type Target = Launch;

    fn deref(&self) -> &Launch {
        &self.launch
    }
}

impl DerefMut for Assignment {
    fn deref_mut(&mut self) -> &mut Launch {
        &mut self.launch
    }
}
