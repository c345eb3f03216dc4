//! The ways in which an agent ends.
//!
//! After [`Stop::AgentOnly`], the tasks continue. If systemd keeps the published ports open, the agent first finishes
//! the requests that are under way. It says goodbye to the other nodes only then, because requests may come from them
//! or go to their tasks.
//!
//! In all other cases, other nodes first get time to take the tasks over. Then the tasks stop, and the agent ends. Until
//! then, `Owner::ending` keeps the reason, unless it was a signal.
//!
//! A signal that comes while the node is stopping ends the agent at once. After a removal, this takes two signals.

use shoal_api::LeaveRequest;
use shoal_membership::NodeId;
use shoal_scheduler::{
    peer::Input,
    spec::DataPolicy,
    view::{ClusterView, NodeStatus},
    volume::{KnownVolume, is_mounted},
};

use super::{super::ended::Ended, Owner};
use crate::system::signals::Stop;

/// The maximum number of tasks that a refusal to leave names.
const NAMED_MAX: usize = 5;

impl Owner {
    pub(super) fn stop(&mut self, stop: Stop) {
        // Nobody else stops the tasks of a removed node. So after the first signal, the agent still waits until they
        // have stopped.
        if let Some(Ended::Removed { is_told_to_stop }) = &mut self.ending
            && !std::mem::replace(is_told_to_stop, true)
        {
            tracing::info!(
                "this node was removed from its cluster: the agent ends when its tasks have stopped; interrupt once more to leave them running"
            );
            self.systemd.stopping();
            return;
        }
        if self.is_stopping() {
            self.ended = Some(Ended::Abandoned);
            return;
        }
        self.systemd.stopping();
        match stop {
            Stop::WithTasks => {
                if crate::system::shutdown::machine_reboots() {
                    self.peer
                        .report_finding(shoal_scheduler::recovery::Finding::Reboots);
                }
                tracing::info!(
                    "stopping this node's tasks, and then the agent; interrupt once more to end the agent at once"
                );
                self.input(Input::StopNode);
            }
            Stop::AgentOnly => {
                tracing::info!("stopping the agent; this node's tasks continue");
                self.balancer.rest();
                match self.balancer.resting().is_cancelled() {
                    true => self.stop_agent_after_requests(),
                    false => self.input(Input::StopAgent),
                }
            }
        }
    }

    fn stop_agent_after_requests(&self) {
        let (balancer, inputs) = (self.balancer.clone(), self.inputs.clone());
        tokio::spawn(async move {
            balancer.finish_requests().await;
            // This fails if another signal has ended the agent.
            let _ = inputs.send(Input::StopAgent).await;
        });
    }

    /// Whether the node or its agent is stopping.
    pub(super) fn is_stopping(&self) -> bool {
        self.peer.is_stopping() || self.balancer.resting().is_cancelled()
    }

    /// `shoal swarm leave`: hands over this node's tasks, and then leaves the cluster.
    pub(super) fn leave(&mut self, request: LeaveRequest) {
        let LeaveRequest { force, reply } = request;
        let refused = if self.is_stopping() {
            Some("this node's agent is stopping".to_owned())
        } else if force {
            None
        } else if !self.sees_others() {
            Some(
                "no other member of the cluster can be reached, so only this node may know what the \
                 cluster should run. To leave anyway, use --force"
                    .to_owned(),
            )
        } else {
            data_here(&self.peer.view(), &self.peer.volumes(), &self.hostname)
        };
        if let Some(why) = refused {
            // The caller may be gone.
            let _ = reply.send(Err(why));
            return;
        }
        tracing::info!("leaving the cluster for good, as ordered");
        self.ending = Some(Ended::Left(reply));
        self.input(Input::LeaveCluster);
    }

    fn sees_others(&mut self) -> bool {
        let view = self.peer.view();
        let mut nodes = view.nodes.values();
        nodes.any(|node| node.id != view.this_node && node.status == NodeStatus::Ready)
    }

    /// Two machines run with the same key. The members refuse the second machine. Its agent stops when the first
    /// machine has proved that it is alive. The first machine continues.
    pub(super) fn handle_clone(
        &mut self,
        id: NodeId,
        ours: std::net::SocketAddr,
        theirs: std::net::SocketAddr,
        is_refused: bool,
    ) {
        tracing::error!(node = %id, first = %ours, second = %theirs, "two machines run with the same key, as after copying a disk");
        if is_refused && id == self.peer.me() && self.ending.is_none() {
            self.ending = Some(Ended::Cloned(theirs));
            self.input(Input::StopNode);
        }
    }
}

/// Why this node should not leave yet: tasks would wait for their data on it. `None`: no task would.
fn data_here(view: &ClusterView, volumes: &[KnownVolume], hostname: &str) -> Option<String> {
    let waits = |volume: &&KnownVolume| {
        let mut specs = view.services.values().map(|service| &service.spec);
        let spec = specs.find(|spec| spec.name == volume.service);
        let needs_data = spec.is_some_and(|spec| {
            spec.data_policy() == DataPolicy::Home && is_mounted(spec, &volume.name)
        });
        volume.node == view.this_node && !volume.is_left && needs_data
    };
    let waiting = volumes.iter().filter(waits);
    let mut names: Vec<String> = waiting
        .map(|one| format!("{}.{} (volume {})", one.service, one.slot, one.name))
        .collect();
    let more = names.len().saturating_sub(NAMED_MAX);
    names.truncate(NAMED_MAX);
    if more > 0 {
        names.push(format!("{more} more"));
    }
    (!names.is_empty()).then(|| {
        format!(
            "these tasks have their data on this machine, and would wait for it: {}. To move the data first: shoal \
             node update --availability drain {hostname}. To give it up, leave with --force, and then type on another \
             node: shoal node rm --force {hostname}",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;
    use shoal_scheduler::task::{ServiceId, Slot};

    use super::*;

    #[test]
    fn a_node_leaves_only_with_force_while_tasks_need_its_data() {
        let answer = |labels: &str, node: u8, is_left: bool| {
            let mount = r#"{"Type":"volume","Source":"data","Target":"/data"}"#;
            let task = format!(r#"{{"ContainerSpec":{{"Mounts":[{mount}]}}}}"#);
            let spec = format!(r#"{{"Name":"db","Labels":{{{labels}}},"TaskTemplate":{task}}}"#);
            let view = samples::view("n", &[samples::service(2, &spec)]);
            let volume = KnownVolume {
                name: "data".into(),
                node: NodeId::from_bytes([node; 16]),
                service: "db".into(),
                service_id: ServiceId(2),
                slot: Slot::Number(3),
                is_left,
                is_released: false,
            };
            data_here(&view, &[volume], "pi-1")
        };
        let words = answer("", 1, false).unwrap();
        assert!(words.contains("db.3 (volume data)"), "{words}");
        assert!(words.contains("shoal node rm --force pi-1"), "{words}");
        assert_eq!(answer("", 2, false), None);
        assert_eq!(answer("", 1, true), None);
        assert_eq!(answer(r#""shoal.data":"move""#, 1, false), None);
    }
}
