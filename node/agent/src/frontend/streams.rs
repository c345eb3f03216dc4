//! Passes the streams that other nodes open to the balancer, the storage, the images, the API, the credentials or
//! the logs. They bypass the peer's owner, which must stay free for the members' own messages.

use std::sync::Arc;

use shoal_api::AgentHandle;
use shoal_net::{Endpoint, IncomingStream, Streams, balancer::Balancer};
use shoal_storage::{Storage, calls::Calls, images::ImageServer};
use tokio_util::sync::CancellationToken;

use super::tunnels::Tunnels;
use crate::{
    logs::Logs,
    tasks::{credentials::SharedCredentials, lasting_credentials::OFFER},
};

/// The receivers of streams.
pub(crate) struct StreamReceivers {
    pub(crate) calls: Calls,
    pub(crate) images: ImageServer,
    pub(crate) tunnels: Tunnels,
    pub(crate) handle: AgentHandle,
    pub(crate) balancer: Balancer,
    pub(crate) storage: Storage,
    pub(crate) credentials: Arc<SharedCredentials>,
    /// Takes the credentials that other nodes offer.
    pub(crate) offers: tokio::sync::mpsc::Sender<IncomingStream>,
    pub(crate) logs: Logs,
}

impl StreamReceivers {
    /// Passes each stream to its receiver, until `end` is cancelled. Must be called within a Tokio runtime.
    pub(crate) fn start(self, endpoint: &Endpoint, end: CancellationToken) {
        // Always there: nothing else takes the streams of this endpoint.
        if let Some(streams) = endpoint.streams() {
            tokio::spawn(end.run_until_cancelled_owned(self.serve(streams)));
        }
    }

    async fn serve(self, mut streams: Streams) {
        while let Some(stream) = streams.recv().await {
            let stream = self
                .calls
                .receive(stream)
                .and_then(|stream| self.images.serve(stream));
            let Some(stream) = stream.and_then(|stream| self.tunnels.serve(&self.handle, stream))
            else {
                continue;
            };
            if stream.header.0 == [OFFER] {
                // If the queue is full, the other node tries again later.
                let _ = self.offers.try_send(stream);
                continue;
            }
            let IncomingStream {
                from,
                header,
                send,
                recv,
            } = stream;
            let Some((send, recv)) = self.balancer.serve(from, &header, send, recv) else {
                continue;
            };
            let Some((send, recv)) = self.storage.serve(from, &header, send, recv) else {
                continue;
            };
            if let Some(send) = self.credentials.serve(from, &header, send) {
                self.logs.serve(&header, send, recv);
            }
        }
    }
}
