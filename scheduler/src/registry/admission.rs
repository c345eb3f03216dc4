//! The entries that admit and remove members.

use serde::{Deserialize, Serialize};
use shoal_membership::{NodeId, PublicKey, Signature, codec};

use super::{Key, Write, kind};
use crate::payload::TokenRecord;

/// The payload of an entry of kind `member`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Admission {
    /// The member's public key. The name of the entry is the id that belongs to this key.
    pub key: PublicKey,
    /// Only in the founder's own admission: a random number. The cluster's id is a hash of this number and the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founder_nonce: Option<[u8; 16]>,
    /// The node that made the member's join token. `None`: the member founded the cluster, or an earlier
    /// version admitted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_by: Option<NodeId>,
    /// Only in a locked cluster: the write of the token, and the token's signature of [`Self::statement`], both hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<(String, String)>,
}

impl Admission {
    /// An admission without a token.
    #[must_use]
    pub fn of(key: PublicKey) -> Self {
        Self {
            key,
            founder_nonce: None,
            token_by: None,
            proof: None,
        }
    }

    /// What a join token signs to let the machine with this key into a locked cluster.
    #[must_use]
    pub fn statement(key: &PublicKey) -> Vec<u8> {
        [b"shoal 2026 admission\0".as_slice(), key.as_bytes()].concat()
    }

    /// This admission with the proof that a locked cluster needs.
    #[must_use]
    pub fn with_proof(self, token: &Write, signature: &Signature) -> Self {
        let proof = Some((
            hex::encode(codec::encode(token)),
            hex::encode(signature.as_bytes()),
        ));
        Self { proof, ..self }
    }

    /// The write of the token in the proof.
    pub(crate) fn token(&self) -> Option<Write> {
        let write: Write = codec::decode(&hex::decode(&self.proof.as_ref()?.0).ok()?).ok()?;
        (write.key.kind == kind::TOKEN).then_some(write)
    }

    /// The write of the token, if the token has signed the member's key.
    pub(super) fn proven_token(&self) -> Option<Write> {
        let (write, signature) = (self.token()?, hex::decode(&self.proof.as_ref()?.1).ok()?);
        let token: TokenRecord = serde_json::from_slice(write.payload.as_ref()?).ok()?;
        let signature = Signature::from_bytes(signature.try_into().ok()?);
        token
            .key
            .verify(&Self::statement(&self.key), &signature)
            .ok()
            .map(|()| write)
    }
}

impl Write {
    /// The nodes that a write depends on: its author and, for an admission, the node that made the token.
    pub(crate) fn rests_on(&self) -> impl Iterator<Item = NodeId> + use<> {
        let author = self.author.node;
        let maker = self.token_by();
        std::iter::once(author).chain(maker)
    }

    /// The node that made the token of an admission. `None`: the author made it, there was no token, or the write is
    /// not an admission.
    pub(super) fn token_by(&self) -> Option<NodeId> {
        let maker = admission(self)?.token_by;
        maker.filter(|maker| *maker != self.author.node)
    }
}

/// The payload of an entry of kind `revocation`: new writes of the removed node are refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Revocation {
    /// Whether the node was stolen, so that somebody else may have its key. Then its writes only count if a node
    /// that reported the theft endorses them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stolen: bool,
}

/// The node that a write removes from the cluster. `None`: the write is not a removal.
pub(super) fn removed_by(write: &Write) -> Option<NodeId> {
    revocation(write).map(|(node, _)| node)
}

/// The admission in a write. `None`: the write is not a valid admission.
pub(super) fn admission(write: &Write) -> Option<Admission> {
    if write.key.kind != kind::MEMBER {
        return None;
    }
    let admission: Admission = serde_json::from_slice(write.payload.as_ref()?).ok()?;
    (write.key == Key::system(kind::MEMBER, admission.key.node_id().to_string()))
        .then_some(admission)
}

/// The removed node and the revocation in a write. `None`: the write is not a valid removal.
pub(super) fn revocation(write: &Write) -> Option<(NodeId, Revocation)> {
    if write.key.kind != kind::REVOCATION {
        return None;
    }
    let node = write.key.name.split('.').next()?.parse().ok()?;
    Some((node, serde_json::from_slice(write.payload.as_ref()?).ok()?))
}
