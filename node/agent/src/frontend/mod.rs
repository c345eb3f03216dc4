//! The parts of an agent to which clients and other nodes connect: its UDP port, its API and published ports. They open
//! before the node is in a cluster.

pub(crate) mod streams;
pub(crate) mod taken_port;
pub(crate) mod tls_api;
pub(crate) mod tunnels;

use std::{io::ErrorKind, sync::Arc};

use shoal_api as api;
use shoal_api::{
    AgentHandle, AgentInfo, AgentRequest, EnterRequest, Handle, History, LeaveRequest, NodeState,
    OrderRequest, Question, Reach, Server, StandingToken,
    monitor::{Monitor, ZonesReply},
};
use shoal_host::{
    addresses::{AddressInputs, Advertise, OwnAddresses},
    descriptors, resolvers,
};
use shoal_membership::ClusterId;
use shoal_net::{
    BindError, Endpoint, EndpointConfig, Inbox, TrustSet,
    balancer::{Balancer, BalancerSettings},
    directory::LocalNetworks,
    names::Names,
    person::PersonRequest,
    virtual_addresses::VirtualAddresses,
    web::Certificates,
};
use shoal_options::agent::ProfileChoice;
use shoal_scheduler::view::{ClusterView, NodeFacts};
use shoal_storage::{
    Storage, StorageSettings, calls::Calls, images::ImageServer, store::advertised, vault::Vault,
};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use self::{streams::StreamReceivers, tunnels::Tunnels};
use super::{logs::Logs, start::Start};
use crate::{
    balancing, sites, sites::SiteTroubles, tasks::lasting_credentials::LastingCredentials,
};

/// The maximum number of orders that wait for the peer's owner. The same maximum applies to questions.
const QUEUE: usize = 256;

/// The API's server.
pub(super) type ServerTask = tokio::task::JoinHandle<()>;

/// The parts of an agent to which clients and other nodes connect.
pub(super) struct Frontend {
    pub(super) endpoint: Endpoint,
    pub(super) inbox: Inbox,
    pub(super) addresses: OwnAddresses,
    pub(super) facts: NodeFacts,
    pub(super) balancer: Balancer,
    pub(super) storage: Storage,
    pub(super) site_troubles: watch::Receiver<SiteTroubles>,
    pub(super) shown: Shown,
    pub(super) requests: Requests,
    pub(super) stop: CancellationToken,
    pub(super) api: ServerTask,
    pub(super) handle: AgentHandle,
    pub(super) logins: mpsc::Sender<PersonRequest>,
}

/// What the API shows of this node and its cluster.
pub(super) struct Shown {
    pub(super) view: watch::Sender<Arc<ClusterView>>,
    pub(super) state: watch::Sender<NodeState>,
    pub(super) reach: watch::Sender<Reach>,
}

/// The requests of the API's clients that the agent has to answer.
pub(super) struct Requests {
    pub(super) orders: mpsc::Receiver<OrderRequest>,
    pub(super) questions: mpsc::Receiver<Question>,
    pub(super) typed: mpsc::Receiver<AgentRequest>,
    pub(super) zones: mpsc::Receiver<ZonesReply>,
    pub(super) leaving: mpsc::Receiver<LeaveRequest>,
    pub(super) entering: mpsc::Receiver<EnterRequest>,
}

impl Start {
    /// Opens the UDP port and the API. Clients get answers from now on.
    pub(super) async fn open(&self, server: Server, facts: NodeFacts) -> Result<Frontend, String> {
        let (endpoint, inbox) = self.bind()?;
        let stop = CancellationToken::new();
        let inputs = AddressInputs {
            listen: endpoint.local_addr(),
            advertise: self.advertised(),
            seen: None,
        };
        let addresses = OwnAddresses::watch(inputs, stop.child_token()).await;
        // The endpoint runs on the threads of the peer's owner, everything else on the others.
        let _others = self.others.enter();
        let me = self.identity.secret.node_id();
        let shown = Shown {
            view: watch::Sender::new(Arc::new(self.waiting_view(&facts, &addresses.now()))),
            state: watch::Sender::new(match self.known_cluster() {
                Some(_) => NodeState::Learning,
                None => NodeState::Pending,
            }),
            reach: watch::Sender::default(),
        };
        let view = shown.view.subscribe();
        let calls = Calls::new(endpoint.clone(), view.clone());
        let logs = Logs::new(me, self.runtimes.clone(), calls.clone());
        let tunnels = self.start_tunnels(&calls, &shown, &stop);
        self.credentials.connect(calls.clone());
        self.network_finder.connect(view.clone());
        let virtual_addresses = VirtualAddresses::default();
        let certificates = watch::Sender::<Arc<Certificates>>::default();
        let known = certificates.subscribe();
        let orders = mpsc::channel(QUEUE);
        let storage = self.start_storage(&tunnels, orders.0.clone(), &stop);
        let balancer = self.serve(
            &endpoint,
            (&view, &storage),
            &virtual_addresses,
            known,
            &facts,
            &stop,
        );
        let mut machine = AgentInfo::of_this_machine(
            facts.hostname.clone(),
            self.args.data_dir.clone(),
            endpoint.local_addr(),
        );
        machine.tls_port = self.args.api_tls.map(|address| address.port());
        let (handle, requests) = self.connect_api(
            machine,
            &shown,
            (logs.clone(), tunnels.clone()),
            (&endpoint, &balancer),
            (&storage, orders),
            virtual_addresses,
        );
        handle.history.clone().start(view, stop.child_token());
        let secret = self.identity.secret.clone();
        let site_troubles = sites::start(
            &handle,
            &balancer,
            secret,
            &self.args.data_dir,
            certificates,
            &stop,
        );
        let api = tokio::spawn(server.run(handle.clone(), stop.clone(), balancer.resting()));
        let logins = self.open_other_entrances(&handle, &stop);
        let receivers = StreamReceivers {
            offers: self.keep_credentials(&calls, &shown, &stop),
            calls,
            images: tunnels.images.clone(),
            tunnels,
            handle: handle.clone(),
            balancer: balancer.clone(),
            storage: storage.clone(),
            credentials: self.credentials.clone(),
            logs,
        };
        receivers.start(&endpoint, stop.child_token());
        let socket = self.args.api.path().display();
        tracing::info!(node = %me, hostname = %facts.hostname, listen = %endpoint.local_addr(), api = %socket, "agent started");
        Ok(Frontend {
            endpoint,
            inbox,
            addresses,
            facts,
            balancer,
            storage,
            site_troubles,
            shown,
            requests,
            stop,
            api,
            handle,
            logins,
        })
    }

    /// Serves the API to containers and to people. Returns the queue for the logins of people.
    fn open_other_entrances(
        &self,
        handle: &AgentHandle,
        stop: &CancellationToken,
    ) -> mpsc::Sender<PersonRequest> {
        if let Some(sockets) = self.engine.sockets() {
            tokio::spawn(api::serve_containers(sockets, handle.clone(), stop.clone()));
        }
        if let Some(address) = self.args.api_tls {
            let serving = tls_api::serve(
                address,
                self.identity.secret.clone(),
                handle.clone(),
                stop.clone(),
            );
            tokio::spawn(stop.clone().run_until_cancelled_owned(serving));
        }
        let (logins, requests) = mpsc::channel(16);
        tokio::spawn(api::serve_logins(requests, handle.clone(), stop.clone()));
        logins
    }

    /// Returns the queue for the streams with which other nodes offer credentials.
    fn keep_credentials(
        &self,
        calls: &Calls,
        shown: &Shown,
        stop: &CancellationToken,
    ) -> mpsc::Sender<shoal_net::IncomingStream> {
        let vault = Vault::new(self.identity.secret.clone());
        let lasting = LastingCredentials::load(
            self.credentials.held.clone(),
            calls.clone(),
            vault,
            &self.args.data_dir,
        );
        let (mut state, (offers, queue)) = (shown.state.subscribe(), mpsc::channel(16));
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            if state
                .wait_for(|state| *state == NodeState::Active)
                .await
                .is_ok()
            {
                lasting.run(queue).await;
            }
        }));
        offers
    }

    fn start_tunnels(&self, calls: &Calls, shown: &Shown, stop: &CancellationToken) -> Tunnels {
        let images = ImageServer::start(
            &self.images,
            self.engine.client(),
            calls.clone(),
            stop.child_token(),
        );
        let (mut state, upkeep, keep) = (
            shown.state.subscribe(),
            images.clone(),
            self.args.keep_images,
        );
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            // Until then, no service seems to need any image.
            if state
                .wait_for(|state| *state == NodeState::Active)
                .await
                .is_ok()
            {
                tokio::join!(upkeep.clone().keep_builds(), upkeep.keep_tidy(keep));
            }
        }));
        Tunnels {
            calls: calls.clone(),
            images,
            api: self.args.api.path().to_owned(),
            places: Tunnels::places(),
            stop: stop.child_token(),
        }
    }

    fn start_storage(
        &self,
        Tunnels { calls, images, .. }: &Tunnels,
        orders: mpsc::Sender<OrderRequest>,
        stop: &CancellationToken,
    ) -> Storage {
        let order = move |order| {
            let (reply, concern) = (tokio::sync::oneshot::channel().0, None);
            // If the queue is full, the storage gives the order again later.
            let _ = orders.try_send(OrderRequest {
                order,
                concern,
                reply,
            });
        };
        let settings = StorageSettings {
            engine: self.engine.client(),
            calls: calls.clone(),
            view: calls.view.clone(),
            data_dir: self.args.data_dir.clone(),
            vault: Vault::new(self.identity.secret.clone()),
            order: Box::new(order),
            images: images.clone(),
        };
        Storage::start(settings, stop.child_token())
    }

    /// Connects the API to the agent: makes the handle for the API, and the agent's end of its channels.
    fn connect_api(
        &self,
        machine: AgentInfo,
        shown: &Shown,
        (logs, tunnels): (Logs, Tunnels),
        (endpoint, balancer): (&Endpoint, &Balancer),
        (storage, (orders, order_queue)): (
            &Storage,
            (mpsc::Sender<OrderRequest>, mpsc::Receiver<OrderRequest>),
        ),
        virtual_addresses: VirtualAddresses,
    ) -> (AgentHandle, Requests) {
        let (questions, question_queue) = mpsc::channel(QUEUE);
        let (zones, zone_queue) = mpsc::channel(QUEUE);
        let (leaving, leaving_queue) = mpsc::channel(1);
        let (entering, entering_queue) = mpsc::channel(1);
        let (typed, typed_queue) = mpsc::channel(QUEUE);
        let handle = Handle {
            reach: shown.reach.subscribe(),
            view: shown.view.subscribe(),
            orders,
            logs: Arc::new(logs),
            others: Arc::new(tunnels),
            credentials: self.credentials.held.clone(),
            virtual_addresses,
            traffic: balancer.traffic(),
            site_tasks: Arc::new(balancer.clone()),
            volumes: Arc::new(storage.clone()),
            opened: balancer.opened(),
            history: History::new(),
            monitor: Monitor {
                data: storage.data(),
                zones,
                ..Monitor::new(
                    &self.args.data_dir,
                    self.engine.client(),
                    Some(endpoint.clone()),
                )
            },
            feed: Default::default(),
            new_link: self.new_link.clone(),
            engine: self.engine.client(),
            questions,
            leaving,
            entering,
            state: shown.state.subscribe(),
            is_initialised: Default::default(),
            standing: StandingToken::of(&self.args.data_dir),
            person: None,
            desk: Default::default(),
            agent: Arc::new(machine),
        };
        let requests = Requests {
            orders: order_queue,
            questions: question_queue,
            zones: zone_queue,
            typed: typed_queue,
            leaving: leaving_queue,
            entering: entering_queue,
        };
        (AgentHandle::new(handle, typed), requests)
    }

    /// The address or interface of `--advertise`, or else the one that a user gave when this node entered its cluster.
    fn advertised(&self) -> Option<Advertise> {
        let given = self.args.advertise.clone();
        given.or_else(|| advertised(&self.args.data_dir)?.parse().ok())
    }

    /// Serves published ports, virtual addresses, names and websites.
    fn serve(
        &self,
        endpoint: &Endpoint,
        (view, storage): (&watch::Receiver<Arc<ClusterView>>, &Storage),
        virtual_addresses: &VirtualAddresses,
        certificates: watch::Receiver<Arc<Certificates>>,
        facts: &NodeFacts,
        stop: &CancellationToken,
    ) -> Balancer {
        // `None`: this node runs only processes.
        let networks = self.engine.networks();
        let none = || watch::channel(Arc::new(LocalNetworks::without_engine())).1;
        let networks = networks.unwrap_or_else(none);
        let (directory, mut options) = balancing::follow(
            view.clone(),
            storage.overview(),
            self.engine.client().late_guests(),
        );
        options.tunnel = self.engine.tunnel();
        options.connections_max = self.args.max_connections.map(|number| number as usize);
        options.memory_bytes = facts.memory_bytes.try_into().ok();
        let names = Names {
            networks: networks.clone(),
            directory: directory.clone(),
            virtual_addresses: virtual_addresses.clone(),
            machine_servers: resolvers::of_this_machine,
        };
        let settings = BalancerSettings {
            listen: self.args.listen.ip(),
            data_dir: &self.args.data_dir,
            files_max: descriptors::limit(),
            endpoint: endpoint.clone(),
            directory,
            addresses: Arc::new(self.runtimes.clone()),
            networks,
            virtual_addresses: virtual_addresses.clone(),
            names: Arc::new(names),
            certificates,
            kept_listeners: Arc::new(self.systemd.clone()),
        };
        Balancer::start_with(settings, options, stop.child_token())
    }

    fn bind(&self) -> Result<(Endpoint, Inbox), String> {
        let secret = self.identity.secret.clone();
        let cluster = self
            .known_cluster()
            .unwrap_or(ClusterId::from_bytes([0; 16]));
        let trust = TrustSet::empty(cluster);
        let listen = self.args.listen;
        let config = match self.args.profile {
            ProfileChoice::Lan => EndpointConfig::lan(secret, listen, trust),
            ProfileChoice::Edge => EndpointConfig::edge(secret, listen, trust),
        };
        Endpoint::bind(config).map_err(|error| match &error {
            BindError::Socket { address, error } if error.kind() == ErrorKind::AddrInUse => {
                taken_port::describe(*address)
            }
            BindError::Socket { .. } => format!("{error}; choose another address with --listen"),
            _ => error.to_string(),
        })
    }
}
