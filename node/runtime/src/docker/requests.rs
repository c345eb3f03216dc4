//! Corrects the requests that bollard sends to the engine.

use axum::http::{HeaderValue, Uri};
use bollard::{BollardRequest, ClientVersion};

/// Adds the version of the API, which bollard 0.21 leaves out. An engine would answer in its newest version, even if this
/// program does not know it. Also corrects credentials: bollard encodes them with the standard alphabet of base64, but engines
/// expect the URL-safe one.
pub(super) fn corrected(mut request: BollardRequest, version: ClientVersion) -> BollardRequest {
    if let Some(uri) = with_version(request.uri(), version) {
        *request.uri_mut() = uri;
    }
    if let Some(header) = request.headers_mut().get_mut("X-Registry-Auth") {
        let text = header.to_str().unwrap_or_default();
        if let Ok(safe) = HeaderValue::from_str(&text.replace('+', "-").replace('/', "_")) {
            *header = safe;
            header.set_sensitive(true);
        }
    }
    request
}

fn with_version(uri: &Uri, version: ClientVersion) -> Option<Uri> {
    let path = uri
        .path_and_query()
        .filter(|path| !path.as_str().starts_with("/v1."))?;
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("/v{version}{path}").parse().ok()?);
    Uri::from_parts(parts).ok()
}
