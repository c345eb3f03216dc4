//! The options of `shoal agent`.

use std::{
    ffi::OsStr,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use clap::{Arg, Args, Command, ValueEnum, builder::TypedValueParser, error::ErrorKind};
use shoal_host::addresses::Advertise;
use shoal_scheduler::{
    generic::{self, Stocks},
    order::WriteConcern,
    spec::Availability,
};

use super::{
    socket_address::{DEFAULT_SOCKET, SocketAddress},
    token_text,
    values::{Concern, key_value},
};
use crate::{page_args::PageArgs, recipient::Recipient};

/// Options of the agent. Each can also be set by an environment variable.
#[derive(Args, Clone, Debug)]
pub struct AgentArgs {
    /// Join the cluster that created this token; '-' reads the token from stdin; ignored if this node is already a
    /// member
    #[arg(long, value_name = "TOKEN", env = "SHOAL_JOIN", hide_env_values = true)]
    pub join: Option<String>,
    /// File with the token of the cluster to join; '-' is stdin
    #[arg(
        long,
        value_name = "FILE",
        env = "SHOAL_JOIN_FILE",
        conflicts_with = "join"
    )]
    pub join_file: Option<PathBuf>,
    /// Folder for the node's key and state
    #[arg(
        long,
        value_name = "DIR",
        env = "SHOAL_DATA_DIR",
        default_value = "/var/lib/shoal"
    )]
    pub data_dir: PathBuf,
    /// UDP address on which the node listens for other nodes; the default is all IPv4 and IPv6 addresses of this
    /// machine
    #[arg(
        long,
        value_name = "ADDR:PORT",
        env = "SHOAL_LISTEN",
        default_value = "[::]:7900"
    )]
    pub listen: SocketAddr,
    /// Address or network interface at which other nodes reach this one [default: detected, and kept up to date]
    #[arg(long, value_name = "ADDR|INTERFACE[:PORT]", env = "SHOAL_ADVERTISE")]
    pub advertise: Option<Advertise>,
    /// Socket of the API
    #[arg(long, value_name = "unix:PATH", env = "SHOAL_API", default_value = DEFAULT_SOCKET)]
    pub api: SocketAddress,
    /// Also serve the API by TLS at this address, to people with a client certificate; Docker's usual port is 2376
    #[arg(long, value_name = "ADDR:PORT", env = "SHOAL_API_TLS")]
    pub api_tls: Option<SocketAddr>,
    /// Maximum number of connections through published ports and websites; one service may have half [default: by the machine's memory]
    #[arg(long, value_name = "N", env = "SHOAL_MAX_CONNECTIONS", value_parser = clap::value_parser!(u32).range(16..=500_000))]
    pub max_connections: Option<u32>,
    /// Carry the traffic between containers through the proxy, for a machine whose firewall forbids forwarding
    #[arg(long, env = "SHOAL_NO_TUNNEL", value_parser = clap::builder::BoolishValueParser::new())]
    pub no_tunnel: bool,
    /// How tasks run: as containers or as processes
    #[arg(long, value_enum, env = "SHOAL_RUNTIME", default_value_t = RuntimeChoice::Auto)]
    pub runtime: RuntimeChoice,
    /// Socket of the container engine [default: /var/run/docker.sock, if it exists]
    #[arg(long, value_name = "unix:PATH", env = "SHOAL_DOCKER_HOST")]
    pub docker_host: Option<SocketAddress>,
    /// Name of the node [default: the host's name]
    #[arg(long, value_name = "NAME", env = "SHOAL_NAME")]
    pub name: Option<String>,
    /// Label of the node; may be repeated
    #[arg(
        long,
        value_name = "KEY=VALUE",
        env = "SHOAL_LABEL",
        value_delimiter = ',',
        value_parser = key_value
    )]
    pub label: Vec<(String, String)>,
    /// Zone of this node, such as shop-7: the machines behind one uplink. Ignored if the node has a zone
    #[arg(long, env = "SHOAL_ZONE", value_parser = shoal_scheduler::spec::zone::parse)]
    pub zone: Option<String>,
    /// Generic resource of the machine, such as GPU=2 or GPU=uuid1; may be repeated
    #[arg(
        long,
        value_name = "KIND=COUNT|NAME",
        env = "SHOAL_NODE_GENERIC_RESOURCE",
        value_delimiter = ','
    )]
    pub node_generic_resource: Vec<String>,
    /// How long an image that Shoal has fetched stays after the last service has stopped using it
    #[arg(long, value_name = "DURATION", env = "SHOAL_KEEP_IMAGES", default_value = "168h", value_parser = super::values::span)]
    pub keep_images: std::time::Duration,
    /// How soon a silent node counts as dead
    #[arg(long, value_enum, env = "SHOAL_PROFILE", default_value_t = ProfileChoice::Lan)]
    pub profile: ProfileChoice,
    /// How many nodes must store a write before it is acknowledged
    #[arg(long, value_enum, env = "SHOAL_WRITE_CONCERN", default_value_t = Concern::One)]
    pub write_concern: Concern,
    /// Options for the page.
    #[command(flatten)]
    pub page: PageArgs,
    /// Serve Prometheus' metrics at this address, without a password
    #[arg(long, value_name = "ADDR:PORT", env = "SHOAL_METRICS_ADDR")]
    pub metrics_addr: Option<SocketAddr>,
    /// Send a message to this address when something dies: ntfy, Gotify, Telegram, Slack, Discord, a mail server or any webhook; may be repeated. Other users of the machine can see arguments, so prefer the variable
    #[arg(
        long,
        value_name = "URL",
        env = "SHOAL_NOTIFY",
        hide_env_values = true,
        value_delimiter = ' ',
 value_parser = SecretAddress
    )]
    pub notify: Vec<Recipient>,
    /// The node's availability when it joins a cluster. The agent has no option for it: the value comes from
    /// `shoal join --availability`.
    #[arg(skip)]
    pub availability: Availability,
}

/// Parses the address of `--notify`. Unlike clap's own errors, its error does not repeat the value.
#[derive(Clone)]
struct SecretAddress;

impl TypedValueParser for SecretAddress {
    type Value = Recipient;

    fn parse_ref(
        &self,
        _: &Command,
        _: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Recipient, clap::Error> {
        let parsed = value.to_string_lossy().parse();
        parsed.map_err(|why| {
            clap::Error::raw(
                ErrorKind::ValueValidation,
                format!("--notify or SHOAL_NOTIFY: {why}\n"),
            )
        })
    }
}

impl AgentArgs {
    /// The join token, from the options, a file or stdin. Call this function only once: stdin and pipes can't be read
    /// again.
    ///
    /// # Errors
    /// If the file or stdin can't be read, or its first line is empty. The error names the file.
    pub fn token_text(&self) -> Result<Option<String>, String> {
        match (&self.join, &self.join_file) {
            (Some(text), _) if text == token_text::STDIN => {
                token_text::read(Path::new(text)).map(Some)
            }
            (Some(text), _) => Ok(Some(text.clone())),
            (None, Some(file)) => token_text::read(file).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// The generic resources of the machine, as its administrator stated them.
    ///
    /// # Errors
    /// If an option can't be parsed. The error names the value.
    pub fn generic_resources(&self) -> Result<Stocks, String> {
        let texts = self.node_generic_resource.iter().map(String::as_str);
        generic::stocks(texts).map_err(|error| format!("--node-generic-resource: {error}"))
    }

    /// The write concern as the scheduler's type.
    #[must_use]
    pub fn concern(&self) -> WriteConcern {
        self.write_concern.into()
    }
}

/// How the agent runs tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RuntimeChoice {
    /// Services with an image run as containers, and all others as processes; 'scratch' counts as no image
    Auto,
    /// Containers only
    Docker,
    /// Processes only
    Process,
}

/// Timings of failure detection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ProfileChoice {
    /// For wired networks: a dead node is detected within seconds
    Lan,
    /// For lossy or slow links: a dead node is detected after about 15 seconds
    Edge,
}
