//! Reads the secrets of a Swarm. Its API never returns their values, so a short-lived task on this machine gets them.
//!
//! The task needs no image from a registry: it has an empty one, and the programs of this machine. The values pass through no
//! log and no disk.

use std::{collections::BTreeSet, path::Path};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bollard::{
    API_DEFAULT_VERSION, Docker,
    container::LogOutput,
    exec::StartExecResults,
    models::ExecConfig,
    query_parameters::{CreateImageOptionsBuilder, InspectImageOptions, RemoveImageOptionsBuilder},
};
use futures_util::TryStreamExt;
use serde_json::{Value, json};
use shoal_api_types::objects::{File, Task};
use shoal_client::error::CliError;

use super::swarm::{Swarm, runs};

/// The name of the service, and of its image.
pub(super) const READER: &str = "shoal-reads-secrets";
/// If this command is killed, the task ends by itself after this many seconds.
const LIFE: &str = "300";

fn failure(error: impl std::fmt::Display) -> CliError {
    CliError::failed(format!(
        "can't read the Swarm's secrets: {error}. No service was moved"
    ))
}

/// The specs of these secrets, with their values.
pub(super) async fn read(swarm: &Swarm, names: BTreeSet<&str>) -> Result<Vec<Value>, CliError> {
    // An interrupted command may have left the service.
    swarm.remove(READER).await?;
    let mut secrets = Vec::new();
    for name in names {
        let secret: File = swarm.get(format!("/secrets/{name}")).await?;
        if secret.spec.templating.is_some() {
            return Err(failure(format!(
                "secret {name} is a template, and tasks get only what it expands to"
            )));
        }
        secrets.push(secret);
    }
    if secrets.is_empty() {
        return Ok(Vec::new());
    }
    let docker = Docker::connect_with_unix(
        &swarm.address.path().to_string_lossy(),
        120,
        API_DEFAULT_VERSION,
    );
    let docker = docker
        .map_err(failure)?
        .negotiate_version()
        .await
        .map_err(failure)?;
    let options = CreateImageOptionsBuilder::default()
        .from_src("-")
        .repo(READER)
        .build();
    // A tar archive without files.
    let created = docker.create_image(
        Some(options),
        Some(bollard::body_full(vec![0; 1_024].into())),
        None,
    );
    created.try_collect::<Vec<_>>().await.map_err(failure)?;
    let specs = through_task(swarm, &docker, secrets).await;
    swarm.remove(READER).await?;
    // The engine may refuse this while the task stops. The image is empty.
    let _ = docker
        .remove_image(
            READER,
            Some(RemoveImageOptionsBuilder::default().force(true).build()),
            None,
        )
        .await;
    specs
}

async fn through_task(
    swarm: &Swarm,
    docker: &Docker,
    secrets: Vec<File>,
) -> Result<Vec<Value>, CliError> {
    let folders = ["/bin", "/lib", "/lib64", "/usr"]
        .into_iter()
        .filter(|folder| Path::new(folder).exists());
    let mounts = folders.map(
        |folder| json!({"Type": "bind", "Source": folder, "Target": folder, "ReadOnly": true}),
    );
    let files = secrets.iter().map(|one| json!({"SecretID": one.id, "SecretName": one.spec.name, "File": {"Name": one.id, "UID": "0", "GID": "0", "Mode": 0o400}}));
    // The Swarm would try to pull a name.
    let image = docker
        .inspect_image(READER, None::<InspectImageOptions>)
        .await
        .map_err(failure)?
        .id;
    let container = json!({"Image": image, "Command": ["/bin/sleep", LIFE], "StopGracePeriod": 1, "Mounts": Value::from_iter(mounts), "Secrets": Value::from_iter(files)});
    let task = json!({"ContainerSpec": container, "RestartPolicy": {"Condition": "none"}, "Placement": {"Constraints": [format!("node.id=={}", swarm.this_node)]}});
    let created = swarm
        .post(
            "/services/create",
            &json!({"Name": READER, "TaskTemplate": task}),
        )
        .await?;
    let is_decided = |tasks: &[Task]| {
        tasks
            .iter()
            .any(|task| runs(task) || !task.status.err.is_empty())
    };
    let tasks = swarm
        .wait(
            &created.id()?,
            "started the task that reads its secrets",
            is_decided,
        )
        .await?;
    let task = tasks
        .iter()
        .find(|task| runs(task))
        .ok_or_else(|| failure(&tasks[0].status.err))?;
    let mut specs = Vec::new();
    for secret in secrets {
        let value = cat(docker, task.container_id(), &secret.id).await;
        let value = value
            .map_err(failure)?
            .ok_or_else(|| failure("/bin/cat has failed in the task"))?;
        let mut spec = secret.spec.json().clone();
        spec["Data"] = BASE64.encode(value).into();
        // Shoal gets the value itself.
        spec.as_object_mut().map(|spec| spec.remove("Driver"));
        specs.push(spec);
    }
    Ok(specs)
}

/// `None`: the command has failed.
async fn cat(
    docker: &Docker,
    container: &str,
    file: &str,
) -> Result<Option<Vec<u8>>, bollard::errors::Error> {
    let command = ExecConfig {
        cmd: Some(vec!["/bin/cat".to_owned(), format!("/run/secrets/{file}")]),
        attach_stdout: Some(true),
        ..Default::default()
    };
    let (id, mut value) = (docker.create_exec(container, command).await?.id, Vec::new());
    if let StartExecResults::Attached { mut output, .. } = docker.start_exec(&id, None).await? {
        while let Some(LogOutput::StdOut { message }) = output.try_next().await? {
            value.extend(message);
        }
    }
    Ok((docker.inspect_exec(&id).await?.exit_code == Some(0)).then_some(value))
}
