//! Checks whether orders would be carried out, one after another. Writes nothing.
//!
//! The orders go through the same functions as real ones, so the same rules apply. Each order changes a copy of the
//! desired state, so that a service can use a network that an earlier order creates.

use super::draft::Draft;
use super::{draft_order, person_and_order, signing};
use crate::{
    access::GrantId,
    order::{Command, Order, OrderError},
    peer::{Knowledge, Outbox},
};

/// Checks the orders, and returns the warnings that they would cause. If one would be refused, returns its number,
/// counted from 0, and the reason.
pub(in crate::peer) fn run(
    known: &mut Knowledge,
    out: &mut Outbox,
    orders: Vec<Order>,
) -> Result<Vec<String>, (usize, OrderError)> {
    rehearse(known, |known| {
        let orders = orders.into_iter().enumerate();
        let warnings =
            orders.map(|(number, order)| apply(known, out, order).map_err(|why| (number, why)));
        warnings
            .collect::<Result<Vec<_>, _>>()
            .map(|all| all.concat())
    })
}

/// Runs a function that calls [`pretend`], and then takes its changes back.
pub(super) fn rehearse<T>(known: &mut Knowledge, work: impl FnOnce(&mut Knowledge) -> T) -> T {
    let before = (
        known.desired.registry.clone(),
        known.desired.catalog.clone(),
    );
    let result = work(known);
    (known.desired.registry, known.desired.catalog) = before;
    result
}

/// Carries out an order in memory only. Returns its warnings.
fn apply(known: &mut Knowledge, out: &mut Outbox, order: Order) -> Result<Vec<String>, OrderError> {
    let (by, order) = person_and_order(order.into());
    let order = match order {
        Command::Order(Order::UpdateService {
            service, spec_json, ..
        }) => {
            // The version protects the changes of other users. Here, there are none.
            let current = known.desired.catalog.services().get(&service);
            Order::UpdateService {
                version: current.map_or(0, |current| current.version),
                service,
                spec_json,
            }
        }
        Command::Order(
            order @ (Order::CreateService { .. }
            | Order::RemoveService { .. }
            | Order::MoveVolume { .. }
            | Order::CreateNetwork { .. }
            | Order::CreateFile(_)),
        ) => order,
        _ => {
            return Err(OrderError::Unsupported(
                "only orders about services, and those that create networks, secrets or configs, can be checked \
                 without carrying them out"
                    .to_owned(),
            ));
        }
    };
    pretend(known, out, by, order).map(|draft| draft.warnings)
}

/// Drafts an order, and applies it in memory. Call this only within [`rehearse`].
pub(super) fn pretend(
    known: &mut Knowledge,
    out: &mut Outbox,
    by: Option<GrantId>,
    order: Order,
) -> Result<Draft, OrderError> {
    let draft = draft_order(known, out, by, order)?;
    let (wall, desired) = (known.clock.now.wall, &mut known.desired);
    let drafted = signing::drafted(desired, by, draft.clone(), wall)?;
    for signed in desired.registry.prepare_drafted(drafted.writes) {
        let key = signed.write.key.clone();
        desired.registry.apply(signed);
        desired.catalog.refresh(&desired.registry, &[key].into());
    }
    Ok(draft)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        peer::samples::{at, knowledge, web_of},
        spec::NetworkSpec,
    };

    /// A service that publishes port 8080 and uses this network.
    fn service(name: &str, network: &str) -> Order {
        let ports = r#"[{"TargetPort":80,"PublishedPort":8080}]"#;
        let task = format!(
            r#"{{"ContainerSpec":{{"Image":"web:1"}},"Networks":[{{"Target":"{network}"}}]}}"#
        );
        Order::CreateService {
            spec_json: format!(
                r#"{{"Name":"{name}","TaskTemplate":{task},"EndpointSpec":{{"Ports":{ports}}}}}"#
            ),
        }
    }

    fn refusal(
        known: &mut Knowledge,
        out: &mut Outbox,
        orders: Vec<Order>,
    ) -> Option<(usize, String)> {
        let refused = run(known, out, orders).err();
        refused.map(|(number, why)| (number, why.to_string()))
    }

    #[test]
    fn an_order_finds_what_the_earlier_ones_create_and_nothing_is_written() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
        let before = known.desired.registry.digests().root();
        let network = Order::CreateNetwork {
            spec: NetworkSpec {
                name: "back".into(),
                ..NetworkSpec::default()
            },
        };
        let (one, two) = (service("one", "back"), service("two", "back"));
        let both = vec![network.clone(), one.clone()];
        assert_eq!(refusal(&mut known, &mut out, both), None);
        let missing = refusal(&mut known, &mut out, vec![one.clone()]);
        assert_eq!(missing, Some((0, "network back not found".to_owned())));
        let all = vec![network, one, two];
        let (number, why) = refusal(&mut known, &mut out, all).unwrap();
        assert_eq!(number, 2);
        assert!(
            why.starts_with("port '8080' is already in use by service 'one'"),
            "{why}"
        );
        assert_eq!(known.desired.registry.digests().root(), before);
        assert!(known.desired.catalog.networks().is_empty());
    }

    #[test]
    fn the_warnings_of_all_orders_are_returned() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
        let order = |name: &str| {
            let mount = r#"{"Type":"volume","Source":"data","Target":"/data"}"#;
            let container = format!(r#"{{"Image":"a","Mounts":[{mount}]}}"#);
            let mode = r#""Mode":{"Replicated":{"Replicas":2}}"#;
            let task = format!(r#""TaskTemplate":{{"ContainerSpec":{container}}}"#);
            let spec_json = format!(r#"{{"Name":"{name}",{mode},{task}}}"#);
            Order::CreateService { spec_json }
        };
        let warnings = run(&mut known, &mut out, vec![order("one"), order("two")]).unwrap();
        for name in ["one", "two"] {
            let beginning = format!("service {name}: each machine has its own copy");
            let mut warnings = warnings.iter();
            assert!(warnings.any(|one| one.starts_with(&beginning)), "{name}");
        }
    }

    #[test]
    fn a_port_is_free_again_if_an_earlier_order_gives_it_up() {
        let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
        let container = r#""TaskTemplate":{"ContainerSpec":{"Image":"web:1"}}"#;
        let ports = r#""EndpointSpec":{"Ports":[{"TargetPort":80,"PublishedPort":8080}]}"#;
        let web = web_of(&mut known, &format!("{container},{ports}"));
        let other = service("other", "host");
        let taken = refusal(&mut known, &mut out, vec![other.clone()]);
        assert!(taken.unwrap().1.contains("by service 'web'"));
        let without_port = Order::UpdateService {
            service: web,
            version: 0,
            spec_json: Some(format!(r#"{{"Name":"web",{container}}}"#)),
        };
        for first in [without_port, Order::RemoveService { service: web }] {
            let orders = vec![first, other.clone()];
            assert_eq!(refusal(&mut known, &mut out, orders), None);
        }
    }
}
