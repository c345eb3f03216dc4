//! What all requests of the page share, and their errors.

use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::json;
use tokio::{sync::Semaphore, task::JoinError};

use super::{sessions::Sessions, terminals::Terminals};
use crate::{client::AgentClient, error::CliError};

/// The maximum number of actions that run at the same time. Each is a process.
const ACTIONS_MAX: usize = 4;

pub(super) struct Site {
    pub(super) client: std::sync::Arc<AgentClient>,
    pub(super) sessions: Sessions,
    /// Whether the sessions of the cluster count, too.
    pub(super) is_shared: bool,
    pub(super) terminals: Terminals,
    pub(super) actions: std::sync::Arc<Semaphore>,
}

impl Site {
    pub(super) fn new(client: AgentClient, sessions: Sessions, is_shared: bool) -> Self {
        Self {
            is_shared,
            client: client.into(),
            sessions,
            terminals: Terminals::default(),
            actions: Semaphore::new(ACTIONS_MAX).into(),
        }
    }
}

/// An error for the page: the status, and a message for people.
pub(super) struct Refusal(pub(super) StatusCode, pub(super) String);

impl From<CliError> for Refusal {
    fn from(error: CliError) -> Self {
        Self(StatusCode::BAD_GATEWAY, error.to_string())
    }
}

impl From<JoinError> for Refusal {
    fn from(error: JoinError) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, Json(json!({"message": self.1}))).into_response()
    }
}
