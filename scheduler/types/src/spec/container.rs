//! The container of a task: Swarm's `ContainerSpec`.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    Mount,
    json::{nanoseconds, null_default},
    privileges::{DnsConfig, Privileges},
};

/// The command to run and its environment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainerSpec {
    /// Image reference. If it is empty or `scratch` (with any tag), the command runs as a process of the host.
    #[serde(deserialize_with = "null_default")]
    pub image: String,
    /// Labels of the container.
    #[serde(deserialize_with = "null_default")]
    pub labels: BTreeMap<String, String>,
    /// Replaces the image's entrypoint.
    #[serde(deserialize_with = "null_default")]
    pub command: Vec<String>,
    /// Arguments of the entrypoint.
    #[serde(deserialize_with = "null_default")]
    pub args: Vec<String>,
    /// Host name inside the container.
    #[serde(deserialize_with = "null_default")]
    pub hostname: String,
    /// `NAME=value` pairs.
    #[serde(deserialize_with = "null_default")]
    pub env: Vec<String>,
    /// Working directory.
    #[serde(deserialize_with = "null_default")]
    pub dir: String,
    /// `user`, `uid`, `user:group` or `uid:gid`.
    #[serde(deserialize_with = "null_default")]
    pub user: String,
    /// Additional groups.
    #[serde(deserialize_with = "null_default")]
    pub groups: Vec<String>,
    /// Allocate a terminal.
    #[serde(rename = "TTY", deserialize_with = "null_default")]
    pub tty: bool,
    /// Keep standard input open.
    #[serde(deserialize_with = "null_default")]
    pub open_stdin: bool,
    /// Mount the root file system read-only.
    #[serde(deserialize_with = "null_default")]
    pub read_only: bool,
    /// Run an init process as PID 1.
    pub init: Option<bool>,
    /// Volumes, bind mounts, tmpfs.
    #[serde(deserialize_with = "null_default")]
    pub mounts: Vec<Mount>,
    /// Signal that asks the process to stop. Empty: SIGTERM.
    #[serde(deserialize_with = "null_default")]
    pub stop_signal: String,
    /// Time between the stop signal and SIGKILL. `None`: 10 s.
    #[serde(with = "nanoseconds")]
    pub stop_grace_period: Option<Duration>,
    /// How to check that the task works.
    pub healthcheck: Option<Healthcheck>,
    /// Lines for /etc/hosts, `IP name`.
    #[serde(deserialize_with = "null_default")]
    pub hosts: Vec<String>,
    /// Secrets as files.
    #[serde(deserialize_with = "null_default")]
    pub secrets: Vec<SecretFile>,
    /// Configs as files.
    #[serde(deserialize_with = "null_default")]
    pub configs: Vec<ConfigFile>,
    /// Kernel parameters of the container.
    #[serde(deserialize_with = "null_default")]
    pub sysctls: BTreeMap<String, String>,
    /// Capabilities added.
    #[serde(deserialize_with = "null_default")]
    pub capability_add: Vec<String>,
    /// Capabilities removed.
    #[serde(deserialize_with = "null_default")]
    pub capability_drop: Vec<String>,
    /// Limits of setrlimit(2).
    #[serde(deserialize_with = "null_default")]
    pub ulimits: Vec<Ulimit>,
    /// Name servers and search domains.
    #[serde(rename = "DNSConfig", skip_serializing_if = "Option::is_none")]
    pub dns_config: Option<DnsConfig>,
    /// Restrictions beyond capabilities.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub privileges: Option<Privileges>,
    /// For Windows only. Ignored, with a warning.
    #[serde(
        skip_serializing_if = "String::is_empty",
        deserialize_with = "null_default"
    )]
    pub isolation: String,
    /// How early the kernel kills the container when memory runs out: -1000 (last) to 1000 (first).
    #[serde(skip_serializing_if = "is_zero", deserialize_with = "null_default")]
    pub oom_score_adj: i64,
}

const fn is_zero(number: &i64) -> bool {
    *number == 0
}

impl ContainerSpec {
    /// Swarm's default grace period between the stop signal and SIGKILL.
    pub const DEFAULT_STOP_GRACE: Duration = Duration::from_secs(10);

    /// Whether the command runs as a process of the host: no image, or `scratch`.
    #[must_use]
    pub fn is_process(&self) -> bool {
        let name = self.image.split(['@', ':']).next().unwrap_or_default();
        matches!(
            name,
            "" | "scratch" | "docker.io/library/scratch" | "library/scratch"
        )
    }

    /// The whole command line: the entrypoint and its arguments.
    #[must_use]
    pub fn command_line(&self) -> Vec<String> {
        self.command.iter().chain(&self.args).cloned().collect()
    }

    /// Time between the stop signal and SIGKILL.
    #[must_use]
    pub fn stop_grace(&self) -> Duration {
        self.stop_grace_period.unwrap_or(Self::DEFAULT_STOP_GRACE)
    }
}

/// A health check: Docker's `HealthConfig`. Fields that are zero or absent have Docker's defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Healthcheck {
    /// `[]`: the image's check. `["NONE"]`: no check. `["CMD", arg...]`: run directly. `["CMD-SHELL", line]`:
    /// run through a shell.
    #[serde(deserialize_with = "null_default")]
    pub test: Vec<String>,
    /// Time between two checks. `None`: 30 s.
    #[serde(with = "nanoseconds")]
    pub interval: Option<Duration>,
    /// Time after which a check counts as failed. `None`: 30 s.
    #[serde(with = "nanoseconds")]
    pub timeout: Option<Duration>,
    /// Failures in a row after which the task is unhealthy. 0 means the default of 3.
    #[serde(deserialize_with = "null_default")]
    pub retries: u32,
    /// Time after the start in which failures don't count. `None`: 0 s.
    #[serde(with = "nanoseconds")]
    pub start_period: Option<Duration>,
    /// Time between two checks during the start period. `None`: 5 s.
    #[serde(with = "nanoseconds")]
    pub start_interval: Option<Duration>,
}

impl Healthcheck {
    /// Whether the spec itself has a check. Even if not, the image may have one.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.test.first().is_some_and(|first| first != "NONE") && self.test.len() > 1
    }
}

/// The file in which a container finds a secret or config.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FileTarget {
    /// Name or path of the file.
    #[serde(deserialize_with = "null_default")]
    pub name: String,
    /// User id of the owner, as a decimal number.
    #[serde(rename = "UID", deserialize_with = "null_default")]
    pub uid: String,
    /// Group id, as a decimal number.
    #[serde(rename = "GID", deserialize_with = "null_default")]
    pub gid: String,
    /// File mode.
    #[serde(deserialize_with = "null_default")]
    pub mode: u32,
}

/// The common parts of a container's references to secrets and configs.
pub trait FileReference {
    /// Name of the secret or config.
    fn name(&self) -> &str;
    /// The file in the container.
    fn file(&self) -> Option<&FileTarget>;
}

/// A reference to a secret that the container gets as a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SecretFile {
    /// The file in the container.
    #[serde(rename = "File")]
    pub file: Option<FileTarget>,
    /// Id of the secret.
    #[serde(rename = "SecretID", deserialize_with = "null_default")]
    pub secret_id: String,
    /// Name of the secret.
    #[serde(rename = "SecretName", deserialize_with = "null_default")]
    pub secret_name: String,
}

/// A reference to a config that the container gets as a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigFile {
    /// The file in the container.
    #[serde(rename = "File")]
    pub file: Option<FileTarget>,
    /// Id of the config.
    #[serde(rename = "ConfigID", deserialize_with = "null_default")]
    pub config_id: String,
    /// Name of the config.
    #[serde(rename = "ConfigName", deserialize_with = "null_default")]
    pub config_name: String,
}

impl FileReference for SecretFile {
    fn name(&self) -> &str {
        &self.secret_name
    }
    fn file(&self) -> Option<&FileTarget> {
        self.file.as_ref()
    }
}

impl FileReference for ConfigFile {
    fn name(&self) -> &str {
        &self.config_name
    }
    fn file(&self) -> Option<&FileTarget> {
        self.file.as_ref()
    }
}

/// A limit of setrlimit(2).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Ulimit {
    /// Name, such as `nofile`.
    #[serde(deserialize_with = "null_default")]
    pub name: String,
    /// Soft limit.
    #[serde(deserialize_with = "null_default")]
    pub soft: i64,
    /// Hard limit.
    #[serde(deserialize_with = "null_default")]
    pub hard: i64,
}
