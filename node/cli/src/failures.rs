//! Asks the agent why tasks have failed, for `service ls`, `service ps`, `why` and `--wait`.

use shoal_api_types::objects::{Service, TaskFailure};
use shoal_client::{error::CliError, query::Target};

use super::{format::words::harmless, session::Session};

const PATH: &str = "/shoal/v1/failures";

/// The last failures of these services, or of one slot. Empty if the agent does not tell them, as earlier versions don't.
pub(super) async fn fetch(
    session: &Session,
    services: &[&str],
    slot: Option<&str>,
    zone: Option<&str>,
) -> Vec<TaskFailure> {
    if services.is_empty() {
        return Vec::new();
    }
    let target = Target::new(PATH)
        .with("services", services.join(","))
        .maybe("slot", slot)
        .maybe("zone", zone);
    session.client.get(target).await.unwrap_or_default()
}

/// A failure, in several lines for people.
pub(super) fn text(failure: &TaskFailure) -> String {
    let lines: Vec<String> = failure.text.iter().map(|line| harmless(line)).collect();
    lines.join("\n")
}

/// Explains the slots of these services that don't stay up.
pub(super) async fn print(session: &mut Session, services: &[&str]) -> Result<(), CliError> {
    let failures = fetch(session, services, None, None).await;
    let mut lasting = failures.iter().filter(|failure| failure.is_failing);
    lasting.try_for_each(|failure| session.out.note(&format!("\n{}", text(failure))))
}

/// Names those of these services that don't stay up.
pub(super) async fn print_names(
    session: &mut Session,
    services: &[Service],
) -> Result<(), CliError> {
    let failing: Vec<TaskFailure> = session
        .client
        .get(Target::new(PATH).with("brief", true))
        .await
        .unwrap_or_default();
    let is_failing = |service: &&Service| {
        failing
            .iter()
            .any(|one| one.is_failing && one.service_id == service.id)
    };
    let failing = services.iter().filter(is_failing);
    for name in failing.map(|service| harmless(&service.spec.name)) {
        session.out.note(&format!(
            "{name} does not stay up. To see why: shoal service ps {name}"
        ))?;
    }
    Ok(())
}
