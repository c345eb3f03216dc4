//! A standby is an unpacked copy of some volumes, which a rename makes ready to run. Rounds keep it up to date.
//!
//! ```text
//! home: walk - sending - link ===== keeper: receiving - journal - applying - files
//!                                              '- index
//! ```
//!
//! The keeper's index has a version of each file, and a digest of each block. The home reads only files with other versions,
//! and sends only blocks with other digests. It stores nothing: what it remembers of the index is a cache.
//!
//! Changes wait in the journal until their round is committed, and can be applied again after a crash. So the files are one
//! whole round, or the standby is marked as bad. An interrupted round stays in the journal, and the next one builds on it.
//!
//! Neither side follows a symbolic link. Everything here blocks.

mod applying;
mod blocks;
mod checking;
mod entry;
mod error;
mod exclusions;
mod folder;
mod index;
mod journal;
mod link;
mod message;
mod open_indexes;
mod receiving;
mod sending;
mod standby;
mod walk;

pub use checking::{Aliases, Cursor};
pub use error::Error;
#[doc(hidden)]
pub use exclusions::{Exclusions, Pattern, name_matches};
pub use link::{Baseline, Link};
pub use message::Round;
#[doc(hidden)]
pub use open_indexes::close_idle_indexes;
pub use receiving::Keeper;
pub use sending::{Outcome, Pass, Sender};
pub use standby::Standby;
pub use walk::{SINGLE_FILE, Volume};
