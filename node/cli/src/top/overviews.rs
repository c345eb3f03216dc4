//! Follows the agent's overview, and connects again when the agent has restarted.

use std::{sync::Arc, time::Duration};

use http_body_util::BodyExt;
use shoal_api_types::objects::Overview;
use shoal_client::client::AgentClient;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

const RETRY_EVERY: Duration = Duration::from_secs(1);
/// The agent sends an overview every few seconds.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const EVENT_BYTES_MAX: usize = 64 << 20;

/// The last overview.
#[derive(Clone, Default)]
pub(super) struct Latest {
    pub(super) overview: Arc<Overview>,
    /// Whether the agent has stopped answering since then.
    pub(super) is_outdated: bool,
}

/// Runs for ever.
pub(super) async fn follow(client: AgentClient, latest: watch::Sender<Latest>) {
    loop {
        read(&client, &latest).await;
        latest.send_modify(|latest| latest.is_outdated = true);
        sleep(RETRY_EVERY).await;
    }
}

/// Returns when the connection has failed.
async fn read(client: &AgentClient, latest: &watch::Sender<Latest>) -> Option<()> {
    let (mut body, mut line) = (
        client.stream("/shoal/v1/overview/events").await.ok()?,
        Vec::new(),
    );
    while line.len() < EVENT_BYTES_MAX {
        let data = timeout(SILENCE_MAX, body.frame())
            .await
            .ok()??
            .ok()?
            .into_data()
            .ok()?;
        for piece in data.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if line.ends_with(b"\n")
                && let Some(json) = std::mem::take(&mut line).strip_prefix(b"data: ")
            {
                latest.send_replace(Latest {
                    overview: Arc::new(serde_json::from_slice(json).ok()?),
                    is_outdated: false,
                });
            }
        }
    }
    None
}
