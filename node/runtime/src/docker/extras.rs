//! Adds the [`Extras`] of a spec to the request that creates a container.

use std::path::Path;

use bollard::models::{ContainerCreateBody, MountType};
use shoal_scheduler::spec::Extras;

use super::unfit::Unfit;

/// Adds the settings that don't depend on the machine.
pub(super) fn apply(extras: Extras, body: &mut ContainerCreateBody) -> Result<(), Unfit> {
    if extras.is_one_off {
        // The end of the client's input then reaches the command.
        (body.stdin_once, body.attach_stdin) = (body.open_stdin, body.open_stdin);
    }
    if extras.no_entrypoint {
        body.entrypoint.get_or_insert_default();
    }
    body.domainname = Some(extras.domainname).filter(|name| !name.is_empty());
    body.exposed_ports
        .get_or_insert_default()
        .extend(extras.exposed_ports);
    let unfit = |error: serde_json::Error| Unfit::Setting(error.to_string());
    let mut host = serde_json::to_value(&body.host_config).map_err(unfit)?;
    for (name, value) in extras.host_config {
        match (host[&name].as_array_mut(), value) {
            (Some(list), serde_json::Value::Array(more)) => list.extend(more),
            (_, value) => host[&name] = value,
        }
    }
    body.host_config = serde_json::from_value(host).map_err(unfit)?;
    Ok(())
}

/// Drops optional mounts whose source is missing, and turns others into binds. Afterwards, the mounts are no longer in the
/// order of the spec.
pub(super) fn finish_mounts(extras: &Extras, body: &mut ContainerCreateBody) {
    let host = body.host_config.get_or_insert_default();
    host.mounts.get_or_insert_default().retain(|mount| {
        let (Some(MountType::BIND), Some(source), Some(target)) = (mount.typ, &mount.source, &mount.target) else {
            return true;
        };
        if extras.optional_mounts.contains(target) && matches!(Path::new(source).try_exists(), Ok(false)) {
            tracing::info!(%source, "this machine lacks a path of the system, so a container starts without it");
            return false;
        }
        let Some(label) = extras.engine_binds.get(target).filter(|_| !source.contains(':') && !target.contains(':')) else {
            return true;
        };
        let mut options = vec![if mount.read_only == Some(true) { "ro" } else { "rw" }.to_owned(), label.clone()];
        options.extend(mount.bind_options.as_ref().and_then(|bind| Some(bind.propagation?.to_string())));
        options.retain(|option| !option.is_empty());
        host.binds.get_or_insert_default().push(format!("{source}:{target}:{}", options.join(",")));
        false
    });
}
