//! Writes a client certificate as the archive that `docker context import` reads.

use std::{io, path::Path};

use serde_json::json;
use shoal_api_types::certificates;
use shoal_api_types::objects::Me;
use shoal_client::error::CliError;
use shoal_membership::PublicKey;
use shoal_scheduler::access::PersonKey;
use tempfile::NamedTempFile;

/// A context of the docker client.
pub(super) struct Context {
    pub(super) key: PersonKey,
    file_name: String,
    files: [(&'static str, String); 4],
}

/// A context in a temporary file, and the name that the file gets.
pub(super) type Written = (NamedTempFile, String);

impl Context {
    /// `me`: the agent's answer to `/shoal/v1/me`.
    pub(super) fn make(name: &str, address: Option<String>, me: &Me) -> Result<Self, CliError> {
        let own = me.address.zip(me.tls_port);
        let address = address.or(own.map(|(ip, port)| std::net::SocketAddr::new(ip, port).to_string())).ok_or_else(|| {
            CliError::failed(
                "this machine does not serve the API by TLS. Start its agent with --api-tls '[::]:2376' (SHOAL_API_TLS), or name \
                 another machine: --docker-context=HOST:2376",
            )
        })?;
        let failure = |error| CliError::failed(format!("can't make a certificate: {error}"));
        let keys = me
            .node_keys
            .iter()
            .filter_map(|key| hex::decode(key).ok()?.try_into().ok());
        let roots: Result<String, _> = keys
            .map(|key| certificates::root_of(PublicKey::from_bytes(key)))
            .collect();
        let (certificate, secret, key) = certificates::of_person(name).map_err(failure)?;
        let host = format!("tcp://{}", address.trim_start_matches("tcp://"));
        let meta = json!({"Name": name, "Metadata": {}, "Endpoints": {"docker": {"Host": host, "SkipTLSVerify": false}}});
        Ok(Self {
            key,
            file_name: format!("{name}.dockercontext"),
            files: [
                ("meta.json", meta.to_string()),
                ("tls/docker/ca.pem", roots.map_err(failure)?),
                ("tls/docker/cert.pem", certificate),
                ("tls/docker/key.pem", secret),
            ],
        })
    }

    /// Writes the context to a temporary file in the current folder, which only its owner can read.
    pub(super) fn write(self) -> Result<Written, CliError> {
        let name = self.file_name;
        if Path::new(&name).exists() {
            return Err(CliError::failed(format!(
                "the file {name} exists already: move it away first"
            )));
        }
        let archive = || -> io::Result<NamedTempFile> {
            let mut archive = tar::Builder::new(NamedTempFile::new_in(".")?);
            for (path, text) in &self.files {
                let mut header = tar::Header::new_ustar();
                header.set_size(text.len() as u64);
                header.set_mode(0o600);
                archive.append_data(&mut header, path, text.as_bytes())?;
            }
            archive.into_inner()
        };
        let file =
            archive().map_err(|error| CliError::failed(format!("can't write {name}: {error}")))?;
        Ok((file, name))
    }
}

/// Gives the file its name, after the cluster has accepted the certificate. Returns the name.
pub(super) fn keep((file, name): Written) -> Result<String, CliError> {
    let kept = file.persist_noclobber(&name);
    kept.map_err(|error| {
        CliError::failed(format!(
            "can't write {name}: {error}. Remove the person, and add them again"
        ))
    })?;
    Ok(name)
}
