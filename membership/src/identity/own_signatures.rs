//! Lets a thread that runs many nodes skip the check of signatures that it has made itself. No result changes: any other
//! signature, key or message is checked as usual.

use std::{cell::RefCell, collections::BTreeSet};

/// With this many signatures, all are forgotten.
const KEPT_MAX: usize = 65_536;

thread_local! {
    /// The hashes of key, signature and message. `None` in the agent.
    static MADE: RefCell<Option<BTreeSet<[u8; 32]>>> = const { RefCell::new(None) };
}

/// From now on, this thread remembers the signatures that it makes, and verifies them by a lookup. For simulators.
pub fn remember_own_signatures() {
    MADE.set(Some(BTreeSet::new()));
}

fn digest(key: &[u8; 32], signature: &[u8; 64], message: &[u8]) -> [u8; 32] {
    blake3::Hasher::new()
        .update(key)
        .update(signature)
        .update(message)
        .finalize()
        .into()
}

pub(super) fn note(key: &[u8; 32], signature: &[u8; 64], message: &[u8]) {
    MADE.with_borrow_mut(|made| {
        let Some(made) = made else { return };
        if made.len() >= KEPT_MAX {
            made.clear();
        }
        made.insert(digest(key, signature, message));
    });
}

pub(super) fn contains(key: &[u8; 32], signature: &[u8; 64], message: &[u8]) -> bool {
    MADE.with_borrow(|made| {
        made.as_ref()
            .is_some_and(|made| made.contains(&digest(key, signature, message)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SecretKey;

    #[test]
    fn a_remembered_signature_fits_only_its_key_and_message() {
        let [one, other] = [1, 2].map(|seed| SecretKey::from_seed(&[seed; 32]));
        let is_known = || contains(one.public().as_bytes(), one.sign(b"a").as_bytes(), b"a");
        assert!(!is_known());
        remember_own_signatures();
        assert!(is_known());
        assert!(one.public().verify(b"a", &one.sign(b"a")).is_ok());
        assert!(one.public().verify(b"b", &one.sign(b"a")).is_err());
        assert!(one.public().verify(b"a", &other.sign(b"a")).is_err());
    }
}
