//! Says how much of a resource a task reserves, and how much of it is free on the nodes that have too little.

use std::collections::BTreeMap;

use super::{
    allocations::Allocations,
    demand::{Demand, Resource},
    nodes::NodeTable,
};

/// The maximum number of nodes that are named for one resource.
const NAMED_MAX: usize = 3;

impl Resource<'_> {
    /// An amount, rounded down.
    fn amount(self, amount: i64) -> String {
        self.rounded(amount, false)
    }

    fn rounded(self, amount: i64, is_up: bool) -> String {
        let (unit, suffix) = match self {
            Self::Processors => (1_000_000_000, ""),
            Self::Memory if amount >= 1 << 30 => (1 << 30, " GiB"),
            Self::Memory => (1 << 20, " MiB"),
            Self::Generic(_) => (1, ""),
        };
        let hundredths =
            (i128::from(amount.max(0)) * 100 + if is_up { unit - 1 } else { 0 }) / unit;
        let number = format!("{}.{:02}", hundredths / 100, hundredths % 100);
        format!(
            "{}{suffix}",
            number.trim_end_matches('0').trim_end_matches('.')
        )
    }

    /// An amount, rounded up, so that it never looks as if it fitted.
    fn with_name(self, amount: i64) -> String {
        match (self, self.rounded(amount, true)) {
            (Self::Processors, one) if one == "1" => "1 processor".to_owned(),
            (Self::Processors, amount) => format!("{amount} processors"),
            (Self::Memory, amount) => format!("{amount} of memory"),
            (Self::Generic(kind), amount) => format!("{amount} {kind}"),
        }
    }
}

fn reserved(demand: &Demand) -> impl Iterator<Item = (Resource<'_>, i64)> {
    let generic = demand.generic.iter();
    let generic = generic.map(|(kind, count)| {
        (
            Resource::Generic(kind),
            i64::try_from(*count).unwrap_or(i64::MAX),
        )
    });
    let usual = [
        (Resource::Processors, demand.nano_cpus),
        (Resource::Memory, demand.memory_bytes),
    ];
    usual
        .into_iter()
        .chain(generic)
        .filter(|(_, amount)| *amount > 0)
}

/// A sentence for each resource that any of these nodes lacks, each after a full stop: `. A task reserves 4 GiB of memory.
/// Not reserved yet: 1.5 GiB on pi-1`. The nodes with the most room come first.
pub(super) fn sentences(
    table: &NodeTable,
    allocations: &Allocations<'_>,
    service: usize,
    nodes: &[u32],
) -> String {
    let mut lacking: BTreeMap<(Resource<'_>, i64), Vec<(i64, &str)>> = BTreeMap::new();
    for (resource, wanted) in reserved(&allocations.services[service].demand) {
        for (node, entry) in nodes
            .iter()
            .filter_map(|node| Some((*node, table.get(*node)?)))
        {
            let free = allocations.free(node, resource);
            if free < wanted {
                lacking
                    .entry((resource, wanted))
                    .or_default()
                    .push((free, &entry.node.hostname));
            }
        }
    }
    let sentence = |((resource, wanted), mut nodes): ((Resource<'_>, i64), Vec<(i64, &str)>)| {
        nodes.sort_by_key(|(free, name)| (std::cmp::Reverse(*free), *name));
        let named = nodes.iter().take(NAMED_MAX);
        let mut parts: Vec<String> = named
            .map(|(free, name)| format!("{} on {name}", resource.amount(*free)))
            .collect();
        if nodes.len() > NAMED_MAX {
            parts.push(format!(
                "no more than that on {} others",
                nodes.len() - NAMED_MAX
            ));
        }
        format!(
            ". A task reserves {}. Not reserved yet: {}",
            resource.with_name(wanted),
            parts.join(", ")
        )
    };
    lacking.into_iter().map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_have_units_and_at_most_two_decimals() {
        assert_eq!(
            Resource::Processors.with_name(250_000_000),
            "0.25 processors"
        );
        assert_eq!(
            Resource::Processors.with_name(10_000_000_000),
            "10 processors"
        );
        assert_eq!(Resource::Memory.with_name(3 << 29), "1.5 GiB of memory");
        assert_eq!(Resource::Memory.amount(-1), "0 MiB");
        assert_eq!(Resource::Generic("GPU").with_name(2), "2 GPU");
    }
}
