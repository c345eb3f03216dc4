//! The documentation must match the source tree.

use std::fs;

use super::{fail_if_any, pages, tree};

/// The commands in the README's section "From source". A newcomer needs no others.
const SET_UP: [&str; 2] = ["cargo run --release -- demo", "tests/run"];

#[test]
fn two_commands_set_everything_up() {
    let readme = tree::read("README.md");
    let (_, after) = readme.split_once("\n## From source\n").unwrap();
    let section = after.split("\n## ").next().unwrap_or(after);
    let block = section.split("```").nth(1).unwrap();
    let commands: Vec<&str> = block
        .lines()
        .skip(1)
        .map(|line| line.split('#').next().unwrap_or(line).trim())
        .filter(|line| !line.is_empty())
        .collect();
    assert_eq!(commands, SET_UP);
}

/// Paths that the pages mention must exist. So must the functions, types and files that the table of ARCHITECTURE.md
/// names with their paths.
#[test]
fn paths_in_the_pages_exist() {
    let mut findings = Vec::new();
    for page in pages::all() {
        for quoted in page.text.split('`').skip(1).step_by(2) {
            let folders = [
                "docs/",
                "membership/",
                "scheduler/",
                "net/",
                "node/",
                "simulations/",
                "tests/",
            ];
            let is_path = folders.iter().any(|folder| quoted.starts_with(folder))
                && !quoted.contains([' ', '*', '<', '\n']);
            if is_path && !tree::root().join(quoted).exists() {
                findings.push(format!("{}: there is no {quoted}", page.path));
            }
        }
    }
    let map = tree::read("ARCHITECTURE.md");
    let rows = map.lines().filter(|line| line.starts_with("| "));
    let names = rows.flat_map(names_with_paths);
    let missing = names.filter(|(name, path)| !has_name(path, name));
    findings.extend(missing.map(|(name, path)| format!("ARCHITECTURE.md: {path} has no {name}")));
    fail_if_any(&findings);
}

/// The names in a row of a table, each with its path. The row says "`a` and `b` in `PATH`", or "`PATH`: `a`, `b`".
fn names_with_paths(row: &str) -> Vec<(&str, &str)> {
    let pieces: Vec<&str> = row.split('`').collect();
    let mut found = Vec::new();
    // The last names, whose path may follow.
    let mut names: Vec<&str> = Vec::new();
    // The path whose names are being listed.
    let mut listed: Option<&str> = None;
    let mut last = "";
    for &[before, quoted] in pieces.as_chunks::<2>().0 {
        let follows_path = last.contains('/');
        if quoted.contains('/') {
            if before != " in " && !(before == " and " && follows_path) {
                names.clear();
            }
            found.extend(names.iter().map(|name| (*name, quoted)));
            listed = None;
        } else {
            listed = match before {
                ": " if follows_path => Some(last),
                ", " => listed,
                _ => None,
            };
            found.extend(listed.map(|path| (quoted, path)));
            if follows_path || ![", ", " and ", " or "].contains(&before) {
                names.clear();
            }
            names.push(quoted);
        }
        last = quoted;
    }
    found
}

/// Whether a file defines this name, such as `Fault::ALL`, or has it as a text in quotes. If the path is a folder:
/// whether the folder contains a file with this name.
fn has_name(path: &str, name: &str) -> bool {
    let place = tree::root().join(path);
    if place.is_dir() {
        return place.join(name).exists();
    }
    let text = fs::read_to_string(place).unwrap_or_default();
    let words: Vec<&str> = text
        .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
        .collect();
    let is_defined = |part: &str| {
        let kinds = ["fn", "struct", "enum", "trait", "type", "const", "static"];
        let mut pairs = words.windows(2);
        pairs.any(|pair| kinds.contains(&pair[0]) && pair[1] == part)
    };
    name.split("::").all(is_defined) || text.contains(&format!("\"{name}\""))
}

#[test]
fn names_are_found_before_and_after_their_paths() {
    let row = "| a fault | `a/b.rs`: `F`, `F::g`; `c` or `d` in `e/` and `f/`, `g/h.rs`, and `i` in `j/k.rs` |";
    let expected = [
        ("F", "a/b.rs"),
        ("F::g", "a/b.rs"),
        ("c", "e/"),
        ("d", "e/"),
        ("c", "f/"),
        ("d", "f/"),
        ("i", "j/k.rs"),
    ];
    assert_eq!(names_with_paths(row), expected);
    let (folder, file) = ("tests/tests/tidy/", "tests/tests/tidy/tree.rs");
    assert!(has_name(folder, "main.rs") && has_name(file, "File") && has_name(file, "read"));
    assert!(!has_name(folder, "none.rs") && !has_name(file, "fail_if_any"));
}

#[test]
fn the_manual_lists_the_differences_that_the_twin_accepts() {
    let (path, table) = (
        "docs/src/compose.md",
        shoal_tests::twin::table_of_differences(),
    );
    let (page, head) = (tree::read(path), table.lines().next().unwrap());
    let (before, rest) = page.split_once(head).unwrap();
    let expected = format!("{before}{table}\n{}", rest.split_once("\n\n").unwrap().1);
    if std::env::var_os("SHOAL_WRITE_PAGES").is_some() {
        fs::write(tree::root().join(path), expected).unwrap();
    } else {
        assert!(
            page == expected,
            "{path} is outdated: run this test with SHOAL_WRITE_PAGES=1"
        );
    }
}
