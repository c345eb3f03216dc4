//! The keys of one service.

use super::{
    Field, Kind, Merge, Schema, build::BUILD, deploy::DEPLOY, file_reference::FILE_REFERENCE, full,
    ignored, refused,
};
use crate::short::Short;

/// The map of a service.
pub(crate) static SERVICE: Schema = Schema {
    fields: FIELDS,
    required: &[],
    merge: Merge::Keys,
};

static FIELDS: &[Field] = &[
    full("annotations", Kind::Labels),
    full("attach", Kind::Bool),
    full("blkio_config", Kind::Object(&BLOCK_IO)),
    full("build", Kind::TextOr("context", &BUILD)),
    full("cap_add", Kind::Texts),
    full("cap_drop", Kind::Texts),
    full("cgroup", Kind::Choice(&["host", "private"])),
    full("cgroupns_mode", Kind::Choice(&["host", "private"])),
    full("cgroup_parent", Kind::Text),
    full("command", Kind::Command),
    full("configs", Kind::Objects(&FILE_REFERENCE, Short::Source)),
    full("container_name", Kind::Text),
    refused("cpu_count", "not supported: it is for Windows"),
    refused("cpu_percent", "not supported: it is for Windows"),
    full("cpu_period", Kind::Integer(0, i64::MAX)),
    full("cpu_quota", Kind::Integer(-1, i64::MAX)),
    full("cpu_rt_period", Kind::Integer(0, i64::MAX)),
    full("cpu_rt_runtime", Kind::Integer(0, i64::MAX)),
    full("cpu_shares", Kind::Integer(0, i64::MAX)),
    full("cpus", Kind::Cpus),
    full("cpuset", Kind::Text),
    refused("credential_spec", "not supported: it is for Windows"),
    full("depends_on", Kind::NamesOr(&Kind::Object(&DEPENDENCY))),
    full("deploy", Kind::Object(&DEPLOY)),
    full("develop", Kind::Anything),
    full("device_cgroup_rules", Kind::Texts),
    full("devices", Kind::Devices),
    full("dns", Kind::Texts),
    full("dns_opt", Kind::Texts),
    full("dns_search", Kind::Texts),
    full("domainname", Kind::Text),
    full("entrypoint", Kind::Command),
    full("environment", Kind::Variables),
    full("env_file", Kind::Objects(&ENV_FILE, Short::EnvFile)),
    full("expose", Kind::Texts),
    full("extends", Kind::TextOr("service", &EXTENDS)),
    ignored(
        "external_links",
        "ignored: put both services on one network, and give the other one an alias there",
    ),
    full("extra_hosts", Kind::Hosts),
    full("gpus", Kind::Anything),
    full("group_add", Kind::Texts),
    full("hostname", Kind::Text),
    full("healthcheck", Kind::Object(&HEALTHCHECK)),
    full("image", Kind::Text),
    full("init", Kind::Bool),
    full("ipc", Kind::Text),
    full("isolation", Kind::Text),
    full("label_file", Kind::Objects(&ENV_FILE, Short::EnvFile)),
    full("labels", Kind::Labels),
    full("links", Kind::Texts),
    full("logging", Kind::Object(&LOGGING)),
    full("mac_address", Kind::Text),
    full("mem_limit", Kind::Size),
    full("mem_reservation", Kind::Size),
    full("mem_swappiness", Kind::Integer(0, 100)),
    full("memswap_limit", Kind::SizeOrUnlimited),
    refused("models", "not supported"),
    full("network_mode", Kind::Text),
    full("networks", Kind::NamesOr(&Kind::Object(&ATTACHMENT))),
    full("oom_kill_disable", Kind::Bool),
    full("oom_score_adj", Kind::Integer(-1_000, 1_000)),
    full("pid", Kind::Text),
    full("pids_limit", Kind::Integer(-1, i64::MAX)),
    full("platform", Kind::Text),
    full("ports", Kind::Objects(&PORT, Short::Port)),
    full("post_start", Kind::Objects(&HOOK, Short::None)),
    full("pre_stop", Kind::Objects(&HOOK, Short::None)),
    refused(
        "pre_start",
        "not supported: use a service, and depends_on with service_completed_successfully",
    ),
    ignored("pull_refresh_after", "ignored: use shoal compose pull"),
    full("privileged", Kind::Bool),
    full("profiles", Kind::Texts),
    refused("provider", "not supported"),
    full("pull_policy", Kind::Text),
    full("read_only", Kind::Bool),
    full("restart", Kind::Text),
    full("runtime", Kind::Text),
    full("scale", Kind::Integer(0, i64::MAX)),
    full("secrets", Kind::Objects(&FILE_REFERENCE, Short::Source)),
    full("security_opt", Kind::Texts),
    full("shm_size", Kind::Size),
    full("stdin_open", Kind::Bool),
    full("stop_grace_period", Kind::Duration),
    full("stop_signal", Kind::Text),
    full("storage_opt", Kind::Labels),
    full("sysctls", Kind::Labels),
    full("tmpfs", Kind::Texts),
    full("tty", Kind::Bool),
    full("ulimits", Kind::Named(&Kind::Limit)),
    refused(
        "use_api_socket",
        "not supported: it would give your credentials for registries to the cluster; mount /var/run/docker.sock",
    ),
    full("user", Kind::Text),
    full("userns_mode", Kind::Text),
    full("uts", Kind::Text),
    full("volume_driver", Kind::Text),
    full("volumes", Kind::Objects(&VOLUME, Short::Volume)),
    full("volumes_from", Kind::Texts),
    full("working_dir", Kind::Text),
    full("x-shoal", Kind::Object(&SHOAL)),
];

static SHOAL: Schema = Schema {
    fields: &[
        full("priority", Kind::Integer(i32::MIN as i64, i32::MAX as i64)),
        full("data", Kind::Choice(&["home", "move"])),
        full("proxy-protocol", Kind::Choice(&["v1", "v2"])),
        full("host", Kind::Texts),
        full("port", Kind::Integer(1, 65_535)),
        full("certificate", Kind::Text),
        full("acme", Kind::Text),
        full("dns", Kind::Text),
        full("allow", Kind::Texts),
        full("scheme", Kind::Choice(&["http", "https"])),
        full("stop_after", Kind::Duration),
        full("replace_after", Kind::Duration),
        full("singleton", Kind::Bool),
        full("per", Kind::Choice(&["cluster", "zone"])),
        full("first_zones", Kind::Texts),
        full("zones_at_once", Kind::Integer(0, i32::MAX as i64)),
        full("socket", Kind::Choice(&["cluster", "engine"])),
        full("schedule", Kind::Text),
        full("time_zone", Kind::Text),
        full("overlap", Kind::Choice(&["allow", "forbid", "replace"])),
        full("deadline", Kind::Duration),
        full("everywhere", Kind::Texts),
        full("keep", Kind::Texts),
        full("exclude", Kind::Texts),
        refused(
            "consistency",
            "not supported: for a service that must not run on two sides of a partition, use singleton",
        ),
    ],
    required: &[],
    merge: Merge::Keys,
};

static DEPENDENCY: Schema = Schema {
    fields: &[
        full(
            "condition",
            Kind::Choice(&[
                "service_started",
                "service_healthy",
                "service_completed_successfully",
            ]),
        ),
        full("required", Kind::Bool),
        full("restart", Kind::Bool),
    ],
    required: &[],
    merge: Merge::Keys,
};

static HEALTHCHECK: Schema = Schema {
    fields: &[
        full("test", Kind::HealthTest),
        full("timeout", Kind::Duration),
        full("interval", Kind::Duration),
        full("retries", Kind::Integer(0, i32::MAX as i64)),
        full("start_period", Kind::Duration),
        full("start_interval", Kind::Duration),
        full("disable", Kind::Bool),
    ],
    required: &[],
    merge: Merge::Keys,
};

static LOGGING: Schema = Schema {
    fields: &[full("driver", Kind::Text), full("options", Kind::Labels)],
    required: &[],
    merge: Merge::KeysIfSame("driver"),
};

static ATTACHMENT: Schema = Schema {
    fields: &[
        full("aliases", Kind::Texts),
        super::Field {
            kind: Kind::Labels,
            ..ignored(
                "driver_opts",
                "ignored: the networks of a cluster take no options for a service",
            )
        },
        full("ipv4_address", Kind::Text),
        full("ipv6_address", Kind::Text),
        refused("link_local_ips", "not supported"),
        full("mac_address", Kind::Text),
        ignored("priority", "ignored: all networks have the same priority"),
        ignored(
            "gw_priority",
            "ignored: all networks have the same priority",
        ),
        refused("interface_name", "not supported"),
    ],
    required: &[],
    merge: Merge::Replace,
};

static PORT: Schema = Schema {
    fields: &[
        full("name", Kind::Text),
        full("mode", Kind::Choice(&["ingress", "host"])),
        full("target", Kind::Integer(1, 65_535)),
        full("published", Kind::Integer(0, 65_535)),
        full("protocol", Kind::Choice(&["tcp", "udp", "sctp"])),
        full("host_ip", Kind::Text),
        full("app_protocol", Kind::Text),
    ],
    required: &["target"],
    merge: Merge::Replace,
};

static VOLUME: Schema = Schema {
    fields: &[
        full("type", Kind::Choice(&["volume", "bind", "tmpfs"])),
        full("source", Kind::Text),
        full("target", Kind::Text),
        full("read_only", Kind::Bool),
        ignored("consistency", "ignored: it is for Docker Desktop"),
        full("bind", Kind::Object(&BIND)),
        full("volume", Kind::Object(&VOLUME_OPTIONS)),
        full("tmpfs", Kind::Object(&TMPFS)),
    ],
    required: &["target"],
    merge: Merge::Replace,
};

static BIND: Schema = Schema {
    fields: &[
        full(
            "propagation",
            Kind::Choice(&[
                "private", "rprivate", "shared", "rshared", "slave", "rslave",
            ]),
        ),
        full("create_host_path", Kind::Bool),
        full("selinux", Kind::Choice(&["z", "Z"])),
        full(
            "recursive",
            Kind::Choice(&["enabled", "disabled", "writable", "readonly"]),
        ),
    ],
    required: &[],
    merge: Merge::Keys,
};

static VOLUME_OPTIONS: Schema = Schema {
    fields: &[full("nocopy", Kind::Bool), full("subpath", Kind::Text)],
    required: &[],
    merge: Merge::Keys,
};

static TMPFS: Schema = Schema {
    fields: &[
        full("size", Kind::Bytes),
        full("mode", Kind::Integer(0, 0o7777)),
    ],
    required: &[],
    merge: Merge::Keys,
};

static ENV_FILE: Schema = Schema {
    fields: &[
        full("path", Kind::Text),
        full("required", Kind::Bool),
        full("format", Kind::Choice(&["raw"])),
    ],
    required: &["path"],
    merge: Merge::Replace,
};

static EXTENDS: Schema = Schema {
    fields: &[full("service", Kind::Text), full("file", Kind::Text)],
    required: &["service"],
    merge: Merge::Keys,
};

static HOOK: Schema = Schema {
    fields: &[
        full("command", Kind::Command),
        full("user", Kind::Text),
        full("privileged", Kind::Bool),
        full("working_dir", Kind::Text),
        full("environment", Kind::Variables),
    ],
    required: &["command"],
    merge: Merge::Keys,
};

static BLOCK_IO: Schema = Schema {
    fields: &[
        full("weight", Kind::Integer(0, 1_000)),
        full("weight_device", Kind::Objects(&DEVICE_WEIGHT, Short::None)),
        full("device_read_bps", Kind::Objects(&DEVICE_RATE, Short::None)),
        full("device_read_iops", Kind::Objects(&DEVICE_RATE, Short::None)),
        full("device_write_bps", Kind::Objects(&DEVICE_RATE, Short::None)),
        full(
            "device_write_iops",
            Kind::Objects(&DEVICE_RATE, Short::None),
        ),
    ],
    required: &[],
    merge: Merge::Keys,
};

static DEVICE_WEIGHT: Schema = Schema {
    fields: &[
        full("path", Kind::Text),
        full("weight", Kind::Integer(0, 1_000)),
    ],
    required: &["path", "weight"],
    merge: Merge::Keys,
};

static DEVICE_RATE: Schema = Schema {
    fields: &[full("path", Kind::Text), full("rate", Kind::Size)],
    required: &["path", "rate"],
    merge: Merge::Keys,
};
