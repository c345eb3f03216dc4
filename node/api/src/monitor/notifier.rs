//! Sends a message when an alarm begins or ends.

use std::{path::PathBuf, sync::Arc, time::Duration};

use shoal_host::{http_client, replace::replace};
use shoal_options::recipient::{Recipient, Service};
use shoal_scheduler::{
    task::FileId,
    view::{ClusterView, NodeStatus},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use super::{
    deliveries::Deliveries, events::Topic, failures::node_name, heartbeat, message, message::News,
    recorder::Observations,
};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The pause after a failed delivery doubles up to this.
const RETRY_MAX: Duration = Duration::from_secs(300);
/// A machine that is connected again finds the others within this time.
const REUNION: Duration = Duration::from_secs(20);

/// Sends messages to one recipient.
pub struct Notifier {
    pub recipient: Recipient,
    pub data_dir: PathBuf,
    pub view: watch::Receiver<Arc<ClusterView>>,
    pub observations: watch::Receiver<Observations>,
}

impl Notifier {
    /// Runs until the agent stops.
    pub async fn run(self) {
        self.run_among(None).await;
    }

    /// `secret`: the one with the address, if it is the cluster's.
    pub(crate) async fn run_among(mut self, secret: Option<FileId>) {
        if self.recipient.service() == Service::Heartbeat {
            return heartbeat::run(&self.recipient, secret, self.view, self.observations).await;
        }
        let digest = self.recipient.digest();
        let file = self.data_dir.join(format!("notified-{digest:08x}.json"));
        let stored: Vec<_> =
            serde_json::from_slice(&tokio::fs::read(&file).await.unwrap_or_default())
                .unwrap_or_default();
        let mut deliveries = Deliveries::default();
        deliveries.open.extend(stored);
        deliveries.secret = secret;
        let (mut pause, mut has_waited) = (LOOK_EVERY, false);
        while deliveries.is_busy() || self.observations.changed().await.is_ok() {
            let observed = self.observations.borrow_and_update().clone();
            let (view, told) = (self.view.borrow().clone(), observed.told());
            let before = deliveries.open.clone();
            let alarms = told
                .sent
                .into_iter()
                .map(|(subject, text)| (Topic::Alarm(subject), text));
            let events = told
                .events
                .into_iter()
                .map(|(event, text)| (Topic::Event(event), text));
            let alarms = alarms.chain(events).collect();
            let news = deliveries.take_due(&view, &alarms, digest, Instant::now());
            if !news.is_empty() && !has_waited && self.wait_if_alone().await {
                has_waited = true;
                continue;
            }
            has_waited = false;
            match self.send(&view, &news).await {
                Ok(()) => {
                    pause = LOOK_EVERY;
                    news.iter()
                        .for_each(|one| deliveries.record(view.this_node, one, Instant::now()));
                }
                Err(error) => {
                    pause = RETRY_MAX.min(pause * 2);
                    tracing::warn!(to = ?self.recipient, %error, ?pause, "can't deliver a notification: trying again after a pause");
                }
            }
            if before != deliveries.open {
                let (file, json) = (
                    file.clone(),
                    serde_json::json!(Vec::from_iter(&deliveries.open)).to_string(),
                );
                // If this fails, the recipient may get a message again after the agent's next start.
                let _ = tokio::task::spawn_blocking(move || replace(&file, json.as_bytes())).await;
            }
            sleep(pause).await;
        }
    }

    /// A machine whose own cable is out sees all others as down. It must not send that at the moment when the cable is back.
    /// So it waits until it reaches the recipient, and has had time to find the others. Returns whether it has waited.
    async fn wait_if_alone(&self) -> bool {
        let has_company = |view: &Arc<ClusterView>| {
            let mut others = view
                .nodes
                .values()
                .filter(|node| node.id != view.this_node && !node.has_left)
                .peekable();
            others.peek().is_none() || others.any(|node| node.status == NodeStatus::Ready)
        };
        let mut views = self.view.clone();
        if has_company(&views.borrow()) {
            return false;
        }
        let reachable = async {
            while !matches!(
                timeout(REUNION, http_client::connect(self.recipient.uri())).await,
                Ok(Ok(_))
            ) {
                sleep(REUNION).await;
            }
        };
        tokio::select! {
            () = reachable => {}
            _ = views.wait_for(has_company) => {}
        }
        sleep(REUNION).await;
        true
    }

    async fn send(&self, view: &ClusterView, news: &[News]) -> Result<(), http_client::BoxError> {
        if news.is_empty() {
            return Ok(());
        }
        message::deliver(
            &self.recipient,
            message::request(&self.recipient, &node_name(view, view.this_node), news)?,
        )
        .await?;
        tracing::info!(to = ?self.recipient, text = %news[0].text, "sent a notification");
        Ok(())
    }
}
