//! Seeds of independent random streams. Each is derived from the seed of the run and the purpose of the stream.

/// The seed for one direction of a link.
pub(crate) fn link(seed: u64, from: usize, to: usize) -> u64 {
    mixed(mixed(mixed(seed, 0x6c69_6e6b), from as u64), to as u64)
}

/// The seed for a machine's disk and runtime.
pub(crate) fn machine(seed: u64, index: usize) -> u64 {
    mixed(mixed(seed, 0x6d61_6368), index as u64)
}

/// The seed for the choices that a plan makes before the run.
pub(crate) fn setting(seed: u64) -> u64 {
    mixed(seed, 0x7365_7474)
}

/// The seed for the offsets between the machines' timers.
pub(crate) fn beats(seed: u64) -> u64 {
    mixed(seed, 0x6265_6174)
}

/// The seed for the choice of the machines that a plan's faults hit.
pub(crate) fn faults(seed: u64) -> u64 {
    mixed(seed, 0x6661_756c)
}

/// The seed for the choice of the machines that get a plan's regular orders.
pub(crate) fn orders(seed: u64) -> u64 {
    mixed(seed, 0x6f72_6472)
}

/// The seed for how long machines take to make their placement plans while fuzzing.
pub(crate) fn planning(seed: u64) -> u64 {
    mixed(seed, 0x706c_616e)
}

/// The seed for the features of a run while fuzzing.
pub(crate) fn features(seed: u64) -> u64 {
    mixed(seed, 0x6665_6174)
}

/// The seed for the apps and drills of a run while fuzzing.
pub(crate) fn drills(seed: u64) -> u64 {
    mixed(seed, 0x6472_696c)
}

/// The seed for one kind of act in one step while fuzzing.
pub(crate) fn step(seed: u64, step: u32, kind: u64) -> u64 {
    mixed(mixed(mixed(seed, 0x7374_6570), u64::from(step)), kind)
}

/// The seed for what a hostile member does in this second, counted from the end of all other faults.
pub(crate) fn late_lie(seed: u64, second: u32) -> u64 {
    mixed(mixed(seed, 0x6c69_6172), u64::from(second))
}

/// The seed for the nodes and services of a placement study.
pub(crate) fn placed(seed: u64) -> u64 {
    mixed(seed, 0x706c_6163)
}

/// The seed for the changes to the nodes and services of a placement study.
pub(crate) fn placed_anew(seed: u64) -> u64 {
    mixed(seed, 0x616e_6577)
}

/// The seed for random placement.
pub(crate) fn lots(seed: u64) -> u64 {
    mixed(seed, 0x6c6f_7473)
}

/// The seed for the times and machines of outages.
pub(crate) fn outages(seed: u64) -> u64 {
    mixed(seed, 0x6f75_7461)
}

/// The finaliser of `SplitMix64` (Steele, Lea, Flood 2014), over both values.
fn mixed(state: u64, value: u64) -> u64 {
    let mut z = state
        .wrapping_add(0x9e37_79b9_7f4a_7c15)
        .wrapping_add(value.wrapping_mul(0xd1b5_4a32_d192_ed03));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn streams_have_different_seeds() {
        let links = (0..30).flat_map(|from| (0..30).map(move |to| link(5, from, to)));
        let machines = (0..30).map(|index| machine(5, index));
        let other_seed = (0..30).map(|index| machine(6, index));
        let steps = (0..30).flat_map(|at| (0..4).map(move |kind| step(5, at, kind)));
        let others = [setting, faults, placed, placed_anew, lots, planning].map(|stream| stream(5));
        let all: BTreeSet<u64> = links
            .chain(machines)
            .chain(other_seed)
            .chain(steps)
            .chain(others)
            .collect();
        assert_eq!(all.len(), 30 * 30 + 60 + 120 + 6);
    }
}
