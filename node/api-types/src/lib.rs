//! What both sides of the agent's socket know: its objects, error codes, signing, and requests and answers about data.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

pub mod apps;
pub mod bundle;
pub mod certificates;
pub mod contents;
pub mod error_code;
pub mod field_case;
pub mod jobs;
pub mod objects;
pub mod protection;
pub mod repository;
pub mod restoring;
pub mod signing;
pub mod spec_defaults;
