//! `shoal service update` and `rollback`: change the spec of a service, and wait until its tasks run.

use clap::Args;
use serde_json::Value;
use shoal_api_types::objects::{Service, spec};
use shoal_client::{error::CliError, query::Target};
use shoal_options::values::WriteArgs;

use super::{
    container_flags::words,
    edit::set,
    flags::SpecFlags,
    follow::{self, FollowArgs},
    lists::ListFlags,
    service_target,
};
use crate::{pinning, plan, registry::RegistryArgs, session::Session};

/// Options of `service rollback`.
#[derive(Args, Debug)]
pub(crate) struct RollbackArgs {
    /// Name or id of the service
    service: String,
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

/// Options of `service update`.
#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    /// Name or id of the service
    service: String,
    /// New image
    #[arg(long)]
    image: Option<String>,
    /// New command and arguments, as a single argument
    #[arg(long, value_name = "COMMAND", allow_hyphen_values = true)]
    args: Option<String>,
    /// Replace the tasks even if the spec stays the same
    #[arg(long)]
    force: bool,
    /// Return to the previous spec, as `service rollback` does
    #[arg(long)]
    rollback: bool,
    /// Only show which tasks would start, stop and move
    #[arg(long)]
    plan: bool,
    /// Don't add the digest to the image: each machine then runs the version that it has
    #[arg(long)]
    no_resolve_image: bool,
    #[command(flatten)]
    lists: ListFlags,
    #[command(flatten)]
    flags: SpecFlags,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    follow: FollowArgs,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs `service update`.
pub(super) async fn run(session: &mut Session, args: UpdateArgs) -> Result<(), CliError> {
    if args.rollback {
        let UpdateArgs {
            service,
            plan,
            no_resolve_image,
            follow,
            write,
            ..
        } = args;
        return rollback(
            session,
            RollbackArgs {
                service,
                plan,
                no_resolve_image,
                follow,
                write,
            },
        )
        .await;
    }
    let service: Service = session.client.get(&service_target(&args.service)).await?;
    let mut spec = service.spec.json().clone();
    change(&mut spec, &args)?;
    args.lists.apply(session, &mut spec).await?;
    let credentials = args.registry.header(session, &spec)?;
    if (args.image.is_some() || args.force) && !args.no_resolve_image {
        pinning::pin(session, vec![(&mut spec, credentials.clone())]).await?;
    }
    if args.plan {
        return plan::show_service(session, &service, Some(&spec)).await;
    }
    let target = Target::update("/services", &service, args.write);
    let written = session.client.post_with(&target, &spec, credentials);
    session.warn(&written.await?)?;
    session.out.line(&args.service)?;
    follow::run(session, &args.follow, &[service], false).await
}

/// Runs `service rollback`.
pub(super) async fn rollback(session: &mut Session, args: RollbackArgs) -> Result<(), CliError> {
    let service: Service = session.client.get(&service_target(&args.service)).await?;
    if args.plan {
        let missing = || {
            CliError::failed(format!(
                "service {} does not have a previous spec",
                args.service
            ))
        };
        let previous = service.previous_spec.as_ref().ok_or_else(missing)?;
        return plan::show_service(session, &service, Some(previous.json())).await;
    }
    let target = Target::update("/services", &service, args.write).with("rollback", "previous");
    let written = session
        .client
        .post(&target, Some(service.spec.json()))
        .await?;
    session.warn(&written)?;
    session.out.line(&args.service)?;
    follow::run(session, &args.follow, &[service], true).await
}

fn change(spec: &mut Value, args: &UpdateArgs) -> Result<(), CliError> {
    let container = |field: &'static str| ["TaskTemplate", "ContainerSpec", field];
    if let Some(image) = &args.image {
        set(spec, &container("Image"), image.clone().into());
        // These were the platforms of the previous image.
        if let Some(platforms) = spec.pointer_mut(pinning::PLATFORMS) {
            *platforms = Value::Array(Vec::new());
        }
    }
    if let Some(line) = &args.args {
        set(spec, &container("Args"), words(line)?.into());
    }
    if args.force {
        let count = spec::of_service(spec)
            .task_template
            .force_update
            .wrapping_add(1);
        set(spec, &["TaskTemplate", "ForceUpdate"], count.into());
    }
    args.flags.apply(spec)
}
