//! Serves the API to people who connect to the cluster's port.

use shoal_api_types::signing::Proof;
use shoal_net::{JoinRefusal, person::PersonRequest};
use shoal_scheduler::access::Purpose;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::{
    backend::handle::AgentHandle,
    people::Entrance,
    server::{entrances::router_at, serve::serve_stream},
};

/// A stranger learns nothing from this, not even whether the cluster has people.
const UNKNOWN: &str = "it knows no person with this name and key";

/// Decides about logins, and serves the accepted ones until `stop` is cancelled or their grants end.
pub async fn serve_logins(
    mut requests: mpsc::Receiver<PersonRequest>,
    handle: impl Into<AgentHandle>,
    stop: CancellationToken,
) {
    let handle: AgentHandle = handle.into();
    while let Some(Some(request)) = stop.run_until_cancelled(requests.recv()).await {
        let PersonRequest {
            exporter,
            hello,
            reply,
            connection,
        } = request;
        let Proof {
            login, signature, ..
        } = serde_json::from_slice(&hello).unwrap_or_default();
        let view = handle.view.borrow().clone();
        let is_signed = login.key.has_signed(Purpose::Login, &exporter, &signature);
        let Some((id, grant)) = login.grant(&view.people.grants).filter(|_| is_signed) else {
            reply.refuse(JoinRefusal::Other(UNKNOWN.to_owned()));
            continue;
        };
        let session = handle.desk.session(id, &handle.view, &stop);
        let Ok(place) = session.connections.clone().try_acquire_owned() else {
            reply.refuse(JoinRefusal::Other(format!(
                "{} has too many connections to this machine",
                grant.name
            )));
            continue;
        };
        tracing::debug!(name = %grant.name, "a person has connected");
        reply.accept(Vec::new());
        let routes = router_at(Entrance::Person(login), handle.clone(), stop.clone());
        tokio::spawn(async move {
            while let Some(Some((send, recv))) =
                session.stop.run_until_cancelled(connection.accept()).await
            {
                tokio::spawn(serve_stream(tokio::io::join(recv, send), routes.clone()));
            }
            connection.close();
            drop(place);
        });
    }
}
