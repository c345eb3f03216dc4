//! `POST /shoal/v1/notifications/test`: this node sends a message to the address in the body, a string in JSON. Without one,
//! it sends one to each address of the cluster. The answer lists the hosts, each with its error or `null`.

use axum::{extract::State, response::Response};

use crate::{
    backend::handle::AgentHandle,
    http::{
        body::{self, RawText},
        error::ApiError,
    },
    monitor::message,
    watching::recipients,
};

pub(crate) async fn test(
    State(handle): State<AgentHandle>,
    RawText(text): RawText,
) -> Result<Response, ApiError> {
    let given: Option<String> = serde_json::from_str(&text)
        .map_err(|_| ApiError::Bad("the body must be an address or null".to_owned()))?;
    let all = match given {
        Some(address) => vec![address.parse().map_err(ApiError::Bad)?],
        None => recipients::of_cluster(&handle)
            .await
            .into_values()
            .collect(),
    };
    let mut results = Vec::new();
    for recipient in all {
        let error = message::send_test(&recipient, &handle.agent.hostname)
            .await
            .err();
        results.push((
            format!("{recipient:?}"),
            error.map(|error| error.to_string()),
        ));
    }
    body::json(&results)
}
