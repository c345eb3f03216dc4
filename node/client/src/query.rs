//! Builds the paths and queries of requests: escaping, and Docker's `filters=` parameter.

use std::{collections::BTreeMap, fmt::Write as _};

use serde_json::Value;
use shoal_api_types::objects::Versioned;
use shoal_options::values::WriteArgs;

use super::error::CliError;

/// Percent-encodes all characters except RFC 3986's unreserved ones.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            // Writing to a String can't fail.
            let _ = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
}

/// The path of a request, with its query.
#[derive(Clone, Debug)]
pub struct Target(String);

impl Target {
    /// A path of fixed text, such as `/services`.
    pub fn new(path: impl Into<String>) -> Self {
        Self(path.into())
    }

    /// Adds a path segment from the user's input, escaped.
    pub fn segment(mut self, text: &str) -> Self {
        self.0.push('/');
        self.0.push_str(&escape(text));
        self
    }

    /// Adds fixed text to the path.
    pub fn then(mut self, text: &str) -> Self {
        self.0.push_str(text);
        self
    }

    /// Adds a query parameter.
    pub fn with(mut self, key: &str, value: impl ToString) -> Self {
        self.0.push(if self.0.contains('?') { '&' } else { '?' });
        self.0.push_str(key);
        self.0.push('=');
        self.0.push_str(&escape(&value.to_string()));
        self
    }

    /// Adds a query parameter if it has a value.
    pub fn maybe(self, key: &str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.with(key, value),
            None => self,
        }
    }

    /// The path of a request that updates `object`. If the object has changed since the agent sent it, the agent
    /// refuses the request.
    pub fn update(path: &str, object: &impl Versioned, write: WriteArgs) -> Self {
        let (id, version) = object.id_and_version();
        Self::new(path)
            .segment(id)
            .then("/update")
            .with("version", version)
            .concern(write)
    }

    /// Adds the write concern, if the user has chosen one.
    pub fn concern(self, write: WriteArgs) -> Self {
        self.maybe("write-concern", write.word())
    }

    /// Adds filters, unless there are none.
    pub fn filtered(self, filters: &Filters) -> Self {
        if filters.0.is_empty() {
            return self;
        }
        self.with("filters", filters.to_json())
    }
}

impl AsRef<str> for Target {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

/// Docker's filters. An object must match every key: all values of `label` and `node.label`, and at least one value of
/// each other key.
#[derive(Clone, Debug, Default)]
pub struct Filters(BTreeMap<String, Vec<String>>);

impl Filters {
    /// Reads `--filter key=value` options.
    pub fn parse(texts: &[String]) -> Result<Self, CliError> {
        let mut filters = Self::default();
        for text in texts {
            let Some((key, value)) = text.split_once('=') else {
                return Err(CliError::usage(format!(
                    "invalid filter {text:?}: expected NAME=VALUE"
                )));
            };
            filters.add(key.trim().to_lowercase().as_str(), value.trim());
        }
        Ok(filters)
    }

    /// Adds a filter.
    pub fn add(&mut self, key: &str, value: &str) {
        self.0.entry(key.into()).or_default().push(value.into());
    }

    /// Adds a filter, and returns all filters.
    pub fn and(mut self, key: &str, value: &str) -> Self {
        self.add(key, value);
        self
    }

    /// The values of a key, for changing them in place.
    pub fn values_mut(&mut self, key: &str) -> &mut [String] {
        self.0.get_mut(key).map_or(&mut [], Vec::as_mut_slice)
    }

    fn to_json(&self) -> Value {
        let keys = self.0.iter().map(|(key, values)| {
            let values = values.iter().map(|value| (value.clone(), true.into()));
            (key.clone(), Value::Object(values.collect()))
        });
        Value::Object(keys.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_can_not_add_path_segments_or_a_query() {
        let target = Target::new("/services").segment("../nodes?x=1#é");
        assert_eq!(target.as_ref(), "/services/..%2Fnodes%3Fx%3D1%23%C3%A9");
    }

    #[test]
    fn filters_are_encoded_as_docker_does_it() {
        let filters = Filters::parse(&["name=a".into(), "name=b".into(), "label=k=v".into()]);
        let target = Target::new("/tasks")
            .with("x", 1)
            .filtered(&filters.unwrap());
        assert_eq!(
            target.as_ref(),
            "/tasks?x=1&filters=%7B%22label%22%3A%7B%22k%3Dv%22%3Atrue%7D%2C%22name%22%3A%7B%22a%22\
             %3Atrue%2C%22b%22%3Atrue%7D%7D"
        );
        assert_eq!(
            Filters::parse(&["name".into()]).unwrap_err().exit_status(),
            2
        );
    }
}
