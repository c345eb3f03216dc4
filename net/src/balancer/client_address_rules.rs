//! Keeps the rules that let containers see their clients' addresses, while ports are published and containers run. A
//! separate Tokio task does this, because the programs that make the rules may be slow, and ports must not wait for
//! them.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::sleep};

use super::Forwarder;

/// How often to check the rules while they are needed. They may be missing, or have to be made again.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The pause if there is nothing to do until something changes.
const NEVER: Duration = Duration::from_secs(86_400);

/// Keeps the rules up to date until the agent stops, and then removes them.
pub(super) async fn keep(forwarder: Arc<Forwarder>, mut are_published: watch::Receiver<bool>) {
    let mut networks = forwarder.networks.clone();
    // An earlier run of the agent may have been killed before it removed its rules.
    forwarder.client_addresses.clear().await;
    loop {
        let are_published_now = *are_published.borrow_and_update();
        // A network comes before its first container, so the rules are ready for the first client.
        let local = networks.borrow_and_update().clone();
        let has_tasks = !local.routed.is_empty() || !local.networks.is_empty();
        // Connections through a port that is no longer published may still be open.
        let is_in_use = forwarder.client_addresses.exist() && !forwarder.carried.is_empty();
        let are_needed = has_tasks && (are_published_now || is_in_use);
        let are_missing = forwarder.client_addresses.keep(are_needed).await;
        let pause = match are_missing || are_needed || is_in_use {
            true => LOOK_EVERY,
            false => NEVER,
        };
        tokio::select! {
            () = forwarder.stop.cancelled() => break,
            // A container may have started or ended.
            Ok(()) = networks.changed() => {}
            Ok(()) = are_published.changed() => {}
            () = forwarder.client_addresses.doubted.notified() => {}
            () = sleep(pause) => {}
        }
    }
    forwarder.client_addresses.keep(false).await;
}
