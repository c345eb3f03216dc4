//! The data of a service that no copy and no backup has.

use std::{collections::BTreeSet, fmt, path::Path};

use serde::{Deserialize, Serialize};
use shoal_scheduler::{
    spec::{Folder, Mount, MountType, ServiceSpec},
    view::{ClusterView, harmless},
};

pub const KEEP_ADVICE: &str =
    "add `x-shoal: {keep: all}` to the service, or the label shoal.keep=all";

/// Data that copies and backups leave out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LeftOut {
    pub service: String,
    /// Such as `folder /mnt/media`.
    pub name: String,
    pub reason: String,
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&harmless(&format!(
            "{} of service {}: {}",
            self.name, self.service, self.reason
        )))
    }
}

/// The bind mounts with data that can't leave its machine.
pub fn unkept_folders(spec: &ServiceSpec) -> Vec<&Mount> {
    let folders = spec.extras().folders;
    let binds = spec
        .container()
        .mounts
        .iter()
        .filter(|mount| mount.kind == MountType::Bind);
    binds
        .filter(|mount| {
            let is_kept = folders
                .iter()
                .any(|one| one.moves && Path::new(&mount.source).starts_with(&one.path));
            !is_kept && !Folder::is_of_system(&mount.source) && !mount.source.ends_with(".sock")
        })
        .collect()
}

/// The targets of the volumes that each task gets anew. `declared`: the volumes of the image.
pub fn unnamed_volumes(spec: &ServiceSpec, declared: &[String]) -> BTreeSet<String> {
    let (mounts, extras) = (&spec.container().mounts, spec.extras());
    let tmpfs = extras
        .host_config
        .get("Tmpfs")
        .and_then(|all| all.as_object());
    let taken = mounts
        .iter()
        .map(|mount| &mount.target)
        .chain(tmpfs.into_iter().flat_map(|all| all.keys()));
    let taken = BTreeSet::from_iter(taken.map(Path::new));
    let of_image = declared
        .iter()
        .map(|target| format!("/{}", target.trim_matches('/')));
    let anonymous = mounts.iter().filter(|mount| {
        let has_driver = mount
            .volume_options
            .as_ref()
            .is_some_and(|options| options.driver_config.is_some());
        mount.kind == MountType::Volume
            && mount.source.is_empty()
            && !mount.read_only
            && !has_driver
    });
    of_image
        .filter(|target| !taken.contains(Path::new(target)))
        .chain(anonymous.map(|mount| mount.target.clone()))
        .collect()
}

/// `declared`: the volumes of the service's image.
pub fn left_out(view: &ClusterView, spec: &ServiceSpec, declared: &[String]) -> Vec<LeftOut> {
    let of_folder = match spec.mode.is_global() {
        true => "each machine has its own. To include the data, use a named volume".to_owned(),
        false => format!("it belongs to its machine. To include it, {KEEP_ADVICE}"),
    };
    let folders = unkept_folders(spec).into_iter().filter_map(|mount| {
        let mut shares = spec.shares_in_use();
        let reason = match shares.find(|one| one.has(mount.source.as_ref())) {
            Some(_) if mount.read_only => return None,
            Some(share) => format!("it is on {}, so back it up there", share.source),
            None => of_folder.clone(),
        };
        Some((format!("folder {}", mount.source), reason))
    });
    let unnamed = unnamed_volumes(spec, declared).into_iter().map(|target| {
        (
            format!("volume {target}"),
            format!("it has no name, so each task gets an empty one. To keep it, {KEEP_ADVICE}"),
        )
    });
    let named = spec.container().mounts.iter().filter(|mount| {
        mount.kind == MountType::Volume && !mount.source.is_empty() && !mount.is_shared()
    });
    let named = named.filter_map(|mount| {
        let mut all = view
            .services
            .values()
            .flat_map(|one| &one.spec.container().mounts);
        let reason = if !mount.is_local_volume() {
            "it has a driver or driver options"
        } else if mount.read_only
            && !all.any(|other| other.source == mount.source && other.is_local_data())
        {
            "no service writes to it, so it has no home"
        } else {
            return None;
        };
        Some((format!("volume {}", mount.source), reason.to_owned()))
    });
    let all = BTreeSet::from_iter(folders.chain(unnamed).chain(named)).into_iter();
    all.map(|(name, reason)| LeftOut {
        service: spec.name.clone(),
        name,
        reason,
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_data_without_a_home_is_left_out() {
        let folders =
            json!({"Folders": [{"Path": "/srv/app/data", "Moves": true}, {"Path": "/mnt/media"}]});
        let bind = |source: &str| json!({"Type": "bind", "Source": source, "Target": source});
        let spec: ServiceSpec = serde_json::from_value(json!({
            "Labels": {ServiceSpec::EXTRAS_LABEL: folders.to_string()},
            "TaskTemplate": {"ContainerSpec": {"Mounts": [
                bind("/srv/app/data/sub"), bind("/srv/app/database"), bind("/mnt/media"), bind("/etc/localtime"),
                {"Source": "named", "Target": "/named/"}, {"Target": "/anonymous"}, {"Type": "tmpfs", "Target": "/tmp"},
            ]}},
        })).unwrap();
        assert_eq!(
            Vec::from_iter(unkept_folders(&spec).iter().map(|one| &one.source)),
            ["/srv/app/database", "/mnt/media"]
        );
        let declared = ["/named", "/tmp", "/named/inner/"].map(str::to_owned);
        assert_eq!(
            Vec::from_iter(unnamed_volumes(&spec, &declared)),
            ["/anonymous", "/named/inner"]
        );
    }
}
