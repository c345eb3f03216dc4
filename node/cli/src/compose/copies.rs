//! `up --copies`: gives all data of a project the settings for copies.
//!
//! The options are kept in the app's record, so that they outlive `down`, as the data does.

use std::path::PathBuf;

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use shoal_api_types::protection::COPIES_LABEL;
use shoal_client::error::CliError;
use shoal_scheduler::{
    app::Protection,
    placement,
    spec::{DataPolicy, Mount, ServiceSpec},
};

use super::{
    cluster::Cluster,
    draft::{Draft, MOUNTS},
};

/// The copies of a mirrored project only keep its history.
const MIRROR_COPIES: u8 = 2;

#[derive(Args, Debug, Default)]
pub(super) struct CopiesArgs {
    /// Keep copies of all data on this many other machines, and of the images; the project remembers
    /// this until you give 0
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(..=8))]
    copies: Option<u8>,
    /// The time between two copies [default: as short as their cost allows, down to 5s]
    #[arg(long, value_name = "TIME")]
    copy_every: Option<String>,
    /// Restore a copy when the machine with the data has been gone for this long, or `never` [default: 1m, or never with fewer than three managers]
    #[arg(long, value_name = "TIME")]
    restore_after: Option<String>,
    /// Also copy this folder, which copies would leave out; may be given several times
    #[arg(long, value_name = "PATH", value_parser = mounted_path)]
    copy_folder: Vec<PathBuf>,
    /// Experimental: write all data to three machines at once, so that a power cut loses no flushed write; implies --copies 2;
    /// the project remembers this until you give --no-mirror
    #[arg(long, conflicts_with_all = ["no_mirror", "restore_after"])]
    pub(super) mirror: bool,
    /// Stop mirroring; the data and its copies stay
    #[arg(long)]
    no_mirror: bool,
}

/// An absolute path as a Compose file would give it: `..` does not follow symbolic links.
fn mounted_path(text: &str) -> std::io::Result<PathBuf> {
    std::path::absolute(text).map(|path| shoal_compose::without_dots(&path))
}

impl CopiesArgs {
    pub(super) const fn are_given(&self) -> bool {
        self.copies.is_some()
            || self.copy_every.is_some()
            || self.restore_after.is_some()
            || !self.copy_folder.is_empty()
            || self.mirror
            || self.no_mirror
    }
}

/// The options of a project, by the names of the settings of volumes.
pub(super) struct ProjectCopies {
    pub(super) wish: Protection,
    /// The folders that this command has asked for.
    pub(super) new_folders: Vec<PathBuf>,
}

impl ProjectCopies {
    pub(super) const fn of(wish: Protection) -> Self {
        Self {
            wish,
            new_folders: Vec::new(),
        }
    }

    /// `can_copy_together`: whether all machines know how to protect a project as a whole.
    pub(super) fn with(
        mut self,
        args: &CopiesArgs,
        can_copy_together: bool,
    ) -> Result<Self, CliError> {
        let copies = args
            .copies
            .or((args.mirror && !self.is_on()).then_some(MIRROR_COPIES));
        let is_new = !self.is_on() && copies.is_some();
        self.note_mirror(args)?;
        let folders = std::collections::BTreeSet::from_iter(
            self.folders().into_iter().chain(args.copy_folder.clone()),
        );
        if !self.is_on() && !is_new && !folders.is_empty() {
            return Err(CliError::usage(
                "--copy-folder has no effect without --copies",
            ));
        }
        self.new_folders.clone_from(&args.copy_folder);
        let given = [
            (
                Protection::TOGETHER,
                (is_new && can_copy_together).then(|| "true".to_owned()),
            ),
            (
                Protection::FOLDERS,
                serde_json::to_string(&folders)
                    .ok()
                    .filter(|_| !folders.is_empty()),
            ),
            ("copies", copies.map(|count| count.to_string())),
            ("every", args.copy_every.clone()),
            ("restore_after", args.restore_after.clone()),
        ];
        self.wish.0.extend(
            given
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), value?))),
        );
        let mut mount = json!({"Source": "any"});
        self.label(&mut mount, false);
        let spec = ServiceSpec::deserialize(
            json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [mount]}}}),
        )
        .unwrap_or_default();
        if let Err(shoal_scheduler::spec::SpecError::Volume(_, why)) = spec.check_volumes() {
            return Err(CliError::usage(
                why.replacen("every", "--copy-every", 1)
                    .replacen("restore_after", "--restore-after", 1)
                    .replace("without copies", "without --copies"),
            ));
        }
        Ok(if args.copies == Some(0) {
            self.off()
        } else {
            self
        })
    }

    fn note_mirror(&mut self, args: &CopiesArgs) -> Result<(), CliError> {
        if args.mirror && args.copies == Some(0) {
            return Err(CliError::usage(
                "--mirror needs copies, which keep the history of the data",
            ));
        } else if args.mirror {
            self.wish.0.remove("restore_after");
            self.wish.0.extend(
                [Protection::MIRROR, Protection::TOGETHER]
                    .map(|name| (name.to_owned(), "true".to_owned())),
            );
        } else if args.no_mirror {
            self.wish.0.remove(Protection::MIRROR);
        } else if args.restore_after.is_some() && self.is_mirrored() {
            return Err(CliError::usage(
                "--restore-after has no effect on a mirrored project. To stop mirroring, add --no-mirror",
            ));
        }
        Ok(())
    }

    fn is_mirrored(&self) -> bool {
        self.wish.0.contains_key(Protection::MIRROR)
    }

    fn off(self) -> Self {
        Self {
            wish: Protection::default(),
            ..self
        }
    }

    pub(super) fn is_on(&self) -> bool {
        self.wish.0.contains_key("copies")
    }

    pub(super) fn is_whole(&self) -> bool {
        self.wish.0.contains_key(Protection::TOGETHER)
    }

    pub(super) fn count(&self) -> usize {
        self.wish
            .0
            .get("copies")
            .and_then(|count| count.parse().ok())
            .unwrap_or(0)
    }

    pub(super) fn folders(&self) -> Vec<PathBuf> {
        self.wish
            .0
            .get(Protection::FOLDERS)
            .and_then(|list| serde_json::from_str(list).ok())
            .unwrap_or_default()
    }

    /// `may_join`: whether the volume can stay with the project's other data.
    fn label(&self, mount: &mut Value, may_join: bool) {
        for (label, value) in self.wish.labels(may_join) {
            mount["VolumeOptions"]["Labels"][label] = json!(value);
        }
    }

    /// Gives the settings to all volumes of the services. Settings in the file come first. Returns warnings.
    pub(super) fn apply(&self, drafts: &mut [Draft], cluster: &Cluster) -> Vec<String> {
        let Some(count) = self.wish.0.get("copies") else {
            return Vec::new();
        };
        let (specs, mut warnings) = (Vec::from_iter(drafts.iter().map(Draft::spec)), Vec::new());

        let managers = Vec::from_iter(
            cluster
                .nodes
                .iter()
                .filter(|node| node.spec.role == "manager")
                .map(|node| node.id.as_str()),
        );
        let places = places(&specs, &managers, cluster);
        let movable = places.iter().zip(&specs).filter(|(able, spec)| {
            able.len() > 1 && spec.container().mounts.iter().any(Mount::is_local_data)
        });
        let common = managers
            .iter()
            .filter(|id| movable.clone().all(|(able, _)| able.contains(id)))
            .count();
        for ((draft, spec), able) in drafts
            .iter_mut()
            .zip(&specs)
            .zip(places.iter().map(Vec::len))
        {
            draft.json["Labels"][COPIES_LABEL] = json!(count);
            // With two managers, data that is tied to one has the same settings as the rest, and would tie that down, too.
            let may_join = if able > 1 {
                common > 1
            } else {
                managers.len() != 2
            };
            // A lease would only stop the task whenever its machine is cut off.
            let is_manual = able < 2
                || (managers.len() < 3
                    && !self.wish.0.contains_key("restore_after")
                    && !self.is_mirrored());
            let is_excluded = spec.mode.is_global()
                || spec.mode.is_job()
                || spec.data_policy() == DataPolicy::Move;
            let is_mirrored =
                self.is_mirrored() && may_join && !is_manual && spec.mode.slots() <= 1;
            let mut is_changed = false;
            let empty = Vec::from_iter(
                draft
                    .extras
                    .folders
                    .iter()
                    .filter(|folder| !folder.moves)
                    .map(|folder| folder.anchor.clone()),
            );
            draft.change(MOUNTS, |mounts| {
                for json in mounts {
                    let mount = Mount::deserialize(&*json).unwrap_or_default();
                    if mount.volume_labels().contains_key("shoal.copies")
                        || empty.contains(&mount.target)
                    {
                        continue;
                    }
                    let is_own = mount.is_local_data() && !is_excluded && spec.copies().is_none();
                    if is_own || mount.is_shared() {
                        self.label(json, is_own && may_join);
                    }
                    if is_manual && (is_own || (mount.is_shared() && managers.len() < 3)) {
                        json["VolumeOptions"]["Labels"]["shoal.restore_after"] = json!("never");
                    }
                    if is_own && is_mirrored {
                        json["VolumeOptions"]["Labels"]["shoal.mirror"] = json!("true");
                    }
                    is_changed |= is_own;
                }
            });
            let name = &draft.name;
            if self.is_mirrored()
                && draft.spec().mirror().is_none()
                && spec
                    .container()
                    .mounts
                    .iter()
                    .any(|one| one.is_local_data() || one.is_shared())
            {
                warnings.push(format!("warning: the data of service {name} is not mirrored. That needs one replica that may run on the same machines as the rest, and volumes without settings of their own"));
            }
            if is_excluded && spec.container().mounts.iter().any(Mount::is_local_data) {
                warnings.push(format!("warning: the volumes of service {name} get no copies, because it is global, is a job, or has `data: move`"));
            } else if is_manual && is_changed && cluster.nodes.len() > 1 {
                let why = if managers.len() < 3 {
                    "that needs three machines"
                } else {
                    "a constraint or a folder ties it to one machine"
                };
                warnings.push(format!(
                    "warning: the copies of service {name} are not restored automatically: {why}"
                ));
            }
        }
        warnings
    }
}

/// For each service, the managers that suit it and all services that must run beside it.
fn places<'a>(specs: &[ServiceSpec], managers: &[&'a str], cluster: &Cluster) -> Vec<Vec<&'a str>> {
    let groups = placement::groups(&Vec::from_iter(specs));
    let of = |index| {
        let group = groups
            .iter()
            .find(|group| group.contains(&index))
            .cloned()
            .unwrap_or(vec![index]);
        let able = managers.iter().filter(|id| {
            group
                .iter()
                .all(|member| cluster.suits(id, &specs[*member]))
        });
        able.copied().collect()
    };
    (0..specs.len()).map(of).collect()
}
