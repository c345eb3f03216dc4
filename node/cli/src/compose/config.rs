//! `shoal compose config`: prints the merged files. It needs no agent.

use std::collections::BTreeSet;

use clap::Args;
use shoal_client::error::CliError;

use super::project::ProjectArgs;
use crate::session::Session;

#[derive(Args, Debug)]
#[group(multiple = false)]
pub(super) struct ConfigArgs {
    /// Format of the output [default: yaml]
    #[arg(long, value_parser = ["yaml", "json"])]
    format: Option<String>,
    /// Only check the files
    #[arg(short, long)]
    quiet: bool,
    /// Print the names of the services
    #[arg(long)]
    services: bool,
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

pub(super) fn run(
    session: &mut Session,
    project: &ProjectArgs,
    args: &ConfigArgs,
) -> Result<(), CliError> {
    let loaded = project.load(session, &[])?.loaded;
    let json = loaded.to_json();
    let section = |name: &str| json[name].as_object().into_iter().flatten();
    let names: BTreeSet<&str> = match args {
        ConfigArgs { quiet: true, .. } => return Ok(()),
        ConfigArgs { services: true, .. } => loaded.origins.keys().map(String::as_str).collect(),
        ConfigArgs { volumes: true, .. } => {
            section("volumes").map(|(name, _)| name.as_str()).collect()
        }
        ConfigArgs { images: true, .. } => loaded
            .origins
            .values()
            .map(|one| one.image.as_str())
            .collect(),
        ConfigArgs { profiles: true, .. } => {
            let active = section("services")
                .filter_map(|(_, service)| service["profiles"].as_array())
                .flatten()
                .filter_map(|name| name.as_str());
            active
                .chain(loaded.inactive.values().flatten().map(String::as_str))
                .collect()
        }
        _ if args.format.as_deref() == Some("json") => {
            return session.out.line(&format!("{json:#}"));
        }
        _ => return session.out.data(loaded.to_yaml()),
    };
    names.iter().try_for_each(|name| session.out.line(name))
}
