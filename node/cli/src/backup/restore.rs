//! `shoal backup restore` and `verify`: restore all of a backup or some services, or rehearse that.
//!
//! A restore checks its orders and fetches all data before its first change. The cluster then places the data and
//! starts the services. A config marks the restore, so that after an interruption the same command can do the rest.

mod zone;

use clap::Args;
use serde_json::json;
use shoal_api_types::objects::{Me, spec};
use shoal_api_types::{contents::Contents, jobs::Job, repository::Repository};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::spec::ServiceSpec;

use super::zones::{self, RateArgs};
use super::{choosing, objects::Objects, repository::RepositoryArgs, settings};
use crate::zone::ZoneArgs;
use crate::{
    app::App,
    compose, file,
    format::words::harmless,
    plan, restoring,
    restoring::{Machine, Restore, job},
    session::Session,
};
use shoal_api_types::objects::File;
use shoal_scheduler::app::Ending;

/// Options of `backup restore`.
#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// Id of the backup [default: the newest complete one]
    backup: Option<String>,
    /// Restore only this app or service, with its volumes, networks, secrets and configs; may be given several times
    #[arg(long = "service", visible_alias = "app", value_name = "NAME")]
    services: Vec<String>,
    /// Node that gets all volumes [default: a volume's current node, or else the one with the same hostname]
    #[arg(long)]
    node: Option<String>,
    /// Replace services that exist; the data that they have now is kept as snapshots
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    zone: ZoneArgs,
    #[command(flatten)]
    rate: RateArgs,
    #[command(flatten)]
    repository: RepositoryArgs,
}

/// Options of `backup verify`.
#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    /// Id of the backup [default: the newest complete one]
    backup: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
}

/// A restore that the cluster would accept.
struct Checked {
    id: String,
    repository: Repository,
    contents: Contents,
    machines: Vec<Machine>,
    restores: Vec<Restore>,
    objects: Objects,
}

impl Checked {
    async fn of(session: &mut Session, args: &RestoreArgs) -> Result<Self, CliError> {
        let (repository, _) = args.repository.read(session).await?;
        let (id, mut contents) =
            choosing::choose(session, &repository, args.backup.as_deref(), None).await?;
        choosing::select(session, &mut contents, &args.services)?;
        let machines = restoring::machines(session).await?;
        zones::warn_of_absent(session, &contents, &machines)?;
        let only = args
            .node
            .as_ref()
            .map(|node| restoring::chosen(&machines, node))
            .transpose()?;
        let restores = choosing::restores(session, &repository, &contents, &machines, only).await?;
        settings::rename_nodes(session, &mut contents, &machines, &restores)?;
        let objects = Objects::missing(session, &mut contents, args.services.is_empty()).await?;
        let mut changes = objects.planned();
        for spec in &contents.services {
            let existing = restoring::service(session, spec::name(spec)).await?;
            changes.push(plan::planned_change(
                existing.as_ref().map(|one| one.id.as_str()),
                Some(spec),
            ));
        }
        plan::check(session, changes).await?;
        if args.services.is_empty() {
            settings::check_people(session, &mut contents).await?;
        }
        Ok(Self {
            id,
            repository,
            contents,
            machines,
            restores,
            objects,
        })
    }

    /// Gives each image to one machine. The others fetch it from there.
    async fn fetch_images(&self, session: &mut Session) -> Result<(), CliError> {
        for one in &self.contents.images {
            let name = harmless(one.image.split('@').next().unwrap_or_default());
            let able = self.machines.iter().filter(|machine| machine.is_ready);
            let is_alike = |machine: &&Machine| {
                shoal_host::architecture::word_of(&machine.object.description.platform.architecture)
                    == one.architecture
            };
            let Some(machine) = able.max_by_key(is_alike) else {
                continue;
            };
            session
                .out
                .note(&format!("Fetching image {name} on {}", machine.name))?;
            let fetch = Job::FetchImage {
                repository: self.repository.clone(),
                image: one.image.clone(),
                snapshot: one.snapshot.clone(),
            };
            job::<()>(session, Some(&machine.id), &fetch).await?;
        }
        Ok(())
    }
}

/// The config that marks a restore as unfinished. Its operation is named after the config's id.
struct Mark {
    name: String,
    id: Option<String>,
}

impl Mark {
    async fn find(session: &Session, backup: &str, args: &RestoreArgs) -> Result<Self, CliError> {
        let options = blake3::hash(json!([args.services, args.node]).to_string().as_bytes());
        let name = format!("restore-{backup}-{:.4}-begun", options.to_hex().as_str());
        let found: Option<File> = session
            .client
            .find(Target::new("/configs").segment(&name))
            .await?;
        Ok(Self {
            name,
            id: found.map(|config| config.id),
        })
    }

    /// Creates the config if it is missing.
    async fn app(&mut self, session: &mut Session) -> Result<App, CliError> {
        let id = match self.id.take() {
            Some(id) => id,
            None => {
                let spec = file::spec(
                    &self.name,
                    [],
                    None,
                    b"A restore is not finished: type its command again.\n",
                );
                session
                    .client
                    .post("/configs/create", Some(&spec))
                    .await?
                    .id()?
            }
        };
        App::ready(session, &format!("restore-{:.8}", self.id.insert(id))).await
    }

    /// Whether an earlier command has given the order, and the cluster has carried it out.
    async fn is_placed(&mut self, session: &mut Session) -> Result<bool, CliError> {
        if self.id.is_none() {
            return Ok(false);
        }
        let record = self.app(session).await?.record;
        Ok(record.operation.is_none()
            && record
                .outcomes
                .last()
                .is_some_and(|last| last.ending == Ending::Done))
    }
}

pub(super) async fn run(session: &mut Session, args: &RestoreArgs) -> Result<(), CliError> {
    if session.client.get::<Me>("/shoal/v1/me").await?.is_locked {
        return Err(CliError::failed(
            "this cluster is locked: an admin must unlock it for a restore",
        ));
    }
    if let Some(zone) = args.zone.checked(session).await? {
        return zone::restore(session, args, zone).await;
    }
    let mut checked = Checked::of(session, args).await?;
    let mut mark = Mark::find(session, &checked.id, args).await?;
    check_existing(session, &checked.contents, args.force || mark.id.is_some()).await?;
    checked.fetch_images(session).await?;
    // Services may have written to the restored volumes since.
    let has_volumes = mark.is_placed(session).await? && !args.force;
    match has_volumes {
        true => session
            .out
            .note("Going on with an interrupted restore, whose volumes are in place")?,
        false => {
            zones::stage(session, &mut checked.restores, &checked.machines, args.rate).await?;
            restoring::fetch(session, &checked.restores).await?;
        }
    }
    let Checked {
        contents,
        machines,
        restores,
        objects,
        repository,
        ..
    } = &mut checked;
    let app = mark.app(session).await?;
    if args.services.is_empty() {
        settings::before_services(session, contents, machines).await?;
    }
    objects.create(session, &mut contents.services).await?;
    if !has_volumes {
        restoring::put_in_place(session, &app, restores, &contents.services).await?;
    }
    if args.services.is_empty() {
        settings::after_services(session, contents, machines, repository).await?;
    }
    hand_over(session, contents, args.services.is_empty()).await?;
    session
        .client
        .delete(Target::new("/configs").segment(&mark.name))
        .await
        .map(drop)
}

/// Waits until the restored services run. After the restore of a whole cluster, also writes the files of its projects.
async fn hand_over(
    session: &mut Session,
    contents: &Contents,
    is_whole: bool,
) -> Result<(), CliError> {
    let mut services = restoring::services_of(session, None).await?;
    services.retain(|one| {
        contents
            .services
            .iter()
            .any(|spec| spec::name(spec) == one.spec.name)
    });
    for project in std::collections::BTreeSet::from_iter(
        services
            .iter()
            .filter_map(|one| one.spec.project())
            .filter(|_| is_whole),
    ) {
        if let Err(error) = compose::write_if_missing(session, project).await {
            session.out.note(&format!("warning: {error}"))?;
        }
    }
    services.retain(|one| !one.spec.mode.is_job() && one.spec.served_volume().is_none());
    services.iter().try_for_each(|one| {
        session
            .out
            .note(&format!("Starting service {}", one.spec.name))
    })?;
    match compose::until_running(session, &services).await {
        Err(CliError::Failed(why)) => session
            .out
            .note(&format!("warning: everything is restored, but {why}")),
        waited => waited,
    }
}

pub(super) async fn verify(
    session: &mut Session,
    VerifyArgs { backup, repository }: VerifyArgs,
) -> Result<(), CliError> {
    let args = RestoreArgs {
        backup,
        repository,
        services: Vec::new(),
        node: None,
        force: false,
        zone: ZoneArgs::default(),
        rate: RateArgs::default(),
    };
    let Checked {
        id,
        repository,
        contents,
        ..
    } = Checked::of(session, &args).await?;
    session
        .out
        .note("The cluster would accept its services. Reading all data in the repository")?;
    let snapshots = contents
        .parts
        .iter()
        .map(|part| &part.snapshot)
        .chain(contents.images.iter().map(|image| &image.snapshot))
        .cloned()
        .collect();
    job::<()>(
        session,
        None,
        &Job::VerifyBackup {
            repository,
            snapshots,
        },
    )
    .await?;
    match contents.missing.is_empty() {
        true => session.out.line(&format!(
            "Backup {} can be restored. Nothing was changed",
            harmless(&id)
        )),
        false => Err(CliError::failed(
            "the backup is not damaged, but it is incomplete",
        )),
    }
}

async fn check_existing(
    session: &Session,
    contents: &Contents,
    force: bool,
) -> Result<(), CliError> {
    for volume in contents.parts.iter().flat_map(|part| &part.volumes) {
        let (name, server) = (
            &volume.volume.name,
            ServiceSpec::server_of(&volume.volume.name),
        );
        if volume.volume.service != server && restoring::service(session, &server).await?.is_some()
        {
            return Err(CliError::failed(harmless(&format!(
                "volume {name} is shared now, but was not when the backup was made. Remove its services and the volume first"
            ))));
        }
    }
    let mut existing = Vec::new();
    for name in contents.services.iter().map(spec::name) {
        let Some(service) = restoring::service(session, name).await? else {
            continue;
        };
        existing.push(service.spec.served_volume().map_or_else(
            || format!("service {name}"),
            |volume| format!("the shared volume {volume}"),
        ));
    }
    match existing.is_empty() || force {
        true => Ok(()),
        false => Err(CliError::failed(harmless(&format!(
            "the restore would replace {}. To do that, add --force",
            existing.join(", ")
        )))),
    }
}
