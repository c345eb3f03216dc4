//! The messages of the join protocol, by which a node becomes a member.
//!
//! The joining node signs a secret that only its TLS session has, with the key of its token. That proves that the node
//! holds the token. The member's agent decides whether the node may join, and answers with a snapshot.

use std::net::SocketAddr;

use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};
use shoal_membership::{ClusterId, NodeId, PublicKey, Signature, codec, numbered};
use tokio::sync::oneshot;

use crate::{close_reason::CloseReason, config::MAX_SNAPSHOT, token};

/// The maximum length of a refusal's text, in characters. The rest is cut off.
const MAX_REFUSAL_TEXT: usize = 200;
/// The maximum size of a [`JoinMessage`] without its hello, in bytes.
pub(crate) const JOIN_OVERHEAD: usize = 256;
/// The maximum size of an [`Answer`] without its snapshot, in bytes.
pub(crate) const ANSWER_OVERHEAD: usize = 1024;
const EXPORTER_LABEL: &[u8] = b"EXPORTER-shoal-join";

/// The first message on a connection of the join protocol.
#[derive(Debug)]
pub(crate) enum Knock {
    /// From a machine with a token.
    Join(JoinMessage),
    /// From a member that the receiver does not know yet. It contains signed admissions, in the agents' own format.
    Vouch(ClusterId, Vec<u8>),
    /// From a person's program: see `person.rs`.
    Person(Vec<u8>),
}

numbered!(enum Knock { 1 Join(1 message), 2 Vouch(1 cluster, 2 admissions), 3 Person(1 hello) });

impl Knock {
    pub(crate) const fn cluster(&self) -> Option<ClusterId> {
        match self {
            Self::Join(message) => Some(message.cluster),
            Self::Vouch(cluster, _) => Some(*cluster),
            Self::Person(_) => None,
        }
    }

    /// The size of the agents' part of the message, in bytes.
    pub(crate) const fn length(&self) -> usize {
        match self {
            Self::Join(message) => message.hello.len(),
            Self::Vouch(_, bytes) | Self::Person(bytes) => bytes.len(),
        }
    }
}

/// The message with which a node asks to join.
#[derive(Debug)]
pub(crate) struct JoinMessage {
    pub(crate) cluster: ClusterId,
    pub(crate) token: [u8; 8],
    pub(crate) proof: Signature,
    pub(crate) hello: Vec<u8>,
}

numbered!(JoinMessage { 1 cluster required, 2 token required, 3 proof required, 4 hello });

/// The answer to a request.
#[derive(Debug)]
pub(crate) enum Answer {
    Accepted(Vec<u8>),
    Refused(JoinRefusal),
}

numbered!(enum Answer { 1 Accepted(1 snapshot), 2 Refused(1 refusal) });

/// Why a member does not admit a joining node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum JoinRefusal {
    /// The member does not know the token.
    #[error(
        "the token is not known to this member; it was removed, or made on another member a moment ago"
    )]
    UnknownToken,
    /// The token has expired.
    #[error(
        "the token has expired; make a new one with `shoal token create` (in a fleet, with `--zone`)"
    )]
    Expired,
    /// The token has admitted as many nodes as it may.
    #[error(
        "the token is used up; make a new one with `shoal token create`, and add `--uses N` if several machines share it (in a fleet, also `--zone`)"
    )]
    UsedUp,
    /// The joining node doesn't hold the token's secret.
    #[error("the token's secret is wrong; copy the whole token again")]
    BadProof,
    /// The joining node's key was removed from the cluster.
    #[error(
        "the node's key was removed from the cluster; start the node with an empty data directory"
    )]
    RevokedKey,
    /// The node's admissions are not valid, as far as the member knows.
    #[error(
        "the node's admission is not valid, because the member that admitted it was removed before others \
         heard of it; start the node with an empty data directory and a new token"
    )]
    NotAdmitted,
    /// The member has too many requests.
    #[error("the member is busy; try again in a moment")]
    Busy,
    /// The token belongs to another cluster than the member.
    #[error("the token belongs to another cluster than this member")]
    AnotherCluster,
    /// Anything else, in at most 200 characters.
    #[error("{0}")]
    Other(String),
    /// The member was demoted, and so can't admit nodes.
    #[error("this member is a worker and can't admit machines; make a new token on a manager")]
    NotAManager,
}

impl JoinRefusal {
    /// Whether another member may decide differently.
    pub(crate) const fn is_worth_asking_elsewhere(&self) -> bool {
        matches!(
            self,
            Self::UnknownToken | Self::Busy | Self::AnotherCluster | Self::NotAManager
        )
    }

    /// The refusals that have a number on the wire, so that a joining node can act on them. Any other refusal is sent
    /// as text only.
    const NUMBERED: [(u8, Self); 9] = [
        (1, Self::UnknownToken),
        (2, Self::Expired),
        (3, Self::UsedUp),
        (4, Self::BadProof),
        (5, Self::RevokedKey),
        (6, Self::NotAdmitted),
        (7, Self::Busy),
        (8, Self::AnotherCluster),
        (9, Self::NotAManager),
    ];

    pub(crate) fn shortened(self) -> Self {
        match self {
            Self::Other(text) => Self::Other(
                text.chars()
                    .filter(|character| !character.is_control())
                    .take(MAX_REFUSAL_TEXT)
                    .collect(),
            ),
            other => other,
        }
    }
}

/// A refusal on the wire. Nodes of a version that doesn't know the number show the text.
struct Reason {
    number: u8,
    words: String,
}

numbered!(Reason { 1 number, 2 words });

impl Encode for JoinRefusal {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let known = Self::NUMBERED.iter().find(|(_, known)| known == self);
        let reason = Reason {
            number: known.map_or(0, |(number, _)| *number),
            words: self.to_string(),
        };
        reason.encode(encoder)
    }
}

impl<Context> Decode<Context> for JoinRefusal {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let reason = Reason::decode(decoder)?;
        let mut known = Self::NUMBERED.into_iter();
        let known = known.find(|(number, _)| *number == reason.number);
        Ok(known.map_or(Self::Other(reason.words), |(_, known)| known))
    }
}

/// The answer of the member that admitted this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinAnswer {
    /// The member's key, which it proved to hold.
    pub member: PublicKey,
    /// The address at which it was reached.
    pub address: SocketAddr,
    /// The snapshot from its agent, at most 8 MiB.
    pub snapshot: Vec<u8>,
}

/// Why joining failed.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// No member answered.
    #[error("no member of the cluster answered: {0}; check that its UDP port is open")]
    Unreachable(String),
    /// The token does not name the node that answered, and that node could not prove its admission.
    #[error(
        "{address} is node {found}, which the token does not name and which could not prove that it \
         belongs to the cluster; make a new token on a member"
    )]
    Impostor {
        /// The address at which it answered.
        address: SocketAddr,
        /// Its node id.
        found: NodeId,
    },
    /// A member refused.
    #[error("{address} refused: {reason}")]
    Refused {
        /// The member's address.
        address: SocketAddr,
        /// Why.
        reason: JoinRefusal,
    },
    /// A member closed the connection.
    #[error("{address} closed the connection: {reason}")]
    Closed {
        /// The member's address.
        address: SocketAddr,
        /// Why.
        reason: CloseReason,
    },
    /// The answer was truncated, too large or malformed.
    #[error("can't read the answer of {0}; check that it runs the same release")]
    BadAnswer(SocketAddr),
    /// The node's message to the member has more than 64 KiB.
    #[error("the message to the member has {0} bytes; at most 65536 are allowed")]
    HelloTooLarge(usize),
    /// The token has no address.
    #[error(
        "the token contains no address; make a new one on a member that other machines can reach"
    )]
    NoAddress,
}

/// A node's request to join. The agent decides.
#[derive(Debug)]
pub struct JoinRequest {
    /// The joining node's key, which it proved to hold.
    pub key: PublicKey,
    /// The address that it connected from.
    pub from: SocketAddr,
    /// The id of the token that it claims to hold.
    pub token_id: [u8; 8],
    /// Its proof, which has not been checked yet: see [`JoinRequest::is_proved_by`].
    pub proof: Signature,
    /// Key material that only this TLS session has. The proof is a signature over it.
    pub exporter: [u8; 32],
    /// The message of the joining node's agent, in the agents' own format: at most 64 KiB.
    pub hello: Vec<u8>,
    /// The handle for the decision.
    pub reply: JoinReply,
}

impl JoinRequest {
    /// Whether the joining node holds the token with this public key.
    #[must_use]
    pub fn is_proved_by(&self, token: &PublicKey) -> bool {
        token::proves(token, &self.exporter, &self.proof)
    }
}

/// The handle for the decision about a joining node. Dropping it answers [`JoinRefusal::Busy`].
#[derive(Debug)]
pub struct JoinReply(pub(crate) oneshot::Sender<Answer>);

impl JoinReply {
    /// Admits the node, with a snapshot of at most 8 MiB. If the snapshot is larger, the node is refused.
    pub fn accept(self, snapshot: Vec<u8>) {
        let answer = if snapshot.len() > MAX_SNAPSHOT {
            let text = format!("the snapshot of {} bytes is too large", snapshot.len());
            Answer::Refused(JoinRefusal::Other(text))
        } else {
            Answer::Accepted(snapshot)
        };
        // This fails only if the joining node is gone. Then it needs no answer.
        let _ = self.0.send(answer);
    }

    /// Refuses the node.
    pub fn refuse(self, reason: JoinRefusal) {
        let _ = self.0.send(Answer::Refused(reason.shortened()));
    }
}

/// A node with an unknown key shows its admissions, to prove that it is a member. The agent decides.
#[derive(Debug)]
pub struct VouchRequest {
    /// The node's key, which it proved to hold.
    pub key: PublicKey,
    /// The address that it connected from.
    pub from: SocketAddr,
    /// Its admissions, in the agents' format: at most 64 KiB.
    pub admissions: Vec<u8>,
    /// The handle for the decision. The agent accepts a member with an empty snapshot, and a removed node with the
    /// proof of its removal. It refuses any other node.
    pub reply: JoinReply,
}

/// Sends a request on the join protocol, and reads the answer.
pub(crate) async fn knock(connection: &quinn::Connection, knock: &Knock) -> Option<Answer> {
    let (mut send, mut recv) = connection.open_bi().await.ok()?;
    send.write_all(&codec::encode(knock)).await.ok()?;
    send.finish().ok()?;
    let limit = MAX_SNAPSHOT + ANSWER_OVERHEAD;
    let bytes = recv.read_to_end(limit).await.ok()?;
    codec::decode(&bytes).ok()
}

/// Key material that only the two ends of this TLS session have. It also depends on the joining node's key.
pub(crate) fn exporter(connection: &quinn::Connection, joiner: &PublicKey) -> Option<[u8; 32]> {
    let mut exporter = [0; 32];
    connection
        .export_keying_material(&mut exporter, EXPORTER_LABEL, joiner.as_bytes())
        .ok()?;
    Some(exporter)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use shoal_membership::codec;

    use super::*;

    #[test]
    fn a_refusals_text_is_shortened_and_loses_control_characters() {
        let long = JoinRefusal::Other("ä\n".repeat(500)).shortened();
        assert_eq!(long, JoinRefusal::Other("ä".repeat(MAX_REFUSAL_TEXT)));
        let bytes = codec::encode(&Answer::Refused(long));
        assert!(bytes.len() <= ANSWER_OVERHEAD);
    }

    #[test]
    fn the_encoding_of_the_join_protocol_has_not_changed() {
        let message = Knock::Join(JoinMessage {
            cluster: ClusterId::from_bytes([1; 16]),
            token: [2; 8],
            proof: Signature::from_bytes([3; 64]),
            hello: vec![4],
        });
        let (cluster, token, proof) = ([1; 16], [2; 8], [3; 64]);
        let bytes = [
            &[1, 101, 1, 99, 98, 1, 16][..],
            &cluster,
            &[2, 8],
            &token,
            &[3, 64],
            &proof,
            &[4, 2, 1, 4],
        ];
        assert_eq!(codec::encode(&message), bytes.concat());
        let vouch = Knock::Vouch(ClusterId::from_bytes([1; 16]), vec![5]);
        let bytes = [&[2, 22, 1, 16][..], &cluster, &[2, 2, 1, 5]].concat();
        assert_eq!(codec::encode(&vouch), bytes);
        let accepted = codec::encode(&Answer::Accepted(vec![9]));
        assert_eq!(accepted, [1, 4, 1, 2, 1, 9]);
        let refused = codec::encode(&Answer::Refused(JoinRefusal::Other("x".to_owned())));
        assert_eq!(refused, [2, 7, 1, 5, 4, 2, 2, 1, b'x']);
    }

    #[test]
    fn an_unknown_refusal_keeps_its_text() {
        for refusal in JoinRefusal::NUMBERED.map(|(_, refusal)| refusal) {
            let bytes = codec::encode(&refusal);
            assert_eq!(codec::decode::<JoinRefusal>(&bytes).unwrap(), refusal);
        }
        let words = "it rains".to_owned();
        let newer = Reason {
            number: 99,
            words: words.clone(),
        };
        let read = codec::decode::<JoinRefusal>(&codec::encode(&newer));
        assert_eq!(read.unwrap(), JoinRefusal::Other(words));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = codec::decode::<Knock>(&bytes);
            let _ = codec::decode::<Answer>(&bytes);
        }
    }
}
