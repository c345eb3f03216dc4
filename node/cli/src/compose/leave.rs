//! `shoal compose leave`: gives an app back to Docker Compose, on the machine with its folder.
//!
//! The images and most of the data go there while the app runs. Then its services are removed, the rest of the data follows,
//! and the cluster forgets the app. The command keeps no state: after an interruption, the cluster still knows where the data is
//! and what the app's files say, so the same command goes on. `node/storage/src/leaving.rs` has that machine's part.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use clap::Args;
use shoal_api_types::{
    apps::{plain, request::AppRequest, stopped},
    jobs::{DataJob, LeavingService},
    objects::{Service, Volume},
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;
use shoal_scheduler::{
    app::OperationKind,
    order::AppOptions,
    spec::Folder,
    volume::{MovedVolume, name_on_engine},
};

use super::{
    anonymous::is_anonymous,
    checkout,
    cluster::{Cluster, Deployed},
    copies::ProjectCopies,
    down, mirror, own_machine,
    planning::{Planning, RecreateArgs},
    project::Project,
    reading::ProjectArgs,
    stopping::Ending,
    storing::put_back_secrets,
    takeover::Takeover,
    waiting::once_free,
};
use crate::{
    app::App,
    format::words::harmless,
    question::confirm,
    restoring::{check_unlocked, is_admin, job},
    revisions::{self, Revisions},
    session::Session,
    stack::{other_objects, remove_all},
};

#[derive(Args, Debug)]
pub(super) struct LeaveArgs {
    /// Don't ask
    #[arg(short, long)]
    yes: bool,
}

/// An app that leaves.
struct Leaving<'a> {
    name: &'a str,
    project: Option<&'a Project>,
    /// Its services as the cluster has them. If it is down, as `up` would create them.
    services: Vec<Deployed>,
    /// The id and the name of the machine with its folder.
    home: String,
    machine: String,
    /// Where Docker Compose finds its data.
    folder: Option<PathBuf>,
    /// Whether Docker Compose needs its name as an option.
    needs_name: bool,
    /// The options that name its files.
    file_options: String,
}

pub(super) async fn run(
    session: &mut Session,
    chosen: &ProjectArgs,
    args: &LeaveArgs,
) -> Result<(), CliError> {
    let (name, project) = chosen.read_if_needed(session, &[]).await?;
    if !is_admin(session).await? {
        return Err(CliError::failed(
            "only an admin may give an app back to Docker Compose",
        ));
    }
    check_unlocked(session).await?;
    let app = App::ready(session, &name).await?;
    app.check_idle()?;
    let cluster = Cluster::fetch(&session.client).await?;
    let mut services = Deployed::named(session, &name, &[]).await?;
    let has_data = |project: &Project| {
        cluster
            .homes
            .iter()
            .any(|one| project.has_service(&one.service))
    };
    if services.is_empty()
        && Revisions::of(session, &name).await?.all.is_empty()
        && !project.as_ref().is_some_and(has_data)
    {
        // A success, so that scripts can repeat the command.
        return session
            .out
            .note(&format!("Shoal has no app {name}: nothing to do"));
    }
    if let Some(project) = &project {
        add_planned(session, project, &app, &mut services).await?;
    }
    let home = own_machine::of(project.as_ref(), &services, &cluster);
    let is_here = cluster.is_local && home == cluster.me;
    let folder = own_machine::folder_of_data(&name, &services)
        // The user may have moved it.
        .filter(|folder| !is_here || folder.exists())
        .or_else(|| Some(project.as_ref()?.folder().to_owned()));
    let is_named_by_folder = folder.as_ref().is_some_and(|one| one.ends_with(&name));
    let leaving = Leaving {
        needs_name: chosen.given_name().is_some() && !is_named_by_folder,
        file_options: file_options(session, &name, project.as_ref()).await,
        folder,
        name: &name,
        project: project.as_ref(),
        services,
        machine: cluster.name_of(&home),
        home,
    };
    let is_running = leaving.check(session, &cluster).await?;
    let machine = &leaving.machine;
    session.out.note(&format!(
        "{name} stops, and its data and images go to {machine}. Shoal then forgets it, with its protection and its earlier versions."
    ))?;
    if !leaving.profile_options().is_empty() {
        // A repeated command no longer knows which services have run.
        let command = leaving.start_command();
        session.out.note(&format!(
            "Some of its services have a profile, so start it with: {command}"
        ))?;
    }
    if chosen.dry_run {
        return session.out.note("Nothing was changed.");
    }
    confirm(session, "Leave Shoal?", args.yes)?;
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted(leaving.advice())),
        left = leaving.carry_out(session, &app, is_running) => left.map_err(|error| CliError::failed(format!("{error}\n{}", leaving.advice()))),
    }
}

/// Goes by the last `up`, because Docker Compose would run another version with other files.
async fn file_options(session: &Session, name: &str, project: Option<&Project>) -> String {
    let deployed = revisions::open(session, name, None).await.ok().flatten();
    let files = (deployed.map(|one| one.files)).or_else(|| Some(project?.files.borrow().clone()));
    let options = files.map(|files| plain::file_options(&files.compose_files, &files.env_files));
    options.unwrap_or_default()
}

/// Adds the services of the files that the cluster does not have, as after `down`.
async fn add_planned(
    session: &mut Session,
    project: &Project,
    app: &App,
    services: &mut Vec<Deployed>,
) -> Result<(), CliError> {
    let mut missing = project.selected(&[], true);
    missing.retain(|name| services.iter().all(|one| one.name != *name));
    if missing.is_empty() {
        return Ok(());
    }
    let copies = ProjectCopies::of(app.record.protection.clone());
    let planning = Planning::fetch(session, project, copies).await?;
    let plan = planning
        .plan(session, &missing, &[], &RecreateArgs::default())
        .await?;
    services.extend(plan.services.iter().map(|(name, json)| Deployed {
        name: name.clone(),
        object: Service::default(),
        spec: crate::restoring::read(json),
    }));
    Ok(())
}

fn engine_name(volume: &Volume) -> String {
    name_on_engine(&volume.name, &volume.service, volume.slot(), &volume.node)
}

impl Leaving<'_> {
    fn advice(&self) -> String {
        format!(
            "{} has not left yet, so don't start it with Docker Compose. To go on, type the same command again",
            self.name
        )
    }

    /// The options without which Docker Compose would leave out services that run now.
    fn profile_options(&self) -> String {
        let running = self
            .services
            .iter()
            .filter(|one| !stopped::is_stopped(&one.spec));
        let profiles =
            running.filter_map(|one| self.project?.loaded.inactive.get(&one.name)?.first());
        let profiles = BTreeSet::from_iter(profiles).into_iter();
        String::from_iter(profiles.map(|name| format!(" --profile {name}")))
    }

    fn start_command(&self) -> String {
        let name = self.needs_name.then(|| format!(" -p {}", self.name));
        let options = name.unwrap_or_default() + &self.file_options + &self.profile_options();
        harmless(&format!("docker compose{options} up -d"))
    }

    fn folder_of(&self, volume: &str) -> Option<Folder> {
        let mut all = self.services.iter().flat_map(Deployed::folders);
        all.find(|(anchor, _)| *anchor == volume)
            .map(|(_, folder)| folder)
    }

    fn owns(&self, volume: &Volume) -> bool {
        self.services
            .iter()
            .any(|one| one.spec.name == volume.service)
            || self
                .project
                .is_some_and(|one| one.has_service(&volume.service))
    }

    fn mounts(&self, volume: &Volume) -> bool {
        let mut all = self
            .services
            .iter()
            .flat_map(|one| &one.spec.container().mounts);
        all.any(|mount| mount.source == volume.name)
    }

    /// The volumes with the app's data, wherever they are.
    fn volumes<'a>(&self, cluster: &'a Cluster) -> impl Iterator<Item = &'a Volume> + Clone {
        let all = cluster.homes.iter().filter(|one| !one.is_released);
        all.filter(|one| self.owns(one) || self.mounts(one))
    }

    /// The volumes that have to come home, by the ids of their machines.
    fn away<'a>(&self, cluster: &'a Cluster) -> BTreeMap<&'a str, Vec<MovedVolume>> {
        let mut all = BTreeMap::<_, Vec<MovedVolume>>::new();
        let mut seen = BTreeSet::new();
        for one in self.volumes(cluster) {
            if one.node_id != self.home && seen.insert(engine_name(one)) {
                all.entry(one.node_id.as_str())
                    .or_default()
                    .push(MovedVolume {
                        name: engine_name(one),
                        service: one.service.clone(),
                        first_used_at: 0,
                    });
            }
        }
        all
    }

    /// Why the data can't be gathered now, for users.
    fn obstacle(&self, cluster: &Cluster) -> Option<String> {
        let is_up = |id: &str| {
            cluster
                .node(id)
                .is_some_and(|node| node.status.state == "ready")
        };
        let machine = &self.machine;
        if !is_up(&self.home) {
            return Some(format!("{machine} has the app's folder, but is down"));
        }
        let managers = Vec::from_iter(
            cluster
                .nodes
                .iter()
                .filter(|node| node.spec.role == "manager"),
        );
        let up = managers.iter().filter(|node| is_up(&node.id)).count();
        if managers.len() > 2
            && up * 2 <= managers.len()
            && self.services.iter().any(|one| one.spec.needs_lease())
        {
            return Some("most machines can't be reached, and may have gone on with newer data. Start them, or remove them: shoal node rm".to_owned());
        }
        self.volumes(cluster).filter(|one| one.node_id != self.home).find_map(|one| {
            let (name, there, folder) = (engine_name(one), &one.node, self.folder_of(&one.name));
            let mut same = self.volumes(cluster).filter(|other| engine_name(other) == name);
            if let Some(other) = same.clone().find(|other| other.node_id != one.node_id) {
                Some(format!("{there} and {} both have data in a volume {name}, and Docker Compose can use only one. Remove the service, and delete the other: shoal volume rm --node NODE {name}", other.node))
            } else if let Some(user) = same.find(|other| !other.is_left && !self.owns(other)) {
                Some(format!("service {} uses volume {name} on {there}, too. Move it first: shoal volume move {0} {} {machine}", user.service, user.slot()))
            } else if name.ends_with(Folder::FIXED) && !folder.as_ref().is_some_and(|folder| folder.moves) {
                Some(format!("folder {} is on {there}, and can't move to {machine}. To let it: shoal compose up -d --copies 2 --copy-folder PATH", folder.map_or(name, |folder| folder.path)))
            } else {
                (!is_up(&one.node_id)).then(|| format!("{there} has the data of volume {name}, but is down"))
            }
        })
    }

    /// Gives an empty job to each machine that takes part. One with an earlier version would refuse its part only after the app has stopped.
    async fn unable_machine(&self, session: &mut Session, cluster: &Cluster) -> Option<String> {
        let nothing = DataJob::ExpectVolumes {
            from: self.home.clone(),
            volumes: Vec::new(),
        };
        for node in self.away(cluster).into_keys().chain([self.home.as_str()]) {
            if let Err(error) = job::<serde_json::Value>(session, Some(node), &nothing).await {
                let name = cluster.name_of(node);
                return Some(format!(
                    "{name} is out of reach, or needs a newer Shoal: {error}"
                ));
            }
        }
        None
    }

    /// Returns whether Docker Compose runs the app already.
    async fn check(&self, session: &mut Session, cluster: &Cluster) -> Result<bool, CliError> {
        let found = Takeover::find(session, self.name).await;
        let found = found.and_on(session, cluster, [self.home.as_str()]).await;
        let is_running = found.runs(self.home == cluster.me);
        let is_outdated = !self.away(cluster).is_empty();
        let outdated = (is_running && is_outdated).then(|| format!(
            "Docker Compose runs {} on {} with outdated data. Stop it first: docker compose stop",
            self.name, self.machine
        ));
        let mut obstacle = self.obstacle(cluster).or(outdated);
        if obstacle.is_none() {
            obstacle = self.unable_machine(session, cluster).await;
        }
        match obstacle {
            Some(why) => Err(CliError::failed(harmless(&format!(
                "nothing was changed, because {why}"
            )))),
            None => Ok(is_running),
        }
    }

    async fn carry_out(
        &self,
        session: &mut Session,
        app: &App,
        is_running: bool,
    ) -> Result<(), CliError> {
        let name = self.name;
        let has_files = self.bring_files(session).await?;
        if !is_running {
            own_machine::name_images(session, (name, self.project), &self.services, &self.home)
                .await?;
        }
        let deployed = Deployed::with_one_offs(session, name, &[]).await?;
        if !deployed.is_empty() && deployed.iter().all(|one| one.spec.mirror().is_none()) {
            // This only shortens the outage. It fails if the data moves meanwhile, and any lasting cause shows again below.
            let _ = self.gather(session, false).await;
        }
        let mut request = down::removal_of(&deployed);
        request.changes.extend(other_objects(session, name).await?);
        down::remove_services(
            session,
            (app, request),
            &deployed,
            Ending::Usual,
            WriteArgs::default(),
        )
        .await?;
        if deployed.is_empty() {
            mirror::until_copied_out(session, &self.services).await?;
        }
        // These were in use.
        let rest = other_objects(session, name).await?;
        remove_all(session, &rest, WriteArgs::default()).await?;
        let cluster = Cluster::fetch(&session.client).await?;
        self.gather(session, true).await?;
        self.give_back(session, &cluster).await?;
        if self.home == cluster.me {
            // What is left belongs to services that Shoal has never run.
            let rest = Takeover::find(session, name).await;
            rest.give_back(session).await?;
        }
        self.forget(session, has_files).await
    }

    /// Gives the folder the files that somebody has deployed from elsewhere. Returns whether a folder has the newest ones.
    async fn bring_files(&self, session: &mut Session) -> Result<bool, CliError> {
        let stored = Revisions::of(session, self.name).await?;
        let is_own = |one: &&Project| self.folder.as_deref() == Some(one.folder());
        let project = self.project.filter(|one| !one.is_stored()).filter(is_own);
        let Some(project) =
            project.filter(|one| stored.is_shared() && !stored.is_known_to(one.folder()))
        else {
            return Ok(project.is_some() || !stored.is_shared());
        };
        if let Some(mut newest) = revisions::open(session, self.name, None).await? {
            let folder = project.folder();
            put_back_secrets(&mut newest.files, folder).map_err(|variable| {
                CliError::failed(harmless(&format!(
                    "the cluster's files have no value for {variable}, which Docker Compose needs. Write it into .env"
                )))
            })?;
            checkout::write_revision(session, self.name, &newest, folder).await?;
        }
        Ok(true)
    }

    /// Copies the data that other machines have. After the last copy, they delete it.
    async fn gather(&self, session: &mut Session, is_last: bool) -> Result<(), CliError> {
        let cluster = Cluster::fetch(&session.client).await?;
        if let Some(why) = self.obstacle(&cluster) {
            return Err(CliError::failed(harmless(&why)));
        }
        for (node, mut volumes) in self.away(&cluster) {
            let part = if is_last { "the rest" } else { "most" };
            session.out.progress(&format!(
                "Copying {part} of the data from {}",
                cluster.name_of(node)
            ))?;
            let expecting = DataJob::ExpectVolumes {
                from: node.to_owned(),
                volumes,
            };
            let notes: Vec<String>;
            (volumes, notes) = job(session, Some(&self.home), &expecting).await?;
            warn(session, &notes)?;
            let sending = DataJob::SendVolumes {
                to: self.home.clone(),
                volumes: volumes.clone(),
                is_last,
            };
            job::<()>(session, Some(node), &sending).await?;
            for volume in volumes.iter().filter(|_| is_last) {
                // The cluster forgets it, too. So no later command replaces what Docker Compose has written.
                let target = Target::new("/volumes")
                    .segment(&volume.name)
                    .with("node", node);
                once_free(async || session.client.delete(&target).await).await?;
            }
        }
        Ok(())
    }

    /// `cluster`: as it was before the data came home.
    async fn give_back(&self, session: &mut Session, cluster: &Cluster) -> Result<(), CliError> {
        let (mut services, mut names) = (Vec::new(), BTreeSet::new());
        for one in self
            .services
            .iter()
            .filter(|one| one.spec.served_volume().is_none())
        {
            let (spec, mut service) = (&one.spec, LeavingService::default());
            (service.name, service.image) = (
                one.name.clone(),
                own_machine::image_of(one, self.project).to_owned(),
            );
            for slot in 1..=stopped::replicas(spec).max(1) {
                let mounts = spec
                    .container()
                    .mounts
                    .iter()
                    .filter(|mount| mount.is_local_volume());
                let named = mounts.map(|mount| {
                    (
                        mount,
                        name_on_engine(&mount.source, &spec.name, &slot.to_string(), &self.machine),
                    )
                });
                names.extend(named.clone().map(|(_, name)| name));
                let unnamed = named.filter(|(mount, _)| is_anonymous(mount));
                service.containers.push((
                    spec.container_name(Some(slot)).unwrap_or_default(),
                    unnamed
                        .map(|(mount, name)| (mount.target.clone(), name))
                        .collect(),
                ));
            }
            services.push(service);
        }
        names.extend(self.volumes(cluster).map(engine_name));
        // Other apps go on with these.
        names.retain(|name| {
            cluster
                .homes
                .iter()
                .all(|one| one.is_left || self.owns(one) || engine_name(one) != *name)
        });
        let with_folder = |name: String| {
            let path = self.folder_of(&name).map(|folder| folder.path);
            (name, path)
        };
        let giving = DataJob::GiveBack {
            app: self.name.to_owned(),
            services,
            volumes: names.into_iter().map(with_folder).collect(),
        };
        let notes: Vec<String> = job(session, Some(&self.home), &giving).await?;
        warn(session, &notes)
    }

    /// The stored files go last, because a repeated command needs them. `has_files`: whether a folder has them, too.
    async fn forget(&self, session: &mut Session, has_files: bool) -> Result<(), CliError> {
        let (name, machine) = (self.name, &self.machine);
        let mut options = AppOptions::of(OperationKind::Down);
        (options.no_snapshot, options.forgets) = (true, true);
        let (app, changes) = (App::ready(session, name).await?, Vec::new());
        app.order(
            session,
            AppRequest { changes, options },
            WriteArgs::default(),
        )
        .await?;
        let folder = self.folder.as_ref().map(|one| one.display().to_string());
        let folder = folder.unwrap_or_else(|| "the app's folder".to_owned());
        if has_files {
            Revisions::of(session, name)
                .await?
                .forget(session, |_| true)
                .await?;
        } else {
            session.out.note(&format!(
                "warning: the app's files were changed outside of its folder, so the cluster keeps them. First type on {machine} in that \
                 folder: shoal compose -p {name} checkout . && shoal compose leave"
            ))?;
        }
        session.out.line(&harmless(&format!(
            "{name} has left Shoal. To start it, type on {machine} in {folder}: {}",
            self.start_command()
        )))
    }
}

fn warn(session: &mut Session, notes: &[String]) -> Result<(), CliError> {
    notes
        .iter()
        .try_for_each(|note| session.out.note(&format!("warning: {}", harmless(note))))
}
