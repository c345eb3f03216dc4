//! A message on its way through a relay. It is signed, because no connection proves its sender.

use std::time::Duration;

use bincode::{Decode, Encode};
use shoal_membership::{NodeId, SecretKey, Signature, codec};

use crate::registry::Trust;

/// A question or an answer between two nodes that have no connection.
#[derive(Clone, Debug, Encode, Decode)]
pub struct Envelope {
    pub(crate) letter: Letter,
    signature: Signature,
}

#[derive(Clone, Debug, Encode, Decode)]
pub(crate) struct Letter {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) is_answer: bool,
    /// The asker's incarnation and monotonic time. With these, a relay can't pass an old question off as a new one.
    pub(crate) asked_at: (u64, Duration),
    pub(crate) message: Vec<u8>,
}

impl Letter {
    fn statement(&self) -> Vec<u8> {
        codec::encode(&(*b"shoal 2026 relayed message\0", self))
    }

    pub(crate) fn signed(self, secret: &SecretKey) -> Envelope {
        Envelope {
            signature: secret.sign(&self.statement()),
            letter: self,
        }
    }
}

impl Envelope {
    /// The letter, if it is for this node, and its sender is a member and has signed it.
    pub(crate) fn open(self, me: NodeId, trust: &Trust) -> Option<Letter> {
        let Self { letter, signature } = self;
        let key = trust
            .key_of(&letter.from)
            .filter(|_| letter.to == me && !trust.is_revoked(&letter.from))?;
        key.verify(&letter.statement(), &signature).ok()?;
        Some(letter)
    }
}
