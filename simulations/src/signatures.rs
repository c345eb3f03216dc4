//! Shares the results of signature checks between all machines, so that the same signature is rarely checked twice.
//!
//! The result depends only on record, cluster and key. Every report reaches every machine. Without sharing, ten
//! thousand machines would make the same check ten thousand times, and hold ten thousand copies of each report.

use std::sync::{Mutex, PoisonError};

use rustc_hash::FxHashMap;
use shoal_membership::{ClusterId, PublicKey};
use shoal_scheduler::observed::{KeptRecord, Record, Verifier};

/// The maximum number of records. When it is reached, all are dropped. This repeats few checks, because a report
/// reaches all machines within a short time.
const KEPT_MAX: usize = 65_536;

/// When the bodies of the shared records have this size, all are dropped.
const BYTES_MAX: usize = 128 << 20;

/// The records with valid signatures, for all machines of a world.
#[derive(Debug, Default)]
pub(crate) struct SharedVerifier(Mutex<Records>);

#[derive(Debug, Default)]
struct Records {
    by_signature: FxHashMap<[u8; 64], Verified>,
    bytes: usize,
}

#[derive(Debug)]
struct Verified {
    kept: KeptRecord,
    signer: (ClusterId, PublicKey),
}

impl Records {
    fn get(&self, record: &Record) -> Option<&Verified> {
        let known = self.by_signature.get(record.signature.as_bytes());
        known.filter(|known| known.kept.record() == record)
    }
}

impl Verifier for SharedVerifier {
    fn is_signed(&self, record: &Record, cluster: &ClusterId, key: &PublicKey) -> bool {
        // After a panic under this lock the map is still whole.
        let mut records = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let signer = (*cluster, *key);
        if records
            .get(record)
            .is_some_and(|known| known.signer == signer)
        {
            return true;
        }
        if !record.is_signed(cluster, key) {
            return false;
        }
        if records.bytes >= BYTES_MAX || records.by_signature.len() >= KEPT_MAX {
            *records = Records::default();
        }
        records.bytes += record.body.len();
        let (signature, kept) = (*record.signature.as_bytes(), record.clone().into());
        records
            .by_signature
            .insert(signature, Verified { kept, signer });
        true
    }

    fn keep(&self, record: &Record) -> KeptRecord {
        let records = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        records
            .get(record)
            .map_or_else(|| record.clone().into(), |known| known.kept.clone())
    }
}
