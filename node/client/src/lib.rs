//! The client of an agent's socket, and the web page, which is built on it. The command line and the agent use both.

pub mod client;
pub mod error;

pub mod own_command;
pub mod page;
pub mod query;
pub mod shell;
pub mod unreachable;
