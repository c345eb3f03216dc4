//! Finds the files of volumes that their services leave out of copies and backups. Data that is set aside lacks nothing.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Mutex,
};

use shoal_scheduler::{
    spec::{Exclusion, Mount, MountType, ServiceSpec},
    view::ClusterView,
    volume::name_on_engine,
};
use shoal_standby::{Exclusions, Pass, Pattern, Sender, Volume, name_matches};

use crate::locked;

/// By the names of volumes. Those that lack nothing are missing.
pub(crate) type ByVolume = BTreeMap<String, Exclusions>;

/// What was last found for each volume. The round after `down` comes when its services are gone.
#[derive(Default)]
pub(crate) struct Excluding(Mutex<ByVolume>);

impl Excluding {
    pub(crate) fn of<'a>(
        &self,
        view: &ClusterView,
        volumes: impl IntoIterator<Item = &'a String>,
    ) -> ByVolume {
        let (mut last, mut all) = (locked(&self.0), ByVolume::new());
        for name in volumes {
            let specs = view.services.values().map(|one| &*one.spec);
            match of_volume(specs, name) {
                Some(found) if found == Exclusions::default() => drop(last.remove(name)),
                Some(found) => drop(last.insert(name.clone(), found)),
                None => {}
            }
            all.extend(last.get(name).map(|one| (name.clone(), one.clone())));
        }
        all
    }
}

/// `None`: no service writes to the volume.
fn of_volume<'a>(specs: impl Iterator<Item = &'a ServiceSpec>, name: &str) -> Option<Exclusions> {
    let mut found = None;
    for spec in specs {
        let mounts = spec.container().mounts.iter();
        for mount in mounts.filter(|one| one.is_local_data() && is_named(spec, one, name)) {
            let all: &mut Exclusions = found.get_or_insert_default();
            for exclusion in spec.exclusions() {
                all.has_tagged_caches |= exclusion == Exclusion::TaggedCaches;
                let places = places(spec, mount).into_iter();
                all.patterns.extend(
                    places.flat_map(|(target, folder)| patterns(&exclusion, target, &folder)),
                );
            }
        }
    }
    found
}

/// Whether a mount has this volume in any slot.
fn is_named(spec: &ServiceSpec, mount: &Mount, volume: &str) -> bool {
    let name = name_on_engine(&mount.source, &spec.name, "\0", "");
    let Some((before, after)) = name.split_once('\0') else {
        return name == volume;
    };
    let slot = volume.strip_prefix(before);
    slot.and_then(|rest| rest.strip_suffix(after))
        .is_some_and(|slot| slot.parse::<u64>().is_ok())
}

/// The paths at which a container writes to a volume, each with the folder of the volume that is there.
fn places<'a>(spec: &'a ServiceSpec, volume: &'a Mount) -> Vec<(&'a str, PathBuf)> {
    let folders = spec.extras().folders;
    let Some(folder) = folders.iter().find(|one| one.anchor == volume.target) else {
        let below = volume.volume_options.as_ref().map(|one| &one.subpath);
        return vec![(&volume.target, below.map(Into::into).unwrap_or_default())];
    };
    let mounts = spec.container().mounts.iter();
    let binds = mounts.filter(|one| one.kind == MountType::Bind && !one.read_only);
    let place = |bind: &'a Mount| {
        let below = Path::new(&bind.source).strip_prefix(&folder.path).ok()?;
        Some((bind.target.as_str(), below.to_owned()))
    };
    binds.filter_map(place).collect()
}

/// The parts of an exclusion that concern the folder which is mounted at `target`.
fn patterns(exclusion: &Exclusion<'_>, target: &str, folder: &Path) -> Vec<Pattern> {
    let above = Vec::from_iter(target.split('/').filter(|name| !name.is_empty()));
    let agree = |names: &[&str], own: &[&str]| {
        let mut pairs = names.iter().zip(own);
        pairs.all(|(pattern, name)| name_matches(pattern, name.as_bytes()))
    };
    let pattern = |names: &[&str], is_at_any_depth| Pattern {
        folder: folder.to_owned(),
        names: names.iter().map(ToString::to_string).collect(),
        is_at_any_depth,
    };
    match exclusion {
        Exclusion::FromRoot(names) if agree(names, &above) => {
            let rest = names.get(above.len()..).filter(|rest| !rest.is_empty());
            vec![pattern(rest.unwrap_or(&["*"]), false)]
        }
        // Its first names may be the last ones of the target.
        Exclusion::Anywhere(names) => (1..names.len().min(above.len() + 1))
            .filter(|count| agree(names, &above[above.len() - count..]))
            .map(|count| pattern(&names[count..], false))
            .chain([pattern(names, true)])
            .collect(),
        _ => Vec::new(),
    }
}

/// Whether these volumes are known to have a file that is not left out, or to lack none.
pub(crate) async fn leave_files(all: &ByVolume, volumes: &[(String, PathBuf)]) -> bool {
    let volume = |(name, path): &(String, PathBuf)| {
        let whole = Volume::new(name.clone(), path.clone(), Default::default());
        whole.without(all.get(name).cloned().unwrap_or_default())
    };
    let mut sender = Sender {
        volumes: volumes.iter().map(volume).collect(),
        links: Vec::new(),
        aliases: Default::default(),
        clock: shoal_host::wall_time::now,
    };
    let looking = tokio::task::spawn_blocking(move || sender.pass(&Pass::Ahead, &|_| true));
    matches!(looking.await, Ok(Ok(_)))
}

/// The options with which restic leaves out the same files. `top`: the folder in which it sees the volumes with these names.
pub(crate) fn restic_options<'a>(
    all: &ByVolume,
    top: &Path,
    mut volumes: impl Iterator<Item = &'a String>,
) -> Vec<String> {
    let mut options = Vec::new();
    // This option concerns all volumes of a run.
    if volumes.all(|name| all.get(name).is_some_and(|one| one.has_tagged_caches)) {
        options.push("--exclude-caches".to_owned());
    }
    for (name, exclusions) in all {
        options.extend(exclusions.patterns.iter().map(|pattern| {
            let folder = PathBuf::from_iter(top.join(name).join(&pattern.folder).components());
            let between = if pattern.is_at_any_depth { "/**/" } else { "/" };
            let folder = literal(&folder);
            format!("--exclude={folder}{between}{}", pattern.names.join("/"))
        }));
    }
    options
}

/// A pattern of restic that matches only this path.
pub(crate) fn literal(path: &Path) -> String {
    let escaped = |one: char| {
        let escape = r"\*?[".contains(one).then_some('\\');
        escape.into_iter().chain([one])
    };
    path.to_string_lossy().chars().flat_map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paths_in_the_container_become_paths_in_its_volumes_and_folders() {
        let extras = json!({"Folders": [{"Path": "/srv/app", "Anchor": "/.shoal/folder"}]});
        let spec: ServiceSpec = serde_json::from_value(json!({
            "Labels": {
                "shoal.exclude": "/cache,/con*/thumbs/,*.tmp,/elsewhere/a,config/log",
                "shoal.container": extras.to_string(),
            },
            "TaskTemplate": {"ContainerSpec": {"Mounts": [
                {"Type": "volume", "Source": "cache-{{.Task.Slot}}", "Target": "/cache"},
                {"Type": "volume", "Source": "folder", "Target": "/.shoal/folder"},
                {"Type": "bind", "Source": "/srv/app/a*", "Target": "/config"},
                {"Type": "bind", "Source": "/srv/app/films", "Target": "/films", "ReadOnly": true},
            ]}},
        }))
        .unwrap();
        let names = ["cache-2", "cache-old", "folder"].map(str::to_owned);
        let found = |name: &String| Some((name.clone(), of_volume([&spec].into_iter(), name)?));
        let all = ByVolume::from_iter(names.iter().filter_map(found));
        assert_eq!(
            restic_options(&all, "/v".as_ref(), names.iter()),
            [
                "--exclude=/v/cache-2/*",
                "--exclude=/v/cache-2/**/*.tmp",
                "--exclude=/v/cache-2/**/config/log",
                r"--exclude=/v/folder/a\*/thumbs/*",
                r"--exclude=/v/folder/a\*/**/*.tmp",
                r"--exclude=/v/folder/a\*/log",
                r"--exclude=/v/folder/a\*/**/config/log",
            ]
        );
    }
}
