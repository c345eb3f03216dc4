//! The metrics of zones.

use shoal_scheduler::view::ZoneView;

use super::text::Text;

/// The maximum number of zones with series. Those that lack nodes come first.
const ZONES_MAX: usize = 1_000;

pub(super) fn add(text: &mut Text, mut zones: Vec<ZoneView>) {
    zones.retain(|zone| zone.is_watched);
    zones.sort_by_key(|zone| zone.alive == zone.nodes);
    zones.truncate(ZONES_MAX);
    let mut each = |name: &str, help: &str, value: fn(&ZoneView) -> f64| {
        text.by(
            name,
            help,
            "zone",
            zones.iter().map(|zone| (zone.name.as_str(), value(zone))),
        );
    };
    each(
        "shoal_zone_up",
        "1 if a node of the zone can be reached.",
        |zone| f64::from(zone.alive > 0),
    );
    each("shoal_zone_nodes", "Nodes of the zone.", |zone| {
        zone.nodes as f64
    });
    each(
        "shoal_zone_nodes_up",
        "Nodes of the zone that can be reached.",
        |zone| zone.alive as f64,
    );
    each(
        "shoal_zone_services_behind",
        "Services whose tasks in the zone are missing, or have an earlier spec.",
        |zone| zone.services.iter().filter(|one| one.is_behind).count() as f64,
    );
    each(
        "shoal_zone_uplink_bytes",
        "Traffic of the zone's agents with other zones since their starts, as they last reported it.",
        |zone| zone.uplink_bytes as f64,
    );
}
