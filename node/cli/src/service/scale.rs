//! `shoal service scale web=3 api=2`: changes the number of replicas.

use clap::Args;
use serde_json::Value;
use shoal_api_types::objects::Service;
use shoal_client::{
    error::{CliError, each},
    query::Target,
};
use shoal_options::values::WriteArgs;

use super::{
    edit::set,
    follow::{self, FollowArgs},
    service_target,
};
use crate::{plan, session::Session};

/// Options of `service scale`.
#[derive(Args, Debug)]
pub(crate) struct ScaleArgs {
    /// Services, each with its new number of replicas
    #[arg(required = true, value_name = "SERVICE=REPLICAS", value_parser = parse_scale)]
    scales: Vec<(String, u64)>,
    /// Only show which tasks would start, stop and move
    #[arg(long)]
    plan: bool,
    /// Has no effect: this command resolves no image
    #[arg(long, hide = true)]
    no_resolve_image: bool,
    #[command(flatten)]
    follow: FollowArgs,
    #[command(flatten)]
    write: WriteArgs,
}

fn parse_scale(text: &str) -> Result<(String, u64), String> {
    let Some((service, replicas)) = text.split_once('=') else {
        return Err(format!(
            "{text:?} has no number of replicas; write SERVICE=REPLICAS"
        ));
    };
    match replicas.parse() {
        Ok(replicas) if !service.is_empty() => Ok((service.to_owned(), replicas)),
        _ => Err(format!("{text:?} is not valid; write SERVICE=REPLICAS")),
    }
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: ScaleArgs) -> Result<(), CliError> {
    if args.plan {
        let mut changes = Vec::new();
        for (name, replicas) in &args.scales {
            let (service, spec) = scaled_spec(session, name, *replicas).await?;
            changes.push(plan::planned_change(Some(service.id.as_str()), Some(&spec)));
        }
        return plan::show(session, changes).await;
    }
    let mut scaled = Vec::new();
    let result = each(&args.scales, async |(name, replicas): &(String, u64)| {
        let named = |error| match error {
            CliError::Failed(message) => CliError::failed(format!("{name}: {message}")),
            other => other,
        };
        let service = set_replicas(session, name, *replicas, args.write)
            .await
            .map_err(named)?;
        session.out.line(&format!("{name} scaled to {replicas}"))?;
        scaled.push(service);
        Ok(())
    })
    .await;
    if scaled.is_empty() {
        return result;
    }
    let followed = follow::run(session, &args.follow, &scaled, false).await;
    match (result, followed) {
        (Err(CliError::Failed(message)), Err(error)) => Err(error.after(vec![message])),
        (result, followed) => followed.and(result),
    }
}

/// Scales a service. Returns the service as it was before.
async fn set_replicas(
    session: &mut Session,
    name: &str,
    replicas: u64,
    write: WriteArgs,
) -> Result<Service, CliError> {
    let (service, spec) = scaled_spec(session, name, replicas).await?;
    let target = Target::update("/services", &service, write);
    let written = session.client.post(&target, Some(&spec)).await?;
    session.warn(&written)?;
    Ok(service)
}

/// A service, and its spec with this number of replicas.
async fn scaled_spec(
    session: &Session,
    name: &str,
    replicas: u64,
) -> Result<(Service, Value), CliError> {
    let service: Service = session.client.get(service_target(name)).await?;
    let mut spec = service.spec.json().clone();
    if service.spec.mode.replicated.is_some() {
        set(
            &mut spec,
            &["Mode", "Replicated", "Replicas"],
            replicas.into(),
        );
    } else if service.spec.mode.replicated_job.is_some() {
        let path = ["Mode", "ReplicatedJob", "TotalCompletions"];
        set(&mut spec, &path, replicas.into());
    } else {
        return Err(CliError::failed(
            "scale can only be used with replicated or replicated-job mode",
        ));
    }
    Ok((service, spec))
}
