//! What an agent does by itself so that distant nodes stay in touch: it looks up the names of lost nodes, and reports what
//! its machine uses.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use shoal_api::monitor::usage::{Meter, Usage};
use shoal_membership::NodeId;
use shoal_scheduler::view::{ClusterView, NodeStatus};
use tokio::{
    net::lookup_host,
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};

/// The pause between two lookups doubles from the first of these to the second.
const LOOKUP_PAUSES: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(120)];
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(15);
const MEASURE_EVERY: Duration = Duration::from_secs(60);
/// Without a change, the usage is reported this often.
const REPORT_EVERY: Duration = Duration::from_secs(900);

type Views = watch::Receiver<Arc<ClusterView>>;

pub(crate) enum News {
    /// The addresses of a node's name.
    Addresses(NodeId, Vec<SocketAddr>),
    /// The JSON of this machine's usage.
    Usage(Vec<u8>),
}

/// Works until the receiver is dropped. `port`: that of a name without one.
pub(crate) fn start(views: Views, meter: Arc<Meter>, port: u16) -> mpsc::Receiver<News> {
    let (news, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        tokio::select! {
            () = news.closed() => {}
            _ = look_up(views.clone(), port, &news) => {}
            _ = report_usage(views, &meter, &news) => {}
        }
    });
    receiver
}

/// The nodes with a name that this node can't reach. A name without a port has that of the node's first address.
fn lost(view: &ClusterView) -> impl Iterator<Item = (NodeId, &str, Option<u16>)> {
    let nodes = view
        .nodes
        .values()
        .filter(|node| node.status != NodeStatus::Ready && !node.has_left);
    nodes.filter_map(|node| {
        let (name, port) = node.spec.dns_name()?;
        Some((
            node.id,
            name,
            port.or(node.addresses.first().map(SocketAddr::port)),
        ))
    })
}

async fn look_up(mut views: Views, own_port: u16, news: &mpsc::Sender<News>) -> Option<()> {
    let mut pause = LOOKUP_PAUSES[0];
    loop {
        if lost(&views.borrow()).next().is_none() {
            pause = LOOKUP_PAUSES[0];
        }
        let view = views
            .wait_for(|view| lost(view).next().is_some())
            .await
            .ok()?
            .clone();
        for (node, name, port) in Vec::from_iter(lost(&view)) {
            match timeout(
                LOOKUP_TIME_MAX,
                lookup_host((name, port.unwrap_or(own_port))),
            )
            .await
            {
                Ok(Ok(found)) => news
                    .send(News::Addresses(node, found.collect()))
                    .await
                    .ok()?,
                _ if pause == LOOKUP_PAUSES[0] => {
                    tracing::warn!(%node, name, "can't look up the name of a lost node: trying again")
                }
                _ => {}
            }
        }
        sleep(pause).await;
        pause = LOOKUP_PAUSES[1].min(pause * 2);
    }
}

async fn report_usage(
    mut views: Views,
    meter: &Arc<Meter>,
    news: &mpsc::Sender<News>,
) -> Option<()> {
    let mut last: Option<(Instant, Usage)> = None;
    loop {
        let view = views
            .wait_for(|view| view.zone_of(view.this_node) != view.main_zone())
            .await
            .ok()?
            .clone();
        let usage = meter.read(&view).await.usage.clone();
        if last
            .as_ref()
            .is_none_or(|(at, told)| at.elapsed() >= REPORT_EVERY || usage.differs_from(told))
        {
            news.send(News::Usage(serde_json::to_vec(&usage).ok()?))
                .await
                .ok()?;
            last = Some((Instant::now(), usage));
        }
        sleep(MEASURE_EVERY).await;
    }
}
