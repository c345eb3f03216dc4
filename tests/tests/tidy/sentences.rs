//! No decision reads Shoal's own sentences, so each can be reworded. A search for words in a text is allowed only in the files below.

use std::collections::BTreeSet;

use super::{fail_if_any, imports::is_test, tree};

/// These read the phrases that are part of the protocol.
const ADAPTERS: [&str; 2] = [
    "scheduler/types/src/data_refusal.rs",
    "scheduler/types/src/phrases.rs",
];
/// These read what other programs say. Docker's texts count, too, although Shoal repeats them.
const READERS_OF_OTHERS: &[&str] = &[
    "net/src/packet_filter/inventory.rs",
    "net/src/packet_filter/local_delivery.rs",
    "net/src/packet_filter/redirects.rs",
    "node/cli/src/compose/cluster.rs",
    "node/cli/src/import/moving.rs",
    "node/cli/src/import/swarm.rs",
    "node/cli/src/registry.rs",
    "node/cli/src/wait/goal.rs",
    "node/runtime/src/docker/error.rs",
    "node/runtime/src/docker/late_guests.rs",
    "node/storage/src/copies/extracting.rs",
    "node/storage/src/rsync.rs",
    "node/storage/src/snapshots/restic_errors.rs",
    "scheduler/src/recording/file.rs",
    "scheduler/src/view/failures.rs",
];
/// These read the syntax of templates, headers, files and keys.
const PARSERS: &[&str] = &[
    "node/cli/src/compose/storing/withholding.rs",
    "node/cli/src/format/rows.rs",
    "node/runtime/src/docker/newest.rs",
    "node/runtime/src/template.rs",
    "scheduler/src/access/key.rs",
];
const SEARCHES: [&str; 11] = [
    ".contains(",
    ".ends_with(",
    ".find(",
    ".matches(",
    ".replacen(",
    ".rsplit_once(",
    ".split(",
    ".split_once(",
    ".starts_with(",
    ".strip_prefix(",
    ".strip_suffix(",
];

/// A file without its comments and its tests.
fn code_of(text: &str) -> String {
    let modules = [
        "#[cfg(test)]\nmod tests {",
        "#[cfg(test)]\npub(super) mod tests {",
    ];
    let end = modules.iter().find_map(|start| text.find(start));
    let lines = text[..end.unwrap_or(text.len())].lines();
    Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with("//"))).join("\n")
}

/// Whether the code begins with a string that has a word, and a space beside a word.
fn begins_with_words(code: &str) -> bool {
    let literal = code
        .strip_prefix('"')
        .and_then(|rest| rest.split('"').next());
    let is_word = |part: &str| part.chars().filter(char::is_ascii_lowercase).count() >= 3;
    literal.is_some_and(|text| text.contains(' ') && text.split(' ').any(is_word))
}

/// The names of the constants that hold words.
fn constants(code: &str) -> impl Iterator<Item = &str> {
    code.split("const ").skip(1).filter_map(|rest| {
        let (name, rest) = rest.split_once(": &")?;
        let (kind, value) = rest.split_once('=')?;
        (kind.trim().ends_with("str") && begins_with_words(value.trim_start())).then_some(name)
    })
}

/// The searches for words, each with the beginning of its argument. `known`: the constants with words.
fn searches<'a>(code: &'a str, known: &BTreeSet<&str>) -> Vec<&'a str> {
    let arguments = SEARCHES.iter().flat_map(|call| code.split(call).skip(1));
    let found = arguments.map(str::trim_start).filter(|argument| {
        let argument = argument.trim_start_matches('&');
        let path = argument.split([')', ',']).next().unwrap_or_default();
        begins_with_words(argument.trim_start_matches("format!("))
            || path
                .rsplit("::")
                .next()
                .is_some_and(|name| known.contains(name))
    });
    found
        .filter_map(|argument| argument.lines().next())
        .collect()
}

#[test]
fn only_the_adapters_search_a_text_for_words() {
    let mut files = tree::files_with_end(".rs");
    files.retain(|file| {
        let crates = ["membership/src", "net/src", "node/", "scheduler/"];
        crates.iter().any(|top| file.path.starts_with(top)) && !is_test(&file.path)
    });
    files.retain(|file| !file.path.ends_with("placement/src/situations.rs"));
    let codes = Vec::from_iter(files.iter().map(|file| code_of(&file.text)));
    let mut shared = BTreeSet::new();
    for code in &codes {
        shared.extend(constants(code).filter(|name| code.contains(&format!(" const {name}:"))));
    }
    let listed = [&ADAPTERS, READERS_OF_OTHERS, PARSERS].concat();
    let mut findings = Vec::new();
    for (file, code) in files.iter().zip(&codes) {
        // A file's own constant hides that of another file.
        let mut known = shared.clone();
        known.retain(|name| !code.contains(&format!("const {name}:")));
        known.extend(constants(code));
        let path = file.path.as_str();
        let found = searches(code, &known);
        match (listed.contains(&path), found.first()) {
            (false, Some(_)) => {
                findings.push(format!("{path}: decide by a type, not by {found:?}"))
            }
            (true, None) => findings.push(format!("{path}: remove it from the list")),
            _ => {}
        }
    }
    fail_if_any(&findings);
}

#[test]
fn words_are_found_in_literals_and_in_constants() {
    let code = r#"const LACK: &str = "its lease"; const KEY: &str = "shoal.key";
        a.contains(" lease"); b.starts_with(Self::LACK); c.contains(KEY); d.split(", "); e.find(&format!("for {x} now"))"#;
    assert_eq!(searches(code, &constants(code).collect()).len(), 3);
}
