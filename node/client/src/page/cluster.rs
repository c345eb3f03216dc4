//! The sessions that this page shares with those of other machines. The agent keeps them.

use std::{sync::Arc, time::Duration};

use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::{client::AgentClient, error::CliError};

/// How soon a stream ends after its browser was signed out on any machine.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The length of the token of a shared session.
const TOKEN_LENGTH: usize = 32;

/// `None`: the cluster has no such thing.
pub(super) async fn ask(
    client: &AgentClient,
    what: &str,
    text: &str,
) -> Result<Option<Value>, CliError> {
    match client
        .try_post(format!("/shoal/v1/page/{what}"), Some(&text.into()))
        .await?
    {
        Ok(answer) => Ok(Some(answer.body)),
        Err(refusal) if refusal.status == 404 => Ok(None),
        Err(refusal) => Err(refusal.into()),
    }
}

/// If this is the token of a session: a token that is cancelled when the session ends. Cancel it when it is no longer needed.
pub(super) async fn find(
    client: Arc<AgentClient>,
    token: String,
) -> Result<Option<CancellationToken>, CliError> {
    if token.len() != TOKEN_LENGTH || ask(&client, "session", &token).await?.is_none() {
        return Ok(None);
    }
    let ended = CancellationToken::new();
    let guard = ended.clone().drop_guard();
    tokio::spawn(ended.clone().run_until_cancelled_owned(async move {
        let _guard = guard;
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if matches!(ask(&client, "session", &token).await, Ok(None)) {
                return;
            }
        }
    }));
    Ok(Some(ended))
}
