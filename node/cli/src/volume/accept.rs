//! `shoal volume accept`: confirms that a folder was exchanged, or has left its disk, on purpose.

use clap::Args;
use shoal_api_types::{jobs::DataJob, objects::Volume};
use shoal_client::error::CliError;
use shoal_scheduler::view::harmless;

use crate::{restoring, session::Session};

/// Options of `volume accept`.
#[derive(Args, Debug)]
pub(crate) struct AcceptArgs {
    /// Name of the volume or folder, as in `shoal volume ls`
    volume: String,
    /// Node with the folder [default: the home of its data]
    #[arg(long)]
    node: Option<String>,
}

pub(super) async fn run(
    session: &mut Session,
    AcceptArgs { volume, node }: AcceptArgs,
) -> Result<(), CliError> {
    restoring::check_admin(session).await?;
    let mut homes: Vec<Volume> = session
        .client
        .get("/shoal/v1/volumes?homes-only=true")
        .await?;
    homes.retain(|home| home.name == volume);
    let name = harmless(&volume);
    let home = homes
        .first()
        .ok_or_else(|| CliError::failed(format!("no such volume: {name}. See shoal volume ls")))?;
    let node = node.unwrap_or_else(|| home.node_id.clone());
    restoring::job::<()>(session, Some(&node), &DataJob::Accept { volume }).await?;
    session.out.line(&name)
}
