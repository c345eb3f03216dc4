//! This node's reports about the last partitions.

use axum::{extract::State, response::Response};
use serde_json::{Value, json};
use shoal_scheduler::view::PartitionReport;

use crate::{
    backend::handle::AgentHandle,
    http::{body, date::rfc3339, error::ApiError},
};

/// `GET /shoal/v1/partitions`
pub(crate) async fn list(State(handle): State<AgentHandle>) -> Result<Response, ApiError> {
    let view = handle.view.borrow().clone();
    let reports = view.partitions.iter();
    body::json(&reports.map(|one| report_object(one)).collect::<Vec<_>>())
}

fn report_object(report: &PartitionReport) -> Value {
    let nodes = report.nodes.iter().map(|one| {
        json!({"ID": one.id.to_string(), "Hostname": one.name, "Seconds": one.after.as_secs()})
    });
    let ran_twice = report.ran_twice.iter().map(|one| {
        json!({
            "Slot": one.slot,
            "Nodes": one.nodes,
            "Seconds": one.lasted.as_secs(),
            "GoesOn": one.goes_on,
        })
    });
    let stopped = report.stopped.iter();
    let stopped = stopped.map(|one| json!({"Slot": one.slot, "Node": one.node}));
    let conflicts = report
        .conflicts
        .iter()
        .map(|one| json!({"Kind": one.kind, "Name": one.name, "Kept": one.kept, "Lost": one.lost}));
    json!({
        "CreatedAt": rfc3339(report.made_at),
        "Nodes": nodes.collect::<Vec<_>>(),
        "RanTwice": ran_twice.collect::<Vec<_>>(),
        "Stopped": stopped.collect::<Vec<_>>(),
        "Conflicts": conflicts.collect::<Vec<_>>(),
        "LeftOut": report.left_out,
    })
}
