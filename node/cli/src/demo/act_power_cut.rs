//! The third act of the demo: a node loses power, and its replicas start on other nodes.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use shoal_client::client::AgentClient;
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use super::{
    act_stack::{ask_one, first_of},
    clients::Clients,
    drawing,
    error::DemoError,
    fleet::Fleet,
    output::{Output, Tone, seconds},
    polling::TICK,
    snapshot::{Services, Snapshot, TaskShown, nodes_of},
};

/// Longest time until all lost replicas run again. The target is far shorter.
const HEAL_TIME_MAX: Duration = Duration::from_secs(60);
/// The maximum number of survivors that are polled, to learn when they notice the death. More would load the machine.
const WATCHED_MAX: usize = 8;
/// Longest time until killed processes are gone.
const END_TIME_MAX: Duration = Duration::from_secs(5);

/// What the next act needs to know about the power cut.
pub(super) struct Cut {
    /// The name of the killed node.
    pub(super) victim: String,
    /// Ids of the killed tasks. When the node returns, the API still lists them for a moment.
    pub(super) dead: BTreeSet<String>,
}

/// Kills the node with the most replicas, and shows how the other nodes replace these replicas.
pub(super) async fn play(
    output: &mut Output,
    fleet: &mut Fleet,
    services: &Services,
) -> Result<Cut, DemoError> {
    let snapshot = Snapshot::take(&fleet.witness()?.client(), services).await?;
    let before = snapshot.places();
    let victim = busiest(&snapshot).ok_or_else(|| DemoError::failed("no node runs anything"))?;
    let lost: Vec<TaskShown> = snapshot.running_on(&victim).cloned().collect();
    let names: Vec<&str> = lost.iter().map(|task| task.slot.as_str()).collect();
    let title = format!("Power cut: {victim} dies, and {} with it", names.join(", "));
    output.heading(&title)?;
    let clients = Clients::begin(fleet, &victim);
    let start = cut(output, fleet, &victim, lost.len()).await?;
    let mut healing = Healing::watch(fleet, victim.clone(), start, services, &lost)?;
    let snapshot = healing.go(output, fleet).await?;
    drawing::draw(output, &snapshot, &before)?;
    match clients {
        Some(clients) => clients.end(output).await?,
        None => ask_one(output, &snapshot, names.first().copied()).await?,
    }
    let dead = lost.into_iter().map(|task| task.id).collect();
    Ok(Cut { victim, dead })
}

/// The node with the most replicas. If several have the same number, the last of them. None if no replica runs.
fn busiest(snapshot: &Snapshot) -> Option<String> {
    let nodes = snapshot.nodes.iter().map(|node| node.name.as_str());
    let node = nodes.max_by_key(|name| snapshot.running_on(name).count())?;
    (snapshot.running_on(node).count() > 0).then(|| node.to_owned())
}

/// Kills all processes of a node at once. Returns the time of the power cut.
async fn cut(
    output: &mut Output,
    fleet: &mut Fleet,
    victim: &str,
    tasks: usize,
) -> Result<Instant, DemoError> {
    let node = fleet.node_mut(victim);
    let node = node.ok_or_else(|| DemoError::failed(format!("there is no node {victim}")))?;
    let start = Instant::now();
    let count = node.cut_power();
    let ended = super::polling::until(END_TIME_MAX, async || (node.cut_power() == 0).then_some(()));
    if ended.await.is_none() {
        return Err(DemoError::failed(format!(
            "the processes of {victim} can't be killed"
        )));
    }
    let what = output.tone(Tone::Bad, "kill -9");
    output.after(
        Duration::ZERO,
        &format!(
            "{what}: its agent and the {count} processes of its {tasks} tasks are gone at once"
        ),
    )?;
    Ok(start)
}

/// Watches how the cluster replaces the lost replicas.
struct Healing<'a> {
    victim: String,
    start: Instant,
    services: &'a Services,
    client: AgentClient,
    /// Slots that don't run again yet.
    lost: Vec<String>,
    /// Each survivor sends its name here when it sees the victim as dead, with the time since the power cut.
    notices: mpsc::Receiver<(String, Duration)>,
    watched: usize,
    noticed: usize,
    _watchers: JoinSet<()>,
}

impl<'a> Healing<'a> {
    fn watch(
        fleet: &Fleet,
        victim: String,
        start: Instant,
        services: &'a Services,
        lost: &[TaskShown],
    ) -> Result<Self, DemoError> {
        let (sender, notices) = mpsc::channel(WATCHED_MAX);
        let mut watchers = JoinSet::new();
        let survivors = fleet.nodes().iter().filter(|node| node.is_started());
        for node in survivors.take(WATCHED_MAX) {
            let (name, victim) = (node.name().to_owned(), victim.clone());
            watchers.spawn(notice(node.client(), name, victim, start, sender.clone()));
        }
        // A global service runs once per node, so its task on the dead node is not replaced.
        let own = format!(".{victim}");
        let lost = lost.iter().map(|task| task.slot.clone());
        Ok(Self {
            lost: lost.filter(|slot| !slot.ends_with(&own)).collect(),
            victim,
            start,
            services,
            client: fleet.witness()?.client(),
            notices,
            watched: watchers.len(),
            noticed: 0,
            _watchers: watchers,
        })
    }

    /// Shows each step until all lost slots run again and all watched survivors noticed the death. Returns the last
    /// snapshot.
    async fn go(&mut self, output: &mut Output, fleet: &mut Fleet) -> Result<Snapshot, DemoError> {
        let mut healed_at = None;
        loop {
            fleet.check()?;
            let snapshot = Snapshot::take(&self.client, self.services).await?;
            let time = self.start.elapsed();
            while let Ok((node, time)) = self.notices.try_recv() {
                self.noticed += 1;
                self.show_notice(output, &node, time)?;
            }
            self.show_healed(output, &snapshot, time)?;
            healed_at = healed_at.or(self.lost.is_empty().then_some(time));
            // On a busy machine, a notice can arrive after the last replica runs. The result is still the last line.
            if let Some(time) = healed_at.filter(|_| self.noticed == self.watched) {
                let all = format!("all {} replicas run again", snapshot.running().len());
                let all = output.tone(Tone::Good, all);
                output.after(time, &all)?;

                return Ok(snapshot);
            }
            if time > HEAL_TIME_MAX {
                return Err(self.too_late(&snapshot));
            }
            sleep(TICK).await;
        }
    }

    fn show_notice(
        &self,
        output: &mut Output,
        node: &str,
        time: Duration,
    ) -> Result<(), DemoError> {
        let victim = &self.victim;
        match self.noticed {
            1 => output.after(
                time,
                &format!("{node} is the first to notice that {victim} is dead"),
            ),
            all if all == self.watched => {
                output.after(time, &format!("{node} is the last of {all} to notice"))
            }
            _ => Ok(()),
        }
    }

    fn show_healed(
        &mut self,
        output: &mut Output,
        snapshot: &Snapshot,
        time: Duration,
    ) -> Result<(), DemoError> {
        let running = snapshot.running();
        let mut still = Vec::new();
        for slot in std::mem::take(&mut self.lost) {
            match running
                .get(slot.as_str())
                .filter(|task| task.node != self.victim)
            {
                Some(task) => output.after(time, &format!("{slot} runs on {}", task.node))?,
                None => still.push(slot),
            }
        }
        self.lost = still;
        Ok(())
    }

    fn too_late(&self, snapshot: &Snapshot) -> DemoError {
        let time = seconds(HEAL_TIME_MAX);
        match self.lost.is_empty() {
            true => DemoError::failed(format!(
                "{time} after the power cut, only {} of {} survivors have noticed it",
                self.noticed, self.watched
            )),
            false => DemoError::failed(format!(
                "{time} after the power cut, these replicas still don't run: {} ({})",
                self.lost.join(", "),
                first_of(&snapshot.troubles())
            )),
        }
    }
}

/// Polls a survivor until it no longer lists the victim as ready, then reports the time.
async fn notice(
    client: AgentClient,
    name: String,
    victim: String,
    start: Instant,
    notices: mpsc::Sender<(String, Duration)>,
) {
    loop {
        if let Ok(nodes) = client.get::<Vec<_>>("/nodes").await {
            let nodes = nodes_of(&nodes);
            let is_seen = nodes
                .iter()
                .any(|node| node.name == victim && node.is_ready());
            if !is_seen {
                // Sending fails only if the demo has stopped watching.
                let _ = notices.send((name, start.elapsed())).await;
                return;
            }
        }
        sleep(TICK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::demo::snapshot::tests::cluster;

    #[test]
    fn the_power_cut_hits_the_busiest_node() {
        assert_eq!(busiest(&cluster()).as_deref(), Some("n1"));
        assert_eq!(busiest(&Snapshot::default()), None);
    }
}
