//! The packets that nodes exchange in datagrams, and the checks before a node believes one.
//!
//! The first byte is the kind: a message of foca's, or a question or answer of the confirmation protocol. foca trusts
//! its input, so this module first decodes each packet to its last byte. The claimed sender must be the node whose key
//! the connection proved, unless another member passed the packet on. Incarnations above the highest valid one are
//! refused.

use std::borrow::Cow;

use bincode::{Decode, Encode};
use bytes::{Buf, BufMut};
use foca::{Codec, Header};

use crate::{
    Member, NodeId,
    codec::{DecodeError, decode, encode},
    member::INCARNATION_MAX,
    swim_codec::{SwimCodec, SwimCodecError},
};

/// The maximum size of a packet in bytes. All nodes of a cluster must agree on it, since they refuse larger packets. On
/// a fresh path with packets of 1,200 bytes, a QUIC datagram carries 1,162 bytes.
pub const MAX_PACKET: usize = 1_100;
/// The bytes that remain for foca's message.
pub(crate) const SWIM_BYTES_MAX: usize = MAX_PACKET - 1;

/// Kinds of packets. The upper four bits are the version of the format.
const SWIM: u8 = 0x10;
const QUESTION: u8 = 0x11;
const ANSWER: u8 = 0x12;
const PASSED: u8 = 0x13;

/// Tells the receiver that it is under suspicion, and asks whether it is alive.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AliveQuestion {
    /// The node that asks.
    pub(crate) asker: Member,
    /// The suspect, as the asker knows it.
    pub(crate) suspect: Member,
    /// The suspect's refutation counter, as the asker knows it. Only a higher one refutes the suspicion.
    pub(crate) refutations: u16,
    /// Whether a node already believes that this incarnation is dead. Then only a new incarnation refutes it.
    pub(crate) down: bool,
}

/// The suspect's answer: it is alive.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AliveAnswer {
    /// The suspect in its current incarnation.
    pub(crate) member: Member,
    /// The suspect's refutation counter. It is higher than the counter in the question, if the question was about this
    /// incarnation.
    pub(crate) refutations: u16,
}

/// A question or an answer that goes through a third member, because its author and its receiver may
/// not reach each other.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Passed {
    /// The final receiver.
    pub(crate) to: NodeId,
    pub(crate) message: PassedMessage,
}

/// The message that is passed on.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum PassedMessage {
    Question(AliveQuestion),
    Answer(AliveAnswer),
}

/// A packet that was decoded and checked. Its content is as credible as its sender.
pub(crate) enum Packet<'a> {
    /// A message of foca's: its header, its updates about members, and the bytes to pass to foca.
    Swim {
        header: Header<Member>,
        updates: Vec<foca::Member<Member>>,
        bytes: Cow<'a, [u8]>,
    },
    Question(AliveQuestion),
    Answer(AliveAnswer),
    Passed(Passed),
}

/// Why a packet was refused. Nothing has changed then, except for [`PacketError::Core`].
#[derive(Debug, thiserror::Error)]
pub enum PacketError {
    /// Larger than [`MAX_PACKET`]. The peer runs another version.
    #[error(
        "the packet has {0} bytes and the limit is {MAX_PACKET}: the peer runs another version"
    )]
    TooBig(usize),
    /// A kind of packet that this version doesn't know.
    #[error("unknown kind of packet {0:?}: the peer runs another version")]
    UnknownKind(Option<u8>),
    /// The bytes are not a valid packet of their kind.
    #[error("malformed packet: {0}")]
    Malformed(#[from] DecodeError),
    /// foca's codec can't read the message, or the message is too short or too long.
    #[error("malformed SWIM message: {0}")]
    MalformedSwim(String),
    /// Its claimed sender is not the node at the other end of the connection.
    #[error("the packet claims to be from {claimed}, but {from} sent it")]
    WrongSource {
        /// The node that sent it.
        from: NodeId,
        /// The sender that it claims.
        claimed: NodeId,
    },
    /// It is for another node.
    #[error("the packet is for {0}, not for this node")]
    NotForUs(NodeId),
    /// It contains an incarnation above [`crate::INCARNATION_MAX`], which no node reaches.
    #[error("incarnation {0} is out of range")]
    Incarnation(u64),
    /// It is from or about a node that this node doesn't know to be admitted.
    #[error("node {0} is not a member as far as this node knows")]
    NotAdmitted(NodeId),
    /// It would make the member list longer than its limit.
    #[error("the member list is full ({0} nodes): remove nodes that are gone")]
    TooManyMembers(usize),
    /// foca refused it although it passed all checks. foca may have applied a part of it.
    #[error("the SWIM core refused the packet: {0}")]
    Core(String),
}

impl Packet<'_> {
    /// Decodes and checks a packet that `from` sent to `to`.
    ///
    /// # Errors
    /// If the packet is malformed or too big, is not from `from` to `to`, or contains an invalid incarnation.
    pub(crate) fn decode(
        bytes: &[u8],
        from: NodeId,
        to: NodeId,
    ) -> Result<Packet<'_>, PacketError> {
        if bytes.len() > MAX_PACKET {
            return Err(PacketError::TooBig(bytes.len()));
        }
        let packet = match bytes.split_first() {
            Some((&SWIM, rest)) => decode_swim(rest)?,
            Some((&QUESTION, rest)) => Packet::Question(decode(rest)?),
            Some((&ANSWER, rest)) => Packet::Answer(decode(rest)?),
            Some((&PASSED, rest)) => Packet::Passed(decode(rest)?),
            other => return Err(PacketError::UnknownKind(other.map(|(kind, _)| *kind))),
        };
        packet.check(from, to)?;
        Ok(packet)
    }

    fn check(&self, from: NodeId, to: NodeId) -> Result<(), PacketError> {
        let source = self.author();
        let target = match self {
            Self::Swim { header, .. } => header.dst.id,
            Self::Question(question) => question.suspect.id,
            Self::Answer(_) => to,
            Self::Passed(passed) => passed.wrong_suspect().unwrap_or(to),
        };
        let came_through_another = matches!(self, Self::Passed(passed) if passed.to == to);
        if (source.id != from && !came_through_another) || source.id == to {
            let claimed = source.id;
            return Err(PacketError::WrongSource { from, claimed });
        }
        if target != to {
            return Err(PacketError::NotForUs(target));
        }
        let highest = self.members().map(|member| member.incarnation).max();
        match highest {
            Some(incarnation) if incarnation > INCARNATION_MAX => {
                Err(PacketError::Incarnation(incarnation))
            }
            _ => Ok(()),
        }
    }

    /// The member that wrote the message. Another member may have passed it on.
    pub(crate) const fn author(&self) -> &Member {
        match self {
            Self::Swim { header, .. } => &header.src,
            Self::Question(question) => &question.asker,
            Self::Answer(answer) => &answer.member,
            Self::Passed(passed) => passed.message.author(),
        }
    }

    /// All members that this packet mentions.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        let updates: &[foca::Member<Member>] = match self {
            Self::Swim { updates, .. } => updates,
            _ => &[],
        };
        self.parties().chain(updates.iter().map(foca::Member::id))
    }

    /// The members that the packet names as its author, its receiver or the third party of an indirect probe. Leaves
    /// out the members that its updates are about.
    pub(crate) fn parties(&self) -> impl Iterator<Item = &Member> {
        let (first, second) = match self {
            Self::Swim { header, .. } => (&header.src, Some(&header.dst)),
            Self::Question(question) => (&question.asker, Some(&question.suspect)),
            Self::Answer(answer) => (&answer.member, None),
            Self::Passed(passed) => match &passed.message {
                PassedMessage::Question(question) => (&question.asker, Some(&question.suspect)),
                PassedMessage::Answer(answer) => (&answer.member, None),
            },
        };
        let third = match self {
            Self::Swim { header, .. } => third_party(&header.message),
            _ => None,
        };
        std::iter::once(first).chain(second).chain(third)
    }

    /// The packet with only those updates about members that `keep` accepts. `keep` also gets the packet's sender.
    ///
    /// # Errors
    /// If the remaining message can't be encoded.
    pub(crate) fn retain_updates(
        self,
        mut keep: impl FnMut(&Member, &foca::Member<Member>) -> bool,
    ) -> Result<Self, PacketError> {
        let Self::Swim {
            header,
            mut updates,
            mut bytes,
        } = self
        else {
            return Ok(self);
        };
        let received = updates.len();
        updates.retain(|update| keep(&header.src, update));
        if updates.len() < received {
            bytes = Cow::Owned(swim_message(&header, &updates)?);
        }
        Ok(Self::Swim {
            header,
            updates,
            bytes,
        })
    }
}

/// The third member that takes part in an indirect probe.
fn third_party(message: &foca::Message<Member>) -> Option<&Member> {
    match message {
        foca::Message::PingReq { target, .. } | foca::Message::IndirectAck { target, .. } => {
            Some(target)
        }
        foca::Message::IndirectPing { origin, .. } | foca::Message::ForwardedAck { origin, .. } => {
            Some(origin)
        }
        _ => None,
    }
}

/// Decodes foca's layout: a header, in most messages followed by a count of two bytes and that many members.
fn decode_swim(bytes: &[u8]) -> Result<Packet<'_>, PacketError> {
    let malformed = |error: &dyn std::fmt::Display| PacketError::MalformedSwim(error.to_string());
    let mut rest = bytes;
    let header = SwimCodec
        .decode_header(&mut rest)
        .map_err(|error| malformed(&error))?;
    let mut updates = Vec::new();
    if rest.len() >= 2 {
        for _ in 0..rest.get_u16() {
            let update = SwimCodec.decode_member(&mut rest);
            updates.push(update.map_err(|error| malformed(&error))?);
        }
    }
    if !rest.is_empty() {
        return Err(malformed(&"bytes after its end"));
    }
    Ok(Packet::Swim {
        header,
        updates,
        bytes: Cow::Borrowed(bytes),
    })
}

/// Encodes a message in foca's layout.
pub(crate) fn swim_message(
    header: &Header<Member>,
    updates: &[foca::Member<Member>],
) -> Result<Vec<u8>, PacketError> {
    let malformed = |error: SwimCodecError| PacketError::MalformedSwim(error.to_string());
    let mut bytes = Vec::with_capacity(128);
    SwimCodec
        .encode_header(header, &mut bytes)
        .map_err(malformed)?;
    bytes.put_u16(u16::try_from(updates.len()).unwrap_or(u16::MAX));
    for update in updates {
        SwimCodec
            .encode_member(update, &mut bytes)
            .map_err(malformed)?;
    }
    Ok(bytes)
}

/// Puts the byte for the kind of packet before foca's message.
pub(crate) fn swim(bytes: &[u8]) -> Vec<u8> {
    [&[SWIM], bytes].concat()
}

impl AliveQuestion {
    pub(crate) fn to_packet(&self) -> Vec<u8> {
        [&[QUESTION][..], &encode(self)].concat()
    }
}

impl AliveAnswer {
    pub(crate) fn to_packet(&self) -> Vec<u8> {
        [&[ANSWER][..], &encode(self)].concat()
    }
}

impl PassedMessage {
    /// The member that wrote the message.
    pub(crate) const fn author(&self) -> &Member {
        match self {
            Self::Question(question) => &question.asker,
            Self::Answer(answer) => &answer.member,
        }
    }
}

impl Passed {
    /// If this is a question whose suspect is not the final receiver, returns the suspect.
    fn wrong_suspect(&self) -> Option<NodeId> {
        match &self.message {
            PassedMessage::Question(question) if question.suspect.id != self.to => {
                Some(question.suspect.id)
            }
            _ => None,
        }
    }

    pub(crate) fn to_packet(&self) -> Vec<u8> {
        [&[PASSED][..], &encode(self)].concat()
    }
}
