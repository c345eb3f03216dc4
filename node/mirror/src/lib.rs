//! The data path of mirrored volumes: an ext4 image whose writes reach other machines before a flush returns.
//!
//! ```text
//! app - ext4 - loop - FUSE file - helper - agent ===== agent - helper - image
//!                                   '- image
//! ```
//!
//! Each machine runs one helper process for each image (`process.rs`). It begins as a replica (`replica.rs`), may become the
//! primary (`primary/`), and exits when that ends. Agents only carry its bytes, so they may restart. Reads are local.
//! [`shoal_scheduler::mirror`] says which replica may become the primary, and why that loses nothing.
//!
//! The kernel needs the helper to free memory, and waits for it without a time limit. So the helper's buffers are bounded,
//! it never uses its own mount except through other processes, and it exits if a flush can't return. All requests then fail.

mod control;
pub mod device;
mod error;
mod filesystem;
mod frame;
mod header;
mod image;
pub mod needs;
mod pinned;
mod primary;
mod process;
mod replica;
mod snapshot;
mod stage;
mod tags;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use control::{Order, Place, Service, Status};
pub use error::Error;
pub use filesystem::size_for;
pub use image::set_aside;
pub use process::run;
pub use snapshot::Snapshot;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A small count as an index.
fn index(count: u64) -> usize {
    count.try_into().unwrap_or(usize::MAX)
}
