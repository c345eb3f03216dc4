//! What the page can change. Each action is a command of `shoal`, which the page first runs with `--plan`.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, time::Duration};

use serde::Deserialize;
use serde_json::{Value, json};
use shoal_options::socket_address::SocketAddress;
use tokio::time::timeout;

use crate::{error::CliError, own_command};

/// Time limit for a command. None of them waits for tasks.
const TIME_MAX: Duration = Duration::from_secs(300);

const FILE: &str = "compose.yml";
const RELATIVE_PATH: &str = "The file has a relative path, such as ./data or ./password.txt, but the page sends no other files. \
    Write absolute paths, or deploy with: shoal stack deploy";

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
    ShowConflict {
        service: String,
    },
    Settle {
        service: String,
        number: u32,
    },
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
}

/// Runs the command. The answer says whether it has succeeded, and what it has printed.
pub(super) async fn run(agent: &SocketAddress, request: Request) -> Result<Value, CliError> {
    let (is_ok, text) = match &request.action {
        Action::Deploy {
            file, variables, ..
        } => deploy(agent, &request.arguments(), file, variables).await?,
        _ => output(agent, &request.arguments(), Path::new("/")).await?,
    };
    Ok(json!({"IsOk": is_ok, "Output": text}))
}

/// Deploys from a temporary folder. A relative path would point into that folder, so it is refused.
async fn deploy(
    agent: &SocketAddress,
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
    let (_, config) = output(
        agent,
        &["stack", "config", "-c", FILE].map(str::to_owned),
        &folder,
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
        false => output(agent, arguments, &folder).await,
    }
}

async fn output(
    agent: &SocketAddress,
    arguments: &[String],
    folder: &Path,
) -> Result<(bool, String), CliError> {
    let ended = timeout(
        TIME_MAX,
        own_command::command(agent, arguments)
            .current_dir(folder)
            .env(shoal_compose::CONFINED, "1")
            .output(),
    )
    .await;
    let ended = ended.map_err(|_| CliError::failed("the command took too long, and was ended"))?;
    let output =
        ended.map_err(|error| CliError::failed(format!("can't run the command: {error}")))?;
    Ok((
        output.status.success(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
            .trim_end()
            .to_owned(),
    ))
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
