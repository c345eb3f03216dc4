//! The addresses at which other nodes reach this machine.
//!
//! The agent finds them itself, unless the administrator names one. It looks again whenever the machine's network
//! changes. The address that probably works for most nodes comes first. A dialling node tries the next address after a
//! short delay (RFC 8305).

mod advertise;
mod interfaces;
mod lans;
mod neighbours;
mod order;
mod seen;
mod source;
mod watcher;

pub use advertise::Advertise;
pub use lans::{Lan, LanError, Lans};
pub use neighbours::Neighbours;
pub use seen::SeenBy;
pub use watcher::{AddressInputs, OwnAddresses};
