//! The nodes that pass a service's filters, prepared for fast scoring.

use super::{
    Weight,
    filter::{Exclusion, Filter, availability_exclusion},
    nodes::NodeTable,
    score::least_hash,
    spread::SpreadTree,
};

/// The short list of a slot has at least this number of candidates on average, and at most about twice that number.
const SHORTLIST_LENGTH: u64 = 6;

/// The nodes that meet a [`Filter`]. All services with that filter share them.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) filter: Filter,
    /// The qualifying nodes, grouped by weight.
    pub(super) classes: Vec<Class>,
    pub(super) tree: SpreadTree,
    /// The lowest score with which a node gets into a short list.
    pub(super) least_score: u64,
    /// For each node: the first filter that it fails, not counting its availability.
    misfits: Vec<Option<Exclusion>>,
    is_member: Vec<bool>,
}

/// Qualifying nodes of the same weight, in the order of their indexes.
#[derive(Debug)]
pub(super) struct Class {
    pub(super) weight: Weight,
    pub(super) nodes: Vec<u32>,
    /// The hashes of these nodes, in the same order.
    pub(super) hashes: Vec<u64>,
    /// The smallest pair hash whose score is at least the field's `least_score`. `None`: there is none.
    pub(super) least_hash: Option<u64>,
}

impl Field {
    pub(super) fn new(filter: Filter, table: &NodeTable) -> Self {
        let compiled = filter.compile();
        let misfits: Vec<_> = table
            .entries
            .iter()
            .map(|entry| compiled.exclusion(entry.id, &entry.node))
            .collect();
        let is_member: Vec<bool> = table
            .entries
            .iter()
            .zip(&misfits)
            .map(|(entry, misfit)| {
                misfit.is_none() && availability_exclusion(&entry.node).is_none()
            })
            .collect();
        let members: Vec<u32> = (0..table.entries.len() as u32)
            .filter(|index| is_member[*index as usize])
            .collect();
        let mut classes = classes(&members, table);
        let least_score = least_score(&classes, members.len() as u64);
        for class in &mut classes {
            class.least_hash = least_hash(class.weight, least_score);
        }
        let tree = SpreadTree::new(&filter.spread, &members, table);
        Self {
            classes,
            tree,
            least_score,
            misfits,
            is_member,
            filter,
        }
    }

    /// Whether this node qualifies for new tasks.
    pub(super) fn has(&self, node: u32) -> bool {
        self.is_member.get(node as usize).copied().unwrap_or(false)
    }

    /// The first filter that this node fails, not counting its availability.
    pub(super) fn misfit(&self, node: u32) -> Option<Exclusion> {
        self.misfits.get(node as usize).copied().flatten()
    }
}

fn classes(members: &[u32], table: &NodeTable) -> Vec<Class> {
    let mut by_weight = std::collections::BTreeMap::new();
    for &index in members {
        let Some(entry) = table.get(index) else {
            continue;
        };
        let class = by_weight.entry(entry.weight).or_insert_with(|| Class {
            weight: entry.weight,
            nodes: Vec::new(),
            hashes: Vec::new(),
            least_hash: None,
        });
        class.nodes.push(index);
        class.hashes.push(entry.hash);
    }
    by_weight.into_values().collect()
}

/// The highest power of two that the scores of enough nodes are expected to reach. 0 if there are few nodes.
fn least_score(classes: &[Class], members: u64) -> u64 {
    if members <= 2 * SHORTLIST_LENGTH {
        return 0;
    }
    let reaches = |level: u32| {
        let expected: u128 = classes
            .iter()
            .filter_map(|class| {
                let hashes = u128::from(u64::MAX - least_hash(class.weight, 1 << level)?) + 1;
                Some(hashes * class.nodes.len() as u128)
            })
            .sum();
        expected >> 64 >= u128::from(SHORTLIST_LENGTH)
    };
    let (mut low, mut high) = (0, 63);
    while low < high {
        let middle = u32::midpoint(low, high + 1);
        if reaches(middle) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    if low == 0 { 0 } else { 1 << low }
}
