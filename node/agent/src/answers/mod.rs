//! Answers to the questions of the API that only the peer can give.

pub(crate) mod audit;
pub(crate) mod draining;
pub(crate) mod forecast;
pub(crate) mod left_volumes;
pub(crate) mod volumes;
pub(crate) mod voters;
pub(crate) mod why;
