//! Creates the owner of the peer and everything that the owner works with, once this node is in a cluster.

use std::sync::Arc;

use shoal_host::entropy;
use shoal_membership::{Addresses, Profile, SecretKey};
use shoal_net::Endpoint;
use shoal_options::agent::{AgentArgs, ProfileChoice};
use shoal_runtime as runtime;
use shoal_scheduler::{
    observed::PlainVerifier,
    peer::{Config, Memory, MoreVotes, Peer, Timing},
    placement::LoadCaps,
    recording::{Agent, Journal},
    task::TaskState,
    view::NodeFacts,
};
use shoal_storage::{store::Store, vault::Vault};
use tokio::sync::mpsc;

use super::{
    frontend::{Frontend, ServerTask},
    owner::{Owner, Sources, Waiting},
    planner::PlannerThread,
    start::Start,
    tasks::adopted_task,
};
use crate::{
    balancing::{Guests, PortTroubles},
    floating::Floating,
    joining::enter::Entered,
    persistence::{disk::DiskThread, granted, known_members::KnownMembers, saved_state},
    system::{alarm::Alarm, signals::Signals},
    tasks::{task_files::TaskFiles, task_thread::TaskThread},
};

/// The maximum number of inputs that wait for the owner.
const QUEUE: usize = 256;

impl Start {
    /// Creates the owner, and the sources of its inputs.
    pub(super) async fn assemble<'a>(
        self,
        frontend: Frontend,
        entered: &Entered,
        signals: &'a mut Signals,
        runtime: runtime::EventReceiver,
        contained: Vec<runtime::FoundTask>,
    ) -> Result<(Owner, Sources<'a>, ServerTask), String> {
        let members = self.known_members(&frontend.endpoint);
        let (store, memory, more_votes) = self.recall(entered, contained).await?;
        let (inputs, input_queue) = mpsc::channel(QUEUE);
        let (moves, moving) = mpsc::channel(1);
        let networks = self.engine.networks();
        let planner = PlannerThread::start(inputs.clone())?;
        let secret = self.identity.secret.clone();
        let vault = Vault::new(secret.clone());
        let files = Arc::new(TaskFiles::adopt(&memory.tasks, vault, self.files_folder));
        let of_tasks = files.clone();
        frontend
            .storage
            .follow_edits(move |edited| of_tasks.edit(edited));
        let disk = DiskThread::start(store, self.identity, inputs.clone())?;
        let (sites, trouble) = (frontend.site_troubles, disk.trouble());
        let ports = PortTroubles::new(&frontend.balancer, sites, networks.clone(), trouble);
        let guests = Guests::of(networks);
        let handle = &frontend.handle;
        let fleet = crate::fleet::start(
            handle.view.clone(),
            handle.monitor.meter.clone(),
            handle.agent.listen.port(),
        );
        let hostname = frontend.facts.hostname.clone();
        let addresses = frontend.addresses.now();
        let config = peer_config(&self.args, secret, entered, addresses, frontend.facts)?;
        let owner = Owner {
            journal: journal(frontend.endpoint.run(), &config, &memory),
            peer: Peer::with_more_votes(config, memory, &more_votes, self.clock.now()),
            clock: self.clock,
            endpoint: frontend.endpoint,
            disk,
            planner,
            tasks: TaskThread::start(self.runtimes, files.clone())?,
            files,
            balancer: frontend.balancer,
            storage: frontend.storage,
            floating: Floating::new(frontend.handle.monitor.addresses.clone()),
            systemd: self.systemd,
            hostname,
            view: frontend.shown.view,
            state: frontend.shown.state,
            inputs,
            members,
            waiting: Waiting::default(),
            next_ticket: 0,
            concern: self.args.concern(),
            view_due: true,
            data_root: 0,
            reach: frontend.shown.reach,
            missed: Default::default(),
            seen_by: Default::default(),
            logins: frontend.logins,
            moves,
            ending: None,
            ended: None,
        };
        let sources = Sources {
            inbox: frontend.inbox,
            inputs: input_queue,
            runtime,
            engine: self.engine,
            addresses: frontend.addresses,
            ports,
            guests,
            fleet,
            requests: frontend.requests,
            moves: moving,
            signals,
            alarm: Alarm::new().map_err(|error| format!("can't create a timer: {error}"))?,
        };
        Ok((owner, sources, frontend.api))
    }

    /// The members that this node knew when the agent last ran. The endpoint gets their addresses.
    fn known_members(&self, endpoint: &Endpoint) -> KnownMembers {
        let known = self.identity.cluster.as_ref();
        let members = KnownMembers::of(known.map_or(&[], |known| &known.members));
        for (node, addresses) in &members.addresses {
            endpoint.set_addresses(*node, addresses.to_vec());
        }
        members
    }

    /// Loads what earlier runs of the agent have left: the store, and all tasks, running or ended. `contained`: the
    /// tasks in containers.
    async fn recall(
        &self,
        entered: &Entered,
        contained: Vec<runtime::FoundTask>,
    ) -> Result<(Store, Memory, MoreVotes), String> {
        let (store, memory, more_votes) =
            saved_state::open_store(&self.args.data_dir, &self.identity, entered)?;
        let wall = self.clock.now().wall;
        let mut tasks = self.runtimes.adopt(wall).await;
        let contained = contained.into_iter();
        tasks.extend(contained.map(|found| adopted_task(found, wall)));
        let memory = Memory {
            tasks,
            granted: granted::take(&self.files_folder),
            ..memory
        };
        Ok((store, memory, more_votes))
    }
}

/// A closed journal, which knows how this agent has started.
fn journal(run: u64, config: &Config, memory: &Memory) -> Journal {
    let mut tasks = memory.tasks.iter();
    Journal::new(Agent {
        run,
        is_edge: config.profile == Profile::Edge,
        had_tasks: tasks.any(|task| task.report.state == TaskState::Running),
        reboots: memory.reboots,
    })
}

fn peer_config(
    args: &AgentArgs,
    secret: SecretKey,
    entered: &Entered,
    addresses: Addresses,
    facts: NodeFacts,
) -> Result<Config, String> {
    let profile = match args.profile {
        ProfileChoice::Lan => Profile::Lan,
        ProfileChoice::Edge => Profile::Edge,
    };
    let seed = entropy::bytes().map_err(|error| error.to_string())?;
    Ok(Config {
        secret,
        cluster: entered.cluster,
        addresses,
        facts,
        labels: args
            .label
            .iter()
            .cloned()
            .chain(
                args.zone
                    .clone()
                    .map(|zone| (shoal_scheduler::spec::zone::LABEL.to_owned(), zone)),
            )
            .collect(),
        profile,
        timing: Timing::of(profile),
        seed: u64::from_le_bytes(seed),
        swim: None,
        anti_entropy: true,
        load_caps: LoadCaps::On,
        verifier: Arc::new(PlainVerifier),
        founder_nonce: entered.founder_nonce,
    })
}
