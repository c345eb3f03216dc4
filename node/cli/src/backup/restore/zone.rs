//! `shoal backup restore --zone`.

use shoal_api_types::{
    contents::{Contents, Part},
    restoring::{BACKUP_LABEL, ZONES_LABEL},
};
use shoal_client::error::CliError;
use shoal_scheduler::view::harmless;

use super::RestoreArgs;
use crate::{
    backup::{choosing, zones::stage},
    restoring::{self, Machine, Restore},
    session::Session,
};

/// Gives one zone its data back. The services keep their present specs, and go on in other zones.
pub(super) async fn restore(
    session: &mut Session,
    args: &RestoreArgs,
    zone: &str,
) -> Result<(), CliError> {
    crate::zone::check_followed(session, zone).await?;
    let (repository, _) = args.repository.read(session).await?;
    let wanted = args.backup.clone().or(interrupted(session, zone).await?);
    let (_, mut contents) =
        choosing::choose(session, &repository, wanted.as_deref(), Some(zone)).await?;
    select(session, &mut contents, &args.services).await?;
    let all = restoring::machines(session).await?;
    let machines = restoring::of_zone(&all, zone);
    if !machines.iter().any(Machine::is_up) {
        return Err(CliError::failed(format!(
            "zone {zone} is offline: try again when it is back. If its machines are lost for good, give it new ones: shoal token create --zone {zone} --worker"
        )));
    }
    let only = args
        .node
        .as_ref()
        .map(|node| restoring::chosen(&machines, node))
        .transpose()?;
    let mut restores = choosing::restores(session, &repository, &contents, &machines, only).await?;
    if restores.is_empty() {
        return Err(CliError::failed(format!(
            "the backup has no such data of zone {zone}"
        )));
    }
    if !args.force {
        let names = Vec::from_iter(restores.iter().flat_map(Restore::names)).join(", ");
        return Err(CliError::failed(harmless(&format!(
            "the restore would replace {names} in zone {zone}. To do that, add --force"
        ))));
    }
    for one in &mut restores {
        one.zone = Some(zone.to_owned());
    }
    let app = crate::app::App::ready(session, &format!("restore-{zone}")).await?;
    stage(session, &mut restores, &all, args.rate).await?;
    restoring::fetch(session, &restores).await?;
    restoring::put_in_place(session, &app, &restores, &[]).await?;
    match restores.len() == contents.parts.len() {
        true => Ok(()),
        false => Err(CliError::failed(format!(
            "zone {zone} has too few machines for all its volumes"
        ))),
    }
}

/// The backup of a restore of this zone that an earlier release has not finished. A newer one may have the very data that it was to replace.
async fn interrupted(session: &Session, zone: &str) -> Result<Option<String>, CliError> {
    let services = restoring::services_of(session, None).await?;
    let mut labels = services.iter().map(|one| &one.spec.labels);
    let stopped = labels.find(|labels| labels.get(ZONES_LABEL).is_some_and(|name| name == zone));
    Ok(stopped.and_then(|labels| labels.get(BACKUP_LABEL).cloned()))
}

/// Keeps the parts of these services, or of all that still exist and can stop in one zone.
async fn select(
    session: &mut Session,
    contents: &mut Contents,
    names: &[String],
) -> Result<(), CliError> {
    let existing = restoring::services_of(session, None).await?;
    let has = |part: &Part, name: &String| part.slots.iter().any(|(service, _)| service == name);
    if let Some(name) = names
        .iter()
        .find(|name| !contents.parts.iter().any(|part| has(part, name)))
    {
        return Err(CliError::failed(harmless(&format!(
            "the backup has no data of service {name} in this zone"
        ))));
    }
    contents
        .parts
        .retain(|part| names.is_empty() || names.iter().any(|name| has(part, name)));
    for part in &mut contents.parts {
        let spec_of = |name: &String| {
            existing
                .iter()
                .map(|one| &one.spec)
                .find(|spec| spec.name == *name)
        };
        let mut specs = part.slots.iter().filter_map(|(name, _)| spec_of(name));
        // All writers of a volume must stop, also one that serves all zones.
        let is_wanted =
            !names.is_empty() || specs.any(|spec| spec.is_per_zone() || spec.mode.is_global());
        part.slots
            .retain(|(name, _)| is_wanted && spec_of(name).is_some());
        if part.slots.is_empty() {
            session.out.note(&harmless(&format!(
                "warning: leaving out volume {}, whose service was removed, or serves all zones and needs --service",
                part.names().join(", ")
            )))?;
        }
    }
    contents.parts.retain(|part| !part.slots.is_empty());
    Ok(())
}
