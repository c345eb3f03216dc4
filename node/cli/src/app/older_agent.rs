//! Sends the changes of an order one by one, to an agent that knows no apps.

use shoal_api_types::{
    apps::request::{AppRequest, Change},
    objects::spec,
};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;
use shoal_scheduler::app::OperationKind;

use crate::session::Session;

pub(super) fn refusal() -> CliError {
    CliError::failed(
        "the agent is older than this command: upgrade Shoal on its machine, or type the command there",
    )
}

pub(super) async fn carry_out(
    session: &mut Session,
    AppRequest { changes, options }: AppRequest,
    write: WriteArgs,
) -> Result<(), CliError> {
    let is_protected = |change: &Change| matches!(change, Change::Put { existing: Some(_), spec, .. } if spec::of_service(spec).stays_together());
    let needs_operation = options.take_over.is_some()
        || options.protection.is_some()
        || (!options.no_snapshot && changes.iter().any(is_protected));
    if needs_operation || !matches!(options.kind, OperationKind::Deploy | OperationKind::Down) {
        return Err(refusal());
    }
    for change in changes {
        let (name, written) = match change {
            Change::Put {
                existing,
                spec,
                credentials,
            } => {
                let target = existing.map_or(Target::new("/services/create"), |(id, version)| {
                    Target::new("/services")
                        .segment(&id)
                        .then("/update")
                        .with("version", version)
                });
                (
                    format!("service {}", spec::name(&spec)),
                    session
                        .client
                        .post_with(target.concern(write), &spec, credentials)
                        .await,
                )
            }
            Change::Remove { kind, id, name } => (
                format!("{} {name}", kind.word()),
                session
                    .client
                    .delete(
                        Target::new(format!("/{}s", kind.word()))
                            .segment(&id)
                            .concern(write),
                    )
                    .await,
            ),
        };
        let written = written.map_err(|error| CliError::failed(format!("{name}: {error}\nThe {} is not complete. Solve the problem and type the command again: that does the rest.", options.kind)))?;
        session.warn(&written)?;
    }
    Ok(())
}
