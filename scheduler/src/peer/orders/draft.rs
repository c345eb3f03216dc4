//! The writes that carry out an order.

use crate::registry::Key;

/// The writes of an accepted request.
#[derive(Clone, Debug, Default)]
pub(super) struct Draft {
    pub(crate) writes: Vec<(Key, Option<Vec<u8>>)>,
    /// The id for the receipt.
    pub(crate) id: String,
    pub(crate) warnings: Vec<String>,
}

impl Draft {
    /// Adds the draft of a later order. Its writes replace those of the same entries.
    pub(super) fn append(&mut self, mut later: Self) {
        for (key, payload) in later.writes {
            match self.writes.iter_mut().find(|(other, _)| *other == key) {
                Some((_, earlier)) => *earlier = payload,
                None => self.writes.push((key, payload)),
            }
        }
        later
            .warnings
            .retain(|warning| !self.warnings.contains(warning));
        self.warnings.extend(later.warnings);
    }

    /// The names of the services that it writes, each with its payload.
    pub(super) fn services(&self) -> impl Iterator<Item = (&String, Option<&[u8]>)> {
        let services = self
            .writes
            .iter()
            .filter(|(key, _)| key.kind == crate::registry::kind::SERVICE);
        services.map(|(key, payload)| (&key.name, payload.as_deref()))
    }

    pub(super) fn one(key: Key, payload: Option<Vec<u8>>, id: impl Into<String>) -> Self {
        Self {
            writes: vec![(key, payload)],
            id: id.into(),
            warnings: Vec::new(),
        }
    }
}
