//! Reads files and the files that they include, and merges them into one in canonical form.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{
    Dialect, Environment, Options, Source,
    diagnostic::Report,
    discovery, env_files,
    file_system::FileSystem,
    merge::{Resets, merge},
    node::{At, Node, Value},
    normal, profiles, resolve,
    schema::{FILE, Kind},
    source,
    substitute::Substitution,
    yaml,
};

/// The maximum number of files in one call, and of documents in one file.
const FILES_MAX: usize = 64;
/// How often files may be read in total, with `include` and `extends`.
const READS_MAX: usize = 1_024;
/// The longest chain of `include` and `extends`.
const DEPTH_MAX: usize = 32;

/// The merged files.
pub(crate) struct Gathered {
    pub(super) name: String,
    pub(super) top: Node,
    /// The project's environment, with the variables from which included projects take secrets and configs.
    pub(super) environment: Environment,
    /// The services that were left out, each with its profiles.
    pub(super) inactive: BTreeMap<String, Vec<String>>,
}

/// The state of one call.
pub(super) struct Gathering {
    pub(super) dialect: Dialect,
    pub(super) report: Report,
    substitution: Substitution,
    included_variables: BTreeMap<String, String>,
    /// The files and services that are being read, the outermost first.
    chain: Vec<String>,
}

/// Merges the files, without the parts that have errors. Returns nothing if a file could not be read at all: the others
/// may depend on it.
pub(super) fn gather(
    system: &FileSystem,
    files: &[Source],
    environment: &Environment,
    options: &Options,
) -> (Option<Gathered>, Report) {
    let mut gathering = Gathering {
        dialect: options.dialect,
        report: Report::new(
            system.clone(),
            files.iter().map(|file| file.name.clone()).collect(),
        ),
        substitution: Substitution::new(options.dialect),
        chain: Vec::new(),
        included_variables: BTreeMap::new(),
    };
    let gathered = gathering.all(files, environment.clone(), options);
    (
        gathered.filter(|_| !gathering.report.is_full()),
        gathering.report,
    )
}

impl Gathering {
    pub(super) fn fail<T>(&mut self, at: At, path: &str, message: impl Into<String>) -> Option<T> {
        self.report.error(at, path, message);
        None
    }

    fn all(
        &mut self,
        files: &[Source],
        mut environment: Environment,
        options: &Options,
    ) -> Option<Gathered> {
        if files.is_empty() {
            return self.fail(
                At::default(),
                "",
                "no Compose file is given: name one with -c",
            );
        }
        let (mut documents, mut is_whole) = (Vec::new(), true);
        for (file, source) in (0..).zip(files) {
            if usize::from(file) >= FILES_MAX {
                return self.fail(
                    At {
                        file,
                        ..At::default()
                    },
                    "",
                    format!("more than {FILES_MAX} files"),
                );
            }
            let read = self.parse(file, source);
            is_whole &= read.is_some();
            documents.extend(read.into_iter().flatten());
        }
        let name = options
            .name
            .clone()
            .unwrap_or_else(|| discovery::project_name(&documents, &environment));
        // In a stack, an unset variable is empty, and may be part of the name of a volume with data.
        if self.dialect.is_compose() {
            environment
                .variables
                .insert(discovery::PROJECT_NAME.to_owned(), name.clone());
        }
        let mut top = self.merged(documents, &environment).filter(|_| is_whole)?;
        let inactive = profiles::select(&mut top, options, &environment);
        env_files::read(&mut top, &environment, self.dialect, &mut self.report);
        if self.dialect.is_compose() {
            top.set("name", Node::text(&name, top.at));
        } else if let Some(written) = top
            .remove("name")
            .filter(|written| written.as_text() != Some(&name))
        {
            self.report.warn(
                written.at,
                "name",
                "ignored: the stack is named on the command line",
            );
        }
        environment.variables.append(&mut self.included_variables);
        Some(Gathered {
            name,
            environment,
            top,
            inactive,
        })
    }

    fn parse(&mut self, index: u16, source: &Source) -> Option<Vec<Node>> {
        let documents = read_one(index, source, self.dialect, &mut self.report)?;
        match documents.get(FILES_MAX) {
            Some(extra) => self.fail(extra.at, "", format!("more than {FILES_MAX} documents")),
            None => Some(documents),
        }
    }

    /// Reads a file that the key `path` of another one names.
    pub(super) fn open(
        &mut self,
        file: &Path,
        environment: &Environment,
        at: At,
        path: &str,
    ) -> Option<Vec<Node>> {
        let name = file.display().to_string();
        let index = self.report.add_file(name.clone());
        if index >= READS_MAX {
            return self.fail(
                at,
                path,
                format!("more than {READS_MAX} files are included or extended"),
            );
        }
        let bytes = match environment.read_in(&self.report.system, file) {
            Ok(text) => text.into_bytes(),
            Err(why) => return self.fail(at, path, format!("cannot read {name}: {why}")),
        };
        let size = bytes.len() + source::bytes_of(&environment.variables);
        let documents = self.parse(index.try_into().ok()?, &Source { name, bytes })?;
        self.report
            .may_expand(at, size + documents.iter().map(Node::bytes).sum::<usize>())
            .then_some(documents)
    }

    /// Runs a step of `include` or `extends`, unless it leads in a circle. `link`: what it reads.
    pub(super) fn follow<T>(
        &mut self,
        link: String,
        at: At,
        path: &str,
        step: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        if self.chain.contains(&link) {
            return self.fail(
                at,
                path,
                format!("this is a cycle: {} -> {link}", self.chain.join(" -> ")),
            );
        }
        if self.chain.len() >= DEPTH_MAX {
            return self.fail(at, path, format!("nested deeper than {DEPTH_MAX} levels"));
        }
        self.chain.push(link);
        let result = step(self);
        self.chain.pop();
        result
    }

    /// The canonical form of a document, and the keys of earlier ones that it discards.
    pub(super) fn canonical(
        &mut self,
        mut document: Node,
        environment: &Environment,
    ) -> (Node, Resets) {
        let resets = Resets::take(&mut document);
        self.substitution
            .file(&mut document, &environment.variables, &mut self.report);
        let mut top = normal::file(&document, self.dialect, &mut self.report);
        resolve::resolve(&mut top, environment, self.dialect);
        // Compose reads these files only after the merge.
        if !self.dialect.is_compose() {
            env_files::read(&mut top, environment, self.dialect, &mut self.report);
        }
        (top, resets)
    }

    fn merged(&mut self, documents: Vec<Node>, environment: &Environment) -> Option<Node> {
        let mut merged = Node::map(At::default());
        for document in documents {
            let (mut top, resets) = self.canonical(document, environment);
            for include in top
                .remove("include")
                .iter()
                .flat_map(Node::items)
                .filter(|one| one.value != Value::Null)
            {
                let included = self.included(include, environment)?;
                merged = merge(Kind::Object(&FILE), merged, included, self.dialect);
            }
            self.extend_all(&mut top, &resets, &merged, environment)?;
            resets.apply(&mut merged);
            merged = merge(Kind::Object(&FILE), merged, top, self.dialect);
        }
        for build in merged
            .entries_mut("services")
            .iter_mut()
            .filter_map(|service| service.value.get_mut("build"))
        {
            if build.text_of("context").is_empty() {
                build.set(
                    "context",
                    Node::text(environment.base_dir.display().to_string(), build.at),
                );
            }
        }
        Some(merged)
    }

    /// An included project. It has its own folder and `.env`.
    fn included(&mut self, include: &Node, outer: &Environment) -> Option<Node> {
        let paths = |key: &str| -> Vec<PathBuf> {
            let alone = include.get(key).and_then(Node::as_text).map(str::to_owned);
            include
                .texts_of(key)
                .iter()
                .chain(&alone)
                .map(|path| outer.expanded(path))
                .collect()
        };
        let (files, at) = (paths("path"), include.at);
        let Some(first) = files.first() else {
            return self.fail(at, "include", "needs path");
        };
        self.follow(first.display().to_string(), at, "include", |this| {
            let documents = files
                .iter()
                .map(|file| this.open(file, outer, at, "include"));
            let documents = documents.collect::<Option<Vec<_>>>()?.concat();
            let folder = paths("project_directory")
                .pop()
                .unwrap_or_else(|| first.with_file_name(""));
            let entered = outer.check_readable(&folder.join("*")).and_then(|()| {
                outer.enter_in(
                    &this.report.system,
                    &folder,
                    &paths("env_file"),
                    this.dialect,
                )
            });
            let environment = entered
                .map_err(|why| this.report.error(at, "include", why))
                .ok()?;
            let mut top = this.merged(documents, &environment)?;
            env_files::inherit(&mut top, &environment, this.dialect, &mut this.report);
            for entry in ["secrets", "configs"]
                .iter()
                .flat_map(|section| top.entries_of(section))
            {
                if let Some((name, value)) = environment
                    .variables
                    .get_key_value(entry.value.text_of("environment"))
                {
                    this.included_variables
                        .entry(name.clone())
                        .or_insert_with(|| value.clone());
                }
            }
            top.remove("name");
            this.report
                .may_expand(at, source::bytes_of(&environment.variables))
                .then_some(top)
        })
    }
}

fn read_one(
    index: u16,
    source: &Source,
    dialect: Dialect,
    report: &mut Report,
) -> Option<Vec<Node>> {
    let at = At {
        file: index,
        ..At::default()
    };
    if source.bytes.len() as u64 > source::FILE_BYTES_MAX {
        report.error(
            at,
            "",
            format!("the file is larger than {} bytes", source::FILE_BYTES_MAX),
        );
        return None;
    }
    match std::str::from_utf8(&source.bytes) {
        Ok(text) => yaml::read(index, text.trim_start_matches('\u{feff}'), dialect, report),
        Err(error) => {
            let good = &source.bytes[..error.valid_up_to()];
            let lines = good.iter().filter(|byte| **byte == b'\n').count();
            let line = u32::try_from(lines).map_or(u32::MAX, |lines| lines + 1);
            report.error(
                At {
                    line,
                    column: 1,
                    ..at
                },
                "",
                "not valid UTF-8",
            );
            None
        }
    }
}
