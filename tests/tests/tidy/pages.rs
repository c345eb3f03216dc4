//! Reads the project's Markdown pages as prose and code blocks.

use super::{fail_if_any, tree};

/// A line of a page.
pub(super) enum Line<'a> {
    /// A line outside of code blocks.
    Prose(&'a str),
    /// The language of a code block (or an empty text), and its first line.
    Begin(&'a str, &'a str),
    /// Any other line of a code block.
    Inside,
}

/// The pages for users and developers.
pub(super) fn all() -> Vec<tree::File> {
    let mut pages = tree::files_with_end(".md");
    let of_the_root = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
    ];
    pages
        .retain(|page| page.path.starts_with("docs/") || of_the_root.contains(&page.path.as_str()));
    assert!(pages.len() > of_the_root.len(), "docs/ has no pages");
    pages
}

/// The lines of a page with their numbers, which begin at 1. The fences of code blocks are left out.
pub(super) fn lines(text: &str) -> impl Iterator<Item = (usize, Line<'_>)> {
    let mut block: Option<&str> = None;
    let mut is_first = false;
    (1..).zip(text.lines()).filter_map(move |(number, line)| {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            block = block.is_none().then(|| language.trim());
            is_first = true;
            return None;
        }
        let line = match block {
            None => Line::Prose(line),
            Some(language) if std::mem::take(&mut is_first) => Line::Begin(language, line),
            Some(_) => Line::Inside,
        };
        Some((number, line))
    })
}

/// How a `sh` block may begin: its first line says where the commands run. `docs/src/contributing.md` explains this.
const PLACES: [&str; 2] = ["# on ", "# in the source tree"];
/// The test that runs the commands for machines. It names each page in quotes: those in `docs/src/` without `.md`.
const FOLLOWED_IN: &str = "tests/tests/agents/documentation.rs";

#[test]
fn blocks_of_commands_say_where_they_run() {
    let mut findings = Vec::new();
    for page in all() {
        for (number, line) in lines(&page.text) {
            let Line::Begin("sh", first) = line else {
                continue;
            };
            if !PLACES.iter().any(|place| first.starts_with(place)) {
                let path = &page.path;
                findings.push(format!(
                    "{path}:{number}: begin the block with `# on MACHINE` or `{}`",
                    PLACES[1]
                ));
            }
        }
    }
    fail_if_any(&findings);
}

#[test]
fn a_test_runs_every_page_with_commands_for_a_machine() {
    let test = tree::read(FOLLOWED_IN);
    let mut findings = Vec::new();
    for page in all() {
        let path = page.path.as_str();
        let name = path.strip_prefix("docs/src/").unwrap_or(path);
        let name = name.strip_suffix(".md").unwrap_or(name);
        let is_followed = [path, name]
            .iter()
            .any(|name| test.contains(&format!("\"{name}\"")))
            || ["zones", "recipes"].iter().any(|own| {
                tree::read(&format!("tests/tests/engines/{own}.rs")).contains(&format!("/{path}\""))
            });
        let block = lines(&page.text).find(
            |(_, line)| matches!(line, Line::Begin("sh", first) if first.starts_with(PLACES[0])),
        );
        if let Some((number, _)) = block
            && !is_followed
        {
            findings.push(format!(
                "{path}:{number}: add the page to {FOLLOWED_IN}, or write the commands as a `console` block"
            ));
        }
    }
    fail_if_any(&findings);
}
