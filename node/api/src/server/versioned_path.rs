//! The `/v1.NN` that a request's path may begin with.

use axum::{
    extract::{Request, State},
    http::{Uri, uri::PathAndQuery},
    middleware::Next,
    response::{IntoResponse, Response},
};

use crate::{
    backend::handle::AgentHandle,
    http::{error::ApiError, version::ApiVersion},
};

/// Removes the version from a request's path, so that the routes don't need to know it. Refuses versions that are not
/// supported. Handlers find the version in the request's extensions. It is never newer than the local engine's.
pub(crate) async fn strip(
    State(handle): State<AgentHandle>,
    mut request: Request,
    next: Next,
) -> Response {
    let newest = handle.newest_api();
    let version = match split(request.uri().path()) {
        None => newest,
        Some((version, rest)) => match (
            supported(version, newest),
            without_version(request.uri(), rest),
        ) {
            (Err(error), _) => return error.into_response(),
            (_, None) => return ApiError::PageNotFound.into_response(),
            (Ok(version), Some(uri)) => {
                *request.uri_mut() = uri;
                version
            }
        },
    };
    request.extensions_mut().insert(version);
    next.run(request).await
}

/// The version in which to answer a client. `newest` is the newest one that the local engine supports, too.
///
/// A client asks for the newest version first, and keeps to the answer. If it asked just after the agent had started, the
/// agent did not know the engine's version yet. So a version that only the engine does not support is not refused.
fn supported(version: ApiVersion, newest: ApiVersion) -> Result<ApiVersion, ApiError> {
    if version > ApiVersion::NEWEST {
        return Err(ApiError::TooNew { version, newest });
    }
    if version < ApiVersion::OLDEST {
        return Err(ApiError::TooOld(version));
    }
    Ok(version.min(newest))
}

/// Splits `/v1.41/info` into 1.41 and `/info`. None: the path has no version.
pub(crate) fn split(path: &str) -> Option<(ApiVersion, &str)> {
    let text = path.strip_prefix("/v")?;
    let end = text.find('/').unwrap_or(text.len());
    let version = text.get(..end)?.parse().ok()?;
    let rest = text.get(end..)?;
    Some((version, if rest.is_empty() { "/" } else { rest }))
}

fn without_version(uri: &Uri, path: &str) -> Option<Uri> {
    let path_and_query = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(path_and_query).ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_asked_before_the_engines_version_was_known_is_served() {
        let (newest, of_engine) = (ApiVersion::NEWEST, ApiVersion(41));
        assert_eq!(supported(newest, of_engine).ok(), Some(of_engine));
        assert_eq!(
            supported(ApiVersion(40), of_engine).ok(),
            Some(ApiVersion(40))
        );
        assert!(supported(ApiVersion(newest.0 + 1), of_engine).is_err());
    }

    #[test]
    fn a_path_is_split_into_version_and_rest() {
        assert_eq!(split("/v1.41/info"), Some((ApiVersion(41), "/info")));
        assert_eq!(split("/v1.50"), Some((ApiVersion(50), "/")));
        assert_eq!(split("/version"), None);
        assert_eq!(split("/v2.0/info"), None);
        assert_eq!(split("/v1.+4/info"), None);
        assert_eq!(split("/v1.99999999/info"), None);
        assert_eq!(split("/volumes"), None);
    }
}
