//! Finds out which modules of a crate use which others, from the paths in their source.

use std::collections::{BTreeMap, BTreeSet};

use super::tree;

/// Each module of a folder, with the other modules of the folder that it uses.
pub(crate) type Graph = BTreeMap<String, BTreeSet<String>>;

/// The names of a path, from the crate's root on.
type Path = Vec<String>;

/// The maximum number of re-exports to follow from a path to its item.
const RE_EXPORTS_MAX: usize = 8;

/// The modules of a crate, each with the paths that occur in it. Tests are left out: they may use all modules.
pub(crate) struct Modules(BTreeMap<Path, Vec<Path>>);

impl Modules {
    /// Reads the crate in this folder.
    pub(crate) fn of(folder: &str) -> Self {
        let prefix = format!("{folder}/src/");
        let mut sources = tree::files_with_end(".rs");
        sources.retain(|file| file.path.starts_with(&prefix) && !is_test(&file.path));
        let module = |file: &tree::File| -> Path {
            let inner = file.path[prefix.len()..].trim_end_matches(".rs");
            let inner = inner.trim_end_matches("/mod");
            let parts = inner.split('/').filter(|part| *part != "lib");
            parts.map(str::to_owned).collect()
        };
        let known: BTreeSet<Path> = sources.iter().map(module).collect();
        let modules = sources.iter().map(|file| {
            let module = module(file);
            // A module that only gives an adapter its released path does not depend on it.
            let text =
                without_tests(&file.text).replace("pub use crate::compat::", "pub use released::");
            let paths = paths(&text).into_iter();
            let paths = paths.filter_map(|path| from_root(&known, &module, path));
            (module.clone(), paths.collect())
        });
        Self(modules.collect())
    }

    /// The folders with modules. The first is the crate's root, an empty path.
    pub(crate) fn folders(&self) -> BTreeSet<&[String]> {
        let modules = self.0.keys();
        modules
            .filter_map(|path| Some(path.split_last()?.1))
            .collect()
    }

    /// Which modules of a folder use which others. A submodule counts as part of its parent in this folder.
    pub(crate) fn graph(&self, folder: &[String]) -> Graph {
        let mut graph = Graph::new();
        let inner = |path: &[String]| path.strip_prefix(folder)?.first().cloned();
        for (path, used) in &self.0 {
            let Some(module) = inner(path) else { continue };
            let homes = used.iter().map(|path| self.home(path));
            let others = homes.filter_map(|home| inner(&home));
            let others = others.filter(|other| *other != module).collect::<Vec<_>>();
            graph.entry(module).or_default().extend(others);
        }
        graph
    }

    /// The module that defines an item. Follows re-exports.
    fn home(&self, item: &[String]) -> Path {
        let mut item = item.to_vec();
        for _ in 0..RE_EXPORTS_MAX {
            let lengths = (0..=item.len()).rev();
            let mut modules = lengths.filter(|length| self.0.contains_key(&item[..*length]));
            let length = modules.next().unwrap_or(0);
            let module = &item[..length];
            let passed_on = item.get(length).and_then(|name| {
                let mut paths = self.0.get(module)?.iter();
                paths.find(|path| path.last() == Some(name) && **path != item[..=length])
            });
            match passed_on {
                Some(path) => item = [path, &item[length + 1..]].concat(),
                None => return module.to_vec(),
            }
        }
        item
    }
}

/// Converts a path in `module` to the same path from the crate's root. Returns `None` if the path begins with another
/// crate or with a type.
fn from_root(known: &BTreeSet<Path>, module: &[String], path: Path) -> Option<Path> {
    let mut names = path.as_slice();
    // `a::{self, B}` imports the module `a` itself.
    if let [whole @ .., last] = names
        && !whole.is_empty()
        && last == "self"
    {
        names = whole;
    }
    let mut base = module.to_vec();
    match names.first()?.as_str() {
        "crate" => base.clear(),
        "self" | "super" => {}
        name => {
            base.push(name.to_owned());
            return known.contains(&base).then(|| [module, names].concat());
        }
    }
    names = &names[usize::from(names[0] != "super")..];
    while names.first().is_some_and(|name| name == "super") {
        base.pop();
        names = &names[1..];
    }
    Some([base.as_slice(), names].concat())
}

pub(crate) fn is_test(path: &str) -> bool {
    path.contains("/tests/") || path.ends_with("/tests.rs")
}

/// The code without comments and without the test module at the end of the file.
fn without_tests(text: &str) -> String {
    let code = match text.find("#[cfg(test)]\nmod tests {") {
        Some(end) => &text[..end],
        None => text,
    };
    let lines = code.lines().map(|line| match line.split_once("//") {
        Some((code, _)) => code,
        None => line,
    });
    lines.collect::<Vec<_>>().join("\n")
}

const fn is_in_a_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// All paths in this code. `a::{b, c}` counts as two paths.
fn paths(mut code: &str) -> Vec<Path> {
    let mut found = Vec::new();
    while let Some(at) = code.find("::") {
        let before = code[..at].trim_end_matches(is_in_a_name);
        let rest = read(&code[before.len()..], &[], &mut found);
        code = rest.trim_start_matches(':');
    }
    found
}

/// Adds the path at the start of `text` to `found`, and returns the text after it. Inside of a group in braces, `above`
/// holds the names before the group.
fn read<'a>(mut text: &'a str, above: &[String], found: &mut Vec<Path>) -> &'a str {
    let mut path = above.to_vec();
    loop {
        if let Some(group) = text.strip_prefix('{') {
            text = group.trim_start();
            while !text.is_empty() && !text.starts_with('}') {
                text = read(text, &path, found).trim_start_matches(|c| c != ',' && c != '}');
                text = text.trim_start_matches(',').trim_start();
            }
            return text.trim_start_matches('}');
        }
        let rest = text.trim_start_matches(is_in_a_name);
        if rest.len() < text.len() {
            path.push(text[..text.len() - rest.len()].to_owned());
        }
        match rest.strip_prefix("::") {
            Some(next) => text = next,
            None => {
                found.push(path);
                return rest;
            }
        }
    }
}

#[test]
fn all_notations_of_imports_are_read() {
    let code = without_tests(
        "use crate::{a::{x, y as z}, b, // crate::no\n c::Z};\nfn f() { super::d::<u8>(); let i: u8; }\n\
         #[cfg(test)]\nmod tests {\n use crate::only_tests;\n}\n",
    );
    let found: Vec<String> = paths(&code).iter().map(|path| path.join(" ")).collect();
    let expected = ["crate a x", "crate a y", "crate b", "crate c Z", "super d"];
    assert_eq!(found, expected);
}

#[test]
fn paths_lead_to_the_module_that_defines_the_item() {
    let path = |text: &str| -> Path { text.split(' ').map(str::to_owned).collect() };
    let known = BTreeSet::from([vec![], path("a"), path("a b"), path("a c")]);
    let at = |module: &str, text: &str| from_root(&known, &path(module), path(text));
    assert_eq!(at("a b", "super c X"), Some(path("a c X")));
    assert_eq!(at("a", "self b X"), Some(path("a b X")));
    assert_eq!(at("a", "b X"), Some(path("a b X")));
    assert_eq!(at("a b", "crate a X"), Some(path("a X")));
    assert_eq!(at("a b", "super c self"), Some(path("a c")));
    assert_eq!(at("a b", "std fs"), None);
    let modules = Modules(BTreeMap::from([
        (path("a"), vec![path("a b X")]),
        (path("a b"), vec![path("a c Y")]),
        (path("a c"), vec![]),
        (path("d"), vec![path("a X")]),
    ]));
    assert_eq!(modules.home(&path("a X")), path("a b"));
    assert_eq!(modules.graph(&[])["d"], BTreeSet::from(["a".to_owned()]));
    let inner = modules.graph(&path("a"));
    assert_eq!(inner["b"], BTreeSet::from(["c".to_owned()]));
}
