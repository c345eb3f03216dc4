//! `shoal compose run`: runs a command in a new container of a service.

use std::{
    collections::BTreeMap,
    io::{IsTerminal, stdin, stdout},
    path::PathBuf,
};

use clap::Args;
use serde_json::{Value, json};
use shoal_api_types::objects::spec;
use shoal_client::error::CliError;
use shoal_compose::{Dialect, Environment};
use shoal_scheduler::spec::{Mount, ServiceSpec};

use super::{
    anonymous::is_anonymous,
    cluster::Cluster,
    copies::ProjectCopies,
    deploying::{DeployArgs, Deployment},
    docker,
    draft::{Draft, MOUNTS},
    fresh_start,
    images::{self, ImageArgs},
    one_off::OneOff,
    planning::Planning,
    project::Project,
    reading::ProjectArgs,
    storing::Store,
    summary,
    waiting::START,
};
use crate::{
    registry::RegistryArgs,
    service::ports::{self, PortList},
    session::Session,
};

#[derive(Args, Debug)]
pub(super) struct RunArgs {
    /// Remove the container when it has ended
    #[arg(long)]
    rm: bool,
    /// Run the command in the background, and print the id of its container
    #[arg(short, long)]
    detach: bool,
    /// Don't start the services on which this one depends
    #[arg(long)]
    no_deps: bool,
    /// Remove services of the project that the files no longer contain
    #[arg(long)]
    remove_orphans: bool,
    /// Don't ask before using outdated files
    #[arg(short, long)]
    yes: bool,
    /// Don't allocate a terminal
    #[arg(short = 'T', long, alias = "no-TTY")]
    no_tty: bool,
    /// Allocate a terminal (the default in a terminal)
    #[arg(short, long)]
    tty: bool,
    /// Pass the standard input on [default: true]
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    interactive: Option<bool>,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    /// Give the container the names that the service has on its networks
    #[arg(long)]
    use_aliases: bool,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    images: ImageArgs,
    /// Name of the service, then the command and its arguments [default: the service's own]
    #[arg(required = true, trailing_var_arg = true, value_name = "SERVICE")]
    words: Vec<String>,
}

/// The options that change the container.
#[derive(Args, Debug)]
struct Settings {
    /// Give the container this name
    #[arg(long)]
    name: Option<String>,
    /// Use this in place of the entrypoint
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// Set a variable
    #[arg(short, long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// Set the variables of this file
    #[arg(long, value_name = "FILE")]
    env_from_file: Vec<PathBuf>,
    /// Set a label of the container
    #[arg(short, long, value_name = "NAME=VALUE")]
    label: Vec<String>,
    /// Run the command as this user
    #[arg(short, long)]
    user: Option<String>,
    /// Run the command in this folder
    #[arg(short, long, value_name = "FOLDER")]
    workdir: Option<String>,
    /// Mount a volume, or a path of this machine
    #[arg(short, long, value_name = "SOURCE:TARGET[:ro]")]
    volume: Vec<String>,
    /// Publish a port
    #[arg(short, long, value_name = "PORT", value_parser = ports::parse)]
    publish: Vec<PortList>,
    /// Publish the ports of the service
    #[arg(short = 'P', long, conflicts_with = "publish")]
    service_ports: bool,
    /// Add a capability
    #[arg(long, value_name = "NAME")]
    cap_add: Vec<String>,
    /// Drop a capability
    #[arg(long, value_name = "NAME")]
    cap_drop: Vec<String>,
}

pub(super) async fn run(
    session: &mut Session,
    project: &ProjectArgs,
    args: RunArgs,
) -> Result<(), CliError> {
    session.out.is_aside = true;
    session.out.is_quiet |= args.quiet;
    let (named, command) = args.words.split_at(1);
    let mut project = project.load(session, named).await?;
    let mounts = args.settings.mounts(&project)?;
    drop_replaced(&mut project, &named[0], &mounts);
    let (project, own) = (&project, project.selected(named, false));
    summary::warn(session, project.name()).await?;
    images::provide(session, project, &own, &args.images).await?;
    let needed = &project.selected(named, !args.no_deps) - &own;
    if needed.is_empty() && !args.remove_orphans {
        Store::fetch(session, project)
            .await?
            .check(session, args.yes)?;
        fresh_start::delete_discarded(session, project, false).await?;
    } else {
        let mut deploy = DeployArgs::implied(args.yes);
        (deploy.remove_orphans, deploy.images) = (args.remove_orphans, args.images.clone());
        Deployment {
            project,
            args: &deploy,
            named,
            selected: needed,
            goal: Some(START),
        }
        .run(session)
        .await?;
    }
    let app = crate::app::App::ready(session, project.name()).await?;
    let planning =
        Planning::fetch(session, project, ProjectCopies::of(app.record.protection)).await?;
    let mut plan = planning
        .plan(session, &own, named, &Default::default())
        .await?;
    let mut one_off = OneOff::of(Draft::new(plan.services.remove(0)), 1, args.use_aliases)?;
    one_off.is_temporary = args.rm;
    if let Some(awaited) = one_off
        .model
        .labels
        .get(ServiceSpec::DEPENDS_LABEL)
        .filter(|_| !args.no_deps)
    {
        one_off.draft.json["Labels"][ServiceSpec::DEPENDS_LABEL] = awaited.as_str().into();
    }
    args.settings.apply(&mut one_off, project, command)?;
    mount(
        &mut one_off,
        project,
        mounts,
        &Cluster::fetch(&session.client).await?,
    )?;
    let (has_input, container) = (
        args.interactive != Some(false),
        &mut one_off.draft.json["TaskTemplate"]["ContainerSpec"],
    );
    container["TTY"] =
        (!args.no_tty && stdin().is_terminal() && (args.tty || stdout().is_terminal())).into();
    container["OpenStdin"] = has_input.into();
    let start = async |session: &Session, id: &str| {
        let (mut start, attach) = (
            docker::command(session, "start"),
            if has_input {
                "--interactive"
            } else {
                "--attach"
            },
        );
        docker::run(
            start
                .args((!args.detach).then_some(attach))
                .args(["--", id]),
            None,
        )
        .await
    };
    one_off
        .with_container(
            session,
            (plan, RegistryArgs::default().implied(planning.is_on_node)),
            args.detach,
            start,
        )
        .await
}

/// Removes the folders of a service that `--volume` replaces, so that their machine is not needed.
fn drop_replaced(project: &mut Project, service: &str, added: &[Value]) {
    let name = format!("{}_{service}", project.name());
    let own = project
        .loaded
        .project
        .services
        .iter_mut()
        .find(|one| one.name == name);
    if let Some(Value::Array(mounts)) =
        own.and_then(|one| one.spec.pointer_mut("/TaskTemplate/ContainerSpec/Mounts"))
    {
        mounts.retain(|old| {
            old["Type"] != "bind" || added.iter().all(|new| new["Target"] != old["Target"])
        });
    }
}

/// Adds the mounts of `--volume`, and chooses the machine.
fn mount(
    one_off: &mut OneOff,
    project: &Project,
    added: Vec<Value>,
    cluster: &Cluster,
) -> Result<(), CliError> {
    let binds = Vec::from_iter(
        added
            .iter()
            .filter(|one| one["Type"] == "bind")
            .map(spec::read::<Mount>),
    );
    one_off.draft.extras.engine_binds.extend(
        binds
            .iter()
            .map(|bind| (bind.target.clone(), String::new())),
    );
    let has_own_volumes = project.loaded.origins[&one_off.draft.name]
        .volumes_from
        .is_empty();
    one_off.draft.change(MOUNTS, |mounts| {
        // As with Compose, the volumes without a name start empty.
        for mount in mounts
            .iter_mut()
            .filter(|mount| has_own_volumes && is_anonymous(&spec::read(mount)))
        {
            *mount = json!({"Type": "volume", "Target": mount["Target"]});
        }
        mounts.retain(|old| added.iter().all(|new| new["Target"] != old["Target"]));
        mounts.extend(added);
    });
    let local = binds.first();
    match local.zip(one_off.place(cluster, local.map(|_| cluster.me.as_str()))?) {
        Some((bind, node)) if node != cluster.me || !cluster.is_local => {
            Err(CliError::failed(format!(
                "the command would run on {0}, which can't mount {1} of this machine. Type it on {0}, with -p {2}, or pass the files through the standard input or output",
                cluster.name_of(&node),
                bind.source,
                project.name()
            )))
        }
        _ => Ok(()),
    }
}

impl Settings {
    fn mounts(&self, project: &Project) -> Result<Vec<Value>, CliError> {
        let (shell, mut all) = (
            Environment::current().map_err(CliError::Failed)?,
            Vec::new(),
        );
        for text in &self.volume {
            let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
                [target] if target.starts_with('/') => ("", target, ""),
                [source, target] if target.starts_with('/') => (source, target, ""),
                [source, target, options] if target.starts_with('/') => (source, target, options),
                _ => {
                    return Err(CliError::usage(format!(
                        "--volume {text:?}: write SOURCE:/TARGET, or SOURCE:/TARGET:ro"
                    )));
                }
            };
            let mut mount = json!({"Type": "volume", "Source": source, "Target": target, "ReadOnly": options.split(',').any(|one| one == "ro")});
            if source.starts_with(['/', '.', '~']) {
                (mount["Type"], mount["Source"]) = (
                    "bind".into(),
                    shell.expanded(source).to_string_lossy().into(),
                );
            } else if let Some(declared) = project.loaded.to_json()["volumes"].get(source) {
                let usual = if declared["external"] == true {
                    source.to_owned()
                } else {
                    format!("{}_{source}", project.name())
                };
                mount["Source"] = declared["name"].as_str().unwrap_or(&usual).into();
            }
            all.push(mount);
        }
        Ok(all)
    }

    fn variables(&self, project: &Project, own: &[String]) -> Result<Vec<String>, CliError> {
        let mut files = Environment::default();
        if !self.env_from_file.is_empty() {
            files = files
                .enter(project.folder(), &self.env_from_file, Dialect::Compose)
                .map_err(CliError::Failed)?;
        }
        let given = self.env.iter().map(|pair| {
            project
                .environment
                .variables
                .get(pair)
                .map_or(pair.clone(), |value| format!("{pair}={value}"))
        });
        let all = own
            .iter()
            .cloned()
            .chain(
                files
                    .variables
                    .iter()
                    .map(|(name, value)| format!("{name}={value}")),
            )
            .chain(given);
        Ok(BTreeMap::from_iter(
            all.map(|pair| (pair.split('=').next().unwrap_or_default().to_owned(), pair)),
        )
        .into_values()
        .collect())
    }

    fn apply(
        &self,
        OneOff { draft, model, .. }: &mut OneOff,
        project: &Project,
        command: &[String],
    ) -> Result<(), CliError> {
        let (own, container) = (
            model.container(),
            &mut draft.json["TaskTemplate"]["ContainerSpec"],
        );
        if let Some(text) = &self.entrypoint {
            let words = shlex::split(text)
                .ok_or_else(|| CliError::usage("--entrypoint has a quote without an end"))?;
            (draft.extras.no_entrypoint, container["Command"]) = (words.is_empty(), words.into());
        }
        if !command.is_empty() || self.entrypoint.is_some() {
            container["Args"] = command.into();
        }
        container["Env"] = self.variables(project, &own.env)?.into();
        container["User"] = self.user.as_deref().unwrap_or(&own.user).into();
        container["Dir"] = self.workdir.as_deref().unwrap_or(&own.dir).into();
        for label in &self.label {
            let (name, value) = label
                .split_once('=')
                .ok_or_else(|| CliError::usage("write --label NAME=VALUE"))?;
            container["Labels"][name] = value.into();
        }
        let [added, dropped] = [&self.cap_add, &self.cap_drop].map(|names| {
            Vec::from_iter(names.iter().map(|name| {
                format!("CAP_{}", name.to_uppercase().trim_start_matches("CAP_"))
                    .replace("CAP_ALL", "ALL")
            }))
        });
        container["CapabilityAdd"] = own
            .capability_add
            .iter()
            .filter(|one| !dropped.contains(one))
            .chain(&added)
            .cloned()
            .collect();
        container["CapabilityDrop"] = own
            .capability_drop
            .iter()
            .filter(|one| !added.contains(one))
            .chain(&dropped)
            .cloned()
            .collect();
        if let Some(name) = &self.name {
            draft.json["Labels"][ServiceSpec::CONTAINER_NAME_LABEL] = name.as_str().into();
        }
        draft.json["EndpointSpec"]["Ports"] = self
            .publish
            .iter()
            .flat_map(|list| list.0.clone())
            .collect();
        if self.service_ports {
            (draft.json["EndpointSpec"]["Ports"], draft.extras.listen) =
                (json!(model.ports()), model.extras().listen);
        }
        Ok(())
    }
}
