//! Specs are read through their types, but edited as JSON: an update must send back the fields that this version does not know.

use std::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};
use serde_json::{Value, json};
use shoal_scheduler::spec::ServiceSpec;

/// A spec in both forms.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spec<T> {
    typed: T,
    json: Value,
}

impl<T> Spec<T> {
    pub fn json(&self) -> &Value {
        &self.json
    }
}

impl<T> Deref for Spec<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.typed
    }
}

impl<T: Default + DeserializeOwned> From<Value> for Spec<T> {
    fn from(json: Value) -> Self {
        Self {
            typed: read(&json),
            json,
        }
    }
}

impl<'de, T: Default + DeserializeOwned> Deserialize<'de> for Spec<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Value::deserialize(input).map(Self::from)
    }
}

impl<T> Serialize for Spec<T> {
    fn serialize<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(output)
    }
}

/// Reads a spec, or a part of one. One that this version can't read has only its name and labels, so that lists still work.
pub fn read<T: Default + DeserializeOwned>(json: &Value) -> T {
    let annotations = |_| T::deserialize(json!({"Name": json["Name"], "Labels": json["Labels"]}));
    T::deserialize(json)
        .or_else(annotations)
        .unwrap_or_default()
}

pub fn of_service(json: &Value) -> ServiceSpec {
    read(json)
}

/// The name in a spec of any kind.
pub fn name(json: &Value) -> &str {
    json["Name"].as_str().unwrap_or_default()
}

/// How specs spell a variant of one of their enums.
pub fn word(variant: impl Serialize) -> String {
    json!(variant).as_str().unwrap_or_default().to_owned()
}
