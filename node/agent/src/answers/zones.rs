//! The answer to `shoal zone ls`.

use serde_json::{Value, json};
use shoal_api_types::objects::{Zone, ZoneService};
use shoal_scheduler::view::ZoneView;

pub(crate) fn answer(zones: Vec<ZoneView>) -> Value {
    json!(Vec::from_iter(zones.into_iter().map(object)))
}

fn object(zone: ZoneView) -> Zone {
    let state = match zone.alive {
        0 => "offline",
        _ if zone.is_split => "split",
        alive if alive < zone.nodes => "degraded",
        _ => "online",
    };
    Zone {
        name: zone.name,
        state: state.to_owned(),
        nodes: zone.nodes,
        nodes_up: zone.alive,
        offline_seconds: zone.silent_for.map(|time| time.as_secs()),
        uplink_bytes: zone.uplink_bytes,
        services: zone
            .services
            .into_iter()
            .map(|one| ZoneService {
                name: one.name,
                running: one.running,
                wanted: one.wanted,
                behind: one.is_behind,
                pending: one.pending,
            })
            .collect(),
    }
}
