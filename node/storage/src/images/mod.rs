//! Images that nodes get from each other, without a registry.
//!
//! An engine can only save and load whole images. So a node that is asked for an image saves it once, and keeps its layers
//! as files for some minutes (`cache.rs`). The other node fetches the layers that it lacks, verifies each by its digest, and
//! loads an archive with only those (`fetching.rs`). From then on, it serves the image, too (`serving.rs`).
//!
//! Only managers are asked for the list of an image's layers, and for the version that a name stands for (`resolving.rs`).
//! The layers themselves may come from any node.

mod cache;
mod fetching;
mod keeping;
mod layers;
mod origins;
mod pruning;
mod resolving;
mod serving;
mod wire;
mod zones;
mod zstd;

pub use fetching::ImageFetcher;
pub use resolving::{Provenance, Resolved};
pub use serving::ImageServer;
pub use wire::Origin;
pub(crate) use zones::may_run;
