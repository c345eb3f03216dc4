//! The protection that the owner of an app has asked for. What the cluster can give follows from it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The options of `compose up --copies`, by the names of the settings of volumes. Empty: none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Protection(pub BTreeMap<String, String>);

impl Protection {
    /// The option of an app that is protected as a whole. Other apps keep the defaults of volumes.
    pub const TOGETHER: &'static str = "together";
    /// The option of a mirrored app.
    pub const MIRROR: &'static str = "mirror";
    /// The option with the paths of `--copy-folder`, as a list in JSON.
    pub const FOLDERS: &'static str = "folders";
    /// The label of a volume that says when a copy is restored.
    pub(crate) const RESTORE_LABEL: &'static str = "shoal.restore_after";

    /// The labels for a volume. `may_join`: whether it can stay with the app's other data.
    #[must_use]
    pub fn labels(&self, may_join: bool) -> BTreeMap<String, String> {
        let share = (!self.0.contains_key("every")).then_some(("pause_share", "1%"));
        let defaults = [("every", "1m"), ("restore_after", "1m")]
            .into_iter()
            .chain(share)
            .filter(|_| self.0.contains_key(Self::TOGETHER));
        let given = self
            .0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let all = defaults.chain(given).filter(|(name, _)| {
            ![Self::FOLDERS, Self::MIRROR].contains(name) && (may_join || *name != Self::TOGETHER)
        });
        all.map(|(name, value)| (format!("shoal.{name}"), value.to_owned()))
            .collect()
    }
}
