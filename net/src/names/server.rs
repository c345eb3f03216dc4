//! Answers the DNS questions of one network, over UDP and TCP.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use hickory_proto::{
    op::{Message, MessageType, OpCode, ResponseCode},
    rr::{
        DNSClass, RData, RecordType,
        rdata::{A, AAAA},
    },
};
use shoal_membership::{NetworkId, TaskId};
use tokio::{
    net::{TcpListener, TcpStream, UdpSocket},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    Names,
    answer::Lookup,
    asking_container::{self, AskingContainer},
    permits::Permits,
    reply::reply,
    reverse,
    upstream::{self, Transport},
};

/// The maximum number of UDP questions of one network that are being forwarded. Further questions for external names
/// are dropped, and clients ask again.
const PASSED_ON_MAX: usize = 256;
/// The maximum for one client.
const PASSED_ON_SHARE: usize = 64;
/// The maximum number of TCP connections of one network.
const STREAMS_MAX: usize = 64;
/// The maximum for one client.
pub(super) const STREAMS_SHARE: usize = 16;
/// The maximum size of a UDP question, in bytes.
const PACKET_MAX: usize = 4_096;
/// Timeout for the next question on a TCP connection, and for sending its answer.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Timeout for the name of a private address that another DNS server may know, such as that of a laptop in the same
/// house. A database that looks up its client waits for the answer, and the server may be out of reach.
const PRIVATE_TIME_MAX: Duration = Duration::from_millis(500);
/// After a restart, questions wait at most this long for news of the cluster. Docker's resolver gives up after 4 s.
const LEARNING_MAX: Duration = Duration::from_secs(2);
/// Pause after an error of a socket.
const PAUSE: Duration = Duration::from_millis(50);

impl Names {
    /// Answers the questions of a network by UDP and TCP, until `end` is cancelled. Must be called within a tokio
    /// runtime.
    pub(crate) fn serve(
        self: &Arc<Self>,
        network: NetworkId,
        packets: UdpSocket,
        streams: TcpListener,
        end: CancellationToken,
    ) {
        let by_packets = take_packets(self.clone(), network, packets);
        let by_streams = take_streams(self.clone(), network, streams);
        let addresses = self.virtual_addresses.clone();
        tokio::spawn(async move {
            let both = async {
                let began = tokio::time::Instant::now();
                while addresses.overlay().is_learning && began.elapsed() < LEARNING_MAX {
                    sleep(PAUSE).await;
                }
                tokio::join!(by_packets, by_streams)
            };
            end.run_until_cancelled(both).await;
        });
    }
}

/// How a question is answered.
enum Found {
    /// This node has the answer.
    Here(Vec<u8>),
    /// The question has to be forwarded.
    Elsewhere(Message, AskingContainer),
}

async fn take_packets(names: Arc<Names>, network: NetworkId, socket: UdpSocket) {
    let socket = Arc::new(socket);
    let permits = Permits::new(PASSED_ON_MAX, PASSED_ON_SHARE);
    let mut packet = vec![0; PACKET_MAX];
    loop {
        let Ok((size, from)) = socket.recv_from(&mut packet).await else {
            sleep(PAUSE).await;
            continue;
        };
        let question = &packet[..size];
        // Only forwarded questions need a permit. Names of services are answered under any load.
        let (message, client) = match names.find(network, from, question, Transport::Udp) {
            None => continue,
            Some(Found::Here(answer)) => {
                // If sending fails, the client asks again.
                let _ = socket.send_to(&answer, from).await;
                continue;
            }
            Some(Found::Elsewhere(message, client)) => (message, client),
        };
        let Some(permit) = permits.take(from.ip()) else {
            tracing::debug!(target: crate::NAMES_LOG, client = %from.ip(), "dropped a question for an external name: too many are being forwarded");
            continue;
        };
        let (names, socket, question) = (names.clone(), socket.clone(), question.to_vec());
        tokio::spawn(async move {
            let _permit = permit;
            let answer = names.pass_on(&question, &message, &client, Transport::Udp);
            if let Some(answer) = answer.await {
                let _ = socket.send_to(&answer, from).await;
            }
        });
    }
}

async fn take_streams(names: Arc<Names>, network: NetworkId, listener: TcpListener) {
    let permits = Permits::new(STREAMS_MAX, STREAMS_SHARE);
    loop {
        let Ok((stream, from)) = listener.accept().await else {
            sleep(PAUSE).await;
            continue;
        };
        let Some(permit) = permits.take(from.ip()) else {
            continue;
        };
        let names = names.clone();
        tokio::spawn(async move {
            let _permit = permit;
            // After an error the connection is closed. That tells the client enough.
            let _ = serve(names, network, from, stream).await;
        });
    }
}

async fn serve(
    names: Arc<Names>,
    network: NetworkId,
    from: SocketAddr,
    mut stream: TcpStream,
) -> io::Result<()> {
    loop {
        let question = timeout(SILENCE_MAX, upstream::read(&mut stream)).await??;
        let Some(answer) = names.answer(network, from, &question, Transport::Tcp).await else {
            return Ok(());
        };
        timeout(SILENCE_MAX, upstream::write(&mut stream, &answer)).await??;
    }
}

impl Names {
    /// Answers a question. Returns `None` if the question is invalid, or if the sender is not on this network.
    async fn answer(
        &self,
        network: NetworkId,
        from: SocketAddr,
        question: &[u8],
        transport: Transport,
    ) -> Option<Vec<u8>> {
        match self.find(network, from, question, transport)? {
            Found::Here(answer) => Some(answer),
            Found::Elsewhere(message, client) => {
                self.pass_on(question, &message, &client, transport).await
            }
        }
    }

    /// Looks for the answer on this node. Returns `None` if the question is invalid, or if the sender is not on this
    /// network.
    fn find(
        &self,
        network: NetworkId,
        from: SocketAddr,
        question: &[u8],
        transport: Transport,
    ) -> Option<Found> {
        let IpAddr::V4(from) = from.ip() else {
            return None;
        };
        let Ok(message) = Message::from_vec(question) else {
            tracing::debug!(target: crate::NAMES_LOG, %from, "received an invalid DNS question");
            return None;
        };
        if message.metadata.message_type != MessageType::Query {
            return None;
        }
        let local = self.networks.borrow().clone();
        let local_network = local.networks.get(&network)?;
        if !local_network.range.subnet.contains(&from) {
            return None;
        }
        let client = asking_container::find(&local, network, from);
        let is_late = |task| self.virtual_addresses.overlay().late_guests.contains(&task);
        let known = match self.look_up(&message, client.task, &client.networks) {
            None if client.task.is_some_and(is_late) => Err(ResponseCode::ServFail),
            // A forwarded question could carry data out of an internal network. So it is refused, even if its sender
            // seems to be on another network, too: the address may be forged.
            None if local_network.is_internal => Err(ResponseCode::Refused),
            None => return Some(Found::Elsewhere(message, client)),
            Some(known) => known,
        };
        reply(&message, known, transport).map(Found::Here)
    }

    /// Forwards a question to other DNS servers. If none of them answers, the answer is SERVFAIL, or NXDOMAIN for the
    /// name of a private address.
    async fn pass_on(
        &self,
        question: &[u8],
        message: &Message,
        client: &AskingContainer,
        transport: Transport,
    ) -> Option<Vec<u8>> {
        let servers = client.servers(&self.directory.borrow().clone(), self.machine_servers);
        let answer = upstream::pass_on(question, &servers, transport);
        let mut questions = message.queries.iter();
        let is_private = questions.any(|query| reverse::is_private(query.name()));
        let (answer, otherwise) = match is_private {
            true => {
                let answer = timeout(PRIVATE_TIME_MAX, answer).await;
                (answer.ok().flatten(), ResponseCode::NXDomain)
            }
            false => (answer.await, ResponseCode::ServFail),
        };
        answer.or_else(|| reply(message, Err(otherwise), transport))
    }

    /// The answer from the service directory, or an error for the client. Returns `None` if another DNS server may know
    /// the name.
    fn look_up(
        &self,
        message: &Message,
        task: Option<TaskId>,
        networks: &[NetworkId],
    ) -> Option<Result<Vec<RData>, ResponseCode>> {
        if message.metadata.op_code != OpCode::Query {
            return Some(Err(ResponseCode::NotImp));
        }
        let [query] = message.queries.as_slice() else {
            return Some(Err(ResponseCode::FormErr));
        };
        if query.query_class() != DNSClass::IN {
            return None;
        }
        let name = query.name().to_ascii().to_ascii_lowercase();
        let (directory, local) = (
            self.directory.borrow().clone(),
            self.networks.borrow().clone(),
        );
        let lookup = Lookup {
            directory: &directory,
            local: &local,
            virtual_addresses: &self.virtual_addresses,
        };
        if let Some(address) = reverse::address(query.name()) {
            return lookup.reverse(address, networks, query.query_type());
        }
        let pairs = lookup.find_for(task, name.trim_end_matches('.'), networks)?;
        let asked = |kind| [kind, RecordType::ANY].contains(&query.query_type());
        let v4 = pairs.iter().map(|pair| RData::A(A(pair.v4)));
        let v6 = pairs.iter().filter_map(|pair| pair.v6);
        let v6 = v6.map(|address| RData::AAAA(AAAA(address)));
        // A service has no records of other types. The answer to a question for them is empty.
        let v4 = v4.filter(|_| asked(RecordType::A));
        let v6 = v6.filter(|_| asked(RecordType::AAAA));
        Some(Ok(v4.chain(v6).collect()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::{
        super::samples::{self, HERE, HERE_ADDRESS, NETWORK, names, question},
        *,
    };
    use crate::directory::LocalNetworks;

    proptest! {
        /// No input makes the server panic, and a sender outside the network gets no answer.
        #[test]
        fn arbitrary_bytes_do_no_harm(bytes in vec(any::<u8>(), 0..600), header in any::<bool>()) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let mut bytes = bytes;
            if header && bytes.len() > 12 {
                // A header with one question and no other records.
                bytes[2..12].copy_from_slice(&[8, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
            }
            let names = names();
            let stranger = "192.168.0.9:4000".parse().unwrap();
            let answer = names.answer(NETWORK, stranger, &bytes, Transport::Udp);
            prop_assert_eq!(runtime.block_on(answer), None);
            if let Ok(message) = Message::from_vec(&bytes)
                && let Some(found) = names.look_up(&message, None, &[NETWORK])
            {
                reply(&message, found, Transport::Udp);
            }
        }
    }

    #[tokio::test]
    async fn a_service_has_address_records_and_an_empty_answer_for_other_types() {
        let names = names();
        let from = SocketAddr::new(HERE_ADDRESS.into(), 4000);
        let ask = async |question: Message| {
            let bytes = question.to_vec().unwrap();
            let answer = names.answer(NETWORK, from, &bytes, Transport::Udp).await;
            Message::from_vec(&answer.unwrap()).unwrap()
        };
        let answer = ask(question("WEB.")).await;
        assert_eq!(answer.answers.len(), 1);
        assert!(answer.metadata.authoritative);
        let mut of_v6 = question("web.");
        of_v6.queries[0].set_query_type(RecordType::AAAA);
        let answer = ask(of_v6).await;
        assert_eq!(answer.answers.len(), 1);
        assert_eq!(answer.answers[0].record_type(), RecordType::AAAA);
        let mut of_mail = question("web.");
        of_mail.queries[0].set_query_type(RecordType::MX);
        let answer = ask(of_mail).await;
        assert_eq!(answer.metadata.response_code, ResponseCode::NoError);
        assert!(
            answer.answers.is_empty(),
            "the answer is empty, and no other server is asked"
        );
        let mut two = question("web.");
        two.add_query(two.queries[0].clone());
        assert_eq!(ask(two).await.metadata.response_code, ResponseCode::FormErr);
        let mut update = question("web.");
        update.metadata.op_code = OpCode::Update;
        assert_eq!(
            ask(update).await.metadata.response_code,
            ResponseCode::NotImp
        );
    }

    #[tokio::test]
    async fn only_addresses_outside_the_container_networks_are_looked_up_elsewhere() {
        let (names, from) = (names(), SocketAddr::new(HERE_ADDRESS.into(), 4000));
        let ask = |name: &str| {
            let mut question = question(name);
            question.queries[0].set_query_type(RecordType::PTR);
            let bytes = question.to_vec().unwrap();
            match names.find(NETWORK, from, &bytes, Transport::Udp).unwrap() {
                Found::Here(answer) => Some(Message::from_vec(&answer).unwrap()),
                Found::Elsewhere(..) => None,
            }
        };
        let task = ask("9.0.0.10.in-addr.arpa.").unwrap();
        assert_eq!(task.answers[0].record_type(), RecordType::PTR);
        let gateway = ask("1.0.0.10.in-addr.arpa.").unwrap().metadata;
        assert_eq!(gateway.response_code, ResponseCode::NXDomain);
        assert!(gateway.authoritative);
        for outside in ["9.0.168.192.in-addr.arpa.", "8.8.8.8.in-addr.arpa."] {
            assert!(ask(outside).is_none(), "{outside}");
        }
    }

    #[tokio::test]
    async fn an_internal_network_gets_no_names_of_the_outside() {
        let (mut local, inner) = (samples::local(), NetworkId(2));
        let mut other = local.networks[&NETWORK].clone();
        (other.id, other.is_internal) = (inner, true);
        local.networks.insert(inner, other);
        let from = SocketAddr::new(HERE_ADDRESS.into(), 4000);
        let ask = async |local: LocalNetworks, name: &str, transport| {
            let question = question(name).to_vec().unwrap();
            let names = samples::names_on(local);
            let answer = names
                .answer(inner, from, &question, transport)
                .await
                .unwrap();
            Message::from_vec(&answer).unwrap().metadata.response_code
        };
        let on = |local: &LocalNetworks, networks: &[NetworkId]| {
            let networks = networks.iter().map(|id| (*id, HERE_ADDRESS)).collect();
            LocalNetworks {
                tasks: [(HERE, networks)].into(),
                ..local.clone()
            }
        };
        // Refused even for a container that is also on another network: its address may be forged.
        let both = on(&local, &[inner, NETWORK]);
        for transport in [Transport::Udp, Transport::Tcp] {
            for local in [on(&local, &[inner]), both.clone()] {
                let answer = ask(local, "example.org.", transport).await;
                assert_eq!(answer, ResponseCode::Refused);
            }
        }
        let known = ask(both, "web.", Transport::Udp).await;
        assert_eq!(known, ResponseCode::NoError);
    }
}
