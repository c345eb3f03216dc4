//! Shares credentials of image registries between nodes. A client gives them to one node only. Before a node
//! without credentials pulls an image, it asks other members for those of the service.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use shoal_membership::{
    NodeId,
    codec::{decode, encode},
    numbered,
};
use shoal_net::{SendStream, StreamHeader};
use shoal_runtime::{
    BoxFuture,
    docker::{CREDENTIALS_BYTES_MAX, CredentialSource, CredentialStore, Credentials},
};
use shoal_scheduler::{
    task::ServiceId,
    view::{ClusterView, NodeStatus},
};
use shoal_storage::calls::Calls;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

/// First byte of the header of a stream that asks for credentials.
const CREDENTIALS: u8 = 2;
/// Time limit for a node's answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// The maximum number of nodes that are asked, one after another. This number is usually enough: each node that has
/// pulled the image with credentials has them, too.
const ASKED_MAX: usize = 32;

struct CredentialsQuestion {
    service: ServiceId,
}

numbered!(CredentialsQuestion { 1 service required });

/// Finds credentials on this node, or asks the others.
#[derive(Default)]
pub(crate) struct SharedCredentials {
    pub(crate) held: Arc<CredentialStore>,
    /// For asking the other nodes. Set as soon as this node has opened its UDP port.
    others: OnceLock<Calls>,
}

impl SharedCredentials {
    pub(crate) fn connect(&self, calls: Calls) {
        // Never fails: this is called once in each run.
        let _ = self.others.set(calls);
    }

    /// Answers a stream that asks for credentials. Gives any other stream back.
    pub(crate) fn serve(
        &self,
        from: NodeId,
        header: &StreamHeader,
        send: SendStream,
    ) -> Option<SendStream> {
        let asked = header
            .0
            .split_first()
            .filter(|(kind, _)| **kind == CREDENTIALS);
        let Some((_, rest)) = asked else {
            return Some(send);
        };
        if let Ok(CredentialsQuestion { service }) = decode::<CredentialsQuestion>(rest) {
            let view = self.others.get().map(|calls| calls.view.borrow().clone());
            let may_have = view.is_some_and(|view| may_have(&view, from, service));
            let held = self.held.get(service).filter(|_| may_have);
            tokio::spawn(answer(send, held));
        }
        None
    }

    async fn ask_others(&self, service: ServiceId) -> Option<Credentials> {
        let calls = self.others.get()?;
        let view = calls.view.borrow().clone();
        let ready = view
            .nodes
            .values()
            .filter(|node| node.id != view.this_node && node.status == NodeStatus::Ready);
        for node in ready.take(ASKED_MAX) {
            let answer = timeout(ANSWER_TIME_MAX, ask(calls, node.id, service)).await;
            if let Ok(Some(found)) = answer {
                return Some(found);
            }
        }
        None
    }
}

impl CredentialSource for SharedCredentials {
    fn find(&self, service: ServiceId) -> BoxFuture<'_, Option<Credentials>> {
        Box::pin(async move {
            if let Some(held) = self.held.get(service) {
                return Some(held);
            }
            let found = self.ask_others(service).await?;
            self.held.keep(service, found.clone());
            Some(found)
        })
    }
}

/// Whether another node is allowed to get the credentials of a service. A removed node gets none. A demoted node
/// gets only those of the services that have a task on it.
fn may_have(view: &ClusterView, node: NodeId, service: ServiceId) -> bool {
    let known = view.nodes.get(&node);
    known.is_some_and(|known| known.may_use(service))
}

async fn answer(mut send: SendStream, held: Option<Credentials>) {
    let json = held.as_ref().map_or("", Credentials::json);
    let length = u32::try_from(json.len()).unwrap_or(0);
    // An error means that the other node no longer waits.
    let sent = async {
        send.write_u32(length).await?;
        send.write_all(json.as_bytes()).await?;
        AsyncWriteExt::shutdown(&mut *send).await
    };
    if let Err(error) = sent.await {
        tracing::debug!(%error, "can't send credentials to a node that asked for them");
    }
}

async fn ask(calls: &Calls, node: NodeId, service: ServiceId) -> Option<Credentials> {
    let mut header = vec![CREDENTIALS];
    header.extend(encode(&CredentialsQuestion { service }));
    let opened = calls.open(node, StreamHeader(header)).await;
    let (_send, mut recv) = opened.ok()?;
    let length = recv.read_u32().await.ok()?;
    let length = usize::try_from(length).ok()?;
    if length > CREDENTIALS_BYTES_MAX {
        return None;
    }
    let mut json = vec![0; length];
    recv.read_exact(&mut json).await.ok()?;
    Credentials::of_json(String::from_utf8(json).ok()?)
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;
    use shoal_scheduler::view::NodeView;

    use super::*;

    #[test]
    fn a_demoted_node_gets_credentials_only_for_its_own_tasks_and_a_removed_one_gets_none() {
        let demoted = NodeView {
            is_demoted: true,
            placed: [ServiceId(2)].into(),
            ..samples::node(3)
        };
        let mut view = samples::view("back", &[]);
        let nodes = [samples::node(2), demoted].map(|node| (node.id, node));
        view.nodes = nodes.into();
        let gets =
            |number, service| may_have(&view, NodeId::from_bytes([number; 16]), ServiceId(service));
        assert_eq!([gets(2, 1), gets(2, 2)], [true, true]);
        assert_eq!([gets(3, 1), gets(3, 2)], [false, true]);
        assert_eq!([gets(4, 1), gets(4, 2)], [false, false], "not a member");
    }
}
