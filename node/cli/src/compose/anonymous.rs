//! Volumes without a name. `up -V` gives a service empty ones, whose names end in `.2`, `.3` and so on. The old ones stay.

use shoal_api_types::objects::spec;
use shoal_compose::ANONYMOUS_LABEL;
use shoal_scheduler::spec::Mount;

use super::{
    cluster::{Cluster, Deployed},
    draft::{Draft, MOUNTS},
};

pub(super) fn is_anonymous(mount: &Mount) -> bool {
    mount.volume_labels().contains_key(ANONYMOUS_LABEL)
}

/// The first name of a volume, and its generation.
pub(super) fn split(name: &str) -> (&str, u32) {
    name.rsplit_once('.')
        .and_then(|(first, number)| Some((first, number.parse().ok()?)))
        .unwrap_or((name, 1))
}

fn rename(draft: &mut Draft, new_name: impl Fn(&str) -> String) {
    draft.change(MOUNTS, |mounts| {
        for json in mounts {
            let mount: Mount = spec::read(json);
            if is_anonymous(&mount) {
                json["Source"] = new_name(&mount.source).into();
            }
        }
    });
}

pub(super) fn give_each_replica_its_own(draft: &mut Draft) {
    rename(draft, |name| {
        name.strip_suffix("-1")
            .map_or(name.to_owned(), |stem| stem.to_owned() + "-{{.Task.Slot}}")
    });
}

/// Chooses the generation that is in use, or else the last one. With `renews`, it chooses the next one.
pub(super) fn choose(draft: &mut Draft, deployed: &[Deployed], cluster: &Cluster, renews: bool) {
    let used = deployed
        .iter()
        .flat_map(|one| &one.spec.container().mounts)
        .map(|mount| &mount.source);
    rename(draft, |name| {
        let (first, own) = split(name);
        let of_first_slot = |name: &str| name.replace("{{.Task.Slot}}", "1");
        let generation = |other: &String| {
            Some(split(other))
                .filter(|(other, _)| of_first_slot(other) == of_first_slot(first))
                .map(|(_, number)| number)
        };
        let (present, last) = (
            used.clone().filter_map(generation).max(),
            cluster
                .homes
                .iter()
                .filter_map(|home| generation(&home.name))
                .max(),
        );
        let chosen = if renews {
            present.max(last).map(|number| number.saturating_add(1))
        } else {
            present.or(last).or(Some(own))
        };
        match chosen {
            Some(number @ 2..) => format!("{first}.{number}"),
            _ => first.to_owned(),
        }
    });
}
