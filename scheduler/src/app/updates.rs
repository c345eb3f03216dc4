//! What managers have found out about newer images of an app. They update it with ordinary orders, so no decision of a peer depends on this.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// An entry of kind `image-updates`. Images are names with their digests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Updates {
    /// The images for whose tags the registries have others now, each with that one.
    pub newer: BTreeMap<String, String>,
    /// The newer images that have failed. Only a user tries them again.
    pub skipped: BTreeSet<String>,
    /// The registries that could not be asked, each with the reason.
    pub unanswered: BTreeMap<String, String>,
    /// The images for which no registry is asked, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unchecked: BTreeMap<String, String>,
    /// The images in registries that differ from a known one only for other processors. Each comes with that one, and with
    /// the processors that were compared.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub same: BTreeMap<String, (String, BTreeSet<String>)>,
    /// The versions that present and newer images name in their labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, String>,
    /// The update that is under way.
    pub trial: Option<Trial>,
    /// The last one that has ended.
    pub last: Option<Attempt>,
}

/// An update that is under way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Trial {
    /// The id of the node that makes it.
    pub node: String,
    /// The images before it, each with the one after it.
    pub images: BTreeMap<String, String>,
    /// What happens now, for users. Empty: it has not begun.
    pub activity: String,
    /// Whether the user does without a snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_snapshot: bool,
    /// The names of the services that it has stopped in order to go back, and has to start again.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<String>,
    /// The names of the services that were unhealthy before it. Their checks say nothing about it, and keep no client away.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unhealthy: BTreeSet<String>,
}

/// An update that has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Attempt {
    /// When, in seconds since 1970.
    pub at: u64,
    /// Why it has failed, and what became of the app, for users.
    pub failure: Option<String>,
}
