//! One run of an agent in one cluster: it loads its identity, enters the cluster, works, and ends.

use std::sync::Arc;

use shoal_api::{NewLink, NodeState, Server, Socket, begin_as, join_as_started};
use shoal_host::systemd::Systemd;
use shoal_net::JoinToken;
use shoal_options::{
    agent::{AgentArgs, RuntimeChoice},
    failure::Failure,
    recipient::Recipient,
};
use shoal_runtime as runtime;
use shoal_runtime::{
    files::TaskFilesFolder,
    installation,
    process::{ProcessRuntime, ProcessSettings},
};
use shoal_scheduler::spec::Availability;
use shoal_storage::{
    images::ImageFetcher,
    store::{Identity, is_inactive, set_active},
};
use tokio::{runtime::Handle, sync::oneshot};

use super::{
    ended::{CleanedUp, Next, clean_up},
    frontend::Frontend,
    start::Start,
    tasks::Runtimes,
    watching,
};
use crate::{
    joining::{enter, enter::Entered},
    persistence::disk::keep_advertised,
    system::{clock::Clock, facts, signals::Signals},
    tasks::{
        credentials::SharedCredentials, devices::Devices, local_engine::LocalEngine,
        network_finder::NetworkFinder,
    },
};

/// Runs until the agent is told to stop, or must start again. This process must have locked the data directory.
/// `others`: threads for everything except the owner of the peer and its endpoint.
///
/// # Errors
/// One sentence for the user: what was wrong, where, and what to do.
pub(super) async fn run_once(
    args: AgentArgs,
    socket: &Socket,
    signals: &mut Signals,
    systemd: Systemd,
    new_link: Option<NewLink>,
    others: Handle,
) -> Result<Next, Failure> {
    let entered = others.enter();
    let identity = Identity::load_or_create(&args.data_dir).map_err(|error| error.to_string())?;
    let token = token_of(&args, &identity)?;
    let server = Server::on(socket).map_err(|error| error.to_string())?;
    let (events, runtime_events) = runtime::events();
    let settings = ProcessSettings {
        data_dir: args.data_dir.clone(),
        binary: None,
    };
    let credentials = Arc::new(SharedCredentials::default());
    let node = identity.secret.node_id();
    let network_finder = Arc::new(NetworkFinder::default());
    let agent_name =
        installation::load_or_create(&args.data_dir).map_err(|error| error.to_string())?;
    let files_folder = TaskFilesFolder::of(&agent_name);
    let images = Arc::new(ImageFetcher::new(&args.data_dir));
    let (engine, containers) = LocalEngine::open(
        &args,
        node,
        credentials.clone(),
        network_finder.clone(),
        images.clone(),
        events.clone(),
    )?;
    let mut runtimes = Vec::from_iter(containers);
    if args.runtime != RuntimeChoice::Docker {
        let process = ProcessRuntime::new(settings, events).map_err(|error| {
            format!(
                "can't make the folder of the tasks in {}: {error}",
                args.data_dir.display()
            )
        })?;
        runtimes.push(Box::new(process));
    }
    let runtimes = Runtimes::new(runtimes);
    drop(entered);
    let start = Start {
        args,
        clock: Clock::start(),
        identity,
        token,
        runtimes,
        engine,
        credentials,
        images,
        network_finder,
        files_folder,
        systemd,
        new_link,
        others,
    };
    start.go(server, socket, signals, runtime_events).await
}

/// The token that this agent was started with. A member needs no token, so it ignores a damaged one.
fn token_of(args: &AgentArgs, identity: &Identity) -> Result<Option<JoinToken>, Failure> {
    match args
        .join
        .as_deref()
        .map(str::parse::<JoinToken>)
        .transpose()
    {
        Ok(token) => Ok(token),
        Err(error) if identity.cluster.is_some() => {
            tracing::warn!(%error, "--join is ignored: this node stays in its cluster");
            Ok(None)
        }
        Err(error) => Err(Failure::Lasting(format!("--join: {error}"))),
    }
}

/// The cluster that this node has entered. `reply` answers the client that asked for this, if there was one.
struct ClusterEntered {
    cluster: Entered,
    reply: Option<oneshot::Sender<Result<(), String>>>,
}

impl Start {
    async fn go(
        mut self,
        server: Server,
        socket: &Socket,
        signals: &mut Signals,
        runtime_events: runtime::EventReceiver,
    ) -> Result<Next, Failure> {
        let mut machine = facts::of_this_machine(
            &facts::hostname(self.args.name.clone()),
            self.runtimes.without_engine(),
            self.args.generic_resources()?,
        );
        machine.notifies = self.args.notify.iter().map(Recipient::digest).collect();
        let (devices, presence) = Devices::load(&self.args.data_dir);
        let (facts, adopted) = tokio::select! {
            begun = self.engine.begin(&self.args, machine, presence) => begun,
            _ = signals.next() => return Ok(Next::End),
        };
        let frontend = self.open(server, facts).await?;
        let (stop, balancer) = (frontend.stop.clone(), frontend.balancer.clone());
        let full_disks = {
            let _others = self.others.enter();
            watching::start(&self.args, &frontend.handle, &stop)
        };
        self.engine.follow_disks(full_disks);
        let watching = devices.watch(frontend.handle.view.clone(), frontend.handle.state.clone());
        self.others
            .spawn(stop.clone().run_until_cancelled_owned(watching));
        let next = self
            .work(frontend, socket, signals, runtime_events, adopted)
            .await;
        // Containers may run although this node has entered no cluster. Without this agent, its rules would lead their
        // traffic nowhere.
        stop.cancel();
        balancer.closed().await;
        next
    }

    /// Enters a cluster, and works there until the agent is told to stop, or must start again.
    async fn work(
        mut self,
        mut frontend: Frontend,
        socket: &Socket,
        signals: &mut Signals,
        runtime_events: runtime::EventReceiver,
        adopted: Vec<runtime::FoundTask>,
    ) -> Result<Next, Failure> {
        let systemd = self.systemd.clone();
        let entered = tokio::select! {
            entered = self.enter_cluster(&mut frontend) => entered?,
            _ = signals.next() => return Ok(Next::End),
            never = systemd.wait_alive() => match never {},
        };
        let (folder, can_join) = (self.args.data_dir.clone(), self.token.is_some());
        let (endpoint, stop) = (frontend.endpoint.clone(), frontend.stop.clone());
        let availability = self.args.availability;
        let own = entered.cluster.cluster;
        let foreign = self.token.clone().filter(|token| token.cluster != own);
        let joining = foreign.map(|token| (frontend.handle.clone(), token));
        let changing = (availability != Availability::Active).then(|| frontend.handle.clone());
        let (owner, sources, api) = self
            .assemble(frontend, &entered.cluster, signals, runtime_events, adopted)
            .await?;
        if let Some(handle) = changing {
            tokio::spawn(begin_as(handle, availability));
        }
        if let Some((handle, token)) = joining {
            tokio::spawn(join_as_started(handle, token));
        }
        if let Some(reply) = entered.reply {
            // The caller may be gone.
            let _ = reply.send(Ok(()));
        }
        let (ended, disk) = owner.run(sources).await;
        endpoint.close().await;
        let clean_up = move || {
            disk.close();
            clean_up(ended, &folder, can_join)
        };
        let cleaned_up = tokio::task::spawn_blocking(clean_up).await;
        // If another run follows, keep the API's socket: the next run then answers clients that connect in the
        // meantime.
        socket.set_stays(matches!(
            &cleaned_up,
            Ok(CleanedUp {
                next: Ok(Next::Idle | Next::StartAnew | Next::Moved(_)),
                ..
            })
        ));
        stop.cancel();
        // The client hears of the end only now. So its next request reaches the next run.
        let next = cleaned_up.map(CleanedUp::answer);
        // The server ends when `stop` is cancelled. It logs its own errors.
        let _ = api.await;
        next.map_err(|error| error.to_string())?
    }

    /// Gets this node into a cluster: at once, or when a client asks for it.
    async fn enter_cluster(&mut self, frontend: &mut Frontend) -> Result<ClusterEntered, Failure> {
        if self.args.join.is_some() || !is_inactive(&self.args.data_dir) {
            let token = self.token.take();
            if self.known_cluster().is_none() && token.is_some() {
                // Joining may take a long time, because a member must answer. The API already works, and reports this
                // state.
                self.systemd.ready();
                self.systemd.status("joining a cluster".to_owned());
            }
            let cluster = self
                .enter(frontend, token.as_ref(), Availability::Active)
                .await;
            self.token = token;
            return Ok(ClusterEntered {
                cluster: cluster?,
                reply: None,
            });
        }
        frontend.shown.state.send_replace(NodeState::Inactive);
        self.systemd.ready();
        self.systemd
            .status("not in a cluster: waiting for `shoal join` or `docker swarm join`".into());
        tracing::info!(
            "this node is not in a cluster: run `shoal join TOKEN` to join one, or `docker swarm init` to make a new one"
        );
        loop {
            let requests = &mut frontend.requests;
            let asked = tokio::select! {
                asked = requests.entering.recv() => asked,
                never = enter::refuse(&mut requests.typed, &mut requests.leaving) => match never {},
            };
            let Some(asked) = asked else {
                return Err("the API has ended".to_owned().into());
            };
            frontend.shown.state.send_replace(NodeState::Pending);
            let former = frontend.addresses.advertised();
            if asked.advertise.is_some() {
                frontend.addresses.advertise(asked.advertise.clone());
            }
            match self
                .enter(frontend, asked.token.as_ref(), asked.availability)
                .await
            {
                Ok(cluster) => {
                    keep_advertised(&self.args.data_dir, asked.advertise.as_ref());
                    return Ok(ClusterEntered {
                        cluster,
                        reply: Some(asked.reply),
                    });
                }
                Err(Failure::Passing(why) | Failure::Lasting(why)) => {
                    tracing::warn!(%why, "joining failed: this node is still not in a cluster");
                    frontend.addresses.advertise(former);
                    frontend.shown.state.send_replace(NodeState::Inactive);
                    // The caller may be gone.
                    let _ = asked.reply.send(Err(why));
                }
            }
        }
    }

    async fn enter(
        &mut self,
        frontend: &mut Frontend,
        token: Option<&JoinToken>,
        availability: Availability,
    ) -> Result<Entered, Failure> {
        let attempt = enter::JoinOrFound {
            endpoint: &frontend.endpoint,
            hostname: &frontend.facts.hostname,
            data_dir: &self.args.data_dir,
            token,
            availability,
        };
        let requests = &mut frontend.requests;
        let entered = tokio::select! {
            entered = attempt.enter(&mut self.identity) => entered?,
            never = enter::refuse(&mut requests.typed, &mut requests.leaving) => match never {},
        };
        set_active(&self.args.data_dir).map_err(|error| error.to_string())?;
        Ok(entered)
    }
}
