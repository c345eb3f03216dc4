//! What the page can change. Each action is a command of `shoal`, which the page first runs with `--plan` if it has that.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use serde::Deserialize;
use serde_json::{Value, json};
use shoal_api_types::apps::project::ProjectEdit;
use tokio::sync::mpsc;

use super::{apps, care::Care, running::Runner};
use crate::{client::AgentClient, error::CliError};

const FILE: &str = "compose.yml";
const RELATIVE_PATH: &str = "The file has a relative path, such as ./data or ./password.txt, but the page sends no other files. \
    Write absolute paths, or choose New app";

/// An action, and whether it is only planned.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Request {
    is_plan: bool,
    #[serde(flatten)]
    action: Action,
}

#[derive(Deserialize)]
#[serde(tag = "Kind", rename_all_fields = "PascalCase")]
enum Action {
    Deploy {
        stack: String,
        file: String,
        variables: String,
        prune: bool,
    },
    RemoveStack {
        stack: String,
    },
    Up {
        app: String,
        edit: ProjectEdit,
        prune: bool,
        pull: bool,
        /// `None`: as before.
        copies: Option<u8>,
    },
    Undo {
        app: String,
        version: u64,
    },
    UpdateApp {
        app: String,
    },
    App {
        app: String,
        verb: Verb,
    },
    Cancel {
        app: String,
    },
    Scale {
        service: String,
        replicas: u64,
    },
    Update {
        service: String,
        image: String,
        force: bool,
    },
    Rollback {
        service: String,
    },
    Availability {
        node: String,
        availability: String,
    },
    Move {
        service: String,
        slot: u64,
        node: String,
    },
    Rebalance,
    ShowConflict {
        service: String,
    },
    Settle {
        service: String,
        number: u32,
    },
    #[serde(untagged)]
    Care(Care),
}

#[derive(Clone, Copy, Deserialize)]
enum Verb {
    Stop,
    Start,
    Restart,
    Down,
    Undo,
}

impl Request {
    /// The arguments of the command. Whatever the browser has sent comes after `=` or `--`, so it can't be an option.
    fn arguments(&self) -> Vec<String> {
        let (command, options, operands): (&str, Vec<Option<String>>, Vec<String>) =
            match &self.action {
                Action::Deploy { stack, prune, .. } => (
                    "stack deploy",
                    vec![
                        Some(format!("--compose-file={FILE}")),
                        prune.then(|| "--prune".into()),
                    ],
                    vec![stack.clone()],
                ),
                Action::Up {
                    app,
                    prune,
                    pull,
                    copies,
                    ..
                } => {
                    let copies = copies.map(|count| format!("--copies={count}"));
                    let words = ["--edit-from-stdin", "up", "--detach"]
                        .into_iter()
                        .chain(prune.then_some("--remove-orphans"))
                        .chain(pull.then_some("--pull=always"))
                        .chain(copies.as_deref());
                    return self.of_compose(app, words);
                }
                Action::Undo { app, version } => {
                    return self.of_compose(
                        app,
                        ["undo", "--yes", &format!("--to={version}")].into_iter(),
                    );
                }
                Action::UpdateApp { app } => ("app update --detach", Vec::new(), vec![app.clone()]),
                Action::Care(care) => care.command(),
                Action::App { app, verb } => {
                    let words = match verb {
                        Verb::Stop => "stop",
                        Verb::Start => "start",
                        Verb::Restart => "restart",
                        Verb::Down => "down",
                        Verb::Undo => "undo --yes",
                    };
                    return self.of_compose(app, words.split(' '));
                }
                Action::Cancel { app } => ("app cancel", Vec::new(), vec![app.clone()]),
                Action::RemoveStack { stack } => ("stack rm", Vec::new(), vec![stack.clone()]),
                Action::Scale { service, replicas } => (
                    "service scale --detach",
                    Vec::new(),
                    vec![format!("{service}={replicas}")],
                ),
                Action::Update {
                    service,
                    image,
                    force,
                } => {
                    let options = vec![
                        (!image.is_empty()).then(|| format!("--image={image}")),
                        force.then(|| "--force".into()),
                    ];
                    ("service update --detach", options, vec![service.clone()])
                }
                Action::Rollback { service } => (
                    "service rollback --detach",
                    Vec::new(),
                    vec![service.clone()],
                ),
                Action::Availability { node, availability } => (
                    "node update",
                    vec![Some(format!("--availability={availability}"))],
                    vec![node.clone()],
                ),
                Action::Move {
                    service,
                    slot,
                    node,
                } => (
                    "volume move",
                    Vec::new(),
                    vec![service.clone(), slot.to_string(), node.clone()],
                ),
                Action::Rebalance => ("rebalance", Vec::new(), Vec::new()),
                Action::ShowConflict { service } => {
                    ("conflicts show", Vec::new(), vec![service.clone()])
                }
                Action::Settle { service, number } => (
                    "conflicts keep",
                    Vec::new(),
                    vec![service.clone(), number.to_string()],
                ),
            };
        let options = options
            .into_iter()
            .chain([self.is_plan.then(|| "--plan".into()), Some("--".into())]);
        command
            .split(' ')
            .map(str::to_owned)
            .chain(options.flatten())
            .chain(operands)
            .collect()
    }

    fn of_compose<'a>(&self, app: &str, words: impl Iterator<Item = &'a str>) -> Vec<String> {
        let rest = ["--stored"]
            .into_iter()
            .chain(self.is_plan.then_some("--dry-run"))
            .chain(words)
            .map(str::to_owned);
        ["compose".to_owned(), format!("--project-name={app}")]
            .into_iter()
            .chain(rest)
            .collect()
    }
}

/// Runs the command. The answer says whether it has succeeded, and what it has printed.
pub(super) async fn run(
    client: &AgentClient,
    mut request: Request,
    lines: mpsc::Sender<String>,
) -> Value {
    let (runner, root) = (
        Runner {
            agent: client.address(),
            lines,
        },
        Path::new("/"),
    );
    let running = async {
        if let Action::Deploy {
            stack,
            file,
            variables,
            prune,
        } = &request.action
            && let Some(edit) = apps::edit_for(client, stack, file, variables).await?
        {
            request.action = Action::Up {
                app: stack.clone(),
                edit,
                prune: *prune,
                pull: false,
                copies: None,
            };
        }
        match &request.action {
            Action::Deploy {
                file, variables, ..
            } => deploy(&runner, &request.arguments(), file, variables).await,
            Action::Up { edit, .. } => {
                runner
                    .output(&request.arguments(), root, &json!(edit).to_string())
                    .await
            }
            Action::Care(care) => {
                let (variables, input) = (care.variables()?, care.input());
                runner
                    .output_with(&request.arguments(), root, input, variables)
                    .await
            }
            _ => runner.output(&request.arguments(), root, "").await,
        }
    };
    let (is_ok, text) = running
        .await
        .unwrap_or_else(|error| (false, error.to_string()));
    json!({"IsOk": is_ok, "Output": text})
}

/// Deploys from a temporary folder. A relative path would point into that folder, so it is refused.
async fn deploy(
    runner: &Runner<'_>,
    arguments: &[String],
    file: &str,
    variables: &str,
) -> Result<(bool, String), CliError> {
    let failure = |error| {
        CliError::failed(format!(
            "can't write the Compose file to a temporary folder: {error}"
        ))
    };
    let private = tempfile::Builder::new()
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir()
        .map_err(failure)?;
    // A path that begins with `../..` stays within the private folder, too.
    let folder = private.path().join("a/b/c/d/e/f");
    fs::create_dir_all(&folder)
        .and_then(|()| fs::write(folder.join(FILE), file))
        .and_then(|()| fs::write(folder.join(".env"), variables))
        .map_err(failure)?;
    let quiet = Runner {
        agent: runner.agent,
        lines: mpsc::channel(1).0,
    };
    let (_, config) = quiet
        .output(
            &["stack", "config", "-c", FILE].map(str::to_owned),
            &folder,
            "",
        )
        .await?;
    match config.contains(
        &*private
            .path()
            .file_name()
            .unwrap_or_default()
            .to_string_lossy(),
    ) {
        true => Ok((false, RELATIVE_PATH.to_owned())),
        false => runner.output(arguments, &folder, "").await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_not_become_an_option() {
        let request = json!({"Kind": "Update", "IsPlan": true, "Service": "--help", "Image": "a --force", "Force": false});
        let request: Request = serde_json::from_value(request).unwrap();
        assert_eq!(
            request.arguments(),
            [
                "service",
                "update",
                "--detach",
                "--image=a --force",
                "--plan",
                "--",
                "--help"
            ]
        );
    }
}
