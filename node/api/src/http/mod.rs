//! What all handlers share: the parts of requests, errors, and Docker's conventions.

pub(crate) mod body;
pub(crate) mod date;
pub(crate) mod error;
pub(crate) mod filters;
pub(crate) mod query;
pub(crate) mod streams;
pub(crate) mod unread;
pub(crate) mod version;
