//! Finds the bind mounts that are on a share which several machines have mounted. These tie no service to one machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use futures_util::future::join_all;
use serde_json::json;
use shoal_api_types::jobs::{DataJob, FoundShare};
use shoal_compose::volume_name;
use shoal_scheduler::spec::{Folder, Mount, MountType, ServiceSpec, Share};

use super::{
    coverage::is_remote,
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
    pub(super) notes: BTreeSet<String>,
}

/// What a machine has at a path.
struct Answer {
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

/// The machines that lack a share, if all others have the same files in it.
fn prove<'a>(line: &str, answers: &'a [Answer]) -> Result<Vec<&'a str>, Doubt> {
    let contents = |one: &'a Answer| {
        let found = one.found.as_ref().filter(|found| line_of(found) == line);
        found?.contents.as_ref()
    };
    let (having, lacking): (Vec<_>, Vec<_>) =
        answers.iter().partition(|one| contents(one).is_some());
    let [first, rest @ ..] = &having[..] else {
        return Err(Doubt::Alone);
    };
    match rest.iter().find(|one| contents(one) != contents(first)) {
        Some(other) => Err(Doubt::Different(format!(
            "{} and {}",
            first.machine, other.machine
        ))),
        None if rest.is_empty() => Err(Doubt::Alone),
        None => Ok(lacking.iter().map(|one| one.machine.as_str()).collect()),
    }
}

impl Shares {
    pub(super) async fn find(session: &Session, folders: &Folders<'_>, drafts: &[Draft]) -> Self {
        let (mut shares, specs) = (
            Self::default(),
            Vec::from_iter(drafts.iter().map(Draft::spec)),
        );
        let mounts = specs.iter().flat_map(|spec| &spec.container().mounts);
        let binds = mounts.filter(|one| one.kind == MountType::Bind);
        for path in BTreeSet::from_iter(binds.map(|one| Path::new(&one.source))) {
            if folders.may_be_share(path, &specs)
                && let Some(line) = shares.look(session, folders, path).await
            {
                shares.of_sources.insert(path.to_owned(), line);
            }
        }
        shares
    }

    async fn look(
        &mut self,
        session: &Session,
        folders: &Folders<'_>,
        path: &Path,
    ) -> Option<String> {
        let cluster = folders.cluster;
        let mut used = (folders.deployed.iter()).flat_map(|one| one.spec.shares_in_use());
        let used = used.find(|one| one.has(path)).map(|one| one.to_string());
        // A local folder with files is no share, and needs no question.
        let is_local = |path: &Path| !is_remote(path) && has_files(&path.to_string_lossy());
        if !cluster.is_local || is_local(path) {
            return used;
        }
        let Some(answers) = ask(session, folders, path).await else {
            return used;
        };
        let (own, home) = (answers.first()?.found.as_ref(), folders.home_of(path));
        let is_mounted = own.is_some_and(|found| found.contents.is_some());
        if !is_mounted && (used.is_some() || own.is_some()) && home.is_none() {
            return used.or(own.map(line_of));
        }
        // Only its own machine can show that a folder with a home is on the share.
        if home.is_some_and(|(_, node)| node != cluster.me || !is_mounted) {
            return used;
        }
        let mut mounted = answers.iter().filter_map(|one| one.found.as_ref());
        let line = line_of(mounted.find(|found| found.contents.is_some())?);
        Share::parse(&line)?;
        let (note, is_shared) = match prove(&line, &answers) {
            Ok(lacking) if lacking.is_empty() => return Some(line),
            Ok(lacking) => (
                format!(
                    "warning: share {line} is not mounted on {}, so its services can't run there",
                    lacking.join(", ")
                ),
                true,
            ),
            Err(_) if used.as_ref() == Some(&line) => return used,
            Err(_) if !is_mounted || answers.len() == 1 => return None,
            Err(doubt) => (
                format!(
                    "warning: share {line} keeps its services on this machine, because {doubt}"
                ),
                false,
            ),
        };
        self.notes.insert(harmless(&note));
        is_shared.then_some(line)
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
            machine: node.description.hostname.clone(),
            found: job(session, Some(&node.id), question).await.ok()?,
        })
    });
    join_all(asking).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_the_same_if_two_machines_have_it_with_the_same_files() {
        let answer = |machine: &str, source: &str, contents: Option<&str>| {
            let mut found = FoundShare::default();
            (found.source, found.point) = (source.to_owned(), "/mnt".to_owned());
            found.contents = contents.map(str::to_owned);
            Answer {
                machine: machine.to_owned(),
                found: Some(found),
            }
        };
        for (second, third, expected) in [
            (("nas:/a", Some("1")), ("nas:/a", Some("1")), Ok(vec![])),
            (("nas:/a", Some("1")), ("nas:/a", None), Ok(vec!["m3"])),
            (("nas:/b", Some("1")), ("nas:/a", None), Err(Doubt::Alone)),
            (
                ("nas:/a", Some("1")),
                ("nas:/a", Some("2")),
                Err(Doubt::Different("m1 and m3".to_owned())),
            ),
        ] {
            let answers = [
                answer("m1", "nas:/a", Some("1")),
                answer("m2", second.0, second.1),
                answer("m3", third.0, third.1),
            ];
            assert_eq!(prove("nas:/a at /mnt", &answers), expected);
        }
    }
}
