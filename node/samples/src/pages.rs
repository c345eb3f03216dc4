//! Pages of `docs/` that are generated from the code: the commands, and the keys of Compose files.
//!
//! A test generates each page and compares it with the file. To write the files:
//! `SHOAL_WRITE_PAGES=1 cargo test -p shoal-cli -p shoal-compose reference`.

use std::{env, fs, path::Path};

/// If this environment variable is set, the tests write the pages instead of comparing them.
const WRITE: &str = "SHOAL_WRITE_PAGES";
/// The first line of each generated page.
pub const NOTICE: &str = "<!-- Written from the code: SHOAL_WRITE_PAGES=1 cargo test -p shoal-cli -p shoal-compose reference -->\n\n";

/// Fails if the page in `docs/src` differs from this text. With `SHOAL_WRITE_PAGES` it writes the page instead.
#[track_caller]
pub fn check_page(page: &str, text: &str) {
    // Cargo runs a test in the folder of its crate.
    let folder = Path::new("../../docs/src");
    let path = folder.join(page);
    if env::var_os(WRITE).is_some() {
        fs::write(path, text).expect("the page can be written");
        return;
    }
    let written = fs::read_to_string(path).unwrap_or_default();
    let (old, new): (Vec<&str>, Vec<&str>) = (written.lines().collect(), text.lines().collect());
    let first = (0..old.len().max(new.len())).find(|line| old.get(*line) != new.get(*line));
    assert!(
        written == text,
        "docs/src/{page} differs from the code in line {}: run `{WRITE}=1 cargo test -p shoal-cli -p shoal-compose reference`",
        first.map_or(old.len(), |line| line + 1)
    );
}
