//! Why tasks run where they do, and what a change would move.

use super::is_default;

objects! {
    /// Why a slot is on its node.
    pub struct Why {
        service: String,
        #[serde(rename = "ServiceID")]
        service_id: String,
        slot: String,
        owner: Option<NamedNode>,
        next: Option<NamedNode>,
        without_next: Option<String>,
        priority: i32,
        rung: u64,
        summary: Vec<String>,
        lease: Option<String>,
        nodes: Vec<Candidate>,
        /// In the last slot of a list: the number of slots that are left out.
        #[serde(skip_serializing_if = "is_default")]
        not_shown: usize,
    }

    pub struct NamedNode {
        #[serde(rename = "ID")]
        id: String,
        hostname: Option<String>,
    }

    /// A node that is down has no figures.
    pub struct Candidate {
        #[serde(rename = "ID")]
        id: String,
        hostname: String,
        rank: Option<u32>,
        score: Option<u64>,
        weight: Option<String>,
        load: Option<u32>,
        load_cap: Option<u32>,
        verdict: String,
    }

    pub struct Forecast {
        steps: Vec<ForecastStep>,
        pending: Vec<WaitingSlot>,
        /// The nodes of a new service depend on its id, which does not exist yet.
        is_guess: bool,
    }

    pub struct ForecastStep {
        service: String,
        slot: String,
        action: String,
        from: Option<String>,
        to: Option<String>,
    }

    pub struct WaitingSlot {
        service: String,
        slot: String,
        reason: String,
    }
}
