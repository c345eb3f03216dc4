//! Names websites whose tasks don't listen on the port to which visitors are sent. Without this, users would wait for a
//! successful deployment, and then find a site that does not answer.

use std::time::Duration;

use shoal_api_types::objects::Service;
use shoal_client::error::CliError;
use tokio::time::{Instant, sleep};

use crate::{closed_ports::has_sites, format::words::harmless, session::Session};

/// How long to wait until the tasks listen. Many programs need some seconds for that after their start.
const LISTEN_TIME_MAX: Duration = Duration::from_secs(10);
/// Pause between two questions to the agent, which then tries to connect to the tasks.
const ASK_EVERY: Duration = Duration::from_millis(500);

/// Waits for a while until the tasks of all websites listen, and names the websites that still don't answer.
pub(super) async fn print(session: &mut Session, services: &[Service]) -> Result<(), CliError> {
    let _step = session.out.step("Waiting until the sites answer");
    let give_up = Instant::now() + LISTEN_TIME_MAX;
    for service in services.iter().filter(|service| has_sites(service)) {
        let path = format!("/shoal/v1/sites/{}", service.id);
        let troubles = loop {
            // `None`: the service was removed in the meantime.
            let troubles: Option<Vec<String>> = session.client.find(&path).await?;
            let troubles = troubles.unwrap_or_default();
            if troubles.is_empty() || Instant::now() >= give_up {
                break troubles;
            }
            sleep(ASK_EVERY).await;
        };
        for trouble in troubles {
            let line = format!("{}: {trouble}", service.spec.name);
            session.out.note(&harmless(&line))?;
        }
    }
    Ok(())
}
