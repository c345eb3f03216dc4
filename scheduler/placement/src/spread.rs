//! Spreads the replicas of a service evenly: first over the values of labels, then over nodes.
//!
//! The tree is Swarm's (`manager/scheduler/nodeset.go`). It has one level for each placement preference,
//! and one branch for each value of the label. A missing label counts as an empty value and has its own branch.
//! Each branch takes at most an even share of the replicas, and so does each node in an innermost branch.
//! Without preferences there is only one branch, and each node takes up to `replicas / eligible nodes`.
//! If not all replicas find a place under these caps, the last pass of the walk ignores the caps.
//!
//! Shares are first rounded down, but to at least 1. They are rounded up only for the slots that are left then. Suppose
//! that shares were rounded up at once, and that a service has one replica for each node. Its cap would be 1 until a
//! node fails, and 2 afterwards. Then each slot that the cap had kept off its best node would move to that node. With
//! 30 nodes, that moved 9 to 10 tasks for each lost task. Rounding down first moves fewer than 3.

use std::collections::BTreeMap;

use shoal_scheduler_types::spec::label_name;

use super::{input::Node, nodes::NodeTable};

const ROOT: u32 = 0;

/// How an even share is rounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Share {
    /// Down, but to at least 1.
    Down,
    /// Up.
    Up,
}

impl Share {
    fn of(self, whole: u32, parts: u32) -> u32 {
        match self {
            Self::Down => (whole / parts).max(1).min(whole),
            Self::Up => whole.div_ceil(parts),
        }
    }
}

/// The tree of branches that the eligible nodes of a service form.
#[derive(Clone, Debug, Default)]
pub(super) struct SpreadTree {
    branches: Vec<Branch>,
    /// The innermost branch of each node. Nodes that are not eligible have one, too, by their labels: the replicas that
    /// a paused node keeps count for its zone.
    leaf_of: Vec<u32>,
}

#[derive(Clone, Debug, Default)]
struct Branch {
    parent: u32,
    /// The number of branches directly below this one. For an innermost branch: the number of its nodes.
    parts: u32,
}

impl SpreadTree {
    /// The tree of these nodes (indexes of the table), spread over the values of these labels.
    pub(super) fn new(labels: &[String], nodes: &[u32], table: &NodeTable) -> Self {
        let labels: Vec<Label> = labels
            .iter()
            .filter_map(|text| Label::parse(text))
            .collect();
        let mut branches = vec![Branch::default()];
        let mut known: BTreeMap<(u32, &str), u32> = BTreeMap::new();
        let mut leaf_of = vec![ROOT; table.entries.len()];
        for &index in nodes {
            let Some(entry) = table.get(index) else {
                continue;
            };
            let mut branch = ROOT;
            for label in &labels {
                branch = *known
                    .entry((branch, label.value(&entry.node)))
                    .or_insert_with(|| {
                        branches[branch as usize].parts += 1;
                        branches.push(Branch {
                            parent: branch,
                            parts: 0,
                        });
                        (branches.len() - 1) as u32
                    });
            }
            branches[branch as usize].parts += 1;
            leaf_of[index as usize] = branch;
        }
        for (leaf, entry) in leaf_of.iter_mut().zip(&table.entries) {
            let path = labels.iter().map(|label| label.value(&entry.node));
            if *leaf == ROOT {
                *leaf = deepest(&known, path);
            }
        }
        Self { branches, leaf_of }
    }

    /// Whether the tree has more branches than the root.
    pub(super) fn has_levels(&self) -> bool {
        self.branches.len() > 1
    }

    pub(super) fn leaf_of(&self, node: u32) -> u32 {
        self.leaf_of.get(node as usize).copied().unwrap_or(ROOT)
    }

    /// The parent of a branch. `None`: the branch is the root.
    pub(super) fn parent(&self, branch: u32) -> Option<u32> {
        let found = self.branches.get(branch as usize)?;
        (branch != ROOT).then_some(found.parent)
    }

    /// A branch and the branches that contain it, up to the root.
    pub(super) fn path(&self, branch: u32) -> impl Iterator<Item = u32> + '_ {
        std::iter::successors(Some(branch), |branch| self.parent(*branch))
    }

    /// Where the paths from the root to two nodes part: the first branch of each path that the other path lacks.
    /// `None`: both nodes are in the same innermost branch.
    pub(super) fn parting(&self, one: u32, other: u32) -> Option<(u32, u32)> {
        let path = |node: u32| {
            let mut path: Vec<u32> = self.path(self.leaf_of(node)).collect();
            path.reverse();
            path
        };
        let (one, other) = (path(one), path(other));
        one.into_iter().zip(other).find(|(one, other)| one != other)
    }

    /// The spread caps for this number of replicas.
    pub(super) fn caps(&self, replicas: u32, share: Share) -> SpreadCaps {
        let mut branches = Vec::with_capacity(self.branches.len());
        branches.push(replicas);
        // A parent always comes before its branches, so its cap is known here.
        for branch in self.branches.iter().skip(1) {
            let parent = branch.parent as usize;
            let siblings = self.branches[parent].parts.max(1);
            branches.push(share.of(branches[parent], siblings));
        }
        let node_cap = |(branch, cap): (&Branch, &u32)| share.of(*cap, branch.parts.max(1));
        SpreadCaps {
            nodes: self.branches.iter().zip(&branches).map(node_cap).collect(),
            branches,
        }
    }
}

/// The maximum number of replicas of a service in each part of its spread tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SpreadCaps {
    /// For each branch.
    pub(super) branches: Vec<u32>,
    /// For each innermost branch: the cap of each of its nodes. The values of other branches are not used.
    pub(super) nodes: Vec<u32>,
}

/// The last branch that exists along this path of values.
fn deepest<'a>(known: &BTreeMap<(u32, &'a str), u32>, path: impl Iterator<Item = &'a str>) -> u32 {
    let mut branch = ROOT;
    for value in path {
        match known.get(&(branch, value)) {
            Some(below) => branch = *below,
            None => break,
        }
    }
    branch
}

/// A label whose values the replicas are spread over.
enum Label {
    OfNode(String),
    OfEngine(String),
}

impl Label {
    /// Parses `node.labels.K` or `engine.labels.K`. Anything else is ignored, as in Swarm.
    fn parse(text: &str) -> Option<Self> {
        label_name(text, "node.labels.")
            .map(Self::OfNode)
            .or_else(|| label_name(text, "engine.labels.").map(Self::OfEngine))
    }

    fn value<'a>(&self, node: &'a Node) -> &'a str {
        match self {
            Self::OfNode(name) => node.labels.get(name),
            Self::OfEngine(name) => node.facts.engine_labels.get(name),
        }
        .map_or("", String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use shoal_membership::NodeId;

    use super::*;

    fn table(zones: &[&str]) -> NodeTable {
        let nodes = zones
            .iter()
            .enumerate()
            .map(|(index, zone)| {
                let labels = [("zone".to_owned(), (*zone).to_owned())].into();
                let node = Node {
                    labels,
                    ..Node::default()
                };
                (NodeId::from_bytes([index as u8; 16]), Arc::new(node))
            })
            .collect();
        NodeTable::new(&nodes)
    }

    fn tree(zones: &[&str], labels: &[&str]) -> SpreadTree {
        let labels: Vec<String> = labels.iter().map(|text| (*text).to_owned()).collect();
        let indexes: Vec<u32> = (0..zones.len() as u32).collect();
        SpreadTree::new(&labels, &indexes, &table(zones))
    }

    fn node_caps(tree: &SpreadTree, replicas: u32, share: Share, nodes: u32) -> Vec<u32> {
        let caps = tree.caps(replicas, share).nodes;
        (0..nodes)
            .map(|node| caps[tree.leaf_of(node) as usize])
            .collect()
    }

    #[test]
    fn without_preferences_every_node_gets_an_even_share() {
        let flat = tree(&["a", "b", "b"], &[]);
        assert!(!flat.has_levels());
        assert_eq!(node_caps(&flat, 7, Share::Down, 3), [2, 2, 2]);
        assert_eq!(node_caps(&flat, 7, Share::Up, 3), [3, 3, 3]);
        assert_eq!(node_caps(&flat, 2, Share::Down, 3), [1, 1, 1]);
        assert_eq!(node_caps(&flat, 0, Share::Down, 3), [0, 0, 0]);
    }

    #[test]
    fn each_zone_gets_an_even_share_and_divides_it_among_its_nodes() {
        let zones = tree(&["a", "b", "b", ""], &["node.labels.zone", "colour"]);
        assert_eq!(zones.caps(10, Share::Up).branches, [10, 4, 4, 4]);
        assert_eq!(node_caps(&zones, 10, Share::Up, 4), [4, 2, 2, 4]);
        assert_eq!(zones.caps(10, Share::Down).branches, [10, 3, 3, 3]);
        assert_eq!(node_caps(&zones, 10, Share::Down, 4), [3, 1, 1, 3]);
    }

    #[test]
    fn a_node_that_is_not_eligible_still_counts_for_its_zone() {
        let table = table(&["a", "b", "b", "c"]);
        let tree = SpreadTree::new(&["node.labels.zone".into()], &[0, 1], &table);
        assert_eq!(tree.caps(4, Share::Up).branches, [4, 2, 2]);
        assert_eq!(tree.leaf_of(2), tree.leaf_of(1));
        assert_eq!(tree.leaf_of(3), ROOT);
    }

    #[test]
    fn the_paths_to_two_nodes_part_at_the_first_label_that_differs() {
        let labels = ["node.labels.zone"];
        let tree = tree(&["a", "b", "b"], &labels);
        assert_eq!(tree.parting(1, 2), None);
        let parting = (tree.leaf_of(0), tree.leaf_of(1));
        assert_eq!(tree.parting(0, 1), Some(parting));
        assert_eq!(tree.path(parting.0).last(), Some(ROOT));
    }

    #[test]
    fn several_preferences_make_nested_levels() {
        let nested = tree(&["a", "b"], &["node.labels.zone", "engine.labels.rack"]);
        assert_eq!(nested.caps(5, Share::Up).branches, [5, 3, 3, 3, 3]);
        let leaf = nested.leaf_of(0);
        let zone = nested.parent(leaf).unwrap();
        assert_eq!(nested.parent(zone), Some(ROOT));
        assert_eq!(nested.parent(ROOT), None);
    }
}
