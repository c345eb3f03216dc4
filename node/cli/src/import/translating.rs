//! Turns the spec of a service in the Swarm into one for Shoal.

use serde_json::Value;
use shoal_api_types::objects::{Network, spec};
use shoal_client::error::CliError;
use shoal_scheduler::spec::NetworkAttachment;
use shoal_scheduler::spec::{Constraint, PREDEFINED_NETWORKS};

use super::swarm::{Swarm, hostname};

/// Replaces the Swarm's ids of networks and nodes in a spec by names. Also returns why Shoal can't run the service.
pub(super) async fn translate(
    swarm: &Swarm,
    original: &Value,
) -> Result<(Value, Option<String>), CliError> {
    let (mut spec, mut unfit) = (original.clone(), None);
    let older = spec
        .as_object_mut()
        .and_then(|spec| spec.remove("Networks"));
    let mut attachments = original
        .pointer("/TaskTemplate/Networks")
        .cloned()
        .or(older)
        .unwrap_or_default();
    for attachment in attachments.as_array_mut().into_iter().flatten() {
        let network: Network = swarm
            .get(format!(
                "/networks/{}",
                spec::read::<NetworkAttachment>(attachment).target
            ))
            .await?;
        let (name, driver) = (network.name.as_str(), network.driver.as_str());
        if driver != "overlay" && !PREDEFINED_NETWORKS.contains(&name) {
            unfit = Some(format!(
                "its network {name} has the driver {driver}, and Shoal has only overlay networks"
            ));
        }
        attachment["Target"] = name.into();
    }
    spec["TaskTemplate"]["Networks"] = attachments;
    let constraints = spec
        .pointer_mut("/TaskTemplate/Placement/Constraints")
        .and_then(Value::as_array_mut);
    for constraint in constraints.into_iter().flatten() {
        let text = constraint.as_str().unwrap_or_default().replace(' ', "");
        let by_id = Constraint::parse(&text)
            .ok()
            .and(text.strip_prefix("node.id"))
            .and_then(|rest| rest.split_at_checked(2));
        if let Some((operator, id)) = by_id {
            *constraint = format!(
                "node.hostname{operator}{}",
                Some(hostname(&swarm.nodes, id))
                    .filter(|name| !name.is_empty())
                    .unwrap_or(id)
            )
            .into();
        }
    }
    Ok((spec, unfit))
}
