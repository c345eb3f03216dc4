//! The keys of a whole file, and of its networks, volumes, secrets and configs.

use super::{Kind, Merge, SERVICE, Schema, full, ignored, refused};
use crate::short::Short;

/// The top level of a file.
pub(crate) static FILE: Schema = Schema {
    fields: &[
        full("version", Kind::Anything),
        full("name", Kind::Text),
        full("include", Kind::Objects(&INCLUDE, Short::EnvFile)),
        refused("models", "not supported"),
        full("services", Kind::Named(&Kind::Object(&SERVICE))),
        full("networks", Kind::Named(&Kind::Object(&NETWORK))),
        full("volumes", Kind::Named(&Kind::Object(&VOLUME))),
        full("secrets", Kind::Named(&Kind::Object(&FILE_OBJECT))),
        full("configs", Kind::Named(&Kind::Object(&FILE_OBJECT))),
    ],
    required: &[],
    merge: Merge::Keys,
};

static NETWORK: Schema = Schema {
    fields: &[
        full("name", Kind::Text),
        full("driver", Kind::Text),
        full("driver_opts", Kind::Labels),
        full("ipam", Kind::Object(&IPAM)),
        full("external", Kind::External),
        full("internal", Kind::Bool),
        full("attachable", Kind::Bool),
        full("labels", Kind::Labels),
        full("enable_ipv6", Kind::Bool),
        ignored("enable_ipv4", "ignored: networks always have IPv4"),
    ],
    required: &[],
    merge: Merge::Keys,
};

static IPAM: Schema = Schema {
    fields: &[
        full("driver", Kind::Text),
        full("config", Kind::Objects(&POOL, Short::None)),
        ignored("options", "ignored, as in docker stack deploy"),
    ],
    required: &[],
    merge: Merge::Keys,
};

static POOL: Schema = Schema {
    fields: &[
        full("subnet", Kind::Text),
        full("gateway", Kind::Text),
        full("ip_range", Kind::Text),
        full("aux_addresses", Kind::Labels),
    ],
    required: &["subnet"],
    merge: Merge::Replace,
};

static VOLUME: Schema = Schema {
    fields: &[
        full("name", Kind::Text),
        full("driver", Kind::Text),
        full("driver_opts", Kind::Labels),
        full("external", Kind::External),
        full("labels", Kind::Labels),
        full("x-shoal", Kind::Object(&VOLUME_SETTINGS)),
    ],
    required: &[],
    merge: Merge::Keys,
};

/// Each key becomes a label of the volume. The scheduler checks the values, too.
static VOLUME_SETTINGS: Schema = Schema {
    fields: &[
        full("shared", Kind::Bool),
        full("copies", Kind::Integer(0, 8)),
        full("every", Kind::Duration),
        full("restore_after", Kind::Text),
        full("before", Kind::Text),
        full("pause", Kind::Duration),
        full("pause_share", Kind::Text),
        full("limit", Kind::Bytes),
        full("together", Kind::Bool),
        full("mirror", Kind::Bool),
    ],
    required: &[],
    merge: Merge::Keys,
};

static FILE_OBJECT: Schema = Schema {
    fields: &[
        full("name", Kind::Text),
        full("file", Kind::Text),
        full("external", Kind::External),
        full("labels", Kind::Labels),
        full("template_driver", Kind::Text),
        full("environment", Kind::Text),
        full("content", Kind::Text),
        refused("driver", "not supported: use file"),
        refused("driver_opts", "not supported: use file"),
    ],
    required: &[],
    merge: Merge::Keys,
};

static INCLUDE: Schema = Schema {
    fields: &[
        full("path", Kind::Texts),
        full("project_directory", Kind::Text),
        full("env_file", Kind::Texts),
    ],
    required: &["path"],
    merge: Merge::Keys,
};
