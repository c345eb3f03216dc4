//! `shoal volume move APP NODE`: finds the slots that have the data of an app, or of a service.

use std::collections::BTreeSet;

use shoal_api_types::objects::{Service, Volume};
use shoal_client::error::CliError;
use shoal_scheduler::spec::ServiceSpec;

use crate::{format::words::harmless, session::Session};

/// The services and slots whose data passes a test. Of those that move together, only the first is listed.
pub(super) async fn slots(
    session: &Session,
    name: &str,
    is_wanted: impl Fn(&Volume) -> bool,
) -> Result<Vec<(String, u64)>, CliError> {
    let services: Vec<Service> = session.client.get("/services").await?;
    let mut specs: Vec<&ServiceSpec> = services.iter().map(|one| &*one.spec).collect();
    let is_app = specs.iter().any(|spec| spec.stack() == Some(name));
    specs.retain(|spec| match is_app {
        true => spec.stack() == Some(name),
        false => spec.name == name,
    });
    if specs.is_empty() {
        return Err(CliError::failed(harmless(&format!(
            "there is no app or service {name}"
        ))));
    }
    let volumes: Vec<Volume> = session.client.get("/shoal/v1/volumes").await?;
    let mut seen = BTreeSet::new();
    let used = volumes
        .iter()
        .filter(|one| !(one.is_left || one.is_copy || one.is_partial));
    let slots = used.filter(|one| is_wanted(one)).filter_map(|one| {
        let spec = specs.iter().find(|spec| spec.name == one.service)?;
        let slot = (one.service.clone(), one.slot.as_ref()?.parse().ok()?);
        let unit = (&one.node_id, (!spec.stays_together()).then(|| slot.clone()));
        seen.insert(unit).then_some(slot)
    });
    Ok(slots.collect())
}
