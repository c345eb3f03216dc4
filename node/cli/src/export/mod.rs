//! `shoal export`: writes the services of the cluster to Compose files, one for each stack.

mod keys;
mod service;
#[cfg(test)]
mod tests;
mod yaml;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use clap::Args;
use serde_json::Value;
use shoal_api_types::objects;
use shoal_client::error::CliError;

use self::service::StackFile;
use super::{session::Session, stack::STACK_LABEL};

/// The name of the file for services that belong to no stack.
const NO_STACK: &str = "services";

/// Options of `export`.
#[derive(Args, Debug)]
pub(crate) struct ExportArgs {
    /// Names of stacks [default: all stacks, and the services without one]
    #[arg(value_name = "STACK")]
    stacks: Vec<String>,
    /// Folder for the files; existing files are not replaced
    #[arg(short, long, value_name = "FOLDER", default_value = ".")]
    output: PathBuf,
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: ExportArgs) -> Result<(), CliError> {
    let services: Vec<Value> = session.client.get("/services?as-written=true").await?;
    let networks: Vec<Value> = session.client.get("/networks").await?;
    let configs: Vec<objects::File> = session.client.get("/configs").await?;
    let mut stacks: BTreeMap<&str, StackFile> = BTreeMap::new();
    for spec in services.iter().map(|service| &service["Spec"]) {
        let stack = spec["Labels"][STACK_LABEL].as_str().unwrap_or(NO_STACK);
        if args.stacks.is_empty() || args.stacks.iter().any(|wanted| wanted == stack) {
            stacks
                .entry(stack)
                .or_insert_with(|| StackFile::new(stack, &networks, &configs))
                .add(spec);
        }
    }
    if let Some(missing) = args
        .stacks
        .iter()
        .find(|wanted| !stacks.contains_key(wanted.as_str()))
    {
        return Err(CliError::failed(format!(
            "nothing found in stack: {missing}"
        )));
    }
    let mut files = Vec::new();
    for (stack, file) in &stacks {
        // A label can have any value.
        if stack.contains('/') {
            return Err(CliError::failed(format!(
                "the name of stack {stack:?} can't be that of a file"
            )));
        }
        files.push((
            args.output.join(format!("{stack}.yml")),
            yaml::text(&file.top).into_bytes(),
        ));
        files.extend(file.configs.iter().map(|(path, data)| {
            (
                args.output.join(path),
                BASE64.decode(data).unwrap_or_default(),
            )
        }));
    }
    if let Some((path, _)) = files.iter().find(|(path, _)| path.exists()) {
        return Err(CliError::failed(format!(
            "{} exists: remove it, or choose another folder with --output",
            path.display()
        )));
    }
    for (path, content) in files {
        create(&path, &content).map_err(|error| {
            CliError::failed(format!("can't write {}: {error}", path.display()))
        })?;
        session.out.line(&path.display().to_string())?;
    }
    for (stack, file) in &stacks {
        let secrets = file
            .top
            .get("secrets")
            .map(|_| "its secrets are declared as external, because their values can't be read. In another cluster, or after the stack was removed, create them with the names in the file");
        let loose = (*stack == NO_STACK)
            .then_some("its services belong to no stack, so a deployment gives them new names");
        for note in file
            .left_out
            .iter()
            .map(String::as_str)
            .chain(secrets)
            .chain(loose)
        {
            session.out.note(&format!("{stack}.yml: {note}"))?;
        }
    }
    match stacks.is_empty() {
        true => session.out.note("The cluster has no services."),
        false => Ok(()),
    }
}

fn create(path: &Path, content: &[u8]) -> std::io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    // Environment variables and configs often have passwords.
    File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?
        .write_all(content)
}
