//! Remembers which data has left this machine because of a drain. Unlike data that a user has moved, it may return.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use shoal_scheduler::{recovery::CopiedData, spec::Availability, view::ClusterView};

pub(crate) struct Drained {
    file: PathBuf,
    /// By the name of the data: the id of the node that got it, and when, in seconds since 1970.
    gone: BTreeMap<String, (String, u64)>,
    /// The data that was here at the last look.
    here: BTreeSet<String>,
}

impl Drained {
    /// If the file is damaged, the data stays where it is.
    pub(crate) fn new(data_dir: &Path) -> Self {
        let file = data_dir.join("drained.json");
        let gone =
            serde_json::from_slice(&std::fs::read(&file).unwrap_or_default()).unwrap_or_default();
        Self {
            file,
            gone,
            here: BTreeSet::new(),
        }
    }

    /// Notes where some data is. Returns whether a drain has sent it there.
    pub(crate) fn follow(&mut self, view: &ClusterView, data: &CopiedData) -> bool {
        let own = view.nodes.get(&view.this_node);
        let is_drained = own.is_some_and(|node| node.spec.availability == Availability::Drain);
        if data.home == view.this_node.to_string() {
            self.here.insert(data.name.clone());
            if self.gone.remove(&data.name).is_some() {
                self.store();
            }
        } else if self.here.remove(&data.name) && is_drained {
            self.gone.insert(
                data.name.clone(),
                (data.home.clone(), shoal_host::wall_time::now().as_secs()),
            );
            self.store();
        }
        self.gone
            .get(&data.name)
            .is_some_and(|(node, _)| *node == data.home)
    }

    fn store(&self) {
        if let Err(error) = std::fs::write(&self.file, serde_json::json!(self.gone).to_string()) {
            tracing::warn!(%error, "can't note which data a drain has moved: after a restart of the agent, it may not return by itself");
        }
    }
}
