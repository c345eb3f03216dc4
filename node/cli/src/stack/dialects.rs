//! Tells users where `shoal stack deploy` and `shoal compose up` give one file different meanings.

use std::{collections::BTreeSet, path::Path};

use serde_json::{Value, json};
use shoal_api_types::objects::{Service, spec};
use shoal_client::error::CliError;
use shoal_compose as compose;
use shoal_compose::{Dialect, Environment, Options, Project, Source};
use shoal_scheduler::spec::{Folder, ServiceSpec};

use crate::session::Session;

/// The names of the variables that differ between two specs. Their values may be passwords.
fn different_variables(one: &Value, other: &Value) -> Option<String> {
    let [one, other] = [one, other]
        .map(|spec| BTreeSet::from_iter(spec::of_service(spec).task_template.container_spec.env));
    let names = BTreeSet::from_iter(
        one.symmetric_difference(&other)
            .filter_map(|pair| Some(pair.split_once('=')?.0)),
    );
    (!names.is_empty()).then(|| Vec::from_iter(names).join(", "))
}

/// Warnings about the variables of a stack to which Compose gives other values. `None`: Compose refuses the files.
pub(super) fn other_variables(
    sources: &[Source],
    environment: &Environment,
    stack: &Project,
) -> Option<Vec<String>> {
    let options = Options {
        dialect: Dialect::Compose,
        name: Some(stack.name.clone()),
        ..Options::default()
    };
    let environment = Environment::current()
        .ok()?
        .enter(&environment.base_dir, &[], options.dialect)
        .ok()?;
    let other = compose::load_with(sources, &environment, &options)
        .ok()?
        .project;
    let warnings = stack.services.iter().zip(&other.services).filter_map(|(one, other)| {
        let names = different_variables(&one.spec, &other.spec)?;
        Some(format!("warning: service {}: docker compose would give other values to {names}. For those, use shoal compose up", one.name))
    });
    Some(warnings.collect())
}

/// Warns where a new service of a stack does less than its author may know from Compose.
pub(super) fn warn_of_new_services(
    session: &mut Session,
    services: &[(String, Value)],
    existing: &[Service],
) -> Result<(), CliError> {
    let specs = services
        .iter()
        .filter_map(|(_, spec)| serde_json::from_value::<ServiceSpec>(spec.clone()).ok());
    for spec in specs.filter(|spec| existing.iter().all(|known| known.spec.name != spec.name)) {
        let (name, container) = (&spec.name, spec.container());
        for (variable, value) in container.env.iter().filter_map(|pair| pair.split_once('=')) {
            if !has_known_subjects(value) {
                session.out.note(&format!("warning: service {name}: a stack reads the braces in {variable} as a template, so its tasks can't start. Use shoal compose up"))?;
            }
        }
        let sources = container.mounts.iter().map(|mount| &mount.source);
        let paths = sources.filter(|path| {
            path.starts_with('/') && !path.contains("{{") && !Folder::is_of_system(path)
        });
        for path in paths.filter(|path| !Path::new(path).exists()) {
            session.out.note(&format!("warning: service {name} runs only on a machine that has {path}, and this one has not. Create it, or use shoal compose up"))?;
        }
    }
    Ok(())
}

/// Says what changes for the services that the other command has deployed. Returns whether there are any.
pub(crate) fn show_switch(
    session: &mut Session,
    services: &[(String, Value)],
    existing: &[Service],
) -> Result<bool, CliError> {
    let mut has_any = false;
    for (_, new) in services {
        let mut olds = existing.iter().map(|known| known.spec.json());
        let Some(old) = olds.find(|old| {
            old["Name"] == new["Name"]
                && old["Labels"][Dialect::LABEL] != new["Labels"][Dialect::LABEL]
        }) else {
            continue;
        };
        let parts = [
            ("ContainerSpec/Args", "command"),
            ("ContainerSpec/Mounts", "mounts"),
            ("RestartPolicy", "restart policy"),
        ];
        let differs = |path: &str| {
            let [old, new] = [old, new].map(|spec| {
                spec["TaskTemplate"]
                    .pointer(path)
                    .filter(|part| **part != json!([]))
            });
            old != new
        };
        let parts = parts
            .iter()
            .filter(|(path, _)| differs(&format!("/{path}")))
            .map(|(_, word)| format!("; its {word} would change"));
        let variables = different_variables(old, new)
            .map(|names| format!("; these variables would change: {names}"));
        let command = if old["Labels"][Dialect::LABEL].is_null() {
            "stack deploy"
        } else {
            "compose up"
        };
        let changes: String = parts.chain(variables).collect();
        session.out.note(&format!(
            "Service {} was deployed with `{command}`, which reads files differently{changes}",
            spec::name(new)
        ))?;
        has_any = true;
    }
    Ok(has_any)
}

/// Whether all templates in a text are about a service, node or task. Others are meant for another program.
fn has_known_subjects(text: &str) -> bool {
    let subjects = [".Service.", ".Node.", ".Task.", "index "];
    text.split("{{").skip(1).all(|action| {
        subjects
            .iter()
            .any(|subject| action.trim_start().starts_with(subject))
    })
}
