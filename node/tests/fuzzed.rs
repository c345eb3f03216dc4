//! Runs the functions of the fuzz targets (`tests/fuzz/`) with their first inputs, and with random changes of them.
//! This shows that the targets compile and pass, before somebody starts a long search.
#![allow(
    clippy::unwrap_used,
    reason = "a test that can't read its files has failed"
)]

#[allow(
    unreachable_pub,
    reason = "the fuzz targets are another crate, and use these functions"
)]
#[path = "../../tests/fuzz/src/lib.rs"]
mod targets;

use std::{fs, path::Path};

use rand::{RngExt, SeedableRng, rngs::StdRng};

/// The number of random changes of each first input.
const CHANGES: usize = 200;

/// Runs a target with its first inputs, and with random changes of them.
fn try_inputs(name: &str, run: fn(&[u8])) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/seeds");
    let mut inputs = vec![vec![0; 64]];
    if let Ok(files) = fs::read_dir(folder.join(name)) {
        inputs.extend(files.map(|file| fs::read(file.unwrap().path()).unwrap()));
    }
    let mut random = StdRng::seed_from_u64(1);
    for input in inputs {
        run(&input);
        for _ in 0..CHANGES {
            let mut changed = input.clone();
            let at = random.random_range(0..changed.len());
            changed[at] = random.random();
            run(&changed);
        }
    }
}

#[test]
fn the_fuzz_targets_pass_with_their_first_inputs() {
    try_inputs("compose", targets::compose::run);
    try_inputs("peer", targets::peer::run);
    try_inputs("spec", targets::spec::run);
    try_inputs("standby", targets::standby::run);
    try_inputs("write", targets::write::run);
    targets::token::run("SHOAL-1-x");
}
