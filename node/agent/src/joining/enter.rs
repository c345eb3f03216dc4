//! Gets a node into a cluster. A member returns to its own cluster. Any other node joins a cluster or founds one.

use std::{path::Path, time::Duration};

use shoal_api::{AgentRequest, LeaveRequest};
use shoal_host::entropy;
use shoal_membership::ClusterId;
use shoal_net::{Endpoint, JoinAnswer, JoinError, JoinToken};
use shoal_options::failure::Failure;
use shoal_scheduler::{order::OrderError, peer::Welcome, spec::Availability};
use shoal_storage::store::{
    Identity, KnownCluster, KnownMember, REGISTRY_FILE, Store, found_voters,
};
use tokio::sync::mpsc;

use super::{
    join_retries::JoinRetries,
    join_tokens::{JoinHello, of_snapshot},
};

/// The cluster that this node is in now.
#[derive(Debug)]
pub(crate) struct Entered {
    pub(crate) cluster: ClusterId,
    /// The random value from which the cluster's id was made. Only the founding node has it.
    pub(crate) founder_nonce: Option<[u8; 16]>,
}

/// Everything that is needed to enter a cluster.
pub(crate) struct JoinOrFound<'a> {
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) hostname: &'a str,
    pub(crate) data_dir: &'a Path,
    pub(crate) token: Option<&'a JoinToken>,
    pub(crate) availability: Availability,
}

impl JoinOrFound<'_> {
    /// Waits until this node is in a cluster, however long that takes. Returns `Failure::Lasting` if another attempt
    /// with the token would not help.
    pub(crate) async fn enter(&self, identity: &mut Identity) -> Result<Entered, Failure> {
        if let Some(known) = &identity.cluster {
            if self.token.is_some_and(|token| token.cluster == known.id) {
                tracing::info!(cluster = %known.id, "this node is a member already: --join is ignored");
            }
            return Ok(Entered {
                cluster: known.id,
                founder_nonce: known.founder_nonce,
            });
        }
        let known = match self.token {
            None => self.found_or_return(identity)?,
            Some(token) => join(
                self.endpoint,
                self.hostname,
                token,
                self.availability,
                JoinRetries::new(),
            )
            .await
            .map_err(Failure::Lasting)?,
        };
        let entered = Entered {
            cluster: known.id,
            founder_nonce: known.founder_nonce,
        };
        identity.cluster = Some(known);
        identity.save().map_err(|error| error.to_string())?;
        Ok(entered)
    }

    /// Founds a cluster that has only this node. If the store belongs to a cluster and only the file beside it was
    /// lost, returns to that cluster.
    fn found_or_return(&self, identity: &Identity) -> Result<KnownCluster, String> {
        let stored = Store::cluster_of(&self.data_dir.join(REGISTRY_FILE))
            .map_err(|error| error.to_string())?;
        if let Some(id) = stored {
            tracing::warn!(cluster = %id, "the file with the cluster's members is missing: taking the cluster from the store");
            return Ok(KnownCluster {
                id,
                founder_nonce: None,
                members: vec![],
                trust: vec![],
            });
        }
        if let Some(aside) = &identity.was_damaged {
            return Err(format!(
                "the file that names this node's cluster was damaged (it was moved to {}), and the \
                 store does not name the cluster either: join again with --join and a token",
                aside.display()
            ));
        }
        let nonce = entropy::bytes().map_err(|error| error.to_string())?;
        let id = ClusterId::founded_by(&identity.secret.public(), &nonce);
        found_voters(self.data_dir, identity.secret.node_id())
            .map_err(|error| error.to_string())?;
        tracing::info!(cluster = %id, "founded a cluster of one; `shoal token create` prints a token with which other machines join it");
        Ok(KnownCluster {
            id,
            founder_nonce: Some(nonce),
            members: vec![],
            trust: vec![],
        })
    }
}

/// Asks the members that the token names until one admits this node, or until `retries` gives up.
pub(crate) async fn join(
    endpoint: &Endpoint,
    hostname: &str,
    token: &JoinToken,
    availability: Availability,
    mut retries: JoinRetries,
) -> Result<KnownCluster, String> {
    let hello = serde_json::to_vec(&JoinHello::new(
        hostname,
        token,
        &endpoint.key(),
        availability,
    ))
    .map_err(|error| error.to_string())?;
    loop {
        let asked = endpoint.join(token, hello.clone(), |_, _| false).await;
        let error = match asked {
            Ok(answer) => {
                let Some(welcome) = of_snapshot(&answer.snapshot) else {
                    return Err(JoinError::BadAnswer(answer.address).to_string());
                };
                tracing::info!(cluster = %token.cluster, by = %answer.address, "joined the cluster");
                return Ok(joined(token, &answer, welcome));
            }
            Err(error) => error,
        };
        let Some(wait) = retries.after(&error) else {
            return Err(format!("can't join: {error}"));
        };
        tracing::warn!(%error, retry_in = ?wait, "can't join yet");
        tokio::time::sleep(wait).await;
    }
}

/// What a new node knows about its cluster. For the member that admitted this node, the address at which it answered
/// comes first.
fn joined(token: &JoinToken, answer: &JoinAnswer, welcome: Welcome) -> KnownCluster {
    let by = answer.member.node_id();
    let members = welcome
        .members
        .into_iter()
        .map(|(id, addresses)| KnownMember {
            id,
            key: None,
            addresses: match id == by {
                true => addresses.led_by(answer.address),
                false => addresses,
            },
            silence: Duration::ZERO,
        });
    KnownCluster {
        id: token.cluster,
        founder_nonce: None,
        members: members.collect(),
        trust: welcome.writes,
    }
}

/// Refuses orders and requests to leave, with a reason, while this node is not in a cluster.
pub(crate) async fn refuse(
    orders: &mut mpsc::Receiver<AgentRequest>,
    leavers: &mut mpsc::Receiver<LeaveRequest>,
) -> ! {
    loop {
        // The caller may be gone.
        tokio::select! {
            Some(request) = orders.recv() => {
                let error = "this node has not joined its cluster yet; try again when it has";
                request.refuse(OrderError::Unsupported(error.to_owned()));
            }
            Some(request) = leavers.recv() => {
                let _ = request.reply.send(Err("This node is not part of a swarm".to_owned()));
            }
            // Nobody can ask any more.
            else => std::future::pending().await,
        }
    }
}
