//! Says which machine may run a singleton now.

use shoal_api_types::objects::{Service, Why};
use shoal_client::{error::CliError, query::Target};
use shoal_scheduler::spec::ServiceSpec;

use super::{format::words::harmless, session::Session};

/// Prints who has the leases of the singletons among these services, or why no machine gets them. The list of tasks
/// shows neither.
pub(super) async fn print(session: &mut Session, services: &[Service]) -> Result<(), CliError> {
    let singletons = services.iter().filter(|one| {
        one.spec
            .labels
            .get(ServiceSpec::SINGLETON_LABEL)
            .is_some_and(|value| value == "true")
    });
    for service in singletons {
        let why = Target::new("/shoal/v1/why").segment(&service.id);
        // The service may have been removed since.
        let slots: Option<Vec<Why>> = session.client.find(why).await?;
        let slots = slots.unwrap_or_default();
        if let Some(lease) = slots.first().and_then(|slot| slot.lease.as_ref()) {
            let line = format!("{}: {lease}", service.spec.name);
            session.out.note(&harmless(&line))?;
        }
    }
    Ok(())
}
