//! What the fuzz targets do with their inputs. `node/tests/fuzzed.rs` also compiles these modules, so the usual checks
//! and tests cover them.

pub mod compose;
pub mod peer;
pub mod spec;
pub mod standby;
pub mod token;
pub mod write;
