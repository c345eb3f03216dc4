//! Errors in Docker's format: a status and `{"message": "..."}`.
//!
//! If dockerd 20.10 has the same error, status and message are the same, because clients match on them. That includes
//! its oddities, such as a 500 for an update out of sequence.

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use shoal_api_types::{error_code, error_code::ErrorCode};
use shoal_runtime::docker::EngineRefusal;
use shoal_scheduler::{order::OrderError, spec::SpecError};

use super::version::ApiVersion;

/// Why a request is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    /// The API does not have this path, or does not allow this method on it.
    #[error("page not found")]
    PageNotFound,
    /// The client uses an API version that is too new.
    #[error("client version {version} is too new. Maximum supported API version is {newest}")]
    TooNew {
        version: ApiVersion,
        newest: ApiVersion,
    },
    /// The client uses an API version that is too old.
    #[error(
        "client version {0} is too old. Minimum supported API version is {oldest}, \
         please upgrade your client to a newer version",
        oldest = ApiVersion::OLDEST
    )]
    TooOld(ApiVersion),
    /// No object has this id or name.
    #[error("{kind} {id} not found")]
    NotFound { kind: &'static str, id: String },
    /// Several objects match the id or name.
    #[error("{kind} {id} is ambiguous ({matches} matches found): use the ID instead{choices}")]
    Ambiguous {
        kind: &'static str,
        id: String,
        matches: usize,
        /// More text that tells the matches apart. May be empty.
        choices: String,
    },
    /// The request is invalid.
    #[error("{0}")]
    Bad(String),
    /// The list can't be filtered by this key, or not by this value.
    #[error("Invalid filter '{0}'")]
    Filter(String),
    /// The state in the filter is not a state of tasks.
    #[error("Invalid desired-state filter: '{0}'")]
    DesiredState(String),
    /// The request for logs excludes both stdout and stderr.
    #[error("Bad parameters: you must choose at least one stream")]
    NoStream,
    /// The body has more than this number of bytes.
    #[error("the request's body has more than {0} bytes")]
    TooLarge(usize),
    /// The body took too long to arrive.
    #[error("the request's body did not arrive in time")]
    TooSlow,
    /// The order was refused.
    #[error("{}{_0}", grpc_prefix(_0))]
    Order(#[from] OrderError),
    /// The agent's queue stayed full.
    #[error("this node is too busy to take the request; try again")]
    Busy,
    /// The request can't be carried out now.
    #[error("{0}")]
    Unavailable(String),
    /// The local engine refused the request, or can't be reached.
    #[error("{}", _0.message)]
    Engine(EngineRefusal),
    /// This node is in no cluster. Docker's status for this depends on the path.
    #[error(
        "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" to connect this node to \
         swarm and try again."
    )]
    InNoCluster(StatusCode),
    /// This node is in a cluster already.
    #[error(
        "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm and join another one."
    )]
    InACluster,
    /// The agent is stopping.
    #[error("this node's agent is stopping")]
    Stopping,
    /// The agent did not reply within this number of seconds.
    #[error("no answer within {0} s; the order may still be carried out")]
    NoAnswer(u64),
    /// The request is not allowed.
    #[error("{0}")]
    Forbidden(String),
    /// A refusal for which Swarm has status 500, although nothing went wrong in the server.
    #[error("{0}")]
    Fault(String),
    /// The request does not fit the present state.
    #[error("{0}")]
    Conflict(&'static str),
    /// A bug: the answer can't be serialised.
    #[error("the answer can't be written: {0}")]
    Json(#[from] serde_json::Error),
}

impl ApiError {
    /// No object of this kind (`service`, `node`) has this id or name.
    pub(crate) fn not_found(kind: &'static str, id: impl ToString) -> Self {
        Self::NotFound {
            kind,
            id: id.to_string(),
        }
    }

    fn status(&self) -> StatusCode {
        match self {
            Self::PageNotFound | Self::NotFound { .. } => StatusCode::NOT_FOUND,
            Self::TooNew { .. }
            | Self::TooOld(_)
            | Self::Ambiguous { .. }
            | Self::Bad(_)
            | Self::Filter(_) => StatusCode::BAD_REQUEST,
            Self::Conflict(_) => StatusCode::CONFLICT,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::DesiredState(_) | Self::NoStream | Self::Json(_) | Self::Fault(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::TooSlow => StatusCode::REQUEST_TIMEOUT,
            Self::Order(error) => order_status(error),
            Self::Engine(refusal) => {
                StatusCode::from_u16(refusal.status).unwrap_or(StatusCode::BAD_GATEWAY)
            }
            Self::InNoCluster(status) => *status,
            Self::Busy | Self::Stopping | Self::Unavailable(_) | Self::InACluster => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::NoAnswer(_) => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    /// The code of this error, if it has one.
    fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::InNoCluster(_) => Some(ErrorCode::InNoCluster),
            Self::InACluster => Some(ErrorCode::InACluster),
            Self::Order(OrderError::OnlyLabelsChange) => Some(ErrorCode::OnlyLabelsChange),
            Self::Order(OrderError::NotDown(_)) => Some(ErrorCode::NotDown),
            Self::Order(OrderError::OwnNode(_)) => Some(ErrorCode::OwnNode),
            _ => None,
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let text = self.to_string();
        let status = self.status();
        // Old clients don't read JSON here, so Docker sends text.
        if matches!(self, Self::TooOld(_)) {
            let plain = [(header::CONTENT_TYPE, "text/plain; charset=utf-8")];
            return (status, plain, format!("{text}\n")).into_response();
        }
        let body = serde_json::json!({ "message": text }).to_string();
        let json = [(header::CONTENT_TYPE, "application/json")];
        let mut response = (status, json, body).into_response();
        if let Some(code) = self.code() {
            let code = HeaderValue::from_static(code.name());
            response.headers_mut().insert(error_code::HEADER, code);
        }
        response
    }
}

fn order_status(error: &OrderError) -> StatusCode {
    match error {
        OrderError::NotFound { .. } => StatusCode::NOT_FOUND,
        OrderError::NameTaken { .. }
        | OrderError::FileTaken { .. }
        | OrderError::NetworkTaken(_)
        | OrderError::VolumeInUse { .. }
        | OrderError::Volume(_) => StatusCode::CONFLICT,
        OrderError::Spec(SpecError::PredefinedNetwork(_))
        | OrderError::Denied(_)
        | OrderError::NeedsSignature(_) => StatusCode::FORBIDDEN,
        OrderError::OutOfSequence
        | OrderError::Spec(SpecError::Constraint(_))
        | OrderError::Disk(_) => StatusCode::INTERNAL_SERVER_ERROR,
        OrderError::Unsupported(_) | OrderError::Spec(SpecError::Mode(_)) => {
            StatusCode::NOT_IMPLEMENTED
        }
        OrderError::Spec(_)
        | OrderError::Json(_)
        | OrderError::NoSuchFile { .. }
        | OrderError::FileTarget { .. }
        | OrderError::FileInUse { .. }
        | OrderError::OnlyLabelsChange
        | OrderError::PortTaken { .. }
        | OrderError::SiteTaken { .. }
        | OrderError::NoPortLeft(_)
        | OrderError::NetworkInUse { .. }
        | OrderError::People(_)
        | OrderError::LastManager
        | OrderError::HasData(_)
        | OrderError::NotDown(_)
        | OrderError::OwnNode(_) => StatusCode::BAD_REQUEST,
        OrderError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        OrderError::Busy
        | OrderError::StaleDraft
        | OrderError::Removed
        | OrderError::NotAManager { .. } => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The prefix that Swarm's message has for this error. It comes from the gRPC inside Docker.
fn grpc_prefix(error: &OrderError) -> &'static str {
    match error {
        OrderError::NameTaken { .. } | OrderError::FileTaken { .. } => {
            "rpc error: code = AlreadyExists desc = "
        }
        OrderError::OutOfSequence | OrderError::Spec(SpecError::Constraint(_)) => {
            "rpc error: code = Unknown desc = "
        }
        OrderError::Unsupported(_) | OrderError::Spec(SpecError::Mode(_)) => {
            "rpc error: code = Unimplemented desc = "
        }
        OrderError::Spec(
            SpecError::PredefinedNetwork(_)
            | SpecError::NetworkName(_)
            | SpecError::NetworkDriver(_)
            | SpecError::Subnet(_),
        ) => "",
        OrderError::Spec(_)
        | OrderError::NoSuchFile { .. }
        | OrderError::FileTarget { .. }
        | OrderError::FileInUse { .. }
        | OrderError::OnlyLabelsChange
        | OrderError::PortTaken { .. }
        | OrderError::SiteTaken { .. }
        | OrderError::NoPortLeft(_) => "rpc error: code = InvalidArgument desc = ",
        OrderError::NotDown(_)
        | OrderError::OwnNode(_)
        | OrderError::LastManager
        | OrderError::NetworkInUse { .. } => "rpc error: code = FailedPrecondition desc = ",
        _ => "",
    }
}
