//! Warns of patterns in `exclude` that leave out nothing, or a whole mount.

use shoal_scheduler::spec::{Exclusion, Mount, ServiceSpec};

use super::draft::Draft;
use crate::format::words::harmless;

pub(super) fn warnings(drafts: &[Draft]) -> Vec<String> {
    let of = |draft: &Draft| {
        let (name, remarks) = (draft.name.clone(), remarks(&draft.spec()).into_iter());
        remarks.map(move |words| harmless(&format!("warning: service {name} excludes {words}")))
    };
    drafts.iter().flat_map(of).collect()
}

fn remarks(spec: &ServiceSpec) -> Vec<String> {
    let mut all = Vec::new();
    for exclusion in spec.exclusions() {
        let mounts = spec.container().mounts.iter();
        let written = mounts.filter(|one| !one.read_only && !one.target.starts_with("/.shoal"));
        let reached =
            Vec::from_iter(written.filter_map(|one| Some((one, reach(&exclusion, one)?))));
        if let (Exclusion::FromRoot(names), []) = (&exclusion, &reached[..]) {
            let path = names.join("/");
            all.push(format!("/{path}, but writes to no volume or folder there. Patterns are paths in the container"));
        }
        let whole = reached.iter().filter(|(_, is_whole)| *is_whole);
        all.extend(whole.map(|(mount, _)| {
            let target = &mount.target;
            format!(
                "all of {target}: no copy and no backup has it, and after a failover it is empty"
            )
        }));
    }
    all
}

/// Whether a pattern may leave out all of a mount. `None`: it does not begin with the mount's path.
fn reach(exclusion: &Exclusion<'_>, mount: &Mount) -> Option<bool> {
    let own = Vec::from_iter(mount.target.split('/').filter(|name| !name.is_empty()));
    let (names, own) = match exclusion {
        Exclusion::FromRoot(names) => (names, &own[..]),
        Exclusion::Anywhere(names) if names.len() > 1 => {
            (names, &own[own.len().checked_sub(names.len() - 1)?..])
        }
        _ => return None,
    };
    let may_match = |(name, own): (&&str, &&str)| match name.split_once('*') {
        Some((start, _)) => own.starts_with(start),
        None => name == own,
    };
    let is_reached = names.iter().zip(own).all(may_match);
    is_reached.then(|| matches!(names.get(own.len()..), None | Some([] | ["*"])))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pattern_for_a_whole_mount_or_for_none_is_named() {
        for (pattern, expected) in [
            ("/app/data", Some("all of /app/data")),
            ("/app", Some("all of /app/data")),
            ("data/", Some("all of /app/data")),
            ("/srv/data", Some("writes to no volume")),
            ("/app/data/cache/", None),
            ("cache/", None),
            ("*.tmp", None),
        ] {
            let spec = serde_json::from_value(json!({
                "Labels": {ServiceSpec::EXCLUDE_LABEL: pattern},
                "TaskTemplate": {"ContainerSpec": {"Mounts": [{"Source": "a", "Target": "/app/data"}]}},
            }));
            let said = remarks(&spec.unwrap()).concat();
            assert!(
                expected.map_or(said.is_empty(), |words| said.contains(words)),
                "{pattern}: {said}"
            );
        }
    }
}
