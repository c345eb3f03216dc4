//! Builds and pulls the images of a project on the agent's machine. Other machines fetch them from there.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::stderr,
    path::Path,
};

use clap::Args;
use serde_json::{Value, json};
use shoal_api_types::objects::ImageVolumes;
use shoal_client::error::{CliError, each};
use shoal_compose::{ANONYMOUS_LABEL, Origin, anonymous_volume};

use super::{
    Selection,
    cluster::Deployed,
    docker,
    draft::{Draft, MOUNTS},
    project::Project,
    reading::ProjectArgs,
    summary,
};
use crate::session::Session;

#[derive(Args, Debug)]
pub(super) struct PushArgs {
    /// Go on if an image can't be pushed
    #[arg(long)]
    ignore_push_failures: bool,
    /// Also push the images of the services on which the named ones depend
    #[arg(long)]
    include_deps: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
pub(super) struct PullArgs {
    /// Leave out the images that can be built
    #[arg(long)]
    ignore_buildable: bool,
    /// Succeed even if an image can't be pulled
    #[arg(long)]
    ignore_pull_failures: bool,
    /// Also pull the images of the services on which the named ones depend
    #[arg(long)]
    include_deps: bool,
    /// Which images to pull [default: always]
    #[arg(long, value_parser = ["always", "missing"])]
    policy: Option<String>,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug, Default)]
pub(super) struct BuildArgs {
    /// Set a variable of the build
    #[arg(long, value_name = "NAME=VALUE")]
    build_arg: Vec<String>,
    /// Use this builder
    #[arg(long)]
    builder: Option<String>,
    /// Limit the memory of the build
    #[arg(short, long, value_name = "BYTES")]
    memory: Option<String>,
    /// Give the build this SSH agent or key
    #[arg(long)]
    ssh: Option<String>,
    /// Add an attestation of provenance
    #[arg(long)]
    provenance: Option<String>,
    /// Add an attestation with the image's software
    #[arg(long)]
    sbom: Option<String>,
    /// Push the images afterwards
    #[arg(long)]
    push: bool,
    /// Also build the images of the services on which the named ones depend
    #[arg(long)]
    with_dependencies: bool,
    /// Don't use the builder's cache
    #[arg(long)]
    no_cache: bool,
    /// Look for newer base images
    #[arg(long)]
    pull: bool,
    /// Don't show progress
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    only: Selection,
}

/// The options of `up` that concern images.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct ImageArgs {
    /// Don't show the progress of pulls
    #[arg(long)]
    quiet_pull: bool,
    /// Don't show the progress of builds
    #[arg(long)]
    quiet_build: bool,
    /// Build the images, even if they exist
    #[arg(long)]
    build: bool,
    /// Don't build missing images
    #[arg(long, conflicts_with = "build")]
    no_build: bool,
    /// When to pull images [default: as pull_policy says, or missing]
    #[arg(long, value_parser = ["always", "missing", "never", "policy", "build"])]
    pull: Option<String>,
}

pub(super) async fn pull_command(
    session: &mut Session,
    project: &ProjectArgs,
    args: &PullArgs,
) -> Result<(), CliError> {
    let project = project.load(session, &args.only.services).await?;
    summary::warn(session, project.name()).await?;
    let (origins, mut seen) = (&project.loaded.origins, BTreeSet::new());
    let wanted = project
        .selected(&args.only.services, args.include_deps)
        .into_iter()
        .map(|name| &origins[name]);
    let wanted = Vec::from_iter(
        wanted.filter(|one| may_be_pulled(&project, one) && seen.insert(&one.image)),
    );
    each(&wanted, async |origin| {
        if (args.ignore_buildable && origin.build.is_some())
            || (args.policy.as_deref() == Some("missing")
                && describe(session, &origin.image).await?.is_some())
        {
            return Ok(());
        }
        match pull(session, origin, args.quiet).await {
            Err(_) if origin.build.is_some() || args.ignore_pull_failures => Ok(()),
            pulled => pulled,
        }
    })
    .await
}

/// No registry has the image of a service under a name without a slash, if the project builds it.
fn may_be_pulled(project: &Project, origin: &Origin) -> bool {
    let is_built = project
        .loaded
        .origins
        .values()
        .any(|one| one.image == origin.image && one.build.is_some());
    !matches!(origin.pull_policy.as_str(), "never" | "build")
        && origin.image != "scratch"
        && (!is_built || origin.image.contains('/'))
}

pub(super) async fn push_command(
    session: &mut Session,
    project: &ProjectArgs,
    args: &PushArgs,
) -> Result<(), CliError> {
    let project = project.load(session, &args.only.services).await?;
    match push(
        session,
        &project,
        project.selected(&args.only.services, args.include_deps),
        args.quiet,
    )
    .await
    {
        Err(_) if args.ignore_push_failures => Ok(()),
        pushed => pushed,
    }
}

async fn push(
    session: &Session,
    project: &Project,
    services: BTreeSet<&str>,
    is_quiet: bool,
) -> Result<(), CliError> {
    let built = services
        .into_iter()
        .map(|name| &project.loaded.origins[name])
        .filter(|one| one.build.is_some() && one.image.contains('/'));
    each(&Vec::from_iter(built), async |origin| {
        let mut command = docker::command(session, "push");
        command
            .args(is_quiet.then_some("--quiet"))
            .arg(&origin.image)
            .stdout(stderr());
        docker::run(&mut command, None)
            .await
            .map_err(|error| explained(error, "push", origin))
    })
    .await
}

async fn pull(session: &mut Session, origin: &Origin, is_quiet: bool) -> Result<(), CliError> {
    let is_quiet = is_quiet || session.out.is_quiet;
    if !is_quiet {
        session
            .out
            .note(&format!("Pulling image {}", origin.image))?;
    }
    let mut command = docker::command(session, "pull");
    command.args((!origin.platform.is_empty()).then(|| format!("--platform={}", origin.platform)));
    command
        .args(is_quiet.then_some("--quiet"))
        .arg(&origin.image)
        .stdout(stderr());
    docker::run(&mut command, None)
        .await
        .map_err(|error| explained(error, "pull", origin))?;
    // The engine notes the time of a tag, but not that of a pull. Without it, `up` would pass over a version that the app
    // has left. A name with a digest can't be a tag, and needs none.
    let tagging = shoal_client::query::Target::new(format!("/images/{}/tag", origin.image))
        .with("repo", &origin.image);
    session.client.try_post(tagging, None).await.map(drop)
}

fn explained(error: CliError, verb: &str, origin: &Origin) -> CliError {
    match error {
        CliError::Status(_) => CliError::failed(format!("can't {verb} image {}", origin.image)),
        other => other,
    }
}

pub(super) async fn build_command(
    session: &mut Session,
    project: &ProjectArgs,
    args: &BuildArgs,
) -> Result<(), CliError> {
    let project = project.load(session, &args.only.services).await?;
    summary::warn(session, project.name()).await?;
    let selected = project.selected(&args.only.services, args.with_dependencies);
    build(session, &project, selected.clone(), args).await?;
    if args.push {
        push(session, &project, selected, args.quiet).await
    } else {
        Ok(())
    }
}

/// Builds the images of services, each after those that it needs.
async fn build(
    session: &mut Session,
    project: &Project,
    mut open: BTreeSet<&str>,
    args: &BuildArgs,
) -> Result<(), CliError> {
    let (origins, mut done) = (&project.loaded.origins, Vec::new());
    while let Some(&first) = open.first() {
        let is_ready = |name: &&str| {
            let mut needs = origins[*name]
                .build
                .iter()
                .flat_map(|build| &build.needs)
                .chain(&origins[*name].needs);
            needs.all(|other| !open.contains(other.as_str()))
        };
        let name = open.iter().copied().find(is_ready).unwrap_or(first);
        open.remove(name);
        let Some(build) = origins[name]
            .build
            .as_ref()
            .filter(|build| !done.contains(build))
        else {
            continue;
        };
        if project.is_stored() && !project.folder().exists() {
            return Err(CliError::failed(format!(
                "can't build image {}: the cluster does not keep its sources, and this machine lacks {}",
                origins[name].image,
                project.folder().display()
            )));
        }
        let values = [
            ("builder", &args.builder),
            ("memory", &args.memory),
            ("ssh", &args.ssh),
            ("provenance", &args.provenance),
            ("sbom", &args.sbom),
        ];
        session
            .out
            .progress(&format!("Building image {}", origins[name].image))?;
        let flags = [
            (args.no_cache, "--no-cache"),
            (args.pull, "--pull"),
            (args.quiet, "--quiet"),
        ];
        let mut command = docker::command(session, "build");
        command
            .args(&build.options)
            .args(
                values
                    .iter()
                    .filter_map(|(name, value)| Some(format!("--{name}={}", value.as_ref()?))),
            )
            .args(
                flags
                    .iter()
                    .filter_map(|(is_set, flag)| is_set.then_some(flag)),
            )
            .args(
                args.build_arg
                    .iter()
                    .map(|pair| format!("--build-arg={pair}")),
            )
            .args(["--", &build.context])
            .envs(
                build
                    .variables
                    .iter()
                    .filter_map(|name| project.environment.variables.get_key_value(name)),
            )
            .current_dir(project.folder())
            .stdout(stderr());
        docker::run(&mut command, build.dockerfile.as_deref())
            .await
            .map_err(|error| explained(error, "build", &origins[name]))?;
        done.push(build);
    }
    Ok(())
}

/// What the cluster knows of an image. `None`: no manager has it.
async fn describe(session: &Session, image: &str) -> Result<Option<ImageVolumes>, CliError> {
    session
        .client
        .find(format!("/distribution/{image}/json?volumes=true"))
        .await
}

/// Builds and pulls what `up` needs for these services.
pub(super) async fn provide(
    session: &mut Session,
    project: &Project,
    services: &BTreeSet<&str>,
    args: &ImageArgs,
) -> Result<(), CliError> {
    // Without the grant for the engine, the nodes pull the images when the tasks start.
    let may_pull = session
        .client
        .find::<Value>("/images/scratch/json")
        .await
        .is_ok();
    let (mut to_build, mut pulled) = (BTreeSet::new(), BTreeMap::new());
    for name in services {
        let origin = &project.loaded.origins[*name];
        let policy = args
            .pull
            .as_deref()
            .filter(|word| *word != "policy")
            .unwrap_or(&origin.pull_policy);
        let must_build = origin.build.is_some() && (args.build || policy == "build");
        let mut is_there = describe(session, &origin.image).await?.is_some();
        let wants_pull = match policy {
            "never" => false,
            "" | "missing" | "if_not_present" => !is_there,
            _ => true,
        };
        if wants_pull
            && may_pull
            && !must_build
            && may_be_pulled(project, origin)
            && !pulled.contains_key(&origin.image)
        {
            let result = pull(session, origin, args.quiet_pull).await;
            is_there |= result.is_ok();
            pulled.insert(&origin.image, result);
        }
        if !args.no_build && (must_build || !is_there) {
            to_build.insert(*name);
        }
    }
    build(
        session,
        project,
        to_build,
        &BuildArgs {
            quiet: args.quiet_build,
            ..BuildArgs::default()
        },
    )
    .await?;
    for (image, result) in pulled {
        if let Err(error) = result
            && describe(session, image).await?.is_none()
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Gives a name to each volume that a service's image declares, so that the data outlives the task.
pub(super) async fn add_volumes(
    session: &mut Session,
    project: &Project,
    draft: &mut Draft,
    now: Option<&Deployed>,
) -> Result<(), CliError> {
    let (origins, spec) = (&project.loaded.origins, draft.spec());
    let others = origins[&draft.name].volumes_from.iter().cloned();
    for (owner, is_read_only) in others.chain([(draft.name.clone(), false)]) {
        let image = describe(session, &origins[&owner].image)
            .await?
            .unwrap_or_default();
        let mut targets = Vec::from_iter(image.volumes.iter().flatten().map(String::as_str));
        // The image may be out of reach now.
        let before = now
            .iter()
            .filter(|_| owner == draft.name)
            .flat_map(|now| &now.spec.container().mounts);
        targets.extend(
            before
                .filter(|one| {
                    image.volumes.is_none() && one.volume_labels().contains_key(ANONYMOUS_LABEL)
                })
                .map(|one| one.target.as_str()),
        );
        for target in targets
            .iter()
            .map(|target| format!("/{}", target.trim_matches('/')))
        {
            let tmpfs = draft
                .extras
                .host_config
                .get("Tmpfs")
                .into_iter()
                .filter_map(Value::as_object)
                .flat_map(|all| all.keys());
            let mounts = draft.spec().task_template.container_spec.mounts;
            let mounted = mounts.iter().map(|one| &one.target);
            if tmpfs
                .chain(mounted)
                .all(|path| Path::new(path) != Path::new(&target))
            {
                let mut mount =
                    json!({"Type": "volume", "Target": target, "ReadOnly": is_read_only});
                let has_replicas = owner == draft.name && spec.mode.slots() > 1;
                anonymous_volume(
                    &mut mount,
                    project.name(),
                    &format!("{}_{owner}", project.name()),
                    has_replicas,
                );
                draft.change(MOUNTS, |mounts| mounts.push(mount));
            }
        }
    }
    Ok(())
}
