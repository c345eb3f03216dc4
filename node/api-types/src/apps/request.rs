//! The body of `POST /shoal/v1/apps/NAME`: an order about a whole app.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use shoal_scheduler::{order::AppOptions, registry::kind};

use crate::objects::Service;

/// It has no `Debug`, because of the credentials.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AppRequest {
    pub changes: Vec<Change>,
    pub options: AppOptions,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum Change {
    /// Create a service, or give it a spec.
    Put {
        /// The id and the version of the service, if it exists.
        existing: Option<(String, u64)>,
        spec: Value,
        /// As in the header `X-Registry-Auth`.
        credentials: Option<String>,
    },
    /// Remove an object. `shoal connect` needs its name to check what it signs.
    Remove {
        kind: ObjectKind,
        id: String,
        name: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectKind {
    Service,
    Network,
    Secret,
    Config,
}

impl ObjectKind {
    /// The word for users, which is also the kind of its entry in the registry.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Service => kind::SERVICE,
            Self::Network => kind::NETWORK,
            Self::Secret => kind::SECRET,
            Self::Config => kind::CONFIG,
        }
    }

    pub fn removal(self, id: &str, name: &str) -> Change {
        Change::Remove {
            kind: self,
            id: id.to_owned(),
            name: name.to_owned(),
        }
    }
}

impl Change {
    pub fn put(existing: Option<&Service>, spec: Value, credentials: Option<String>) -> Self {
        Self::Put {
            existing: existing.map(|one| (one.id.clone(), one.version.index)),
            spec,
            credentials,
        }
    }

    pub fn removal_of(service: &Service) -> Self {
        ObjectKind::Service.removal(&service.id, &service.spec.name)
    }
}
