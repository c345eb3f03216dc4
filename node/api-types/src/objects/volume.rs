//! Volumes of the cluster, with their copies and moves.

objects! {
    /// A volume on one node.
    pub struct Volume {
        name: String,
        #[serde(rename = "NodeID")]
        node_id: String,
        node: String,
        service: String,
        slot: Option<String>,
        is_left: bool,
        is_released: bool,
        is_down: bool,
        is_copy: bool,
        is_partial: bool,
        /// None: its node was not asked, or did not answer.
        #[serde(skip_serializing_if = "Option::is_none")]
        is_missing: Option<bool>,
        #[serde(skip_serializing_if = "Option::is_none")]
        bytes: Option<u64>,
        #[serde(rename = "Move")]
        current_move: Option<Move>,
        copies: Option<Copies>,
        /// Only for a shared volume.
        used_by: Option<Vec<String>>,
        first_used_at: Option<String>,
    }

    pub struct Copies {
        kept: Vec<VolumeSnapshot>,
        set_aside: Vec<VolumeSnapshot>,
        troubles: Vec<String>,
        restore: Option<String>,
    }

    pub struct VolumeSnapshot {
        #[serde(rename = "ID")]
        id: String,
        node: Option<String>,
        taken_at: String,
    }

    /// Where the data of a slot is.
    pub struct SlotData {
        #[serde(rename = "NodeID")]
        node_id: Option<String>,
        volumes: Option<Vec<String>>,
        #[serde(rename = "Move")]
        current_move: Option<Move>,
    }

    pub struct Move {
        order: u32,
        message: String,
        has_failed: bool,
        bytes_done: u64,
        bytes: u64,
    }

    pub struct MoveEstimate {
        from: String,
        volumes: Vec<String>,
        bytes: u64,
        /// In bytes per second.
        rate: u64,
        warnings: Vec<String>,
    }

    /// The volumes that an image declares.
    pub struct ImageVolumes {
        volumes: Option<Vec<String>>,
    }
}

impl Volume {
    /// Empty if it belongs to no slot.
    pub fn slot(&self) -> &str {
        self.slot.as_deref().unwrap_or_default()
    }
}
