//! Finds the bind mounts that are on a share which several machines have mounted. These tie no service to one machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use futures_util::future::join_all;
use serde_json::json;
use shoal_api_types::jobs::{DataJob, FoundShare};
use shoal_client::error::CliError;
use shoal_compose::volume_name;
use shoal_scheduler::spec::{Folder, Mount, MountType, ServiceSpec, Share};

use super::{
    coverage::is_share,
    draft::{Draft, MOUNTS},
    folders::{Folders, anchors_of},
    homes::has_files,
};
use crate::{format::words::harmless, restoring::job, session::Session};

/// The beginning of the targets of the empty volumes that give the writers of a share a home.
const HOMES: &str = "/.shoal-shares/";

#[derive(Default)]
pub(super) struct Shares {
    /// The share of each such source, as a line of [`ServiceSpec::SHARES_LABEL`].
    of_sources: BTreeMap<PathBuf, String>,
    pub(super) lacking: Lacking,
    pub(super) notes: BTreeSet<String>,
}

/// The ids of nodes, each with a share that it can't use now.
#[derive(Default)]
pub(super) struct Lacking(BTreeSet<(String, String)>);

impl Lacking {
    /// Whether a node can use all shares of these services.
    pub(super) fn allows(&self, node: &str, specs: &[&ServiceSpec]) -> bool {
        let mut shares = specs.iter().flat_map(|spec| spec.shares_in_use());
        shares.all(|share| !self.0.contains(&(node.to_owned(), share.to_string())))
    }
}

/// What a machine has at a path.
struct Answer {
    node: String,
    machine: String,
    found: Option<FoundShare>,
}

/// Why a share ties its services to one machine.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Doubt {
    #[error("no other machine has it mounted there")]
    Alone,
    #[error("{0} see different files in it. If they were just changing, type this command again")]
    Different(String),
}

fn line_of(found: &FoundShare) -> String {
    let (source, point) = (&found.source, &found.point);
    Share { source, point }.to_string()
}

impl Answer {
    /// `None`: this share is not mounted, or does not answer.
    fn contents(&self, line: &str) -> Option<&String> {
        let found = self.found.as_ref().filter(|found| line_of(found) == line);
        found?.contents.as_ref()
    }
}

/// The share with a path. `answers`: this machine's first. `used`: the one that the app has. `home`: the id of the node to which
/// the path has tied the app.
fn choose(
    answers: &[Answer],
    used: Option<String>,
    home: Option<&str>,
) -> Result<Option<String>, (String, Doubt)> {
    let Some(own) = answers.first() else {
        return Ok(used);
    };
    // Only its own machine can show that a folder with a home is on the share.
    if home.is_some_and(|node| node != own.node || own.found.is_none()) {
        return Ok(used);
    }
    let mounted = answers.iter().filter_map(|one| one.found.as_ref());
    let first = own
        .found
        .iter()
        .chain(mounted.filter(|one| one.contents.is_some()))
        .next();
    let Some(line) = first
        .map(line_of)
        .filter(|line| Share::parse(line).is_some())
    else {
        return Ok(used);
    };
    let is_mounted = own.contents(&line).is_some();
    if used
        .as_ref()
        .is_some_and(|used| !is_mounted || *used == line)
    {
        return Ok(used);
    }
    let having = Vec::from_iter(answers.iter().filter(|one| one.contents(&line).is_some()));
    let differs = |one: &&&Answer| one.contents(&line) != having[0].contents(&line);
    if let Some(other) = having.iter().find(differs) {
        let names = format!("{} and {}", having[0].machine, other.machine);
        return Err((line, Doubt::Different(names)));
    }
    match having.len() {
        2.. => Ok(Some(line)),
        1 if is_mounted && answers.len() > 1 => Err((line, Doubt::Alone)),
        // This machine has only its mount point.
        count => Ok((!is_mounted && (count == 1 || home.is_none())).then_some(line)),
    }
}

impl Shares {
    pub(super) async fn find(
        session: &Session,
        folders: &Folders<'_>,
        drafts: &[Draft],
    ) -> Result<Self, CliError> {
        let (mut shares, specs) = (
            Self::default(),
            Vec::from_iter(drafts.iter().map(Draft::spec)),
        );
        let mounts = specs.iter().flat_map(|spec| &spec.container().mounts);
        let binds = mounts.filter(|one| one.kind == MountType::Bind);
        for path in BTreeSet::from_iter(binds.map(|one| Path::new(&one.source))) {
            if folders.may_be_share(path, &specs)
                && let Some(line) = shares.look(session, folders, path).await?
            {
                shares.of_sources.insert(path.to_owned(), line);
            }
        }
        Ok(shares)
    }

    async fn look(
        &mut self,
        session: &Session,
        folders: &Folders<'_>,
        path: &Path,
    ) -> Result<Option<String>, CliError> {
        let mut used = (folders.deployed.iter()).flat_map(|one| one.spec.shares_in_use());
        let used = used.find(|one| one.has(path)).map(|one| one.to_string());
        // A local folder with files is no share, and needs no question.
        if !folders.cluster.is_local || (!is_share(path) && has_files(&path.to_string_lossy())) {
            return Ok(used);
        }
        let Some(answers) = ask(session, folders, path).await else {
            return Ok(used);
        };
        let home = folders.home_of(path).map(|(_, node)| node);
        let line = match choose(&answers, used, home) {
            Ok(Some(line)) => line,
            Ok(None) => return Ok(None),
            // Otherwise the app would start on the empty mount point.
            Err((line, doubt)) if answers[0].contents(&line).is_none() => {
                let words = format!("share {line} is not mounted on this machine, and {doubt}");
                return Err(CliError::failed(harmless(&words)));
            }
            Err((line, doubt)) => {
                let note = format!(
                    "warning: share {line} keeps its services on this machine, because {doubt}"
                );
                self.notes.insert(harmless(&note));
                return Ok(None);
            }
        };
        let lacking = Vec::from_iter(answers.iter().filter(|one| one.contents(&line).is_none()));
        if !lacking.is_empty() {
            let names = Vec::from_iter(lacking.iter().map(|one| one.machine.as_str())).join(", ");
            self.notes.insert(harmless(&format!(
                "warning: share {line} is not mounted on {names}, or does not answer, so its services can't start there"
            )));
        }
        (self.lacking.0).extend(lacking.iter().map(|one| (one.node.clone(), line.clone())));
        Ok(Some(line))
    }

    /// Returns whether a bind mount is on a share. The service then needs that share.
    pub(super) fn attach(&self, project: &str, draft: &mut Draft, mount: &Mount) -> bool {
        let spec = draft.spec();
        let Some(line) = self.of_sources.get(Path::new(&mount.source)) else {
            return false;
        };
        let mut lines = BTreeSet::from_iter(spec.shares_in_use().map(|one| one.to_string()));
        lines.insert(line.clone());
        draft.json["Labels"][ServiceSpec::SHARES_LABEL] = Vec::from_iter(lines).join("\n").into();
        // As with Compose, a missing folder is created.
        let engine_binds = &mut draft.extras.engine_binds;
        engine_binds.entry(mount.target.clone()).or_default();
        // With a home, a writer follows the rules for data, and so never runs on both sides of a partition.
        let name = volume_name(project, Share::parse(line).map_or("", |one| one.point)) + "-share";
        let has_home = spec.container().mounts.iter().any(|one| one.source == name);
        if !mount.read_only && !has_home && !spec.mode.is_global() {
            draft.change(MOUNTS, |mounts| {
                mounts.push(json!({
                    "Type": "volume",
                    "Source": name,
                    "Target": format!("{HOMES}{name}"),
                    "VolumeOptions": {"Labels": {ServiceSpec::STACK_LABEL: project}},
                }));
            });
        }
        true
    }
}

impl Folders<'_> {
    /// Whether a source would otherwise tie its services to one machine.
    fn may_be_share(&self, path: &Path, specs: &[ServiceSpec]) -> bool {
        let mut origins = self.project.loaded.origins.values();
        let moves = |above: &Path| {
            let [moving, _] = anchors_of(self.project, above);
            self.cluster.home_of(&moving).is_some()
        };
        !Folder::is_of_system(&path.to_string_lossy())
            && !path.starts_with(self.project.folder())
            && !origins.any(|one| one.everywhere.iter().any(|top| path.starts_with(top)))
            && !path.ancestors().any(moves)
            && !specs.iter().any(|spec| spec.keeps(path))
            && !(self.copies.folders().iter()).any(|asked| super::folders::overlap(path, asked))
    }
}

/// The answers of the machines that are up, this one's first. `None`: one has given none, for example because it is older.
async fn ask(session: &Session, folders: &Folders<'_>, path: &Path) -> Option<Vec<Answer>> {
    let (cluster, path) = (folders.cluster, path.display().to_string());
    let question = &DataJob::FindShare { path };
    let mut nodes =
        Vec::from_iter(cluster.nodes.iter().filter(|node| {
            node.status.state == "ready" && cluster.other_zone_of(&node.id).is_none()
        }));
    nodes.sort_by_key(|node| node.id != cluster.me);
    let asking = nodes.into_iter().map(|node| async move {
        Some(Answer {
            node: node.id.clone(),
            machine: node.description.hostname.clone(),
            found: job(session, Some(&node.id), question).await.ok()?,
        })
    });
    join_all(asking).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = "nas:/a at /mnt";

    /// For each machine: `-` for nothing, `?` for a share that it has had, `x` for another share, or else a digest.
    fn answers(states: &str) -> Vec<Answer> {
        let answer = |(number, state): (u8, char)| {
            let mut found = FoundShare::default();
            found.source = if state == 'x' { "nas:/b" } else { "nas:/a" }.to_owned();
            (found.point, found.contents) =
                ("/mnt".to_owned(), (state != '?').then(|| state.into()));
            Answer {
                node: format!("m{number}"),
                machine: format!("m{number}"),
                found: (state != '-').then_some(found),
            }
        };
        (1..).zip(states.chars()).map(answer).collect()
    }

    #[test]
    fn a_path_is_on_a_share_if_two_machines_show_that_or_the_app_would_get_its_mount_point() {
        let different = Err(Doubt::Different("m1 and m3".to_owned()));
        for (states, is_used, home, expected) in [
            ("11-", false, None, Ok(true)),
            ("11-", false, Some("m1"), Ok(true)),
            ("-11", false, None, Ok(true)),
            ("-11", false, Some("m1"), Ok(false)),
            ("11-", false, Some("m3"), Ok(false)),
            ("-1-", false, None, Ok(true)),
            ("1x-", false, None, Err(Doubt::Alone)),
            ("1", false, None, Ok(false)),
            ("112", false, None, different),
            ("112", true, None, Ok(true)),
            ("---", true, None, Ok(true)),
            ("???", false, None, Ok(true)),
            ("???", false, Some("m1"), Ok(false)),
            ("?1-", false, Some("m1"), Ok(true)),
        ] {
            let chosen = choose(&answers(states), is_used.then(|| LINE.to_owned()), home);
            let chosen = chosen.map_err(|(_, doubt)| doubt);
            let expected = expected.map(|is_share| is_share.then(|| LINE.to_owned()));
            assert_eq!(chosen, expected, "{states} {is_used} {home:?}");
        }
    }
}
