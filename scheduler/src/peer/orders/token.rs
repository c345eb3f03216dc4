//! Orders about join tokens, and the admissions of machines that use them.

use shoal_membership::{NodeId, PublicKey, Signature};

use super::draft::Draft;
use crate::{
    order::{Order, OrderError},
    payload::TokenRecord,
    peer::{
        JoinDenied,
        knowledge::{Clock, Desired},
        members::tokens::{self, Tokens},
        outbox::write_requests::TokenRequest,
    },
    registry::{Admission, Key, kind},
};
use crate::{
    registry::JoinTerms,
    spec::{Availability, zone},
};

impl Tokens {
    /// The writes that admit a machine with this token. `None`: the machine is a member already, so this doesn't count
    /// as a use of the token. `proof`: the token's signature of the machine's key, which a locked cluster needs.
    pub(super) fn draft_admission(
        &mut self,
        desired: &Desired,
        clock: &Clock,
        key: PublicKey,
        (token, proof): (&str, Option<Signature>),
        availability: Availability,
    ) -> Result<Option<Draft>, JoinDenied> {
        let node = key.node_id();
        if desired.registry.trust().is_revoked(&node) {
            return Err(JoinDenied::Revoked);
        }
        let (record, written) = tokens::token(desired, token).ok_or(JoinDenied::UnknownToken)?;
        if desired.registry.trust().key_of(&node).is_some() {
            return Ok(None);
        }
        let left = self.time_left(
            clock,
            desired.me(),
            token,
            &record,
            written.write.author.node,
        );
        if left.is_some_and(|left| left.is_zero()) {
            return Err(JoinDenied::Expired);
        }
        let used = u32::try_from(tokens::uses_of(desired, token).len()).unwrap_or(u32::MAX);
        if record.uses.is_some_and(|uses| used >= uses) {
            return Err(JoinDenied::UsedUp);
        }
        let mut admission = Admission {
            token_by: Some(written.write.author.node),
            ..Admission::of(key)
        };
        if desired.registry.grants().is_locked() {
            let proof = proof.filter(|proof| {
                record
                    .key
                    .verify(&Admission::statement(&key), proof)
                    .is_ok()
            });
            admission = admission.with_proof(&written.write, &proof.ok_or(JoinDenied::NoProof)?);
        }
        let mut terms = JoinTerms::read(written.write.payload.as_deref());
        terms.availability =
            Some(availability).filter(|wanted| terms.is_worker && *wanted != Availability::Active);
        let payload = terms.payload_with(&admission);
        let mut draft = Draft::one(Key::system(kind::MEMBER, node.to_string()), payload, "");
        let use_key = Key::of(kind::TOKEN_USE, format!("{token}.{node}"));
        draft.writes.push((use_key, Some(b"{}".to_vec())));
        Ok(Some(draft))
    }
}

pub(super) fn order_of(token: &TokenRequest) -> Order {
    let record = TokenRecord {
        key: token.key,
        created_at: 0,
        ttl: token.ttl,
        uses: token.uses,
        is_standing: token.is_standing,
        is_expired: false,
    };
    Order::AddToken(token.id.clone(), record)
}

pub(super) fn draft_token(
    desired: &Desired,
    clock: &Clock,
    id: String,
    record: TokenRecord,
    terms: &JoinTerms,
) -> Result<Draft, OrderError> {
    if let Some(name) = &terms.zone {
        super::zone::check_name(desired, name)?;
    }
    if terms.is_worker {
        super::features::require(desired, zone::FLEET_LEVEL, "a token for workers")?;
    }
    if record.is_standing && desired.registry.grants().is_locked() {
        return Err(OrderError::People(
            "a locked cluster has no standing tokens: use `shoal token create`".to_owned(),
        ));
    }
    let created_at = u64::try_from(clock.now.wall.as_millis()).unwrap_or(u64::MAX);
    let record = TokenRecord {
        created_at,
        ..record
    };
    Ok(Draft::one(
        Key::of(kind::TOKEN, id.clone()),
        terms.payload_with(&record),
        id,
    ))
}

pub(super) fn draft_token_removal(desired: &Desired, id: &str) -> Result<Draft, OrderError> {
    let key = Key::of(kind::TOKEN, id);
    if desired.registry.read(&key).is_none() {
        return Err(OrderError::NotFound {
            kind: "token",
            id: id.to_owned(),
        });
    }
    Ok(Draft {
        writes: without_token(desired, &key).collect(),
        id: id.to_owned(),
        ..Draft::default()
    })
}

/// The writes that remove all standing tokens. A node creates a new one when a user asks for it.
pub(super) fn draft_rotation(desired: &Desired) -> Draft {
    let tokens = desired.registry.of_kind("default", kind::TOKEN);
    let standing = tokens.filter(|(key, _, _)| {
        let record = desired.registry.read_as::<TokenRecord>(key);
        record.is_some_and(|(record, _)| record.is_standing)
    });
    Draft {
        writes: standing
            .flat_map(|(key, _, _)| without_token(desired, key))
            .collect(),
        ..Draft::default()
    }
}

/// The writes that remove the tokens that end when a node is removed or demoted. These are the tokens that the
/// node created, the one with which it joined, and all standing ones, since the node may know them.
pub(super) fn without_tokens_of(
    desired: &Desired,
    node: NodeId,
) -> impl Iterator<Item = (Key, Option<Vec<u8>>)> {
    let tokens = desired.registry.of_kind("default", kind::TOKEN);
    let ending = tokens.filter(move |(key, _, written)| {
        let record = desired.registry.read_as::<TokenRecord>(key);
        let is_standing = record.is_some_and(|(record, _)| record.is_standing);
        let use_key = Key::of(kind::TOKEN_USE, format!("{}.{node}", key.name));
        let is_known_to_it = desired.registry.read(&use_key).is_some();
        is_standing || is_known_to_it || written.write.author.node == node
    });
    ending.flat_map(move |(key, _, _)| without_token(desired, key))
}

/// The writes that remove a token and the records of its uses.
fn without_token(
    desired: &Desired,
    key: &Key,
) -> impl Iterator<Item = (Key, Option<Vec<u8>>)> + use<> {
    let uses = tokens::uses_of(desired, &key.name);
    let all = std::iter::once(key.clone()).chain(uses);
    all.map(|key| (key, None))
}
