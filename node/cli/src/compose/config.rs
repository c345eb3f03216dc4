//! `shoal compose config`: prints the merged files. For those in a folder, it needs no agent.

use std::collections::BTreeSet;

use clap::Args;
use shoal_client::error::CliError;

use super::{Selection, reading::ProjectArgs};
use crate::session::Session;

#[derive(Args, Debug)]
pub(super) struct ConfigArgs {
    #[command(flatten)]
    part: Part,
    /// Write to this file, instead of the standard output
    #[arg(short, long, value_name = "FILE")]
    output: Option<std::path::PathBuf>,
    #[command(flatten)]
    only: Selection,
}

#[derive(Args, Debug)]
#[group(multiple = false)]
struct Part {
    /// Format of the output [default: yaml]
    #[arg(long, value_parser = ["yaml", "json"])]
    format: Option<String>,
    /// Only check the files
    #[arg(short, long)]
    quiet: bool,
    /// Print the names of the services
    #[arg(id = "names", long = "services")]
    services: bool,
    /// Print the names of the networks
    #[arg(long)]
    networks: bool,
    /// Print the variables that the files can use
    #[arg(long)]
    environment: bool,
    /// Print the names of the volumes
    #[arg(long)]
    volumes: bool,
    /// Print the names of the images
    #[arg(long)]
    images: bool,
    /// Print the names of the profiles
    #[arg(long)]
    profiles: bool,
}

pub(super) async fn run(
    session: &mut Session,
    project: &ProjectArgs,
    args: &ConfigArgs,
) -> Result<(), CliError> {
    let mut project = project.load(session, &args.only.services).await?;
    let selected = Vec::from_iter(
        project
            .selected(&args.only.services, true)
            .into_iter()
            .map(str::to_owned),
    );
    // Compose lists all services, even if some are named.
    if !args.part.services {
        project.loaded.keep_only(&selected);
    }
    let text = match args.part.environment {
        true => project
            .environment
            .variables
            .iter()
            .flat_map(|(name, value)| [name, "=", value, "\n"])
            .collect(),
        false => text_of(&project.loaded, &args.part),
    };
    match args.output.as_ref().filter(|_| !args.part.quiet) {
        Some(file) => std::fs::write(file, text)
            .map_err(|error| CliError::failed(format!("can't write {}: {error}", file.display()))),
        None => session.out.data(text),
    }
}

fn text_of(loaded: &shoal_compose::Loaded, args: &Part) -> String {
    let json = loaded.to_json();
    let section = |name: &str| json[name].as_object().into_iter().flatten();
    let names: BTreeSet<&str> = match args {
        Part { quiet: true, .. } => BTreeSet::new(),
        Part { networks: true, .. } => {
            let has_default = loaded
                .project
                .networks
                .iter()
                .any(|one| one.name == format!("{}_default", loaded.project.name));
            section("networks")
                .map(|(name, _)| name.as_str())
                .chain(has_default.then_some("default"))
                .collect()
        }
        Part { services: true, .. } => loaded.origins.keys().map(String::as_str).collect(),
        Part { volumes: true, .. } => section("volumes").map(|(name, _)| name.as_str()).collect(),
        Part { images: true, .. } => loaded
            .origins
            .values()
            .map(|one| one.image.as_str())
            .collect(),
        Part { profiles: true, .. } => {
            let active = section("services")
                .filter_map(|(_, service)| service["profiles"].as_array())
                .flatten()
                .filter_map(|name| name.as_str());
            active
                .chain(loaded.inactive.values().flatten().map(String::as_str))
                .collect()
        }
        _ if args.format.as_deref() == Some("json") => return format!("{json:#}\n"),
        _ => return loaded.to_yaml(),
    };
    names.into_iter().flat_map(|name| [name, "\n"]).collect()
}
