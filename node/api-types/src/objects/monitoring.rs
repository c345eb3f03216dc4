//! Failures, and the overview of `shoal top` and the web page. Parts that only the page reads are plain JSON.

use std::net::SocketAddr;

use serde_json::Value;

use super::is_default;

objects! {
    pub struct TaskFailure {
        #[serde(rename = "ServiceID")]
        service_id: String,
        name: String,
        #[serde(rename = "TaskID")]
        task_id: String,
        is_failing: bool,
        exit_code: Option<i32>,
        reason: String,
        restarts: u64,
        seconds_ago: u64,
        next_try_in_seconds: Option<u64>,
        last_lines: Option<Vec<String>>,
        health_check: Value,
        text: Vec<String>,
    }



    pub struct Overview {
        time: u64,
        #[serde(rename = "NodeID")]
        node_id: String,
        nodes: Vec<NodeOverview>,
        services: Vec<Value>,
        tasks: Vec<TaskOverview>,
        tasks_left_out: usize,
        links: Vec<Value>,
        sites: Vec<super::Site>,
        addresses: Vec<super::FloatingAddress>,
        alarms: Vec<String>,
        warnings: Vec<String>,
        protection: Value,
        timeline_version: Option<String>,
    }

    pub struct NodeOverview {
        #[serde(rename = "ID")]
        id: String,
        name: String,
        status: String,
        status_since: Option<u64>,
        availability: String,
        role: String,
        address: Option<SocketAddr>,
        addresses: Vec<SocketAddr>,
        version: String,
        engine_version: String,
        has_lost_engine: bool,
        architecture: String,
        processors: f64,
        joined_at: u64,
        troubles: Vec<String>,
        usage: Option<NodeUsage>,
        usage_trouble: Option<String>,
    }

    pub struct NodeUsage {
        load: f64,
        processor: f64,
        memory_bytes: u64,
        memory_used_bytes: u64,
        disks: Vec<Disk>,
        uptime_seconds: u64,
    }

    /// The file system that contains a folder.
    pub struct Disk {
        path: String,
        bytes: u64,
        free_bytes: u64,
    }

    pub struct TaskOverview {
        #[serde(rename = "ID")]
        id: String,
        name: String,
        #[serde(rename = "ServiceID")]
        service_id: String,
        slot: String,
        #[serde(rename = "NodeID", skip_serializing_if = "is_default")]
        node_id: String,
        state: String,
        since: Option<u64>,
        note: String,
        restarts: u64,
        is_failing: bool,
        container: Option<String>,
        usage: Option<TaskUsage>,
    }

    #[derive(Copy)]
    pub struct TaskUsage {
        /// In cores.
        processors: f64,
        memory_bytes: u64,
        received_per_second: Option<f64>,
        sent_per_second: Option<f64>,
    }
}
