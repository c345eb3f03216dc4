//! Calls an address while there is no alarm. The service behind it notices the silence if all machines or the uplink are down.

use std::{sync::Arc, time::Duration};

use shoal_options::recipient::Recipient;
use shoal_scheduler::{task::FileId, view::ClusterView};
use tokio::{sync::watch, time::sleep};

use super::{deliveries, failures::node_name, message, recorder::Observations};

/// By default, Uptime Kuma expects a call each minute. So one call may fail.
const EVERY: Duration = Duration::from_secs(25);

/// `secret`: the one with the address, if it is the cluster's. Runs until it is dropped.
pub(super) async fn run(
    recipient: &Recipient,
    secret: Option<FileId>,
    views: watch::Receiver<Arc<ClusterView>>,
    mut observations: watch::Receiver<Observations>,
) {
    let mut has_failed = false;
    while observations.wait_for(|all| all.is_well).await.is_ok() {
        let view = views.borrow().clone();
        if deliveries::first_sender(&view, recipient.digest(), secret) == view.this_node {
            let called = message::send_test(recipient, &node_name(&view, view.this_node)).await;
            if let Some(error) = called.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(to = ?recipient, %error, "can't call the heartbeat address: trying again until it answers");
            }
            has_failed = called.is_err();
        }
        sleep(EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        time::timeout,
    };

    use super::*;

    #[tokio::test]
    async fn the_address_is_called_only_without_an_alarm() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!(
            "http://{}/api/push/key?status=up",
            server.local_addr().unwrap()
        );
        let view = watch::Sender::new(Arc::new(shoal_samples::view("n", &[])));
        let observations = watch::Sender::<Observations>::default();
        let (views, observed) = (view.subscribe(), observations.subscribe());
        tokio::spawn(async move { run(&address.parse().unwrap(), None, views, observed).await });
        assert!(
            timeout(Duration::from_millis(300), server.accept())
                .await
                .is_err()
        );
        observations.send_modify(|all| all.is_well = true);
        let (mut call, mut request) = (server.accept().await.unwrap().0, [0; 28]);
        call.read_exact(&mut request).await.unwrap();
        call.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        assert_eq!(&request, b"GET /api/push/key?status=up ");
    }
}
