//! Reads the credentials for image registries that `docker login` has stored: in `config.json` (in the folder
//! `$DOCKER_CONFIG` or `~/.docker`), or in the credential helpers that `config.json` names.

use std::{fs::File, io, path::PathBuf};

use base64::{Engine, engine::general_purpose::URL_SAFE};
use clap::Args;
use docker_credential::{CredentialRetrievalError, DockerCredential, get_credential_from_reader};
use serde_json::{Value, json};
use shoal_api_types::objects::spec;
use shoal_client::error::CliError;

use super::session::Session;

/// The name of Docker's own registry in `config.json`.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";

/// The option that sends registry credentials to the nodes.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(super) struct RegistryArgs {
    /// Send your credentials for the image's registry to the nodes, which need them to pull the image
    #[arg(long)]
    with_registry_auth: bool,
    #[arg(skip)]
    is_implied: bool,
}

impl RegistryArgs {
    /// Also sends credentials without the option, if the user has any.
    pub(super) const fn implied(self, is_implied: bool) -> Self {
        Self { is_implied, ..self }
    }

    pub(super) const fn is_requested(self) -> bool {
        self.with_registry_auth
    }
    /// The value of the header `X-Registry-Auth` for a service. None if the option is not set, the service has no
    /// image, or there are no credentials.
    ///
    /// # Errors
    /// If the credentials can't be read.
    pub(super) fn header(
        self,
        session: &mut Session,
        spec: &Value,
    ) -> Result<Option<String>, CliError> {
        match spec::of_service(spec).container().image.as_str() {
            image if self.with_registry_auth && !matches!(image, "" | "scratch") => {
                find_or_warn(session, registry_of(image))
            }
            // The image may be public, so credentials that can't be read are no error.
            image if self.is_implied => Ok(config_path().and_then(|path| {
                read_credentials(File::open(path).ok()?, registry_of(image)).ok()?
            })),
            _ => Ok(None),
        }
    }
}

/// Credentials for a registry. Warns if there are none: the registry may refuse nodes that have to pull the image.
fn find_or_warn(session: &mut Session, registry: &str) -> Result<Option<String>, CliError> {
    let path = config_path();
    let file = path.as_ref().map(File::open);
    let found = match file {
        Some(Ok(file)) => read_credentials(file, registry),
        Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error.to_string()),
        _ => Ok(None),
    };
    let place = path.unwrap_or_else(|| "config.json".into());
    let found = found.map_err(|reason| {
        CliError::failed(format!(
            "can't read the credentials for {registry} in {}: {reason}",
            place.display()
        ))
    })?;
    if found.is_none() {
        let name = match registry == DOCKER_HUB {
            true => "",
            false => registry,
        };
        session.out.note(&format!(
            "warning: no credentials for {registry} in {}; to log in: docker login {name}",
            place.display()
        ))?;
    }
    Ok(found)
}

fn config_path() -> Option<PathBuf> {
    let folder = std::env::var_os("DOCKER_CONFIG").filter(|folder| !folder.is_empty());
    let folder = folder.map(PathBuf::from);
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".docker"));
    Some(folder.or_else(home)?.join("config.json"))
}

/// The credentials for a registry from a `config.json`, encoded for the header.
fn read_credentials(config: impl io::Read, registry: &str) -> Result<Option<String>, String> {
    let auth = match get_credential_from_reader(config, registry) {
        Ok(DockerCredential::IdentityToken(token)) => {
            json!({"identitytoken": token, "serveraddress": registry})
        }
        Ok(DockerCredential::UsernamePassword(name, password)) => {
            json!({"username": name, "password": password, "serveraddress": registry})
        }
        Err(CredentialRetrievalError::NoCredentialConfigured) => return Ok(None),
        // Credential helpers print this if nobody has logged in to the registry (docker-credential-helpers).
        Err(CredentialRetrievalError::HelperFailure { stdout, .. })
            if stdout.contains("credentials not found") =>
        {
            return Ok(None);
        }
        Err(error) => return Err(error.to_string().trim_end().to_owned()),
    };
    Ok(Some(URL_SAFE.encode(auth.to_string())))
}

/// The name that `config.json` uses for the registry of an image. It is the part before the first slash if that part
/// looks like a host other than Docker's, or else [`DOCKER_HUB`].
fn registry_of(image: &str) -> &str {
    match image.split_once('/') {
        Some((host, _)) if host == "localhost" || host.contains(['.', ':']) => match host {
            "docker.io" | "index.docker.io" => DOCKER_HUB,
            _ => host,
        },
        _ => DOCKER_HUB,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_registry_is_found_in_the_name_of_an_image() {
        for (image, registry) in [
            ("nginx", DOCKER_HUB),
            ("me/app:1", DOCKER_HUB),
            ("docker.io/me/app", DOCKER_HUB),
            ("localhost/app", "localhost"),
            ("127.0.0.1:5000/app@sha256:00", "127.0.0.1:5000"),
            ("ghcr.io/a/b/c:2", "ghcr.io"),
        ] {
            assert_eq!(registry_of(image), registry, "{image}");
        }
    }

    #[test]
    fn the_header_has_the_credentials_that_docker_login_stored() {
        let config = r#"{"auths": {"https://index.docker.io/v1/": {"auth": "bWU6czpjcmV0"},
            "ghcr.io": {"identitytoken": "t0ken"}}}"#;
        let of = |registry: &str| read_credentials(config.as_bytes(), registry).unwrap();
        for (registry, fields) in [
            (DOCKER_HUB, ["me", "s:cret"].as_slice()),
            ("ghcr.io", &["t0ken"]),
        ] {
            let json = base64::engine::general_purpose::URL_SAFE
                .decode(of(registry).unwrap())
                .unwrap();
            let credentials = String::from_utf8(json).unwrap();
            for field in fields {
                assert!(credentials.contains(field), "{registry}: {field}");
            }
        }
        assert_eq!(of("quay.io"), None);
    }

    #[test]
    fn errors_about_credentials_do_not_show_them() {
        let damaged = read_credentials(r#"{"auths": {"a.b": {"auth": "c2VjcmV0"#.as_bytes(), "a.b");
        assert_eq!(damaged, Err("Unable to read config".to_owned()));
        let helper = r#"{"credHelpers": {"a.b": "of-nobody"}}"#;
        let missing = read_credentials(helper.as_bytes(), "a.b");
        assert_eq!(
            missing,
            Err("Unable to communicate with credential helper".to_owned())
        );
    }
}
