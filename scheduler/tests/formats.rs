//! Records the bytes of each format, so that no format changes by accident.
//!
//! If a test here fails, nodes of the last release may not understand this version. If you added a field or a variant
//! as described in "Formats that grow" in `ARCHITECTURE.md`, the old bytes are still readable, and only the first
//! test fails. Then replace the line in `formats.txt` with the one that the test prints. In all other cases,
//! undo the change or raise a version. Formats that only one crate uses have similar tests beside their code.

use std::{collections::BTreeMap, fmt::Write as _, time::Duration};

use bincode::{Decode, Encode};
use shoal_membership::{
    ClusterId, MemberRecord, NodeId, SecretKey, Signature,
    codec::{Unknown, decode, encode},
};
use shoal_scheduler::{
    generic::Assigned,
    gossip::{
        Answer, Appeal, Differences, Dot, Heartbeat, Query, RemovalProof, Rumour, seal_datagram,
        seal_message,
    },
    lease,
    observed::{
        Confirmation, Guest, MoveReport, MoveStage, Phase, PortTrouble, Record, Refusal, Status,
        Topic,
    },
    peer::Welcome,
    registry::{Actor, FORMAT, Key, Signed, SignedBytes, Stamp, Write, WriteId},
    spec::Protocol,
    task::{NetworkId, ServiceId, Slot, TaskAddress, TaskId, TaskPort, TaskReport, TaskState},
};

const GOLDEN: &str = include_str!("formats.txt");

fn node() -> NodeId {
    NodeId::from_bytes([0xaa; 16])
}

fn second(number: u64) -> Duration {
    Duration::from_secs(number)
}

fn task() -> TaskReport {
    TaskReport {
        id: TaskId(1),
        service: ServiceId(2),
        service_name: "web".into(),
        slot: Slot::Number(3),
        template: 4,
        update: 5,
        run: 6,
        image: "nginx".into(),
        desired: TaskState::Running,
        state: TaskState::Failed,
        created_at: second(7),
        state_at: second(8),
        ran_at: Some(second(9)),
        message: "m".into(),
        error: "e".into(),
        pid: Some(10),
        exit_code: Some(-11),
        container: "c".into(),
        ports: vec![TaskPort {
            target: 80,
            host: 8_080,
            protocol: Protocol::Udp,
        }],
        generic: vec![Assigned {
            kind: "GPU".into(),
            count: 1,
            names: vec!["a".into()],
        }],
        moves: 12,
        lease: 13,
        scheduled_for: 0,
        restarts: 0,
        retry_after: None,
        addresses: vec![TaskAddress {
            network: NetworkId(14),
            address: [10, 5, 3, 7].into(),
        }],
    }
}

fn write() -> SignedBytes {
    let secret = SecretKey::from_seed(&[3; 32]);
    let author = Actor {
        node: secret.node_id(),
        generation: 5,
    };
    let write = Write {
        note: None,
        format: FORMAT,
        cluster: ClusterId::from_bytes([7; 16]),
        key: Key::of("thing", "a"),
        author,
        clock: BTreeMap::from([(author, 1)]),
        stamp: Stamp {
            millis: 1,
            count: 2,
        },
        payload: Some(b"{}".to_vec()),
        unknown: Unknown::default(),
    };
    Signed::sign(write, &secret).to_bytes()
}

fn record() -> Record {
    Record {
        node: node(),
        topic: Topic::PORTS,
        incarnation: 1,
        sequence: 2,
        body: vec![3],
        signature: Signature::from_bytes([4; 64]),
        unknown: Unknown::default(),
    }
}

fn member() -> MemberRecord {
    let address = std::net::SocketAddr::from(([192, 0, 2, 1], 7_900));
    MemberRecord {
        member: shoal_membership::Member {
            id: node(),
            addresses: address.into(),
            incarnation: 2,
        },
        refutations: 1,
        down: true,
    }
}

fn voter() -> lease::VoterId {
    lease::VoterId {
        node: node(),
        store: 4,
    }
}

fn voters() -> lease::Voters {
    lease::Voters {
        number: lease::SetNumber {
            epoch: 1,
            starter: 2,
            count: 3,
        },
        members: vec![voter()],
        length: second(5),
        floor: 6,
        before: Some(lease::Before {
            members: vec![voter()],
            length: second(7),
        }),
    }
}

/// Encoded values with their names, and the names of formats whose recorded bytes can't be read any more.
#[derive(Default)]
struct Formats {
    lines: Vec<String>,
    unreadable: Vec<String>,
}

impl Formats {
    fn add<T: Encode + Decode<()>>(&mut self, name: &str, value: &T) {
        self.lines.push(format!("{name} {}", hex(&encode(value))));
        let golden = GOLDEN
            .lines()
            .find_map(|line| line.strip_prefix(&format!("{name} ")));
        let golden = golden.map(|text| decode::<T>(&unhex(text)));
        if !matches!(golden, Some(Ok(_))) {
            self.unreadable.push(name.to_owned());
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.as_bytes().chunks(2);
    let byte = |pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    digits.map(byte).collect::<Option<_>>().unwrap_or_default()
}

fn formats() -> Formats {
    let mut all = Formats::default();
    all.add("task", &task());
    let status = Status {
        phase: Phase::Away,
        started_at: second(1),
        draws: true,
        voter: 3,
        leaves_cluster: true,
        draws_at: second(4),
    };
    all.add("status", &status);
    let refusal = Refusal {
        service: ServiceId(1),
        slot: Slot::Node(node()),
        template: 2,
        reason: "r".into(),
    };
    all.add("refusal", &refusal);
    let port = PortTrouble {
        port: 80,
        protocol: Protocol::Sctp,
        words: "w".into(),
        site: String::new(),
        network: Some(NetworkId(2)),
    };
    all.add("port", &port);
    let guest = Guest {
        id: TaskId(1),
        network: NetworkId(2),
        name: "g".into(),
        address: Some([10, 5, 3, 8].into()),
    };
    all.add("guest", &guest);
    let moved = MoveReport {
        service: ServiceId(1),
        slot: Slot::Number(2),
        to: node(),
        order: 3,
        stage: MoveStage::Failed,
        bytes_done: 4,
        bytes: 5,
        reason: "r".into(),
    };
    all.add("move", &moved);
    let confirmation = Confirmation {
        node: node(),
        service: ServiceId(1),
        slot: Slot::Number(2),
    };
    all.add("confirmation", &confirmation);
    all.add("record", &record());
    all.add("write", &write());
    all.add("member", &member());
    let (writes, records) = (vec![write()], vec![record()]);
    let rumour = Rumour { writes, records };
    all.add("rumour", &rumour);
    let welcome = Welcome {
        writes: vec![write()],
        members: vec![(node(), member().member.addresses)],
    };
    all.add("welcome", &welcome);
    questions(&mut all);
    answers(&mut all);
    leases(&mut all);
    all
}

fn leases(all: &mut Formats) {
    let (run, time) = (1, second(2));
    let statement = lease::Statement {
        at: lease::Moment { run, time },
        wanted: vec![lease::WantedLease {
            service: ServiceId(3),
            number: 4,
            is_held: true,
        }],
        released: vec![ServiceId(5)],
    };
    let question = lease::VoterQuestion {
        voters: voters(),
        request: lease::Request::Leases(statement),
    };
    all.add("lease-question", &Query::Lease(question));
    let verdict = lease::Verdict {
        service: ServiceId(3),
        number: 4,
        opinion: lease::Opinion::Granted,
    };
    let reply = lease::Reply::Leases {
        at: lease::Moment { run, time },
        length: second(9),
        verdicts: vec![verdict],
    };
    let voter = voter();
    let answer = lease::VoterAnswer { voter, reply };
    all.add("lease-answer", &Answer::Lease(answer));
    let kept = lease::Kept {
        store: 1,
        voters: Some(voters()),
        promised: lease::Ballot { round: 2, by: 3 },
        accepted: None,
        numbers: 4,
        run: 5,
    };
    all.add("voter-file", &kept);
}

fn questions(all: &mut Formats) {
    let compare = Query::Compare {
        desired: vec![1],
        observed: vec![2],
        members: 3,
    };
    all.add("compare", &compare);
    let trade = Query::Trade {
        writes: vec![write()],
        records: vec![record()],
        members: vec![1],
        want_writes: vec![2],
        want_records: vec![3],
    };
    all.add("trade", &trade);
    let writes = vec![write()];
    all.add("hold", &Query::Hold { writes });
    let (key, hash) = (1, 2);
    let dot = Dot {
        key,
        author: 2,
        count: 3,
    };
    let appeal = Appeal {
        admissions: vec![write()],
        refused: vec![WriteId { key, hash }],
        held: vec![dot],
    };
    all.add("appeal", &appeal);
    let proof = RemovalProof {
        writes: vec![write()],
        lacking: vec![dot],
    };
    all.add("removal-proof", &proof);
}

fn answers(all: &mut Formats) {
    all.add("busy", &Answer::Busy);
    let differences = Differences {
        desired: vec![(1, vec![(2, 3)])],
        observed: vec![(4, vec![(5, 6)])],
        members: vec![7],
        is_settled: true,
    };
    all.add("differences", &Answer::Differences(differences));
    let traded = Answer::Traded {
        writes: vec![write()],
        records: vec![record()],
        refused: vec![WriteId { key: 1, hash: 2 }],
    };
    all.add("traded", &traded);
    all.add("held", &Answer::Held);
    all.add("not-held", &Answer::NotHeld("r".into()));
    all.add("not-understood", &Answer::NotUnderstood);
}

#[test]
fn no_format_has_changed() {
    let lines = formats().lines.join("\n");
    assert!(
        lines == GOLDEN.trim_end(),
        "formats have changed: see the top of this file. formats.txt would be:\n{lines}"
    );
}

#[test]
fn recorded_bytes_are_still_readable() {
    assert_eq!(formats().unreadable, [""; 0]);
}

#[test]
fn the_headers_of_datagrams_and_messages_have_not_changed() {
    let heartbeat = Heartbeat {
        desired: 1,
        observed: 2,
    };
    let datagram = hex(&seal_datagram(heartbeat, &[0xff]));
    assert_eq!(datagram, "020001000000000000000200000000000000ff");
    assert_eq!(hex(&seal_message(&Answer::Busy)), "020100");
}
