//! The options that name a restic repository and its password. They and their variables are restic's own.

use std::path::{Path, PathBuf};

use clap::Args;
use shoal_api_types::{
    objects::Info,
    repository::{Folder, Location, Repository},
};
use shoal_client::error::CliError;

use super::{super::session::Session, password::Password};

/// Variables with these beginnings are passed on to restic. They have the keys for cloud storage.
const PASSED_ON: [&str; 11] = [
    "AWS_",
    "AZURE_",
    "B2_",
    "GOOGLE_",
    "OS_",
    "RCLONE_",
    "RESTIC_AWS_",
    "RESTIC_CACERT",
    "RESTIC_REST_",
    "RESTIC_TLS_CLIENT_CERT",
    "ST_",
];
/// Those of them that name files. The agents have other working directories than the user.
const FILES: [&str; 5] = [
    "AWS_SHARED_CREDENTIALS_FILE",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "RCLONE_CONFIG",
    "RESTIC_CACERT",
    "RESTIC_TLS_CLIENT_CERT",
];

pub(super) const NEW_REPOSITORY: &str =
    "Created a new repository. If you expected one there, check that its disk is mounted";

/// The repository of a backup.
#[derive(Args, Debug)]
pub(crate) struct RepositoryArgs {
    /// The restic repository: a folder of this machine, sftp:USER@HOST:FOLDER, s3:HOST/BUCKET and so on
    #[arg(short, long, env = "RESTIC_REPOSITORY", hide_env_values = true)]
    pub(super) repo: Option<String>,
    /// File with the repository's password, or - for stdin [default: the variable RESTIC_PASSWORD]
    #[arg(
        short,
        long,
        env = "RESTIC_PASSWORD_FILE",
        hide_env_values = true,
        value_name = "FILE"
    )]
    password_file: Option<PathBuf>,
}

impl RepositoryArgs {
    fn password(&self) -> Result<Password, CliError> {
        let password = match &self.password_file {
            Some(file) => Password::of_file(&super::super::file::read(file)?),
            None => Password::of_text(std::env::var("RESTIC_PASSWORD").unwrap_or_default()),
        };
        match password.is_empty() {
            true => Err(CliError::usage(
                "the repository needs a password: use --password-file FILE, or set RESTIC_PASSWORD",
            )),
            false => Ok(password),
        }
    }

    /// The repository, and the id of this machine's node.
    pub(super) async fn read(
        &self,
        session: &mut Session,
    ) -> Result<(Repository, String), CliError> {
        let missing =
            || CliError::usage("name the repository with --repo, or set RESTIC_REPOSITORY");
        let (place, password) = (self.repo.as_deref().ok_or_else(missing)?, self.password()?);
        let info: Info = session.client.get("/info").await?;
        let node = info.swarm.node_id.clone();
        let repository = at(place, &node, String::new())?;
        Ok((password.complete(session, repository).await?, node))
    }
}

/// The repository at a place that a user has named on the node with this id.
pub(super) fn at(place: &str, node: &str, password: String) -> Result<Repository, CliError> {
    let location = match place.split_once(':') {
        Some((kind, _)) if kind != "local" && !kind.contains('/') => {
            Location::Remote(place.to_owned())
        }
        _ => {
            let path =
                std::path::absolute(Path::new(place.strip_prefix("local:").unwrap_or(place)));
            let path =
                path.map_err(|error| CliError::usage(format!("--repo {place:?}: {error}")))?;
            Location::OnNode {
                node: node.to_owned(),
                folder: Folder::Path(path),
            }
        }
    };
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let variables = variables
        .filter(|_| matches!(location, Location::Remote(_)))
        .filter_map(passed_on)
        .collect();
    Ok(Repository {
        location,
        password,
        variables,
    })
}

/// A variable of the user as restic gets it, if it does.
fn passed_on((name, mut value): (String, String)) -> Option<(String, String)> {
    if FILES.contains(&name.as_str()) {
        let files = value.split(|sign| sign == ',' && name == "RESTIC_CACERT");
        let files = files.filter_map(|file| std::path::absolute(file).ok());
        value = Vec::from_iter(files.map(|file| file.display().to_string())).join(",");
    }
    let is_needed = PASSED_ON.iter().any(|start| name.starts_with(start));
    is_needed.then_some((name, value))
}

/// The place of a repository for people, without the password that an address may have.
pub(super) fn shown(location: &Location) -> String {
    match location {
        Location::OnNode {
            folder: Folder::Path(path),
            ..
        } => path.display().to_string(),
        Location::OnNode {
            folder: Folder::Copies(name),
            ..
        } => name.clone(),
        Location::Remote(address) => {
            match address.split_once("://").zip(address.rsplit_once('@')) {
                Some(((kind, _), (_, host))) => format!("{kind}://{host}"),
                None => address.clone(),
            }
        }
    }
}

/// Names the volumes that a repository does not protect.
pub(super) async fn warn_of_same_disk(
    session: &mut Session,
    repository: Repository,
) -> Result<(), CliError> {
    // Older agents don't know the job.
    let names: Vec<String> = crate::restoring::job(
        session,
        None,
        &shoal_api_types::jobs::DataJob::OnSameDisk { repository },
    )
    .await
    .unwrap_or_default();
    if names.is_empty() {
        return Ok(());
    }
    session.out.note(&crate::format::words::harmless(&format!(
        "warning: the repository is on the same disk as {}, so it does not count as protection. Use another disk or machine", names.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_passed_on_as_they_are_and_files_with_their_whole_paths() {
        let value = |name: &str, value: &str| Some(passed_on((name.into(), value.into()))?.1);
        let here = std::env::current_dir().unwrap();
        assert_eq!(value("RCLONE_CONFIG_NAS_PASS", "a,b").unwrap(), "a,b");
        assert_eq!(
            value("RESTIC_CACERT", "/a.pem,b.pem").unwrap(),
            format!("/a.pem,{}/b.pem", here.display())
        );
        assert_eq!(value("RESTIC_PASSWORD_COMMAND", "pass"), None);
    }
}
