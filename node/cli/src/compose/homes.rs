//! Chooses the machine on which services with data start: the one that has their data, or else this one, unless their
//! constraints exclude it, or it is full (`room.rs`).

use std::{collections::BTreeSet, fs, path::Path};

use shoal_api_types::objects::{EngineVolume, EngineVolumes};
use shoal_client::{
    error::CliError,
    query::{Filters, Target},
};
use shoal_scheduler::{
    placement,
    spec::{Availability, DataPolicy, Folder, Mode, ServiceSpec},
};

use super::{
    cluster::Cluster,
    draft::{CONSTRAINTS, Draft},
    folders::Folders,
};
use crate::session::Session;

/// The volumes that all tasks of a service share.
fn volumes(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    let local = spec
        .container()
        .mounts
        .iter()
        .filter(|mount| mount.is_local_volume());
    local
        .map(|mount| mount.source.as_str())
        .filter(|name| !name.contains("{{"))
}

/// The path on the machine, if a volume only stands for one.
fn bound_paths(spec: &ServiceSpec) -> impl Iterator<Item = &String> {
    let drivers = spec
        .container()
        .mounts
        .iter()
        .filter_map(|mount| mount.volume_options.as_ref()?.driver_config.as_ref());
    let bound = drivers.filter(|driver| {
        driver
            .options
            .get("o")
            .is_some_and(|words| words.contains("bind"))
    });
    bound.filter_map(|driver| driver.options.get("device"))
}

pub(super) fn has_files(path: &str) -> bool {
    fs::read_dir(path).map_or(Path::new(path).exists(), |mut entries| {
        entries.next().is_some()
    })
}

/// The services that start on one machine, as indices. Unlike placement, this also counts services with several replicas.
fn groups(specs: &[ServiceSpec], me: &str) -> Vec<Vec<usize>> {
    let mut single = specs.to_vec();
    for spec in single.iter_mut().filter(|spec| !spec.mode.is_global()) {
        spec.mode = Mode::replicas(1);
        spec.labels
            .insert(ServiceSpec::FIRST_HOME_LABEL.to_owned(), me.to_owned());
    }
    let mut groups = placement::groups(&Vec::from_iter(&single));
    let grouped = BTreeSet::from_iter(groups.concat());
    groups.extend(
        (0..specs.len())
            .filter(|index| !grouped.contains(index) && !specs[*index].mode.is_global())
            .map(|index| vec![index]),
    );
    groups
}

impl Folders<'_> {
    /// Gives each service with data its first home, and each new folder its node. `has_shares`: whether a node can use those of some services.
    pub(super) async fn choose_homes(
        &self,
        session: &mut Session,
        drafts: &mut [Draft],
        has_shares: impl Fn(&str, &[&ServiceSpec]) -> bool,
    ) -> Result<(), CliError> {
        let joined = super::other_apps::join(session, drafts).await?;
        let (specs, mut warnings) = (
            Vec::from_iter(drafts.iter().map(Draft::spec)),
            BTreeSet::new(),
        );
        let roomy = self.machine_with_room(session, drafts, &specs).await?;
        for group in groups(&specs, &self.cluster.me) {
            let foreign = joined.iter().filter(|other| {
                let mut names = group
                    .iter()
                    .flat_map(|index| drafts[*index].extras.foreign_joins.values());
                names.any(|name| *name == other.name)
            });
            // The data of the other app decides first.
            let members = Vec::from_iter(foreign.chain(group.iter().map(|index| &specs[*index])));
            let has_data = group.iter().any(|index| {
                let spec = &specs[*index];
                let stays = spec.data_policy() == DataPolicy::Home;
                !drafts[*index].extras.folders.is_empty()
                    || self.is_bound(spec)
                    || (stays && volumes(spec).next().is_some())
            });
            if !has_data && members.len() == 1 {
                continue;
            }
            let home = self.home_for(&members, roomy, |id| has_shares(id, &members))?;
            for index in group.into_iter().filter(|_| has_data) {
                if home != self.cluster.me {
                    check_volumes(session, self.cluster, &specs[index], &home).await?;
                }
                check_current(session, self.cluster, &drafts[index].extras.folders).await?;
                self.settle(&mut drafts[index], &home, &mut warnings)?;
            }
        }
        warnings
            .iter()
            .try_for_each(|warning| session.out.note(warning))
    }

    pub(super) fn is_bound(&self, spec: &ServiceSpec) -> bool {
        let everywhere = || {
            self.project
                .loaded
                .origins
                .values()
                .flat_map(|one| &one.everywhere)
        };
        bound_paths(spec).any(|path| !everywhere().any(|top| Path::new(path).starts_with(top)))
    }

    fn home_for(
        &self,
        members: &[&ServiceSpec],
        roomy: &str,
        has_shares: impl Fn(&str) -> bool,
    ) -> Result<String, CliError> {
        let cluster = self.cluster;
        let deployed = self
            .deployed
            .iter()
            .filter(|one| members.iter().any(|spec| spec.name == one.spec.name));
        let earlier =
            Vec::from_iter(deployed.filter_map(|one| Some(one.spec.first_home()?.to_string())));
        let is_released = cluster.homes.iter().any(|home| {
            home.is_released
                && members
                    .iter()
                    .flat_map(|spec| volumes(spec))
                    .any(|name| name == home.name)
        });
        // New volumes join the project's data, wherever that is now. A new folder may have files on this machine, but
        // a mirror is mounted on one machine only.
        let has_folder = members
            .iter()
            .flat_map(|spec| &spec.container().mounts)
            .any(|mount| mount.target.starts_with(Folder::ANCHORS));
        let joined = self.deployed.iter().filter(|one| {
            one.spec.mirror().is_some() || (!has_folder && one.spec.stays_together())
        });
        let with_project = joined
            .flat_map(|one| volumes(&one.spec))
            .find_map(|name| cluster.home_of(name));
        let mut others = Vec::from_iter(&cluster.nodes);
        others.sort_by_key(|node| {
            (
                node.status.state != "ready",
                node.spec.availability != Availability::Active,
                !has_shares(&node.id),
                Some(node.id.as_str()) != with_project,
                node.id != roomy,
            )
        });
        let mut candidates = earlier
            .iter()
            .map(String::as_str)
            .filter(|_| !is_released)
            .chain(others.iter().map(|node| node.id.as_str()));
        let Some(suitable) = candidates.find(|id| {
            cluster.node(id).is_some() && members.iter().all(|spec| cluster.suits(id, spec))
        }) else {
            return Err(CliError::failed(match members {
                [only] => format!(
                    "no machine meets the constraints and the platform of service {}",
                    only.name
                ),
                _ => format!(
                    "services {} share data or a namespace, but no machine meets the constraints and the platforms of them all",
                    Vec::from_iter(members.iter().map(|spec| spec.name.as_str())).join(", ")
                ),
            }));
        };
        let with_data = members
            .iter()
            .flat_map(|spec| volumes(spec))
            .find_map(|name| cluster.home_of(name));
        Ok(with_data.unwrap_or(suitable).to_owned())
    }

    fn settle(
        &self,
        draft: &mut Draft,
        home: &str,
        warnings: &mut BTreeSet<String>,
    ) -> Result<(), CliError> {
        let (cluster, service, there) = (self.cluster, &draft.name, self.cluster.name_of(home));
        let (spec, is_here) = (draft.spec(), cluster.is_local && home == cluster.me);
        if let Some((volume, other)) = volumes(&spec)
            .filter_map(|name| Some((name, cluster.home_of(name)?)))
            .find(|(_, node)| *node != home)
            && spec.mode.slots() == 1
        {
            let other = cluster.name_of(other);
            return Err(CliError::failed(format!(
                "service {service} needs data on {there}, but its volume {volume} is on {other}. Bring them together with shoal volume move. For `run`, you can replace a folder with -v"
            )));
        }
        for folder in &mut draft.extras.folders {
            let (path, anchor) = (
                &folder.path,
                folder.anchor.trim_start_matches(Folder::ANCHORS),
            );
            if cluster.home_of(anchor).is_some() {
                if cluster.is_local && !is_here && folder.node != cluster.me && has_files(path) {
                    warnings.insert(format!("warning: the app does not use the files that {path} has on this machine: its data is on {there}"));
                }
                continue;
            }
            let is_of_project = Path::new(path).starts_with(self.project.folder());
            if !is_here
                && is_of_project
                && has_files(path)
                && (cluster.is_local || !self.project.is_stored())
            {
                return Err(CliError::failed(format!(
                    "service {service} would start on {there}, without the files that {path} has on this machine. If its data has moved there, bring it back first. Otherwise, copy the project to {there}, and run this command there"
                )));
            }
            if !is_here {
                warnings.insert(format!("warning: {path} is a folder of {there}, not of this machine. If it is missing there, it starts empty"));
            }
            home.clone_into(&mut folder.node);
        }
        draft.json["Labels"][ServiceSpec::FIRST_HOME_LABEL] = home.into();
        let fixed = draft
            .extras
            .folders
            .iter()
            .find(|folder| !folder.moves)
            .map(|folder| &folder.path);
        if let Some(path) = fixed.or(bound_paths(&spec).find(|_| self.is_bound(&spec))) {
            if !cluster.suits(home, &spec) {
                return Err(CliError::failed(format!(
                    "the constraints of service {service} exclude {there}, but {path} is there and can't move"
                )));
            }
            draft.change(CONSTRAINTS, |constraints| {
                constraints.push(format!("node.id=={home}").into())
            });
        }
        Ok(())
    }
}

/// Whether the cluster or this machine may have any of the services' volumes already.
pub(super) async fn has_volumes(
    session: &Session,
    cluster: &Cluster,
    specs: &[ServiceSpec],
) -> bool {
    for name in specs.iter().flat_map(volumes) {
        let found = session
            .client
            .find::<EngineVolume>(Target::new("/volumes").segment(name))
            .await;
        if cluster.home_of(name).is_some() || !matches!(found, Ok(None)) {
            return true;
        }
    }
    false
}

/// Refuses to start elsewhere if this machine has a volume of the service that the cluster does not know.
async fn check_volumes(
    session: &Session,
    cluster: &Cluster,
    spec: &ServiceSpec,
    home: &str,
) -> Result<(), CliError> {
    for name in volumes(spec).filter(|name| cluster.homes.iter().all(|known| known.name != *name)) {
        let found = session
            .client
            .find::<EngineVolume>(Target::new("/volumes").segment(name))
            .await;
        if found
            .ok()
            .flatten()
            .is_some_and(|found| found.labels.contains_key(super::takeover::PROJECT_LABEL))
        {
            return Err(CliError::failed(format!(
                "service {} would start on {}, without the data that volume {name} has on this machine. Let it start here first: the data then moves with it",
                spec.name,
                cluster.name_of(home)
            )));
        }
    }
    Ok(())
}

/// Refuses a new folder whose data has left this machine under another name, such as the project's earlier one.
async fn check_current(
    session: &Session,
    cluster: &Cluster,
    folders: &[Folder],
) -> Result<(), CliError> {
    for Folder { path, .. } in folders
        .iter()
        .filter(|one| one.node.is_empty() && cluster.is_local && has_files(&one.path))
    {
        let of_path = Filters::default().and("label", &format!("{}={path}", Folder::PATH_LABEL));
        // A node without an engine has no volumes.
        let found: EngineVolumes = session
            .client
            .get(Target::new("/volumes").filtered(&of_path))
            .await
            .unwrap_or_default();
        for name in found.volumes.iter().map(|one| one.name.as_str()) {
            if let Some(home) = cluster.home_of(name).filter(|home| *home != cluster.me) {
                return Err(CliError::failed(format!(
                    "{path} belongs to another project, whose data is in volume {name} on {}. Start that project and bring the data back, or delete the volume",
                    cluster.name_of(home)
                )));
            }
        }
    }
    Ok(())
}
