//! Signatures of records: only the node itself can report about itself.
//!
//! Records reach a node through other nodes, so each record carries the signature of the node that it is about.
//! The signature covers all other fields, including those of newer versions. It can't cover itself, so the signature
//! field is zero while the record is encoded for signing.

use std::fmt::Debug;

use shoal_membership::{
    ClusterId, PublicKey, SecretKey, Signature,
    codec::{Unknown, encode},
};

use super::{KeptRecord, RECORD_BYTES_MAX, Record, Topic};

const UNSIGNED: Signature = Signature::from_bytes([0; 64]);
/// The maximum size of a record without its body, including fields of newer versions.
const OVERHEAD_BYTES_MAX: usize = 4096;

/// Checks and reads records. The same arguments always give the same result, so a driver that runs many nodes may share a
/// cache of results among them.
pub trait Verifier: Debug + Send + Sync {
    /// The result of [`Record::is_signed`].
    fn is_signed(&self, record: &Record, cluster: &ClusterId, key: &PublicKey) -> bool {
        record.is_signed(cluster, key)
    }

    /// The record in the form in which a node keeps it.
    fn keep(&self, record: &Record) -> KeptRecord {
        record.clone().into()
    }
}

/// Checks each signature without a cache. That is right for a single node, which checks each record only once.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlainVerifier;

impl Verifier for PlainVerifier {}

impl Record {
    /// Makes and signs a record of the node that holds this key. The tuple is the record's version:
    /// incarnation, then sequence.
    #[must_use]
    pub fn sign(
        secret: &SecretKey,
        cluster: &ClusterId,
        topic: Topic,
        (incarnation, sequence): (u64, u64),
        body: Vec<u8>,
    ) -> Self {
        let mut record = Self {
            node: secret.node_id(),
            topic,
            incarnation,
            sequence,
            body,
            signature: UNSIGNED,
            unknown: Unknown::default(),
        };
        record.signature = secret.sign(&record.signed_message(cluster));
        record
    }

    /// Whether the record was signed with this key in this cluster, and the key belongs to the record's node. False for
    /// a record that is too large.
    #[must_use]
    pub fn is_signed(&self, cluster: &ClusterId, key: &PublicKey) -> bool {
        let message = self.signed_message(cluster);
        key.node_id() == self.node
            && message.len() <= RECORD_BYTES_MAX + OVERHEAD_BYTES_MAX
            && key.verify(&message, &self.signature).is_ok()
    }

    /// The signed bytes. They start with a fixed text, so a record's signature can't be used for anything else.
    fn signed_message(&self, cluster: &ClusterId) -> Vec<u8> {
        let unsigned = Self {
            signature: UNSIGNED,
            ..self.clone()
        };
        [
            b"shoal node record\0".as_slice(),
            cluster.as_bytes(),
            &encode(&unsigned),
        ]
        .concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_covers_the_node_the_cluster_and_every_field() {
        let secret = SecretKey::from_seed(&[1; 32]);
        let (cluster, other) = ([1; 16], [2; 16]);
        let (cluster, other) = (ClusterId::from_bytes(cluster), ClusterId::from_bytes(other));
        let record = Record::sign(&secret, &cluster, Topic::TASKS, (1, 2), b"tasks".to_vec());
        let holds = |record: &Record, cluster| record.is_signed(cluster, &secret.public());
        assert!(holds(&record, &cluster));
        assert!(!holds(&record, &other));
        let changes: [fn(&mut Record); 5] = [
            |record| record.topic = Topic::STATUS,
            |record| record.incarnation += 1,
            |record| record.sequence = u64::MAX,
            |record| record.body.push(0),
            |record| record.node = SecretKey::from_seed(&[2; 32]).node_id(),
        ];
        for (number, change) in changes.iter().enumerate() {
            let mut changed = record.clone();
            change(&mut changed);
            assert!(!holds(&changed, &cluster), "change {number}");
        }
        let stranger = SecretKey::from_seed(&[2; 32]).public();
        assert!(!record.is_signed(&cluster, &stranger));
    }
}
