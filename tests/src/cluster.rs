//! A cluster of several agents.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::{Index, IndexMut},
    path::Path,
    time::Duration,
};

use tempfile::TempDir;

use crate::{Links, Node, Running, observe::running_on, process, room::Room, within};

/// The port of the first agent. Each further agent has the next port. The ports of relays begin at
/// [`FIRST_RELAY_PORT`].
pub(crate) const FIRST_PORT: u16 = 7_901;
const FIRST_RELAY_PORT: u16 = 7_801;
/// Time limit for all nodes to see each other after a node has joined or returned. Nodes announce themselves to dead
/// members every 5 seconds, so this is enough for several announcements.
const TOGETHER: Duration = Duration::from_secs(30);
/// A failed test prints this many lines of each log.
const LOG_LINES: usize = 60;

/// Agents whose files are in one folder. Each has a loopback address of its own. The first node is `cluster[0]`.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    links: Option<Links>,
    /// Ids of all nodes that this cluster ever had. They are used to find the processes that the nodes started.
    ids: BTreeSet<String>,
    folder: TempDir,
    room: Room,
}

impl Cluster {
    /// A cluster without nodes.
    ///
    /// # Panics
    /// If the temporary folder can't be created.
    #[must_use]
    pub fn empty() -> Self {
        let room = Room::take();
        // The folder's name is short because the path of a socket can have at most 107 bytes.
        let folder = tempfile::Builder::new().prefix("shoal-").tempdir();
        Self {
            nodes: Vec::new(),
            links: None,
            ids: BTreeSet::new(),
            folder: folder.expect("a temporary folder"),
            room,
        }
    }

    /// Starts a cluster of `count` nodes, and waits until they see each other as ready.
    #[must_use]
    pub fn of(count: usize) -> Self {
        Self::empty().grow_to(count)
    }

    /// Like [`Cluster::of`], but with a relay in front of each node: see [`Cluster::links`].
    #[must_use]
    pub fn with_links(count: usize) -> Self {
        let mut cluster = Self::empty();
        cluster.links = Some(Links::default());
        cluster.grow_to(count)
    }

    fn grow_to(mut self, count: usize) -> Self {
        for _ in 0..count {
            let at = self.add_node();
            self.found_or_join(at);
        }
        self.wait_until_all_ready();
        self
    }

    /// The folder with the data, sockets and logs of all nodes.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The links between the nodes.
    ///
    /// # Panics
    /// If the cluster was not made by [`Cluster::with_links`].
    #[must_use]
    pub fn links(&self) -> &Links {
        self.links.as_ref().expect("Cluster::with_links")
    }

    /// Adds a node without starting it. Returns its number.
    pub fn add_node(&mut self) -> usize {
        let at = self.nodes.len();
        let number = u16::try_from(at).expect("a few nodes");
        let listen = SocketAddr::from((self.room.ip(number), FIRST_PORT + number));
        let mut node = Node::new(&format!("n{}", at + 1), self.folder.path(), listen);
        if let Some(links) = &mut self.links {
            let front = SocketAddr::from((self.room.ip(number), FIRST_RELAY_PORT + number));
            links.add(front, listen);
            node.advertise = Some(front);
        }
        self.nodes.push(node);
        at
    }

    /// Starts a node that [`Cluster::add_node`] added, and waits until it sees itself. The first node founds the
    /// cluster, the others join it.
    pub fn found_or_join(&mut self, at: usize) {
        match at {
            0 => self.nodes[0].start(&[]),
            _ => {
                let token = self.create_token(&[]);
                self.nodes[at].start(&["--join", &token]);
            }
        }
        // A node's API answers a moment before the node lists itself as a member.
        let node = &self.nodes[at];
        within(TOGETHER, "the new node sees itself", || {
            node.status_of(&node.hostname).map(drop)
        });
        self.learn_ids();
    }

    /// Creates a join token on the first running node. `more` are options of `shoal token create`.
    ///
    /// # Panics
    /// If no node runs, or the node refuses.
    #[track_caller]
    pub fn create_token(&mut self, more: &[&str]) -> String {
        let at = self.live().first().copied().expect("a node that runs");
        let arguments = [&["token", "create"], more].concat();
        self.nodes[at].shoal(&arguments).ok().to_owned()
    }

    /// The number of nodes, running or not.
    #[must_use]
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    /// Numbers of the nodes whose agent runs.
    pub fn live(&mut self) -> Vec<usize> {
        let nodes = self.nodes.iter_mut().enumerate();
        nodes
            .filter_map(|(at, node)| node.is_running().then_some(at))
            .collect()
    }

    /// Waits until each running node sees exactly the running nodes as ready.
    pub fn wait_until_all_ready(&mut self) {
        let live = self.live();
        self.wait_until_ready(&live);
    }

    /// Waits until each node of `group` sees exactly the nodes of `group` as ready.
    pub fn wait_until_ready(&mut self, group: &[usize]) {
        let names: BTreeSet<String> = group.iter().map(|at| self[*at].hostname.clone()).collect();
        within(TOGETHER, &format!("{names:?} see each other"), || {
            group.iter().try_for_each(|at| {
                let roster = self[*at].roster()?;
                let ready = roster.iter().filter(|(_, status)| *status == "ready");
                let ready: BTreeSet<String> = ready.map(|((name, _), _)| name.clone()).collect();
                match ready == names {
                    true => Ok(()),
                    false => Err(format!("{} sees {roster:?}", self[*at].name)),
                }
            })
        });
        self.learn_ids();
    }

    /// Waits until the registries of all running nodes are equal.
    pub fn wait_until_in_sync(&mut self, limit: Duration) {
        let live = self.live();
        within(limit, "all registries are equal", || {
            let roots: Result<BTreeMap<_, _>, _> = live
                .iter()
                .map(|at| Ok((&self[*at].name, self[*at].desired_root()?)))
                .collect();
            let roots: BTreeMap<&String, String> = roots.map_err(|error: String| error)?;
            match roots.values().collect::<BTreeSet<_>>().len() {
                1 => Ok(()),
                _ => Err(format!("{roots:?}")),
            }
        });
    }

    fn learn_ids(&mut self) {
        for at in self.live() {
            if let Ok(roster) = self.nodes[at].roster() {
                self.ids.extend(roster.into_keys().map(|(_, id)| id));
            }
        }
    }

    /// Asks a node for its id, which is new after the node has left and joined again. [`Cluster::processes`] finds
    /// tasks by these ids.
    pub fn learn_id(&mut self, at: usize) -> String {
        let id = self[at].id();
        self.ids.insert(id.clone());
        id
    }

    /// All task processes of all nodes, sorted by service and slot.
    #[must_use]
    pub fn processes(&self) -> Vec<Running> {
        running_on(&self.ids.iter().cloned().collect::<Vec<_>>())
    }

    /// The task processes of one service.
    #[must_use]
    pub fn processes_of(&self, service: &str) -> Vec<Running> {
        let mut all = self.processes();
        all.retain(|one| one.service == service);
        all
    }

    /// Waits until each slot of a service runs exactly once, and returns the processes.
    pub fn wait_until_settled(
        &self,
        service: &str,
        replicas: usize,
        limit: Duration,
    ) -> Vec<Running> {
        within(limit, &format!("each slot of {service} runs once"), || {
            self.runs_once(service, replicas)
        })
    }

    /// Checks that each slot of a service runs exactly once.
    ///
    /// # Errors
    /// The processes that run instead.
    pub fn runs_once(&self, service: &str, replicas: usize) -> Result<Vec<Running>, String> {
        let running = self.processes_of(service);
        let slots: Vec<String> = running.iter().map(|one| one.slot.clone()).collect();
        let mut wanted: Vec<String> = (1..=replicas).map(|slot| slot.to_string()).collect();
        wanted.sort();
        match slots == wanted {
            true => Ok(running),
            false => Err(format!("{service}: {running:#?}")),
        }
    }
}

impl Index<usize> for Cluster {
    type Output = Node;

    fn index(&self, at: usize) -> &Node {
        &self.nodes[at]
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, at: usize) -> &mut Node {
        &mut self.nodes[at]
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!(
                "all files of the cluster are kept in {}",
                self.folder.path().display()
            );
            for node in &self.nodes {
                let log = node.log();
                let lines: Vec<&str> = log.lines().collect();
                let tail = &lines[lines.len().saturating_sub(LOG_LINES)..];
                eprintln!("--- the end of {}'s log\n{}", node.name, tail.join("\n"));
            }
        }
        process::end_all_below(&[self.folder.path()]);
        for node in &mut self.nodes {
            node.kill_agent();
        }
    }
}
