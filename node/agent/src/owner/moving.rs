//! `shoal join` on a node that is alone in an unused cluster of its own, as after the installation.

use shoal_api::EnterRequest;
use shoal_host::addresses::OwnAddresses;
use shoal_scheduler::peer::Input;

use super::{
    super::ended::{Ended, Move},
    Owner,
};
use crate::joining::{enter::join, join_retries::JoinRetries};

const IN_USE: &str =
    "this node is in a cluster that is in use; to join another, leave it first: shoal swarm leave";

impl Owner {
    /// Joins the other cluster before leaving this one. If joining fails, or if the request has no token, the node
    /// stays in its own cluster.
    pub(super) fn enter(&mut self, request: EnterRequest, addresses: &OwnAddresses) {
        let refusal = match &request.token {
            _ if !self.peer.view().is_unused() || self.is_stopping() => Some(IN_USE),
            Some(token) if token.cluster == self.peer.registry().cluster() => Some(
                "this token was made by this machine itself: use it on the machines that are to join this one",
            ),
            _ => None,
        };
        // The caller may be gone, here and below.
        if let Some(why) = refusal {
            let _ = request.reply.send(Err(why.to_owned()));
            return;
        }
        let Some(token) = request.token else {
            if request.advertise.is_some() {
                addresses.advertise(request.advertise.clone());
            }
            self.disk.keep_advertised(request.advertise);
            let _ = request.reply.send(Ok(()));
            return;
        };
        let (endpoint, hostname, moves) = (
            self.endpoint.clone(),
            self.hostname.clone(),
            self.moves.clone(),
        );
        let (advertise, availability) = (request.advertise, request.availability);
        let reply = request.reply;
        tokio::spawn(async move {
            match join(
                &endpoint,
                &hostname,
                &token,
                availability,
                JoinRetries::for_a_person(),
            )
            .await
            {
                Ok(cluster) => {
                    let to = Move {
                        cluster,
                        advertise,
                        availability,
                        reply,
                    };
                    // This fails if the agent is stopping. The other cluster evicts a member that stays silent.
                    let _ = moves.send(to).await;
                }
                Err(why) => {
                    let _ = reply.send(Err(why));
                }
            }
        });
    }

    /// Leaves this node's own cluster, after another cluster has admitted the node.
    pub(super) fn move_to(&mut self, to: Move) {
        if !self.peer.view().is_unused() || self.is_stopping() {
            let _ = to.reply.send(Err(IN_USE.to_owned()));
            return;
        }
        tracing::info!(cluster = %to.cluster.id, "this node joins another cluster and leaves its own, in which it was alone");
        self.ending = Some(Ended::Moved(Box::new(to)));
        self.input(Input::StopNode);
    }
}
