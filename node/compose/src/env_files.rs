//! Gives services the variables of `env_file` and of the environment, and the labels of `label_file`.

use std::{collections::BTreeMap, path::Path};

use super::{
    Dialect,
    diagnostic::Report,
    dotenv,
    node::{Entry, Node, Value},
    source::{Environment, bytes_of, literal_variables},
};

/// The keys that name files, each with the key that gets their entries.
const KEYS: [(&str, &str); 2] = [("env_file", "environment"), ("label_file", "labels")];

/// Replaces the keys that name files by their entries. A service's own entries take precedence.
pub(super) fn read(
    top: &mut Node,
    environment: &Environment,
    dialect: Dialect,
    report: &mut Report,
) {
    inherit(top, environment, dialect, report);
    for Entry {
        key: name,
        value: service,
        ..
    } in top.entries_mut("services")
    {
        for (files_key, key) in KEYS {
            let Some(files) = service.remove(files_key) else {
                continue;
            };
            let own = service.entries_of(key).iter();
            let own = own
                .filter_map(|entry| Some((entry.key.clone(), entry.value.as_text()?.to_owned())));
            let mut found = Found {
                environment,
                dialect,
                own: own.collect(),
                values: BTreeMap::new(),
                bare: Vec::new(),
            };
            for (index, file) in files.items().iter().enumerate() {
                if let Err(why) = found.add(file, report) {
                    let path = format!("services.{name}.{files_key}[{index}]");
                    report.error(
                        file.at,
                        &path,
                        format!("cannot read {:?}: {why}", file.text_of("written")),
                    );
                }
            }
            let bare = found.bare.into_iter().map(|name| (name, Value::Null));
            let values = found
                .values
                .into_iter()
                .map(|(name, value)| (name, Value::Text(value)));
            let all = bare
                .chain(values)
                .map(|(name, value)| Entry::new(name, Node::new(value, files.at)));
            let all = all.chain(service.entries_of(key).iter().cloned());
            let all: BTreeMap<String, Entry> =
                all.map(|entry| (entry.key.clone(), entry)).collect();
            service.set(
                key,
                Node::new(Value::Map(all.into_values().collect()), files.at),
            );
        }
    }
    inherit(top, environment, dialect, report);
}

/// Gives variables without a value the one in the environment. In a stack, an empty value counts as none.
pub(super) fn inherit(
    top: &mut Node,
    environment: &Environment,
    dialect: Dialect,
    report: &mut Report,
) {
    let mut fill = |entries: &mut [Entry]| {
        for Entry {
            key, value: node, ..
        } in entries
        {
            let is_missing =
                node.value == Value::Null || (!dialect.is_compose() && node.as_text() == Some(""));
            if let Some(value) = environment.variables.get(key).filter(|_| is_missing)
                && report.may_expand(node.at, value.len())
            {
                node.value = Value::Text(value.clone());
            }
        }
    };
    for service in top.entries_mut("services") {
        fill(service.value.entries_mut("environment"));
        if let Some(build) = service.value.get_mut("build") {
            fill(build.entries_mut("args"));
        }
    }
}

/// The entries in the files of one service.
struct Found<'a> {
    environment: &'a Environment,
    dialect: Dialect,
    own: BTreeMap<String, String>,
    values: BTreeMap<String, String>,
    /// Names without a value.
    bare: Vec<String>,
}

impl Found<'_> {
    fn add(&mut self, file: &Node, report: &mut Report) -> Result<(), String> {
        let path = Path::new(file.text_of("path"));
        self.environment.check_readable(path)?;
        if path.as_os_str().is_empty()
            || report.is_full()
            || (file.is_false("required") && !report.system.has(path))
        {
            return Ok(());
        }
        let text = self.environment.read_in(&report.system, path)?;
        let is_raw = file.text_of("format") == "raw";
        let parsed = match literal_variables(&text) {
            Ok(all) if is_raw || !self.dialect.is_compose() => {
                for (name, value) in all {
                    self.values.remove(&name);
                    match value {
                        Some(value) => drop(self.values.insert(name, value)),
                        None => self.bare.push(name),
                    }
                }
                Ok(())
            }
            Err(why) if is_raw || text.contains('\0') => Err(why),
            // A file that `docker stack deploy` can't read has only Compose's meaning.
            _ => dotenv::parse(
                &text,
                &[&self.environment.variables, &self.own],
                Dialect::Compose,
                &mut self.values,
            )
            .map_err(|fault| format!("line {}: {}", fault.line, fault.message)),
        };
        let entries = self.values.len() + self.bare.len();
        report.may_expand(
            file.at,
            text.len() + bytes_of(&self.values) + entries * size_of::<Entry>(),
        );
        parsed
    }
}
