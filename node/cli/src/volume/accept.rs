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
    /// Node with the folder [default: the home of its data, or else this node]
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
    let (name, node) = (
        harmless(&volume),
        node.or(homes.into_iter().next().map(|home| home.node_id)),
    );
    restoring::job::<()>(session, node.as_deref(), &DataJob::Accept { volume }).await?;
    session.out.line(&name)
}
