//! Makes join tokens, and converts the peer's answers to joining machines for the transport.

use std::io;

use serde::{Deserialize, Serialize};
use shoal_host::entropy;
use shoal_membership::{Addresses, ClusterId, NodeId, PublicKey, Signature, codec};
use shoal_net::{JoinRefusal, JoinToken};
use shoal_scheduler::{
    peer::{JoinDenied, Welcome},
    registry::Admission,
    spec::{Availability, ServiceSpec},
    view::NodeFacts,
};

/// The maximum number of members that a token names. A token names several members, because some of them may be down
/// later.
const PINS_MAX: usize = 4;

/// What a joining machine says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct JoinHello {
    /// The machine's name, for people.
    pub(crate) hostname: String,
    /// The token's signature of the machine's key, in hexadecimal. A locked cluster keeps it in the admission.
    pub(crate) proof: String,
    /// The level of features of the machine's program. 0: it is below 3.
    pub(crate) feature_level: u32,
    /// A worker can't set this after it has joined.
    pub(crate) availability: Availability,
}

impl JoinHello {
    pub(crate) fn new(
        hostname: &str,
        token: &JoinToken,
        key: &PublicKey,
        availability: Availability,
    ) -> Self {
        let proof = hex::encode(token.sign(&Admission::statement(key)).as_bytes());
        Self {
            hostname: hostname.to_owned(),
            proof,
            feature_level: NodeFacts::FEATURE_LEVEL,
            availability,
        }
    }

    /// Refuses a machine whose program does not know the settings of one of these services.
    pub(crate) fn check_version<'a>(
        &self,
        specs: impl Iterator<Item = &'a ServiceSpec>,
        has_lans_or_zones: bool,
    ) -> Result<(), JoinRefusal> {
        let levels = specs.map(|spec| match spec.recovery_setting() {
            _ if spec.shares_in_use().next().is_some() => ServiceSpec::SHARES_LEVEL,
            _ if !spec.extras().foreign_joins.is_empty() => ServiceSpec::CONTAINERS_LEVEL,
            Some(_) => ServiceSpec::RECOVERY_LEVEL,
            None if spec.has_extras() || spec.allowed_visitors().is_some() => {
                ServiceSpec::EXTRAS_LEVEL
            }
            None => 0,
        });
        let mut needed = levels.chain(has_lans_or_zones.then_some(ServiceSpec::EXTRAS_LEVEL));
        match needed.any(|level| self.feature_level < level)
        {
            true => Err(JoinRefusal::Other(
                "this machine's version of Shoal is too old for the cluster's services, zones or addresses: upgrade it"
                    .to_owned(),
            )),
            false => Ok(()),
        }
    }

    pub(crate) fn proof(&self) -> Option<Signature> {
        Some(Signature::from_bytes(
            hex::decode(&self.proof).ok()?.try_into().ok()?,
        ))
    }
}

/// Makes a new token for this cluster.
pub(crate) fn make_token(
    cluster: ClusterId,
    members: impl Iterator<Item = (NodeId, Addresses)>,
) -> io::Result<JoinToken> {
    let members: Vec<_> = members.take(PINS_MAX).collect();
    let addresses = members.iter().flat_map(|(_, addresses)| addresses.iter());
    Ok(JoinToken {
        cluster,
        id: entropy::bytes()?,
        secret: entropy::bytes()?,
        pins: members.iter().map(|(node, _)| *node).collect(),
        addresses: addresses
            .take(shoal_net::token::MAX_TOKEN_ENTRIES)
            .collect(),
    })
}

/// Converts the peer's refusal for the transport.
pub(crate) fn refusal(denied: JoinDenied) -> JoinRefusal {
    match denied {
        JoinDenied::UnknownToken => JoinRefusal::UnknownToken,
        JoinDenied::Expired => JoinRefusal::Expired,
        JoinDenied::UsedUp => JoinRefusal::UsedUp,
        JoinDenied::Revoked => JoinRefusal::RevokedKey,
        JoinDenied::NotAManager => JoinRefusal::NotAManager,
        JoinDenied::NoProof => JoinRefusal::Other("the cluster is locked, and this machine's version of Shoal is too old for that: upgrade it".to_owned()),
        JoinDenied::Busy => JoinRefusal::Busy,
    }
}

/// Encodes the data for a new member.
pub(crate) fn snapshot(welcome: &Welcome) -> Vec<u8> {
    codec::encode(welcome)
}

/// Decodes the data for a new member. `None`: it is malformed.
pub(crate) fn of_snapshot(bytes: &[u8]) -> Option<Welcome> {
    codec::decode(bytes).ok()
}
