//! The commands that do to the containers of services what `docker` does to one, on whichever machine they are.

use std::time::Duration;

use clap::{Args, Subcommand};
use futures_util::future::try_join_all;
use shoal_client::{
    error::{CliError, each},
    query::Target,
};

use super::{
    Selection,
    cluster::{Deployed, exit_status},
    docker,
};
use crate::{
    format::{table::align, words::harmless},
    session::Session,
};

const WAIT_TIME_MAX: Duration = Duration::from_secs(365 * 86_400);

#[derive(Args, Debug)]
pub(super) struct Replica {
    /// Number of the replica [default: the first that runs]
    #[arg(long)]
    index: Option<u64>,
    /// Name of the service
    service: String,
}

#[derive(Subcommand, Debug)]
pub(super) enum ContainerCommand {
    /// Freeze the containers of services
    Pause(Selection),
    /// Let frozen containers go on
    Unpause(Selection),
    /// List the processes of services
    Top(Selection),
    /// Show what the containers of services use
    Stats {
        /// Accepted for scripts. A stopped service has no container
        #[arg(short, long)]
        all: bool,
        /// Format: 'table', 'table TEMPLATE', 'json' or a Go TEMPLATE
        #[arg(long)]
        format: Option<String>,
        /// Only print the first result
        #[arg(long)]
        no_stream: bool,
        /// Print whole ids
        #[arg(long)]
        no_trunc: bool,
        #[command(flatten)]
        only: Selection,
    },
    /// Connect this terminal to the program of a service
    Attach {
        /// The keys that end the connection
        #[arg(long, value_name = "KEYS")]
        detach_keys: Option<String>,
        /// Don't pass the standard input on
        #[arg(long)]
        no_stdin: bool,
        /// Pass signals on [default: true]
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        sig_proxy: Option<bool>,
        #[command(flatten)]
        replica: Replica,
    },
    /// Write the files of a service's container as a tar archive
    Export {
        /// Write to this file, instead of the standard output
        #[arg(short, long, value_name = "FILE")]
        output: Option<String>,
        #[command(flatten)]
        replica: Replica,
    },
}

/// A running container.
pub(super) struct Running {
    pub(super) id: String,
    service: String,
    number: u64,
}

impl Running {
    pub(super) async fn of<'a>(
        session: &Session,
        services: impl IntoIterator<Item = &'a Deployed>,
        index: Option<u64>,
    ) -> Result<Vec<Self>, CliError> {
        let mut all = Vec::new();
        for service in services
            .into_iter()
            .filter(|one| one.spec.served_volume().is_none())
        {
            let tasks = service.running(&session.client, index).await?;
            all.extend(tasks.iter().map(|task| Self {
                id: task.container_id().to_owned(),
                service: service.name.clone(),
                number: task.slot.unwrap_or(1),
            }));
        }
        Ok(all)
    }

    async fn named(
        session: &Session,
        project: &str,
        names: &[String],
    ) -> Result<Vec<Self>, CliError> {
        Self::of(
            session,
            &Deployed::named(session, project, names).await?,
            None,
        )
        .await
    }

    pub(super) fn target(&self, action: &str) -> Target {
        Target::new("/containers").segment(&self.id).segment(action)
    }
}

/// The id of the first running container of a service.
pub(super) async fn one(
    session: &Session,
    project: &str,
    service: &str,
    index: Option<u64>,
) -> Result<String, CliError> {
    let found = Running::of(
        session,
        &Deployed::named(session, project, &[service.to_owned()]).await?,
        index,
    )
    .await?;
    found.into_iter().next().map(|one| one.id).ok_or_else(|| {
        CliError::failed(format!(
            "service {service} is not running: see shoal compose ps --all"
        ))
    })
}

fn option(name: &str, value: Option<impl std::fmt::Display>) -> Option<String> {
    value.map(|value| format!("--{name}={value}"))
}

pub(super) async fn run(
    session: &mut Session,
    project: &str,
    command: ContainerCommand,
) -> Result<(), CliError> {
    let only_one = async |replica: Replica| {
        one(session, project, &replica.service, replica.index)
            .await
            .map(|id| vec![id])
    };
    let (subcommand, options, ids) = match command {
        ContainerCommand::Pause(only) => {
            return post_to_all(session, project, &only, "pause").await;
        }
        ContainerCommand::Unpause(only) => {
            return post_to_all(session, project, &only, "unpause").await;
        }
        ContainerCommand::Top(only) => return top(session, project, &only).await,
        ContainerCommand::Stats {
            format,
            no_stream,
            no_trunc,
            only,
            ..
        } => {
            let ids = Running::named(session, project, &only.services)
                .await?
                .into_iter()
                .map(|one| one.id);
            (
                "stats",
                vec![
                    option("format", format),
                    option("no-stream", Some(no_stream)),
                    option("no-trunc", Some(no_trunc)),
                ],
                ids.collect(),
            )
        }
        ContainerCommand::Attach {
            detach_keys,
            no_stdin,
            sig_proxy,
            replica,
        } => (
            "attach",
            vec![
                option("detach-keys", detach_keys),
                option("no-stdin", Some(no_stdin)),
                option("sig-proxy", sig_proxy),
            ],
            only_one(replica).await?,
        ),
        ContainerCommand::Export { output, replica } => (
            "export",
            vec![option("output", output)],
            only_one(replica).await?,
        ),
    };
    if ids.is_empty() {
        return session.out.note(&format!("No container of {project} runs"));
    }
    docker::run(
        docker::command(session, subcommand)
            .args(options.into_iter().flatten())
            .arg("--")
            .args(ids),
        None,
    )
    .await
}

async fn post_to_all(
    session: &Session,
    project: &str,
    only: &Selection,
    action: &str,
) -> Result<(), CliError> {
    each(
        &Running::named(session, project, &only.services).await?,
        async |one| {
            session
                .client
                .post(one.target(action), None)
                .await
                .map(drop)
        },
    )
    .await
}

async fn top(session: &mut Session, project: &str, only: &Selection) -> Result<(), CliError> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Top {
        titles: Vec<String>,
        processes: Option<Vec<Vec<String>>>,
    }
    let cells = |row: &[String]| Vec::from_iter(row.iter().map(|cell| harmless(cell))).join("\t");
    let mut lines = Vec::new();
    for container in Running::named(session, project, &only.services).await? {
        let top: Top = session.client.get(container.target("top")).await?;
        lines.extend(
            lines
                .is_empty()
                .then(|| format!("SERVICE\t#\t{}", cells(&top.titles))),
        );
        lines.extend(top.processes.iter().flatten().map(|row| {
            format!(
                "{}\t{}\t{}",
                harmless(&container.service),
                container.number,
                cells(row)
            )
        }));
    }
    session.out.data(align(&lines))
}

/// Waits until the running containers have ended. Returns the highest status.
pub(super) async fn wait(
    session: &mut Session,
    project: &str,
    names: &[String],
) -> Result<i64, CliError> {
    let (services, client) = (
        Deployed::named(session, project, names).await?,
        session.client.patient(WAIT_TIME_MAX),
    );
    let (all, mut statuses) = (Running::of(session, &services, None).await?, Vec::new());
    // A short program may have ended while `up` was still waiting for others.
    for service in &services {
        statuses.extend(service.tasks(&client).await?.iter().filter_map(exit_status));
    }
    for (container, answer) in all
        .iter()
        .zip(try_join_all(all.iter().map(|one| client.post(one.target("wait"), None))).await?)
    {
        if let Some(error) = answer.body["Error"]["Message"]
            .as_str()
            .filter(|text| !text.is_empty())
        {
            return Err(CliError::failed(harmless(error)));
        }
        let status = answer.body["StatusCode"].as_i64().unwrap_or(1);
        session.out.line(&format!(
            "container {:?} exited with status code {status}",
            container.id
        ))?;
        statuses.push(status);
    }
    statuses
        .into_iter()
        .max()
        .ok_or_else(|| CliError::failed(format!("no containers for project {project}")))
}
