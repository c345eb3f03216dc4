//! Accepts the connections of websites' clients, and connects their requests to tasks.
//!
//! A connection and each of its requests need a permit of their own, as connections to published ports do. So a client
//! with many requests on few connections takes no more than its share.

use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use shoal_membership::NodeId;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpListener,
};
use tokio_util::sync::CancellationToken;

use super::{
    Forwarder, accepting,
    destination::Destination,
    forwarding::Client,
    permits::{Holder, Party},
    proxy_header,
    traffic::ServiceCounters,
};
use crate::{
    copying::{self, TaskConnection, TcpConnection},
    directory::{Backend, Directory, Published, Route},
    web::{BoxFuture, Connected, Tasks, Visitor, Web},
};

/// The port on which clients use HTTPS.
const HTTPS: u16 = 443;

/// Serves the clients of a listener until `end` is cancelled.
pub(super) async fn accept(
    forwarder: Arc<Forwarder>,
    web: Arc<Web<SiteTasks>>,
    listener: TcpListener,
    port: u16,
    end: CancellationToken,
) {
    copying::prepare(&listener);
    while let Some((connection, address)) = accepting::next(&forwarder, &listener, &end).await {
        let asked = connection.local_addr();
        let connection = TcpConnection::accepted(connection);
        // An error means that the client is gone.
        let Ok(asked) = asked else { continue };
        let visitor = Visitor {
            address,
            asked,
            is_secure: port == HTTPS,
        };
        let permit = tokio::select! {
            () = forwarder.stop.cancelled() => return,
            permit = forwarder.permits.take(party(None, address.ip())) => permit,
        };
        let Some(permit) = permit else {
            let refused = Forwarder::one_more(&forwarder.counters.refused);
            if refused.is_power_of_two() {
                tracing::warn!(target: crate::BALANCER_LOG, port, refused, "too many connections at once: clients of websites are refused");
            }
            continue;
        };
        let connection = Watched {
            connection,
            holder: permit.holder.clone(),
            counters: None,
        };
        let (stop, web) = (forwarder.stop.clone(), web.clone());
        forwarder.carried.spawn(async move {
            let serving = web.serve(connection, visitor);
            permit.serve(stop.run_until_cancelled(serving)).await;
        });
    }
}

/// The owner of a permit for a connection or a request from outside. `route` is `None` for a connection.
fn party(route: Option<&Route>, client: IpAddr) -> Party {
    Party::of(None, route.map(|route| route.service), Some(client))
}

/// Connects requests to tasks in the same way as connections to published ports.
pub(super) struct SiteTasks(pub(super) Arc<Forwarder>);

impl Tasks for SiteTasks {
    type Connection = Watched<TaskConnection>;

    fn connect<'a>(
        &'a self,
        route: &'a Route,
        visitor: Visitor,
        size: usize,
        tried: &'a mut Vec<Backend>,
    ) -> BoxFuture<'a, Option<Connected<Self::Connection>>> {
        Box::pin(connect(&self.0, route, visitor, size, tried))
    }
}

async fn connect(
    forwarder: &Arc<Forwarder>,
    route: &Route,
    visitor: Visitor,
    size: usize,
    tried: &mut Vec<Backend>,
) -> Option<Connected<Watched<TaskConnection>>> {
    let behind = Published {
        service: route.service,
        target: route.target,
    };
    let destination = Destination::published(&forwarder.directory.borrow(), &behind)?;
    let counters = forwarder.traffic.of_service(route.service);
    let party = party(Some(route), visitor.address.ip());
    let Some(permit) = forwarder.permits.take_large(party, size).await else {
        counters.full.increment();
        return None;
    };
    let client = Client {
        // The task learns the client's address from the request's headers. It believes these only if the connection
        // comes from a proxy on its own network.
        shown: None,
        holder: permit.holder.clone(),
        counters: counters.clone(),
    };
    let (counted, connection) = forwarder.connect(&destination, &client, tried).await?;
    connection.send_at_once();
    let mut connection = Watched {
        connection,
        holder: permit.holder.clone(),
        counters: Some(counters.clone()),
    };
    if let Some(version) = destination.proxy {
        let header = proxy_header::header(version, visitor.address, visitor.asked);
        connection.write_all(&header).await.ok()?;
    }
    let (stop, tracker) = (forwarder.stop.clone(), forwarder.carried.clone());
    let down = until_down(forwarder.clone(), counted.node());
    let run = move |exchange: BoxFuture<'static, ()>, delivery: BoxFuture<'static, ()>| {
        tracker.spawn(async move {
            let _counted = (counted, counters.count_connection());
            let serving = async {
                // Without `down`, a request to a dead node would wait much longer, and could not go to another task.
                tokio::select! {
                    () = exchange => {}
                    () = down => {}
                }
                delivery.await;
            };
            permit.serve(stop.run_until_cancelled(serving)).await;
        });
    };
    Some(Connected {
        connection,
        run: Box::new(run),
    })
}

/// Waits until another node is down. This node is always up.
async fn until_down(forwarder: Arc<Forwarder>, node: NodeId) {
    let mut directory = forwarder.directory.clone();
    let is_down = |directory: &Arc<Directory>| node != forwarder.me && !directory.is_ready(node);
    if directory.wait_for(is_down).await.is_err() {
        // The agent is stopping. Its other parts end the connection.
        std::future::pending::<()>().await;
    }
}

/// A connection whose traffic counts as use of its permit. The traffic of a connection to a task also counts as traffic
/// of the task's service.
pub(super) struct Watched<C> {
    connection: C,
    holder: Arc<Holder>,
    counters: Option<Arc<ServiceCounters>>,
}

impl<C: AsyncRead + Unpin> AsyncRead for Watched<C> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let watched = self.get_mut();
        let before = into.filled().len();
        ready!(Pin::new(&mut watched.connection).poll_read(context, into))?;
        watched.holder.used.touch();
        if let Some(counters) = &watched.counters {
            let read = into.filled().len() - before;
            counters.bytes_from_tasks.add(read);
        }
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Watched<C> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let watched = self.get_mut();
        let written = ready!(Pin::new(&mut watched.connection).poll_write(context, bytes))?;
        watched.holder.used.touch();
        if let Some(counters) = &watched.counters {
            counters.bytes_to_tasks.add(written);
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().connection).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().connection).poll_shutdown(context)
    }
}
