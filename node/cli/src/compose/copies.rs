//! `up --copies`: gives all data of a project the settings for copies.
//!
//! The options are kept in a config outside of the stack, so that they outlive `down`, as the data does.

use std::collections::BTreeMap;

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use shoal_api_types::objects::File;
use shoal_api_types::protection::COPIES_LABEL;
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::{
    placement,
    spec::{DataPolicy, Mount, ServiceSpec},
};

use super::{
    cluster::Cluster,
    draft::{Draft, MOUNTS},
};
use crate::{file, session::Session};

#[derive(Args, Debug)]
pub(super) struct CopiesArgs {
    /// Keep copies of all data on this many other machines, also of images that no registry has; the project remembers
    /// this until you give 0
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(..=8))]
    copies: Option<u8>,
    /// The time between two copies [default: 5m]
    #[arg(long, value_name = "TIME")]
    copy_every: Option<String>,
    /// Restore a copy when the machine with the data has been gone for this long, or `never` [default: 10m]
    #[arg(long, value_name = "TIME")]
    restore_after: Option<String>,
}

impl CopiesArgs {
    pub(super) const fn are_given(&self) -> bool {
        self.copies.is_some() || self.copy_every.is_some() || self.restore_after.is_some()
    }
}

/// The options of a project, by the names of the settings of volumes.
pub(super) struct ProjectCopies {
    settings: BTreeMap<String, String>,
    name: String,
    /// The config that has the earlier options as its labels.
    stored: Option<File>,
}

impl ProjectCopies {
    pub(super) async fn stored(session: &Session, project: &str) -> Result<Self, CliError> {
        let name = format!("{project}.copies");
        let stored = match session
            .client
            .write(
                hyper::Method::GET,
                Target::new("/configs").segment(&name).as_ref(),
                None,
                None,
            )
            .await?
        {
            Ok(found) => Some(found.read::<File>()?),
            // A role without configs can't have stored any options.
            Err(answer) if matches!(answer.status, 403 | 404) => None,
            Err(answer) => return Err(CliError::failed(answer.message)),
        };
        Ok(Self {
            settings: stored
                .iter()
                .flat_map(|config| config.spec.labels.clone())
                .collect(),
            name,
            stored,
        })
    }

    pub(super) fn with(mut self, args: &CopiesArgs) -> Result<Self, CliError> {
        let given = [
            ("copies", args.copies.map(|count| count.to_string())),
            ("every", args.copy_every.clone()),
            ("restore_after", args.restore_after.clone()),
        ];
        self.settings.extend(
            given
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), value?))),
        );
        let mut mount = json!({"Source": "any"});
        self.label(&mut mount);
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

    pub(super) fn off(self) -> Self {
        Self {
            settings: BTreeMap::new(),
            ..self
        }
    }

    pub(super) fn is_on(&self) -> bool {
        self.settings.contains_key("copies")
    }

    pub(super) async fn store(&self, session: &Session) -> Result<(), CliError> {
        if let Some(config) = &self.stored {
            if config.spec.labels == self.settings {
                return Ok(());
            }
            session
                .client
                .delete(Target::new("/configs").segment(&config.id))
                .await?;
        }
        if self.is_on() {
            let spec = file::spec(
                &self.name,
                self.settings.clone(),
                None,
                b"The labels are the options of shoal compose up --copies.\n",
            );
            session.client.post("/configs/create", Some(&spec)).await?;
        }
        Ok(())
    }

    fn label(&self, mount: &mut Value) {
        for (name, value) in &self.settings {
            mount["VolumeOptions"]["Labels"][format!("shoal.{name}")] = json!(value);
        }
    }

    /// Gives the settings to all volumes of the services. Settings in the file come first. Returns warnings.
    pub(super) fn apply(&self, drafts: &mut [Draft], cluster: &Cluster) -> Vec<String> {
        let Some(count) = self.settings.get("copies") else {
            return Vec::new();
        };
        let (specs, mut warnings) = (Vec::from_iter(drafts.iter().map(Draft::spec)), Vec::new());
        let groups = placement::groups(&Vec::from_iter(&specs));
        let managers = Vec::from_iter(
            cluster
                .nodes
                .iter()
                .filter(|node| node.spec.role == "manager")
                .map(|node| node.id.as_str()),
        );
        for (index, (draft, spec)) in drafts.iter_mut().zip(&specs).enumerate() {
            draft.json["Labels"][COPIES_LABEL] = json!(count);
            let group = groups
                .iter()
                .find(|group| group.contains(&index))
                .cloned()
                .unwrap_or(vec![index]);
            let able = managers
                .iter()
                .filter(|id| {
                    group
                        .iter()
                        .all(|member| cluster.suits(id, &specs[*member]))
                })
                .count();
            // A lease would only stop the task whenever its machine is cut off.
            let is_manual =
                able < 2 || (managers.len() < 3 && !self.settings.contains_key("restore_after"));
            let is_excluded = spec.mode.is_global()
                || spec.mode.is_job()
                || spec.data_policy() == DataPolicy::Move;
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
                        self.label(json);
                    }
                    if is_manual && (is_own || (mount.is_shared() && managers.len() < 3)) {
                        json["VolumeOptions"]["Labels"]["shoal.restore_after"] = json!("never");
                    }
                    is_changed |= is_own;
                }
            });
            let name = &draft.name;
            if is_excluded && spec.container().mounts.iter().any(Mount::is_local_data) {
                warnings.push(format!("warning: the volumes of service {name} get no copies, because it is global, is a job, or has `data: move`"));
            } else if is_manual && is_changed {
                let why = if managers.len() < 3 {
                    "that needs three managers"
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
