//! The options with a single value that `service create` and `service update` share.

use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};
use shoal_api_types::objects::spec;
use shoal_client::error::CliError;
use shoal_options::{
    size,
    values::{nanoseconds, span},
};
use shoal_scheduler::spec::Mode;

use super::{
    container_flags::ContainerFlags,
    edit::{merge, set_some},
    rollout_flags::{RollbackFlags, UpdateFlags},
};

/// Options with a single value.
#[derive(Args, Debug, Default)]
pub(super) struct SpecFlags {
    #[command(flatten)]
    container: ContainerFlags,
    /// Number of tasks
    #[arg(long, value_name = "N")]
    replicas: Option<u64>,
    /// Maximum number of tasks of a job that run at the same time
    #[arg(long, value_name = "N")]
    max_concurrent: Option<u64>,
    /// Maximum number of processors that a task can use
    #[arg(long, value_name = "CPUS", value_parser = size::parse_cpus)]
    limit_cpu: Option<u64>,
    /// Maximum memory that a task can use
    #[arg(long, value_name = "BYTES", value_parser = size::parse)]
    limit_memory: Option<u64>,
    /// Maximum number of processes of a task
    #[arg(long, value_name = "N")]
    limit_pids: Option<u64>,
    /// Processors that a node must have free for each task
    #[arg(long, value_name = "CPUS", value_parser = size::parse_cpus)]
    reserve_cpu: Option<u64>,
    /// Memory that a node must have free for each task
    #[arg(long, value_name = "BYTES", value_parser = size::parse)]
    reserve_memory: Option<u64>,
    /// When a task is restarted
    #[arg(long, value_parser = ["none", "on-failure", "any"])]
    restart_condition: Option<String>,
    /// Delay before a restart
    #[arg(long, value_name = "DURATION", value_parser = span)]
    restart_delay: Option<Duration>,
    /// Maximum number of restarts; 0 for no limit
    #[arg(long, value_name = "N")]
    restart_max_attempts: Option<u64>,
    /// Time in which restarts are counted
    #[arg(long, value_name = "DURATION", value_parser = span)]
    restart_window: Option<Duration>,
    /// Maximum number of tasks on one node; 0 for no limit
    #[arg(long, value_name = "N")]
    replicas_max_per_node: Option<u64>,
    /// Whether the name of the service stands for one virtual address, or for those of its tasks
    #[arg(long, value_parser = ["vip", "dnsrr"])]
    endpoint_mode: Option<String>,
    #[command(flatten)]
    update: UpdateFlags,
    #[command(flatten)]
    rollback: RollbackFlags,
}

impl SpecFlags {
    /// Writes the given options to a spec.
    pub(super) fn apply(&self, spec: &mut Value) -> Result<(), CliError> {
        self.apply_mode(spec)?;
        self.container.apply(spec)?;
        self.update.apply(spec, "UpdateConfig");
        self.rollback.apply(spec, "RollbackConfig");
        set_some(spec, &["EndpointSpec", "Mode"], self.endpoint_mode.clone());
        set_some(
            spec,
            &["TaskTemplate", "Placement", "MaxReplicas"],
            self.replicas_max_per_node,
        );
        let limits = json!({ "NanoCPUs": self.limit_cpu, "MemoryBytes": self.limit_memory, "Pids": self.limit_pids });
        let reservations =
            json!({ "NanoCPUs": self.reserve_cpu, "MemoryBytes": self.reserve_memory });
        let restart = json!({
            "Condition": self.restart_condition,
            "Delay": self.restart_delay.map(nanoseconds),
            "MaxAttempts": self.restart_max_attempts,
            "Window": self.restart_window.map(nanoseconds),
        });
        let restart_defaults =
            json!({ "Condition": "any", "Delay": 5_000_000_000_u64, "MaxAttempts": 0 });
        let none = json!({});
        for (path, given, defaults) in [
            ("TaskTemplate/Resources/Limits", limits, &none),
            ("TaskTemplate/Resources/Reservations", reservations, &none),
            ("TaskTemplate/RestartPolicy", restart, &restart_defaults),
        ] {
            merge(spec, path, &given, defaults);
        }
        Ok(())
    }

    fn apply_mode(&self, spec: &mut Value) -> Result<(), CliError> {
        let mode: Mode = spec::read(&spec["Mode"]);
        if mode.replicated_job.is_some() {
            let path = |field| ["Mode", "ReplicatedJob", field];
            let concurrent = self.max_concurrent.or(self.replicas);
            set_some(spec, &path("TotalCompletions"), self.replicas);
            set_some(spec, &path("MaxConcurrent"), concurrent);
            return Ok(());
        }
        if self.max_concurrent.is_some() {
            return Err(CliError::usage(
                "--max-concurrent is only for services with --mode replicated-job",
            ));
        }
        let is_global = mode.global.is_some() || mode.global_job.is_some();
        if is_global && self.replicas.is_some() {
            return Err(CliError::usage(
                "replicas can only be used with replicated or replicated-job mode",
            ));
        }
        set_some(spec, &["Mode", "Replicated", "Replicas"], self.replicas);
        Ok(())
    }
}
