//! What a join token makes of its machines. These keys stand in the JSON of the token, and of each admission with it.

use serde::{Deserialize, Serialize};

use super::Admission;
use crate::spec::{Availability, NodeSpec, zone};

/// The zone and the role with which a machine begins.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct JoinTerms {
    /// `None`: the zone `default`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Whether the machine is a worker from its first moment.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_worker: bool,
    /// What a worker has asked for when it joined. It can't change that later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) availability: Option<Availability>,
}

impl JoinTerms {
    /// The terms of a token.
    #[must_use]
    pub fn new(zone: Option<String>, is_worker: bool) -> Self {
        Self {
            zone,
            is_worker,
            availability: None,
        }
    }

    /// The terms in the payload of a token or an admission.
    #[must_use]
    pub fn read(payload: Option<&[u8]>) -> Self {
        let mut terms: Self =
            serde_json::from_slice(payload.unwrap_or_default()).unwrap_or_default();
        terms.zone = terms.zone.and_then(|name| zone::parse(&name).ok());
        terms
    }

    /// The terms of a member. In a locked cluster, only the zone and the role that an admin has signed count.
    pub(crate) fn of(admission: &Admission, payload: Option<&[u8]>) -> Self {
        let written = Self::read(payload);
        match admission.token() {
            Some(token) => Self {
                availability: written.availability,
                ..Self::read(token.payload.as_deref())
            },
            None => written,
        }
    }

    /// The payload of a token or an admission with these terms.
    pub(crate) fn payload_with(&self, record: &impl Serialize) -> Option<Vec<u8>> {
        #[derive(Serialize)]
        struct Both<'a, T> {
            #[serde(flatten)]
            record: &'a T,
            #[serde(flatten)]
            terms: &'a JoinTerms,
        }
        serde_json::to_vec(&Both {
            record,
            terms: self,
        })
        .ok()
    }

    /// The spec of a node until it has an entry.
    pub(crate) fn first_spec(self) -> NodeSpec {
        NodeSpec {
            labels: self
                .zone
                .map(|name| (zone::LABEL.to_owned(), name))
                .into_iter()
                .collect(),
            availability: self.availability.unwrap_or_default(),
            ..NodeSpec::default()
        }
    }
}
