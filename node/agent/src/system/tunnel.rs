//! Whether this machine can have the tunnel between containers.

use std::sync::Arc;

use shoal_net::{directory::LocalNetworks, tunnel};
use shoal_scheduler::view::NodeFacts;
use tokio::sync::watch;

/// A node with the tunnel reports this among its plugins.
const PLUGIN: &str = "Network/tunnel";

pub(crate) fn is_offered(facts: &NodeFacts) -> bool {
    facts.plugins.iter().any(|plugin| plugin == PLUGIN)
}

pub(crate) fn offer(facts: &mut NodeFacts, works: bool) {
    facts.plugins.retain(|plugin| plugin != PLUGIN);
    facts.plugins.extend(works.then(|| PLUGIN.to_owned()));
    facts.plugins.sort();
}

/// Checks now, and after each start of the container engine, which may have got another firewall backend.
pub(crate) async fn follow(
    mut networks: watch::Receiver<Arc<LocalNetworks>>,
) -> watch::Receiver<bool> {
    let (mut starts, mut works) = (0, check().await);
    let (sender, receiver) = watch::channel(works);
    tokio::spawn(async move {
        while let Ok(now) = networks
            .wait_for(|local| local.engine_starts != starts)
            .await
            .map(|local| local.engine_starts)
        {
            starts = now;
            if tunnel::is_barred_by_engine().await == works && check().await != works {
                works = !works;
                sender.send_replace(works);
            }
        }
    });
    receiver
}

async fn check() -> bool {
    let checked = tunnel::check().await;
    checked.inspect_err(|error| tracing::info!(%error, "no tunnel: the proxy carries the traffic between containers")).is_ok()
}
