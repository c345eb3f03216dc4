//! The cluster as a whole: its tokens, voters, people and past orders.

use std::net::IpAddr;

use shoal_scheduler::access::{Consumption, Grant, Quota};

objects! {
    /// The part of an answer that any request may get.
    pub struct Warnings {
        warnings: Vec<String>,
    }

    pub struct ClusterSummary {
        #[serde(rename = "ID")]
        id: String,
        created_at: String,
        #[serde(rename = "NodeID")]
        node_id: String,
        desired_root: String,
        nodes: usize,
        nodes_ready: usize,
        nodes_down: usize,
        services: usize,
        tasks: usize,
        pending: usize,
        apart: Vec<PairApart>,
        is_locked: bool,
        warnings: Vec<String>,
    }

    /// Two nodes that can't reach each other.
    pub struct PairApart {
        nodes: Vec<String>,
        /// The nodes that relay between them.
        by: Vec<String>,
        text: String,
    }

    pub struct Token {
        #[serde(rename = "ID")]
        id: String,
        created_at: String,
        expires_at: Option<String>,
        /// None: any number.
        uses: Option<u32>,
        used: u32,
        standing: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        zone: Option<String>,
    }

    pub struct NewToken {
        token: String,
        #[serde(rename = "ID")]
        id: Option<String>,
        warnings: Vec<String>,
    }

    /// A change of a removed node that waits for a decision.
    pub struct HeldChange {
        #[serde(rename = "ID")]
        id: String,
        #[serde(rename = "NodeID")]
        node_id: String,
        kind: String,
        name: String,
        removed: bool,
        written_at: String,
    }

    pub struct Settled {
        /// The number of changes.
        settled: String,
        warnings: Vec<String>,
    }

    pub struct Zone {
        name: String,
        /// `online`, `degraded`, `split` or `offline`.
        state: String,
        nodes: usize,
        nodes_up: usize,
        offline_seconds: Option<u64>,
        uplink_bytes: u64,
        /// The host names of its voters.
        voters: Vec<String>,
        services: Vec<ZoneService>,
    }

    pub struct ZoneService {
        name: String,
        running: u64,
        wanted: u64,
        behind: bool,
        pending: String,
    }

    pub struct Voters {
        voters: Vec<Voter>,
        lease_milliseconds: u64,
        enough: bool,
        settled: bool,
    }

    pub struct Voter {
        #[serde(rename = "ID")]
        id: String,
        hostname: String,
        can_vote: bool,
    }

    /// Who asks, and which node answers.
    pub struct Me {
        node_keys: Vec<String>,
        address: Option<IpAddr>,
        grant: Option<Grant>,
        cluster: String,
        node: String,
        is_locked: bool,
        tls_port: Option<u16>,
    }

    pub struct User {
        grant: Grant,
        created_at: String,
    }

    pub struct NamespaceQuota {
        namespace: String,
        quota: Quota,
        used: Consumption,
    }

    pub struct AuditEntry {
        time: String,
        /// None: through a machine's socket.
        person: Option<String>,
        node: String,
        #[serde(rename = "NodeID")]
        node_id: String,
        action: String,
        kind: String,
        name: String,
    }
}

/// An item of `GET /shoal/v1/tokens`. It can also be read as a [`Token`].
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct ListedToken {
    #[serde(flatten)]
    pub token: Token,
    /// Whether it makes workers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
}
