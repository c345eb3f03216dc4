//! The objects in the API's answers. The agent writes them, and the command line reads them.
//!
//! Agents of other versions and Docker Swarm may leave a field out or write `null`: it then reads as its default. States
//! are strings, because a newer agent may have more of them.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

/// Declares structs with public fields and Docker's spelling. A type parameter stands for a spec: the agent passes on its text.
macro_rules! objects {
    ($($(#[$meta:meta])* pub struct $name:ident $(<$spec:ident = $read:ty>)? {
        $($(#[$field_meta:meta])* $field:ident: $type:ty,)*
    })*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "PascalCase", default)]
        pub struct $name $(<$spec: Default + serde::de::DeserializeOwned = $read>)? {$(
            $(#[$field_meta])*
            #[serde(deserialize_with = "crate::objects::null_as_default")]
            pub $field: $type,
        )*}
    )*};
}

mod cluster;
mod engine;
mod monitoring;
mod node;
mod placement;
mod service;
mod site;
pub mod spec;
mod status;
mod task;
mod volume;

pub use self::{
    cluster::*, engine::*, monitoring::*, node::*, placement::*, service::*, site::*, spec::Spec,
    status::*, task::*, volume::*,
};

pub type Labels = BTreeMap<String, String>;

objects! {
    /// An update must name the version that it is based on.
    pub struct Version {
        index: u64,
    }
}

fn null_as_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    input: D,
) -> Result<T, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// An object whose spec can be updated.
pub trait Versioned {
    fn id_and_version(&self) -> (&str, u64);
}

impl Versioned for Service {
    fn id_and_version(&self) -> (&str, u64) {
        (&self.id, self.version.index)
    }
}

impl Versioned for Node {
    fn id_and_version(&self) -> (&str, u64) {
        (&self.id, self.version.index)
    }
}

impl Versioned for File {
    fn id_and_version(&self) -> (&str, u64) {
        (&self.id, self.version.index)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn missing_and_null_fields_are_defaults_but_a_wrong_type_is_an_error() {
        let task: Task = from_value(json!({"ID": "a", "Status": null, "Later": 1})).unwrap();
        assert_eq!(
            task,
            Task {
                id: "a".into(),
                ..Task::default()
            }
        );
        assert!(from_value::<Task>(json!({"Slot": "one"})).is_err());
    }

    #[test]
    fn a_spec_of_a_newer_version_keeps_its_name_and_all_its_fields() {
        let spec = json!({"Name": "web", "Later": [1], "UpdateConfig": {"Order": "sideways"}});
        let service: Service = from_value(json!({"Spec": spec})).unwrap();
        assert_eq!(service.spec.name, "web");
        assert_eq!(json!(service)["Spec"], spec);
    }
}
