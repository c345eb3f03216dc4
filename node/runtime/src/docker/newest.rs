//! Asks a registry which version a tag stands for. The request is a `HEAD`, which Docker Hub does not count as a pull. The engine would send a `GET`.
//!
//! Only what a new version contains and is called needs a `GET`. Credentials never follow a redirect to another host.

use std::collections::BTreeSet;

use axum::{
    body::{Body, to_bytes},
    http::{Method, Request, Response, StatusCode, Uri, header},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use bollard::auth::DockerCredentials;
use serde_json::Value;
use shoal_host::{
    architecture::{family, word_of},
    http_client,
};
use shoal_scheduler::task::ServiceId;

use super::{EngineClient, ImageName, local_images::VERSION_LABEL};

const HUB: &str = "docker.io";
const REDIRECTS_MAX: usize = 10;
/// Lists come first, because an engine records the digest of the list.
const MANIFESTS: &str = "application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, application/vnd.oci.image.manifest.v1+json";

/// Why a registry has not named a digest.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// No answer has arrived.
    #[error("it can't be reached ({0})")]
    Unreachable(String),
    /// It answers 429.
    #[error("it limits the number of requests")]
    Limited,
    /// It answers 401 or 403.
    #[error("it denies access to {0}")]
    Denied(String),
    /// It answers 404.
    #[error("it has no image {0}")]
    Unknown(String),
    /// It answers something else.
    #[error("it answers {0}, without a digest")]
    Other(StatusCode),
}

/// The registry of an image, and the name of the repository there.
#[must_use]
pub fn registry_of(image: &str) -> (&str, String) {
    let repository = ImageName::of(image).repository;
    match repository.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => {
            (host, path.to_owned())
        }
        Some(_) => (HUB, repository.to_owned()),
        None => (HUB, format!("library/{repository}")),
    }
}

impl EngineClient {
    /// The digest that the tag of a service's image has in its registry now.
    pub async fn newest_digest(
        &self,
        service: ServiceId,
        image: &str,
    ) -> Result<String, RegistryError> {
        let name = ImageName::of(image);
        self.digest_of(service, &name.tagged(), name.tag).await
    }

    /// Whether the registry of a service's image has the version that the image's digest names.
    pub async fn is_in_registry(
        &self,
        service: ServiceId,
        image: &str,
    ) -> Result<bool, RegistryError> {
        let digest = ImageName::of(image).digest.unwrap_or_default();
        match self.digest_of(service, image, digest).await {
            Ok(_) => Ok(true),
            Err(RegistryError::Unknown(_) | RegistryError::Denied(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The digests of the manifests that an image with a digest has for these processors. `None`: the registry does not tell.
    pub async fn manifests_for(
        &self,
        service: ServiceId,
        image: &str,
        architectures: &BTreeSet<String>,
    ) -> Option<BTreeSet<String>> {
        let digest = ImageName::of(image).digest?;
        let path = format!("manifests/{digest}");
        let head = self
            .request(service, image, Method::HEAD, &path)
            .await
            .ok()?;
        if text(&head, header::CONTENT_TYPE.as_str()).contains(".manifest.v") {
            return Some([digest.to_owned()].into());
        }
        let index = self.document(service, image, &path).await?;
        Some(parts_of(&index, architectures)).filter(|parts| !parts.is_empty())
    }

    /// The version in the labels of one of the [manifests](Self::manifests_for) of an image.
    pub async fn version_in_registry(
        &self,
        service: ServiceId,
        image: &str,
        manifest: &str,
    ) -> Option<String> {
        let manifest = self
            .document(service, image, &format!("manifests/{manifest}"))
            .await?;
        let config = manifest["config"]["digest"]
            .as_str()
            .filter(|one| is_digest(one))?;
        let config = self
            .document(service, image, &format!("blobs/{config}"))
            .await?;
        Some(
            config["config"]["Labels"][VERSION_LABEL]
                .as_str()?
                .to_owned(),
        )
    }

    /// `reference`: the tag or the digest of `image`.
    async fn digest_of(
        &self,
        service: ServiceId,
        image: &str,
        reference: &str,
    ) -> Result<String, RegistryError> {
        let path = format!("manifests/{reference}");
        let answer = self.request(service, image, Method::HEAD, &path).await;
        let answer = answer.and_then(|answer| digest_in(&answer));
        // Only the engine has the certificates and the proxy that were set up for it. It also works out a missing digest.
        if matches!(
            answer,
            Err(RegistryError::Unreachable(_) | RegistryError::Other(_))
        ) && registry_of(image).0 != HUB
        {
            let credentials = async { self.0.as_ref()?.credentials.find(service).await }.await;
            if let Ok(found) = self.distribution(image, credentials).await
                && let Some(digest) = found["Descriptor"]["digest"].as_str()
            {
                return Ok(digest.to_owned());
            }
        }
        answer
    }

    async fn document(&self, service: ServiceId, image: &str, path: &str) -> Option<Value> {
        let answer = self.request(service, image, Method::GET, path).await;
        Some(json_in(answer.ok()?).await)
    }

    /// `path`: below the image's repository.
    async fn request(
        &self,
        service: ServiceId,
        image: &str,
        method: Method,
        path: &str,
    ) -> Result<Response<Body>, RegistryError> {
        let credentials = async { self.0.as_ref()?.credentials.find(service).await }.await;
        let login = credentials.as_ref().and_then(|one| one.docker());
        match ask("https", image, (&method, path), login.as_ref()).await {
            Err(RegistryError::Unreachable(_)) if self.is_insecure(registry_of(image).0).await => {
                ask("http", image, (&method, path), login.as_ref()).await
            }
            answer => answer,
        }
    }

    /// Whether the engine's owner allows plain HTTP for a registry.
    async fn is_insecure(&self, host: &str) -> bool {
        let config = async { self.now()?.info().await.ok()?.registry_config }.await;
        let named = config.and_then(|all| all.index_configs?.remove(host));
        named.is_some_and(|one| one.secure == Some(false))
            || matches!(host.split(':').next(), Some("localhost" | "127.0.0.1"))
    }
}

/// An index also lists attestations, whose platform is `unknown`.
fn parts_of(index: &Value, architectures: &BTreeSet<String>) -> BTreeSet<String> {
    let parts = index["manifests"].as_array().into_iter().flatten();
    let used = parts.filter(|part| {
        let (os, own) = (
            part["platform"]["os"].as_str(),
            part["platform"]["architecture"].as_str(),
        );
        os.is_none_or(|os| os == "linux")
            && own.is_none_or(|own| {
                architectures
                    .iter()
                    .any(|one| family(word_of(one)) == word_of(own))
            })
    });
    let digests = used.filter_map(|part| part["digest"].as_str());
    digests
        .filter(|one| is_digest(one))
        .map(str::to_owned)
        .collect()
}

async fn ask(
    scheme: &str,
    image: &str,
    (method, path): (&Method, &str),
    login: Option<&DockerCredentials>,
) -> Result<Response<Body>, RegistryError> {
    let ((host, repository), name) = (registry_of(image), ImageName::of(image));
    let host = if host == HUB {
        "registry-1.docker.io"
    } else {
        host
    };
    let first = format!("{scheme}://{host}/v2/{repository}/{path}");
    let (mut url, mut answer) = follow(method, first.clone(), None).await?;
    // The registry may want a token before it redirects, and so may the host to which it redirects.
    for _ in 0..2 {
        if answer.status() != StatusCode::UNAUTHORIZED {
            break;
        }
        let login = login.filter(|_| origin_of(&url) == origin_of(&first));
        let challenge = text(&answer, header::WWW_AUTHENTICATE.as_str());
        let mut proof = login.and_then(basic);
        // The repository may have another name there.
        let asked = url
            .split_once("/v2/")
            .and_then(|(_, rest)| rest.strip_suffix(path)?.strip_suffix('/'));
        if let Some(realm) = token_url(challenge, scheme, asked.unwrap_or(&repository)) {
            let mut granted = follow(&Method::GET, realm.clone(), proof.take()).await?.1;
            // An expired password does not hinder a public image.
            if granted.status() == StatusCode::UNAUTHORIZED && login.is_some() {
                granted = follow(&Method::GET, realm, None).await?.1;
            }
            check(&granted, &name)?;
            let json = json_in(granted).await;
            let token = json["token"].as_str().or(json["access_token"].as_str());
            proof = token.map(|token| format!("Bearer {token}"));
        }
        let before = url.clone();
        (url, answer) = follow(method, url, proof).await?;
        if url == before {
            break;
        }
    }
    check(&answer, &name).map(|()| answer)
}

/// Sends a request, and follows its redirects. Returns the last address with its answer.
async fn follow(
    method: &Method,
    mut url: String,
    mut proof: Option<String>,
) -> Result<(String, Response<Body>), RegistryError> {
    let mut answer = send(method.clone(), &url, proof.clone()).await?;
    for _ in 0..REDIRECTS_MAX {
        let next = redirected(&url, text(&answer, header::LOCATION.as_str()));
        let Some(next) = next.filter(|_| answer.status().is_redirection()) else {
            break;
        };
        proof.take_if(|_| origin_of(&next) != origin_of(&url));
        url = next;
        answer = send(method.clone(), &url, proof.clone()).await?;
    }
    Ok((url, answer))
}

/// The scheme, the host and the port of an address.
fn origin_of(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    Some(format!("{}://{}", uri.scheme_str()?, uri.authority()?))
}

/// Where a redirect leads. `None`: nowhere, or from HTTPS to plain HTTP.
fn redirected(from: &str, location: &str) -> Option<String> {
    let (scheme, _) = from.split_once("://")?;
    let next = match location {
        _ if location.starts_with("//") => format!("{scheme}:{location}"),
        _ if location.starts_with('/') => origin_of(from)? + location,
        _ => location.to_owned(),
    };
    let uri: Uri = next.parse().ok()?;
    [Some("https"), Some(scheme)]
        .contains(&uri.scheme_str())
        .then_some(next)
}

fn is_digest(text: &str) -> bool {
    let digits = text.strip_prefix("sha256:").unwrap_or_default();
    digits.len() == 64 && digits.bytes().all(|one| one.is_ascii_hexdigit())
}

fn digest_in(answer: &Response<Body>) -> Result<String, RegistryError> {
    match text(answer, "docker-content-digest") {
        digest if is_digest(digest) => Ok(digest.to_owned()),
        _ => Err(RegistryError::Other(answer.status())),
    }
}

async fn json_in(answer: Response<Body>) -> Value {
    let bytes = to_bytes(answer.into_body(), usize::MAX).await;
    serde_json::from_slice(&bytes.unwrap_or_default()).unwrap_or_default()
}

async fn send(
    method: Method,
    url: &str,
    proof: Option<String>,
) -> Result<Response<Body>, RegistryError> {
    let mut request = Request::builder()
        .method(method)
        .uri(url)
        .header(header::ACCEPT, MANIFESTS);
    if let Some(proof) = proof {
        request = request.header(header::AUTHORIZATION, proof);
    }
    let sending = async { http_client::send(request.body(String::new())?).await };
    let answer = sending
        .await
        .map_err(|error| RegistryError::Unreachable(error.to_string()))?;
    Ok(answer.map(Body::new))
}

fn check(answer: &Response<Body>, name: &ImageName<'_>) -> Result<(), RegistryError> {
    Err(match answer.status() {
        status if status.is_success() => return Ok(()),
        StatusCode::TOO_MANY_REQUESTS => RegistryError::Limited,
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => RegistryError::Denied(name.tagged()),
        StatusCode::NOT_FOUND => RegistryError::Unknown(name.tagged()),
        status => RegistryError::Other(status),
    })
}

fn text<'a>(answer: &'a Response<Body>, header: &str) -> &'a str {
    let value = answer.headers().get(header);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

fn basic(login: &DockerCredentials) -> Option<String> {
    let pair = login.username.as_ref().zip(login.password.as_ref());
    let pair = pair.map(|(user, password)| STANDARD.encode(format!("{user}:{password}")));
    pair.or(login.auth.clone())
        .map(|pair| format!("Basic {pair}"))
}

/// Where to get a token, by a challenge such as `Bearer realm="URL",service="NAME"`. The password goes there, so plain HTTP needs
/// a registry that uses it, too.
fn token_url(challenge: &str, scheme: &str, repository: &str) -> Option<String> {
    let value = |name: &str| {
        challenge
            .split_once(&format!("{name}=\""))?
            .1
            .split('"')
            .next()
    };
    let realm = value("realm").filter(|_| challenge.to_ascii_lowercase().starts_with("bearer "))?;
    let uri: Uri = realm.parse().ok()?;
    let service = value("service").unwrap_or_default().replace(' ', "%20");
    let joint = if uri.query().is_some() { '&' } else { '?' };
    [Some("https"), Some(scheme)]
        .contains(&uri.scheme_str())
        .then(|| format!("{realm}{joint}service={service}&scope=repository:{repository}:pull"))
}

#[cfg(test)]
mod tests {
    use axum::{
        Router,
        http::HeaderMap,
        response::IntoResponse,
        routing::{get, head},
    };
    use tokio::net::TcpListener;

    use super::*;

    async fn digest_at(
        image: &str,
        login: Option<&DockerCredentials>,
    ) -> Result<String, RegistryError> {
        let path = format!("manifests/{}", ImageName::of(image).tag);
        digest_in(&ask("http", image, (&Method::HEAD, &path), login).await?)
    }

    #[tokio::test]
    async fn a_redirect_is_followed_without_the_credentials() {
        let [first, second] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0"));
        let (first, second) = (first.await.unwrap(), second.await.unwrap());
        let (host, other) = (first.local_addr().unwrap(), second.local_addr().unwrap());
        let redirect =
            |to: String| (StatusCode::TEMPORARY_REDIRECT, [("location", to)]).into_response();
        let challenge = |words: String| {
            (StatusCode::UNAUTHORIZED, [("www-authenticate", words)]).into_response()
        };
        let guarded = async move |headers: HeaderMap| match headers.get("authorization") {
            Some(_) => redirect(format!("http://{other}/v2/mirror/app/manifests/1")),
            None => challenge("Basic".to_owned()),
        };
        let routes = Router::new()
            .route("/v2/app/manifests/1", head(guarded))
            .route(
                "/v2/app/manifests/loop",
                head(async move || redirect("/v2/app/manifests/loop".to_owned())),
            );
        tokio::spawn(axum::serve(first, routes).into_future());
        let manifest = async move |headers: HeaderMap| match headers.get("authorization") {
            Some(proof) if proof == "Bearer t" => {
                [("docker-content-digest", format!("sha256:{:064}", 7))].into_response()
            }
            Some(_) => StatusCode::IM_A_TEAPOT.into_response(),
            None => challenge(format!("Bearer realm=\"http://{other}/token\"")),
        };
        let token = async |uri: Uri, headers: HeaderMap| match headers.contains_key("authorization")
            || !uri.to_string().contains(":mirror/app:")
        {
            true => StatusCode::IM_A_TEAPOT.into_response(),
            false => r#"{"token": "t"}"#.into_response(),
        };
        let routes = Router::new()
            .route("/token", get(token))
            .route("/v2/mirror/app/manifests/1", head(manifest));
        tokio::spawn(axum::serve(second, routes).into_future());
        let login = DockerCredentials {
            auth: Some("secret".to_owned()),
            ..Default::default()
        };
        let of = async |tag: &str| digest_at(&format!("{host}/app:{tag}"), Some(&login)).await;
        assert_eq!(of("1").await.unwrap(), format!("sha256:{:064}", 7));
        assert!(matches!(of("loop").await, Err(RegistryError::Other(_))));
        assert_eq!(
            redirected("https://a.example/v2/", "http://a.example/v2/"),
            None
        );
    }

    #[test]
    fn only_the_parts_of_an_index_for_the_apps_processors_count() {
        let digest = |number: u8| format!("sha256:{number:064}");
        let part = |number, os: &str, architecture: &str| serde_json::json!({"digest": digest(number), "platform": {"os": os, "architecture": architecture}});
        let index = serde_json::json!({"manifests": [
            part(1, "linux", "amd64"), part(2, "linux", "arm"), part(3, "unknown", "unknown"), part(4, "windows", "amd64"),
        ]});
        let of = |architecture: &str| {
            Vec::from_iter(parts_of(&index, &[architecture.to_owned()].into()))
        };
        assert_eq!(
            [of("amd64"), of("arm/v7"), of("arm64")],
            [vec![digest(1)], vec![digest(2)], vec![]]
        );
    }

    #[test]
    fn names_without_a_host_belong_to_docker_hub() {
        for (image, host, path) in [
            ("redis:7@sha256:00", HUB, "library/redis"),
            ("docker.io/vaultwarden/server", HUB, "vaultwarden/server"),
            ("nas:5000/a/b:1", "nas:5000", "a/b"),
        ] {
            assert_eq!(registry_of(image), (host, path.to_owned()));
        }
    }

    #[test]
    fn a_password_for_an_encrypted_registry_stays_encrypted() {
        let challenge = r#"Bearer realm="http://a.example/token",service="a b""#;
        assert_eq!(token_url(challenge, "https", "app"), None);
        assert_eq!(
            token_url(challenge, "http", "app").unwrap(),
            "http://a.example/token?service=a%20b&scope=repository:app:pull"
        );
    }

    #[tokio::test]
    async fn a_digest_is_asked_for_with_a_token_and_without_a_pull() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (host, digest) = (listener.local_addr().unwrap(), format!("sha256:{:064}", 7));
        let newest = digest.clone();
        let manifest = async move |headers: HeaderMap| match headers.get("authorization") {
            Some(proof) if proof == "Bearer t" => {
                [("docker-content-digest", newest)].into_response()
            }
            _ => {
                let challenge = format!("Bearer realm=\"http://{host}/token\",service=\"s\"");
                (StatusCode::UNAUTHORIZED, [("www-authenticate", challenge)]).into_response()
            }
        };
        let routes = Router::new()
            .route("/token", get(async || r#"{"token": "t"}"#))
            .route("/v2/app/manifests/1", head(manifest))
            .route(
                "/v2/app/manifests/busy",
                head(async || StatusCode::TOO_MANY_REQUESTS),
            );
        tokio::spawn(axum::serve(listener, routes).into_future());
        let of = async |tag: &str| digest_at(&format!("{host}/app:{tag}"), None).await;
        assert_eq!(of("1").await.unwrap(), digest);
        assert!(matches!(of("busy").await, Err(RegistryError::Limited)));
        assert!(matches!(of("2").await, Err(RegistryError::Unknown(_))));
    }
}
