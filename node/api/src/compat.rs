//! Adapters for programs that were written against an earlier release.

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    AgentHandle, AgentRequest, Handle, OrderRequest, Question,
    backend::{
        orders::{ask_for_all, enqueue},
        requests::Reply,
    },
    http::error::ApiError,
};

impl From<Handle> for AgentHandle {
    fn from(parts: Handle) -> Self {
        Self {
            parts,
            requests: None,
        }
    }
}

impl AgentHandle {
    /// Sends a request to an agent that knows only the channels of [`Handle`].
    pub(crate) async fn request_by_parts(&self, request: AgentRequest) -> Result<(), ApiError> {
        match request {
            AgentRequest::Command(command, concern, reply) => {
                let order = command
                    .into_order()
                    .ok_or_else(|| ApiError::Unavailable("this agent can't do that".to_owned()))?;
                enqueue(
                    &self.orders,
                    OrderRequest {
                        order,
                        concern,
                        reply,
                    },
                )
                .await
            }
            AgentRequest::Volumes(to) => read(
                to,
                ask_for_all(self, |reply| Question::Volumes { reply }).await?,
            ),
            AgentRequest::Data((service, slot), to) => read(
                to,
                ask_for_all(self, |reply| Question::Data {
                    service,
                    slot,
                    reply,
                })
                .await?,
            ),
            AgentRequest::Orders(to) => read(
                to,
                ask_for_all(self, |reply| Question::Orders { reply }).await?,
            ),
            AgentRequest::Drain(node, to) => read(
                to,
                ask_for_all(self, |reply| Question::Drain { node, reply }).await?,
            ),
            AgentRequest::VolumesOfZones(to) => read(to, Value::Array(Vec::new())),
            _ => Err(ApiError::Unavailable("this agent can't do that".to_owned())),
        }
    }
}

fn read<T: DeserializeOwned>(to: Reply<T>, answer: Value) -> Result<(), ApiError> {
    let answer =
        serde_json::from_value(answer).map_err(|error| ApiError::Unavailable(error.to_string()))?;
    to.send(Ok(answer)).map_err(|_| ApiError::Stopping)
}

/// The earlier name of `AgentInfo`.
#[deprecated(note = "use `AgentInfo`")]
pub type Identity = crate::AgentInfo;

/// The earlier name of `shoal_runtime::LogOptions`.
#[deprecated(note = "use `shoal_runtime::LogOptions`")]
pub type LogQuery = shoal_runtime::LogOptions;

/// The earlier name of `shoal_runtime::LogStream`.
#[deprecated(note = "use `shoal_runtime::LogStream`")]
pub type LogStream = shoal_runtime::LogStream;

impl crate::Socket {
    /// The earlier name of `set_stays`.
    #[deprecated(note = "use `set_stays`")]
    pub fn stays(&self, stays: bool) {
        self.set_stays(stays)
    }
}
