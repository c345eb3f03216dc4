//! Swarm's templates, which fill facts about a task into its spec (swarmkit, `template/context.go`).
//!
//! Supported everywhere: `{{.Service.ID}}`, `.Service.Name`, `.Service.Labels.NAME`, `.Node.ID`,
//! `.Node.Hostname`, `.Node.Platform.Architecture`, `.Node.Platform.OS`, `.Task.ID`, `.Task.Name`,
//! `.Task.Slot` (a node's id for a global service), and `{{index .Service.Labels "NAME"}}`.
//! Shoal adds `.Node.Zone` and `.Node.Labels`.
//!
//! Supported only in the content of configs and secrets: `{{secret "TARGET"}}`, `{{config
//! "TARGET"}}` and `{{env "NAME"}}` of the same task.
//!
//! Everything else in Go's template language is an error. An unknown name is an error, too. Only in `index` and `env`,
//! an unknown name gives an empty text, as on Swarm.

use std::{collections::BTreeMap, sync::Arc};

use shoal_host::architecture::kernel_word;
use shoal_scheduler::{
    spec::{FileKind, ServiceSpec},
    task::TaskReport,
    view::NodeView,
};

use super::{Assignment, Launch, files::OpenFile};

/// Maximum size of an expanded text up to the end of its last template, in bytes.
const EXPANDED_MAX: usize = 1 << 20;

/// Why a template can't be expanded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid template {text:?}: {why}")]
pub struct BadTemplate {
    text: String,
    why: String,
}

/// The facts about one task that templates can use.
#[derive(Clone, Copy)]
pub struct Template<'a> {
    launch: &'a Launch,
    node_labels: Option<&'a BTreeMap<String, String>>,
    architecture: &'a str,
    files: &'a [OpenFile],
}

impl BadTemplate {
    /// The reason, without the template's text.
    pub fn why(&self) -> &str {
        &self.why
    }
}

impl<'a> Template<'a> {
    /// The facts about this task. `architecture` is Docker's name of the processor, such as `amd64`. Templates give the
    /// kernel's name, such as `x86_64`, as on Swarm.
    #[must_use]
    pub fn new(launch: &'a Launch, architecture: &'a str) -> Self {
        Self {
            launch,
            architecture,
            node_labels: None,
            files: &[],
        }
    }

    /// Like [`Self::new`], with the labels of the node.
    #[must_use]
    pub fn of(assignment: &'a Assignment, architecture: &'a str) -> Self {
        Self {
            node_labels: Some(&assignment.node_labels),
            ..Self::new(assignment, architecture)
        }
    }

    /// Also allows the templates that work only in files. They can insert these files and the task's environment.
    #[must_use]
    pub fn with_files(self, files: &'a [OpenFile]) -> Self {
        Self { files, ..self }
    }

    /// Fills in all templates in this text.
    ///
    /// # Errors
    /// If a template is not supported or names something unknown, or if the result is too long.
    pub fn expand(&self, text: &str) -> Result<String, BadTemplate> {
        let bad = |why: String| BadTemplate {
            text: text.chars().take(100).collect(),
            why,
        };
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let (action, after) = after
                .split_once("}}")
                .ok_or_else(|| bad("{{ without }}".to_owned()))?;
            expanded.push_str(before);
            expanded.push_str(&self.value(action.trim()).map_err(bad)?);
            rest = after;
            if expanded.len() > EXPANDED_MAX {
                return Err(bad("the result is too long".to_owned()));
            }
        }
        expanded.push_str(rest);
        Ok(expanded)
    }

    fn value(&self, action: &str) -> Result<String, String> {
        let launch = self.launch;
        let node_labels = self
            .node_labels
            .cloned()
            .unwrap_or_else(|| Assignment::from(launch.clone()).node_labels);
        let (owner, field, labels) = match action
            .trim_start_matches("index")
            .trim_start()
            .starts_with(".Node.Labels")
        {
            true => ("node", ".Node.Labels", &node_labels),
            false => ("service", ".Service.Labels", &launch.spec.labels),
        };
        if let Some(name) = action.strip_prefix("index ") {
            let name = name.trim().strip_prefix(field).unwrap_or("?").trim();
            let name = name
                .strip_prefix('"')
                .and_then(|name| name.strip_suffix('"'));
            let name =
                name.ok_or("index takes .Service.Labels or .Node.Labels, and a name in quotes")?;
            // As in Go: a map gives an empty string for a missing key.
            return Ok(labels.get(name).cloned().unwrap_or_default());
        }
        if let Some(value) = self.value_in_file(action)? {
            return Ok(value);
        }
        Ok(match action {
            ".Service.ID" => launch.service.to_string(),
            ".Service.Name" => launch.service_name.clone(),
            ".Node.Zone" => shoal_scheduler::spec::zone::of(&node_labels).to_owned(),
            ".Node.ID" => launch.node.to_string(),
            ".Node.Hostname" => launch.node_name.clone(),
            ".Node.Platform.Architecture" => kernel_word(self.architecture).to_owned(),
            ".Node.Platform.OS" => "linux".to_owned(),
            ".Task.ID" => launch.task.to_string(),
            ".Task.Name" => launch.task_name(),
            ".Task.Slot" => launch.slot_name(),
            other => match other
                .strip_prefix(field)
                .and_then(|rest| rest.strip_prefix('.'))
            {
                Some(name) => labels
                    .get(name)
                    .cloned()
                    .ok_or_else(|| format!("the {owner} has no label {name}"))?,
                None => return Err(format!("{other:?} is not supported")),
            },
        })
    }

    /// The value of `secret`, `config` or `env`, which work only in files. `None` for anything else.
    fn value_in_file(&self, action: &str) -> Result<Option<String>, String> {
        let Some((function, argument)) = action.split_once(char::is_whitespace) else {
            return Ok(None);
        };
        let kind = match function {
            _ if self.files.is_empty() => return Ok(None),
            "secret" => FileKind::Secret,
            "config" => FileKind::Config,
            "env" => {
                let name = quoted(argument)?;
                let mut variables = self.launch.spec.container().env.iter();
                let value = variables.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
                return Ok(Some(value.unwrap_or_default().to_owned()));
            }
            _ => return Ok(None),
        };
        let target = quoted(argument)?;
        let is_it = |file: &&OpenFile| file.kind == kind && file.target.name == target;
        let found = self.files.iter().find(is_it);
        let found =
            found.ok_or_else(|| format!("the task has no {kind} with the target {target:?}"))?;
        let text = std::str::from_utf8(&found.value)
            .map_err(|_| format!("{kind} {target} is not UTF-8 text"))?;
        Ok(Some(text.to_owned()))
    }
}

fn quoted(text: &str) -> Result<&str, String> {
    let text = text.trim();
    let inner = text
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'));
    inner.ok_or_else(|| format!("{text} is not a name in quotes"))
}

/// The host name that a spec gives to a task of any node. None: the engine chooses it.
pub fn host_name(spec: &Arc<ServiceSpec>, task: &TaskReport, node: &NodeView) -> Option<String> {
    let text = Some(&spec.container().hostname).filter(|text| !text.is_empty())?;
    let launch = Launch {
        task: task.id,
        service: task.service,
        service_name: spec.name.clone(),
        slot: task.slot,
        run: task.run,
        node: node.id,
        node_name: node.hostname.clone(),
        spec: spec.clone(),
        template: task.template,
        update: 0,
        scheduled_for: 0,
        restarts: 0,
        moves: 0,
        generic: Vec::new(),
        created_at: task.created_at,
        fence: None,
        neighbours: Vec::new(),
        files: Default::default(),
        volumes: Default::default(),
        writers: Default::default(),
    };
    Template::of(
        &Assignment::new(launch, node.spec.labels.clone()),
        &node.facts.architecture,
    )
    .expand(text)
    .ok()
}
