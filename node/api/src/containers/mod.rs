//! Requests that an engine answers, on this machine or on another.

pub(crate) mod anywhere;
mod clones;
pub(crate) mod companions;
pub(crate) mod container_list;
pub(crate) mod container_networks;
pub(crate) mod container_search;
pub(crate) mod engine_proxy;
pub(crate) mod local_names;
mod neighbours;
pub(crate) mod output_frames;
pub(crate) mod passes;
pub(crate) mod pruning;
pub(crate) mod raw_streams;
