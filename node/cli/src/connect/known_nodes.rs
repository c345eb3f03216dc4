//! Remembers which node has answered at an address, as SSH does in `known_hosts`.

use std::{fs, io::Write, path::PathBuf};

use shoal_membership::NodeId;

/// The file with a line for each address: the address, a space, and the node's id.
pub(super) struct KnownNodes(pub(super) PathBuf);

impl KnownNodes {
    /// The node that has answered at this address before.
    pub(super) fn at(&self, address: &str) -> Option<NodeId> {
        let text = fs::read_to_string(&self.0).ok()?;
        let mut lines = text.lines().rev().filter_map(|line| line.split_once(' '));
        lines
            .find(|(known, _)| *known == address)?
            .1
            .trim()
            .parse()
            .ok()
    }

    fn standby_file(&self, address: &str) -> PathBuf {
        self.0.with_file_name(format!(
            "standby-{:.16}",
            blake3::hash(address.as_bytes()).to_hex()
        ))
    }

    /// The other nodes to which the address may have floated since the last connection.
    pub(super) fn standby(&self, address: &str) -> Vec<NodeId> {
        let text = fs::read_to_string(self.standby_file(address)).unwrap_or_default();
        text.lines().filter_map(|id| id.parse().ok()).collect()
    }

    pub(super) fn remember_standby(&self, address: &str, nodes: &[NodeId]) -> Result<(), String> {
        if self.standby(address) == nodes {
            return Ok(());
        }
        let file = self.standby_file(address);
        fs::write(
            &file,
            Vec::from_iter(nodes.iter().map(NodeId::to_string)).join("\n"),
        )
        .map_err(|error| format!("can't write {}: {error}", file.display()))
    }

    pub(super) fn remember(&self, address: &str, node: NodeId) -> Result<(), String> {
        let file = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.0);
        let written = file.and_then(|mut file| writeln!(file, "{address} {node}"));
        written.map_err(|error| format!("can't write {}: {error}", self.0.display()))
    }
}
