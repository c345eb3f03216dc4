//! Asks this node's own tasks for their websites, as a visitor would. Nothing crosses a link.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use shoal_membership::ServiceId;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use super::{Balancer, connecting::ConnectError, destination::Destination, proxy_header};
use crate::directory::{Backend, Published};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// The most that is read of an answer. Reading to its end spares the task a reset, which many programs log.
const ANSWER_BYTES_MAX: u64 = 64 << 10;

/// Why a task does not answer its website.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SiteFault {
    /// It refuses connections to this port.
    #[error("does not listen on port {0}")]
    Closed(u16),
    /// It says nothing on this port, or something else than HTTP.
    #[error("gives no answer in HTTP on port {0}")]
    Silent(u16),
    /// It answers with the status of a server's error.
    #[error("answers with status {0}")]
    Status(u16),
}

impl Balancer {
    /// Sends a `HEAD` request for a service's first site to its tasks on this node. `None`: one answers, or there is none.
    pub async fn check_site(&self, service: ServiceId) -> Option<SiteFault> {
        let directory = self.forwarder.directory.borrow().clone();
        let (host, route) = directory.sites.iter().find_map(|(host, routes)| {
            Some((host, routes.iter().find(|route| route.service == service)?))
        })?;
        let destination = Destination::published(
            &directory,
            &Published {
                service,
                target: route.target,
            },
        )?;
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, route.target));
        let mut request = destination
            .proxy
            .map(|version| proxy_header::header(version, own, own))
            .unwrap_or_default();
        request.extend(format!("HEAD {} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: shoal-site-check\r\nConnection: close\r\n\r\n", route.path).bytes());
        let mut fault = None;
        for task in directory.backends.get(&service)? {
            if task.node == self.forwarder.me {
                fault = Some(self.ask(*task, &destination, &request).await?);
            }
        }
        fault
    }

    async fn ask(
        &self,
        task: Backend,
        destination: &Destination,
        request: &[u8],
    ) -> Option<SiteFault> {
        let mut connection = match self
            .forwarder
            .reach(task.node, destination.request(task.task, None))
            .await
        {
            Ok(connection) => connection,
            // It is being stopped.
            Err(ConnectError::Unknown) => return None,
            Err(_) => return Some(SiteFault::Closed(destination.target)),
        };
        let mut answer = Vec::new();
        // Whatever has arrived before an error counts.
        let _ = timeout(ANSWER_TIME_MAX, async {
            connection.write_all(request).await?;
            connection
                .take(ANSWER_BYTES_MAX)
                .read_to_end(&mut answer)
                .await
        })
        .await;
        let status = answer
            .strip_prefix(b"HTTP/1.")
            .and_then(|rest| hyper::StatusCode::from_bytes(rest.get(2..5)?).ok());
        match status.map(|status| status.as_u16()) {
            None => Some(SiteFault::Silent(destination.target)),
            // 501 only says that the program does not know `HEAD`.
            Some(status @ (500 | 502..=504)) => Some(SiteFault::Status(status)),
            Some(_) => None,
        }
    }
}
