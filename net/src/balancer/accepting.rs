//! Accepts the connections of one listener, up to the connection limit.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    net::{TcpListener, TcpStream},
    time::sleep,
};
use tokio_util::sync::CancellationToken;

use super::{
    Forwarder,
    destination::Destination,
    forwarding::{self, Client, ClientConnection},
    permits::Party,
    proxy_header,
};
use crate::copying::{self, TcpConnection};
use crate::directory::Protocol;

/// Pause after a connection could not be accepted, for example because no file descriptor was free.
const PAUSE: Duration = Duration::from_millis(50);

/// The next connection of a listener. Returns `None` when `end` is cancelled.
pub(super) async fn next(
    forwarder: &Forwarder,
    listener: &TcpListener,
    end: &CancellationToken,
) -> Option<(TcpStream, SocketAddr)> {
    loop {
        let accepted = tokio::select! {
            // Checked first, because accepting on a closed listener returns an error.
            biased;
            () = end.cancelled() => return None,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((_, from)) if forwarder.knocks.hear(Protocol::Tcp, from) => {}
            Ok(accepted) => return Some(accepted),
            Err(error) => {
                tracing::warn!(target: crate::BALANCER_LOG, %error, "can't accept a connection");
                sleep(PAUSE).await;
            }
        }
    }
}

/// Forwards each connection to its service, until `end` is cancelled. `find` returns the service, and for the PROXY
/// protocol the address to which the client connected. A connection without a service is reset.
pub(super) async fn accept(
    forwarder: Arc<Forwarder>,
    listener: TcpListener,
    end: CancellationToken,
    find: impl Fn(&TcpStream, SocketAddr) -> Option<(Destination, Option<SocketAddr>)>,
) {
    copying::prepare(&listener);
    while let Some((client, from)) = next(&forwarder, &listener, &end).await {
        let found = find(&client, from);
        let client = TcpConnection::accepted(client);
        let Some((destination, asked)) = found else {
            continue;
        };
        let counters = forwarder.traffic.of_service(destination.service);
        let party = Party::of(
            destination.network,
            Some(destination.service),
            Some(from.ip()),
        );
        // At most one connection per listener waits here, until another connection is closed for it.
        let permit = tokio::select! {
            // Not `end`: an accepted connection is served even if its port closes.
            () = forwarder.stop.cancelled() => return,
            permit = forwarder.permits.take(party) => permit,
        };
        let Some(permit) = permit else {
            counters.full.increment();
            let refused = Forwarder::one_more(&forwarder.counters.refused);
            if refused.is_power_of_two() {
                tracing::warn!(target: crate::BALANCER_LOG, service = %destination.name, refused, "too many connections at once: clients are refused. To allow more, raise SHOAL_MAX_CONNECTIONS");
            }
            continue;
        };
        let first = destination
            .proxy
            .zip(asked)
            .map(|(version, asked)| proxy_header::header(version, from, asked));
        let connection = ClientConnection {
            connection: client,
            first: first.unwrap_or_default(),
            client: Client {
                shown: Some(forwarder.shown(destination.network, from.ip())),
                holder: permit.holder.clone(),
                counters,
            },
        };
        let forwarder = forwarder.clone();
        let tracker = forwarder.carried.clone();
        tracker.spawn(async move {
            let _counted = connection.client.counters.count_connection();
            let stop = forwarder.stop.clone();
            let serving =
                stop.run_until_cancelled(forwarding::serve(forwarder, destination, connection));
            permit.serve(serving).await;
        });
    }
}
