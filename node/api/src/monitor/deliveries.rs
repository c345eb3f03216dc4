//! Decides which messages this node sends to a recipient.
//!
//! All nodes with the same recipient follow the alarms, but only one of them sends: the ready one with the lowest id. The node
//! that has sent the beginning of an alarm also sends its end. Each side of a partition has a sender.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use shoal_host::wall_time;
use shoal_membership::NodeId;
use shoal_scheduler::{
    condition::Subject,
    spec::ServiceSpec,
    task::FileId,
    view::{ClusterView, NodeStatus, NodeView},
};
use tokio::time::Instant;

use super::{all_clear, events::Topic, message::News};

/// The delay before a message is sent. It gives the nodes time to agree on the sender.
const DELAY: Duration = Duration::from_secs(5);
/// If a sender is found dead within this time, it may not have sent the message. A death takes up to 15 seconds to notice.
const HANDOVER: Duration = Duration::from_secs(15);
/// If an alarm begins again within this time after its end, it must then be over for as long before the recipient hears of that.
const RELAPSE: Duration = Duration::from_secs(600);
/// The maximum number of alarms in one message. The others follow in the next.
const LINES_MAX: usize = 8;

/// What a recipient knows.
#[derive(Default)]
pub(super) struct Deliveries {
    /// The secret with the address. The nodes that can open it have this recipient, too.
    pub(super) secret: Option<FileId>,
    /// The alarms whose beginning was sent, but not their end. Each has the id of its sender, and its text.
    pub(super) open: BTreeMap<Topic, (String, String)>,
    /// Since when an alarm differs from what the recipient knows.
    pending_since: BTreeMap<Topic, Instant>,
    /// Recent alarms that another node should have sent. This node sends them if that node dies.
    delegated: BTreeMap<Topic, (NodeId, Instant)>,
    /// When the alarms have ended that were over a short while ago, also if they are open again.
    ended_at: BTreeMap<Topic, Instant>,
}

impl Deliveries {
    /// Whether something may become due without a change of the alarms.
    pub(super) fn is_busy(&self) -> bool {
        !self.pending_since.is_empty() || !self.delegated.is_empty()
    }

    /// Records that a node has sent the beginning or the end of an alarm.
    pub(super) fn record(&mut self, sender: NodeId, news: &News, now: Instant) {
        self.pending_since.remove(&news.topic);
        self.ended_at
            .extend((!news.is_bad).then(|| (news.topic.clone(), now)));
        match news.is_bad {
            true => self
                .open
                .insert(news.topic.clone(), (sender.to_string(), news.text.clone())),
            false => self.open.remove(&news.topic),
        };
    }

    /// What this node has to send now. What another node has to send is recorded as sent.
    pub(super) fn take_due(
        &mut self,
        view: &ClusterView,
        alarms: &BTreeMap<Topic, String>,
        digest: u32,
        now: Instant,
    ) -> Vec<News> {
        self.delegated.retain(|topic, (sender, since)| {
            let has_died = view
                .nodes
                .get(sender)
                .is_some_and(|node| node.status == NodeStatus::Down);
            if has_died && alarms.contains_key(topic) {
                self.open.remove(topic);
            }
            !has_died && now - *since < HANDOVER
        });
        // Just after its start, an agent knows of no failed update yet.
        self.open.retain(|topic, _| {
            !topic.is_event()
                || alarms.contains_key(topic)
                || topic.is_recent_update(wall_time::now())
        });
        self.ended_at
            .retain(|topic, at| self.open.contains_key(topic) || now - *at < RELAPSE);
        let all = alarms.keys().chain(self.open.keys());
        let differing: BTreeSet<Topic> = all
            .filter(|one| alarms.contains_key(one) != self.open.contains_key(one))
            .filter(|one| alarms.contains_key(one) || !one.is_event())
            .cloned()
            .collect();
        self.pending_since
            .retain(|topic, _| differing.contains(topic));
        let mut due = Vec::new();
        for topic in differing {
            let comes_and_goes = !alarms.contains_key(&topic) && self.ended_at.contains_key(&topic);
            let delay = if comes_and_goes { RELAPSE } else { DELAY };
            if now - *self.pending_since.entry(topic.clone()).or_insert(now) < delay
                || due.len() >= LINES_MAX
            {
                continue;
            }
            let (earlier, old) = self.open.get(&topic).cloned().unwrap_or_default();
            let sender = sender(
                view,
                (digest, self.secret),
                earlier.parse().ok(),
                topic.subject().and_then(Subject::dead_node),
            );
            let text = alarms
                .get(&topic)
                .cloned()
                .or_else(|| Some(all_clear::sentence(view, topic.subject()?, &old)))
                .unwrap_or_default();
            let news = News {
                is_bad: alarms.contains_key(&topic),
                topic,
                text,
            };
            // The slots of several apps may get one alarm at different moments.
            let is_known = matches!(
                news.topic,
                Topic::Alarm(Subject::Copies(_) | Subject::Room(_))
            ) && self.open.values().any(|(_, text)| *text == news.text);
            if sender == view.this_node && !is_known {
                due.push(news);
                continue;
            }
            self.record(sender, &news, now);
            self.delegated
                .extend(news.is_bad.then_some((news.topic, (sender, now))));
        }
        due
    }
}

/// The node that speaks first to the recipient with this digest and secret.
pub(super) fn first_sender(view: &ClusterView, digest: u32, secret: Option<FileId>) -> NodeId {
    sender(view, (digest, secret), None, None)
}

/// The node that sends a message. Workers send only if no manager can, because a worker could stay silent on purpose.
/// The head office comes first, because a shop does not hear of the troubles of other shops.
fn sender(
    view: &ClusterView,
    (digest, secret): (u32, Option<FileId>),
    preferred: Option<NodeId>,
    except: Option<NodeId>,
) -> NodeId {
    let secret = secret.and_then(|id| view.secrets.get(&id));
    let has_address = |node: &NodeView| {
        node.facts.notifies.contains(&digest)
            || secret.is_some_and(|one| {
                one.readers.contains(&node.id)
                    && !node.facts.lacks_level(ServiceSpec::RECOVERY_LEVEL)
            })
    };
    let nodes = view.nodes.values().filter(|node| Some(node.id) != except);
    let able = nodes.filter(|node| {
        node.id == view.this_node || (node.status == NodeStatus::Ready && has_address(node))
    });
    let main = view.main_zone();
    able.min_by_key(|node| {
        (
            Some(node.id) != preferred,
            node.is_demoted,
            node.spec.zone() != main,
            node.id,
        )
    })
    .map_or(view.this_node, |node| node.id)
}

#[cfg(test)]
mod tests {
    use shoal_samples as samples;

    use super::*;

    /// What node 3 sends after the delay, while these nodes are down.
    fn sent(told: &mut Deliveries, down: &[u8], now: &mut Instant) -> Vec<String> {
        let mut view = samples::view("n", &[]);
        for number in 1..=3 {
            let mut node = samples::node(number);
            (node.hostname, node.facts.notifies, view.this_node) =
                (format!("pi-{number}"), vec![7], node.id);
            node.status = if down.contains(&number) {
                NodeStatus::Down
            } else {
                NodeStatus::Ready
            };
            view.nodes.insert(node.id, node);
        }
        let dead = (view.nodes.values()).filter(|node| node.status == NodeStatus::Down);
        let alarms = BTreeMap::from_iter(dead.map(|node| {
            let topic = Topic::Alarm(Subject::Node(node.id.to_string()));
            (topic, format!("{} is down", node.hostname))
        }));
        let mut due = told.take_due(&view, &alarms, 7, *now);
        assert!(due.iter().all(|news| !news.is_bad));
        *now += DELAY;
        due = told.take_due(&view, &alarms, 7, *now);
        due.iter()
            .for_each(|news| told.record(view.this_node, news, *now));
        due.into_iter().map(|news| news.text).collect()
    }

    #[test]
    fn a_machine_that_comes_and_goes_is_back_only_when_it_stays() {
        let (mut told, mut now, mut all) = (Deliveries::default(), Instant::now(), Vec::new());
        for _ in 0..20 {
            all.extend(sent(&mut told, &[1, 2], &mut now));
            all.extend(sent(&mut told, &[1], &mut now));
        }
        all.retain(|text| text.starts_with("pi-2"));
        assert_eq!(all, ["pi-2 is down", "pi-2 is back", "pi-2 is down"]);
        now += RELAPSE;
        assert_eq!(sent(&mut told, &[1], &mut now), ["pi-2 is back"]);
    }

    #[test]
    fn a_failed_update_is_not_sent_again_by_an_agent_that_has_just_started() {
        let (view, mut told) = (samples::view("n", &[]), Deliveries::default());
        let event = crate::monitor::events::Event::Update("a".into(), wall_time::now().as_secs());
        let failed = BTreeMap::from([(Topic::Event(event), "failed".to_owned())]);
        let (mut now, mut sent) = (Instant::now(), 0);
        for alarms in [&failed, &BTreeMap::new(), &failed] {
            for _ in 0..2 {
                now += DELAY;
                for news in told.take_due(&view, alarms, 7, now) {
                    told.record(view.this_node, &news, now);
                    sent += 1;
                }
            }
        }
        assert_eq!(sent, 1);
    }

    #[test]
    fn the_next_node_tells_a_death_if_the_sender_was_dead_too() {
        let (mut told, mut now) = (Deliveries::default(), Instant::now());
        assert!(sent(&mut told, &[2], &mut now).is_empty());
        assert_eq!(
            sent(&mut told, &[1, 2], &mut now),
            ["pi-1 is down", "pi-2 is down"]
        );
        assert!(sent(&mut told, &[1, 2], &mut now).is_empty());
        assert_eq!(sent(&mut told, &[2], &mut now), ["pi-1 is back"]);
        assert_eq!(
            sent(&mut told, &[], &mut now),
            ["pi-2 is back"],
            "pi-1 knows nothing of this alarm"
        );
    }
}
