//! What handlers get from the agent, and how they send it orders.

pub(crate) mod attachments;
pub(crate) mod desk;
pub(crate) mod feed;
pub(crate) mod handle;
pub(crate) mod history;
pub(crate) mod log_source;
pub(crate) mod lookup;
pub(crate) mod orders;
pub(crate) mod other_nodes;
pub(crate) mod person;
pub(crate) mod reach;
pub(crate) mod requests;
pub(crate) mod site_tasks;
pub(crate) mod standing_token;
pub(crate) mod volume_source;
