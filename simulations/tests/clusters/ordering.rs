//! Gives orders that must succeed.

use serde_json::{Value, json};
use shoal_scheduler::order::Order;
use shoal_sim::{Outcome, World};

/// Gives an order on a machine, and waits until it is carried out. Returns the warnings.
pub(super) fn ordered(world: &mut World, index: usize, order: Order) -> Vec<String> {
    let ticket = world.order(index, order);
    match world.outcome(index, ticket) {
        Some(Outcome::Ordered(Ok(receipt))) => receipt.warnings,
        other => panic!("the order did not succeed: {other:?}"),
    }
}

/// Creates a service on the first machine. The image `scratch` means that its tasks are plain processes.
pub(super) fn create_service(world: &mut World, name: &str, image: &str, mode: &Value) {
    let spec = json!({
        "Name": name,
        "TaskTemplate": {"ContainerSpec": {"Image": image, "Command": ["serve"]}},
        "Mode": mode,
    });
    let spec_json = spec.to_string();
    ordered(world, 0, Order::CreateService { spec_json });
}
