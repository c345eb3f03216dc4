//! `shoal service create`: creates a service from options.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use shoal_client::{error::CliError, query::Target};
use shoal_options::{
    socket_address::HOSTS_ARGUMENT,
    values::{WriteArgs, key_value},
};

use super::{
    edit::{change_map, change_texts, set},
    env_file,
    flags::SpecFlags,
    follow::{self, FollowArgs},
    lists::{ListFlags, generic_resource, hosts_line, preference},
    mounts,
    ports::{self, PortList},
};
use crate::{pinning, registry::RegistryArgs, session::Session};

/// Options of `service create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    /// Image to run; 'scratch' runs the command as a process of the host
    image: String,
    /// Command and arguments
    #[arg(
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "COMMAND"
    )]
    command: Vec<String>,
    /// Name of the service [default: a random one]
    #[arg(long)]
    name: Option<String>,
    /// Kind of service: as many tasks as --replicas says, or one task on each node; the tasks of a job run until they
    /// are complete
    #[arg(long, default_value = "replicated",
          value_parser = ["replicated", "global", "replicated-job", "global-job"])]
    mode: String,
    /// Environment variable; without a value, it gets the value that it has in this shell
    #[arg(short, long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// File with an environment variable on each line
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Label of the containers
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    container_label: Vec<(String, String)>,
    /// Label of the service
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = key_value)]
    label: Vec<(String, String)>,
    /// Condition for nodes that may run tasks, such as node.labels.disk==ssd
    #[arg(long, value_name = "CONSTRAINT")]
    constraint: Vec<String>,
    /// How to spread the tasks, such as spread=node.labels.rack
    #[arg(long, value_name = "PREFERENCE", value_parser = preference)]
    placement_pref: Vec<Value>,
    /// Generic resources that a node must have for each task, such as GPU=2
    #[arg(long, value_name = "KIND=N", value_delimiter = ',', value_parser = generic_resource)]
    generic_resource: Vec<Value>,
    /// Publish a port: 8080:80, or mode=host,target=80,published=8080
    #[arg(short, long, value_name = "PORT", value_parser = ports::parse)]
    publish: Vec<PortList>,
    /// Mount a volume, a folder or a tmpfs: type=volume,source=data,target=/data
    #[arg(long, value_name = "MOUNT", value_parser = mounts::parse)]
    mount: Vec<Value>,
    /// Network to attach to
    #[arg(long, value_name = "NETWORK")]
    network: Vec<String>,
    /// Secret that tasks get as a file
    #[arg(long, value_name = "SECRET")]
    secret: Vec<String>,
    /// Config that tasks get as a file
    #[arg(long, value_name = "CONFIG")]
    config: Vec<String>,
    /// Further group of the user
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Parameter of the kernel
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    sysctl: Vec<(String, String)>,
    /// Line for /etc/hosts; unix:PATH names the socket of the agent, as for other commands [env: SHOAL_HOST]
    #[arg(long = "host", id = HOSTS_ARGUMENT, value_name = "NAME:IP")]
    hosts: Vec<String>,
    /// Capability to add
    #[arg(long, value_name = "CAPABILITY")]
    cap_add: Vec<String>,
    /// Capability to drop
    #[arg(long, value_name = "CAPABILITY")]
    cap_drop: Vec<String>,
    /// Don't add the digest to the image: each machine then runs the version that it has
    #[arg(long)]
    no_resolve_image: bool,
    #[command(flatten)]
    flags: SpecFlags,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    follow: FollowArgs,
    #[command(flatten)]
    write: WriteArgs,
}

/// Runs the command.
pub(super) async fn run(session: &mut Session, args: CreateArgs) -> Result<(), CliError> {
    let mut spec = spec(&args)?;
    let files = args.env_file.iter().map(|path| env_file::read(path));
    let variables: Vec<_> = files.chain([Ok(args.env)]).collect::<Result<_, _>>()?;
    let hosts = args.hosts.iter().filter(|text| !text.starts_with("unix:"));
    let lists = ListFlags {
        env_add: variables.concat(),
        host_add: hosts
            .map(|text| hosts_line(text))
            .collect::<Result<_, _>>()
            .map_err(CliError::Usage)?,
        container_label_add: args.container_label,
        placement_pref_add: args.placement_pref,
        group_add: args.group,
        label_add: args.label,
        constraint_add: args.constraint,
        generic_resource_add: args.generic_resource,
        publish_add: args.publish,
        mount_add: args.mount,
        network_add: args.network,
        secret_add: args.secret,
        config_add: args.config,
        ..ListFlags::default()
    };
    lists.apply(session, &mut spec).await?;
    let target = Target::new("/services/create").concern(args.write);
    let credentials = args.registry.header(session, &spec)?;
    if !args.no_resolve_image {
        pinning::pin(session, vec![(&mut spec, credentials.clone())]).await?;
    }
    let answer = session
        .client
        .post_with(&target, &spec, credentials)
        .await?;
    session.warn(&answer)?;
    session.out.line(&answer.id()?)?;
    follow::run(session, &args.follow, &[answer.read()?], false).await
}

fn spec(args: &CreateArgs) -> Result<Value, CliError> {
    let mode = match args.mode.as_str() {
        "global" => json!({"Global": {}}),
        "replicated-job" => json!({"ReplicatedJob": {}}),
        "global-job" => json!({"GlobalJob": {}}),
        _ => json!({"Replicated": {}}),
    };
    let mut spec = json!({
        "Name": args.name.as_deref().unwrap_or_default(),
        "Labels": {},
        "TaskTemplate": {
            "ContainerSpec": {"Image": args.image},
            "Resources": {"Limits": {}, "Reservations": {}},
            "Placement": {},
            "ForceUpdate": 0,
        },
        "Mode": mode,
        "EndpointSpec": {"Mode": "vip"},
    });
    args.flags.apply(&mut spec)?;
    let container = |field: &'static str| ["TaskTemplate", "ContainerSpec", field];
    if !args.command.is_empty() {
        set(&mut spec, &container("Args"), args.command.clone().into());
    }
    change_map(&mut spec, &container("Sysctls"), &args.sysctl, &[]);
    change_texts(&mut spec, &container("CapabilityAdd"), &args.cap_add, &[]);
    change_texts(&mut spec, &container("CapabilityDrop"), &args.cap_drop, &[]);
    Ok(spec)
}
