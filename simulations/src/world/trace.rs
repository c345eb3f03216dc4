//! The running hash of a run. Two runs with equal hashes did the same things at the same times, down to the last byte
//! that was sent, stored or answered. So if a change of the code leaves the hashes as they are, the runs still behave
//! in the same way.

use std::fmt::{self, Write};

use shoal_scheduler::peer::Effect;
use xxhash_rust::xxh3::Xxh3Default;

use super::World;

/// Text that is hashed instead of kept.
struct Hashed(Xxh3Default);

impl Write for Hashed {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.update(text.as_bytes());
        Ok(())
    }
}

/// A hash of an effect.
fn hash_of(effect: &Effect) -> u64 {
    let mut hashed = Hashed(Xxh3Default::new());
    let written = match effect {
        // The whole input is large. It need not be hashed: if it makes the plan different, later effects differ, too.
        Effect::Plan { ticket, input } => {
            write!(hashed, "plan {ticket:?} {}", input.services.len())
        }
        Effect::Datagram { to, bytes }
        | Effect::Rumour { to, bytes }
        | Effect::Question { to, bytes, .. } => {
            hashed.0.update(to.as_bytes());
            hashed.0.update(bytes);
            Ok(())
        }
        Effect::Answer { ticket, bytes } => {
            hashed.0.update(bytes);
            write!(hashed, "{ticket:?}")
        }
        Effect::Persist { ticket, batch } => {
            for (_, siblings) in &batch.entries {
                for signed in siblings {
                    hashed.0.update(&signed.hash.to_le_bytes());
                }
            }
            let keys = batch.entries.iter().map(|(key, _)| key);
            let keys: Vec<_> = keys.collect();
            let (author, incarnation) = (batch.author, batch.incarnation);
            write!(hashed, "{ticket:?} {keys:?} {author:?} {incarnation}")
        }
        other => write!(hashed, "{other:?}"),
    };
    debug_assert!(written.is_ok(), "hashing can't fail");
    hashed.0.digest()
}

impl World {
    /// Adds an effect to the hash of the run.
    pub(super) fn trace_effect(&mut self, effect: &Effect) {
        self.mix(hash_of(effect));
    }

    /// Adds a number and the time to the hash of the run.
    pub(super) fn mix(&mut self, value: u64) {
        let nanoseconds = u64::try_from(self.now.as_nanos()).unwrap_or(u64::MAX);
        let mixed = self.trace.rotate_left(5) ^ value ^ nanoseconds;
        self.trace = mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}
