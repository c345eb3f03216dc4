//! A thief has the disk and the key of one member of a locked cluster. The thief's own program talks to the real agents.
#![allow(clippy::unwrap_used, reason = "a test fails by a panic")]

use std::time::Duration;

use serde_json::{Value, json};
use shoal::store::{Identity, REGISTRY_FILE, Store};
use shoal_membership::NodeId;
use shoal_net::{Endpoint, EndpointConfig, Inbox, StreamHeader, TrustSet};
use shoal_scheduler::{
    access::{Grant, PersonKey},
    gossip::{Query, seal_message},
    payload::ServiceRecord,
    registry::{Act, ActRecord, Admission, Key, Registry, kind},
};
use shoal_tests::{Cluster, Person, always_for, has_programs, within};
use tokio::{io::AsyncReadExt, runtime::Runtime};

const SOON: Duration = Duration::from_secs(60);
const VALUE: &str = "k9-Zebra-Quartz-41";

struct Thief {
    registry: Registry,
    endpoint: Endpoint,
    _inbox: Inbox,
    victim: NodeId,
    runtime: Runtime,
}

impl Thief {
    /// Steals the third machine. The first is the victim.
    fn of(cluster: &mut Cluster) -> Self {
        cluster[2].cut_power();
        let identity = Identity::load_or_create(&cluster[2].data).unwrap();
        let id = identity.cluster.as_ref().unwrap().id;
        let (_, opened) = Store::open(&cluster[2].data.join(REGISTRY_FILE), id).unwrap();
        let mut registry = Registry::new(id, identity.secret.clone(), 99, 0);
        registry.restore(
            [
                opened.writes,
                identity.cluster.as_ref().unwrap().trust.clone(),
            ]
            .concat(),
        );
        let trust = registry
            .trust()
            .ever_admitted()
            .values()
            .fold(TrustSet::empty(id), |trust, key| trust.with(*key));
        let (runtime, victim) = (Runtime::new().unwrap(), cluster[0].id().parse().unwrap());
        let config = EndpointConfig::lan(identity.secret.clone(), cluster[2].listen, trust);
        let (endpoint, _inbox) = runtime.block_on(async { Endpoint::bind(config) }).unwrap();
        endpoint.set_addresses(victim, vec![cluster[0].listen]);
        Self {
            registry,
            endpoint,
            _inbox,
            victim,
            runtime,
        }
    }

    /// Signs writes, and waits until the victim has judged them.
    fn write(&mut self, changes: Vec<(Key, Option<Vec<u8>>)>) {
        let writes = changes.into_iter().map(|(key, payload)| {
            self.registry
                .prepare(key, payload, Duration::from_secs(4_000_000_000))
                .to_bytes()
        });
        let question = seal_message(&Query::Hold {
            writes: writes.collect(),
        });
        within(SOON, "the victim's answer", || {
            let asked = self
                .endpoint
                .request(self.victim, question.clone().into(), SOON);
            self.runtime
                .block_on(asked)
                .map_err(|error| error.to_string())
        });
    }

    /// Opens a stream to the victim, sends bytes, and returns the answer.
    fn ask(&self, header: Vec<u8>, bytes: &str) -> String {
        self.runtime.block_on(async {
            let (mut send, mut recv) = self
                .endpoint
                .open_stream(self.victim, StreamHeader(header))
                .await
                .unwrap();
            drop(send.write_all(bytes.as_bytes()).await);
            let mut answer = Vec::new();
            drop(
                tokio::time::timeout(SOON, AsyncReadExt::read_to_end(&mut recv, &mut answer)).await,
            );
            String::from_utf8_lossy(&answer).into_owned()
        })
    }

    /// Everything that would change the service `db`, its secret, or who may change them.
    fn changes(&self) -> Vec<(Key, Option<Vec<u8>>)> {
        let (key, me) = (Key::of(kind::SERVICE, "db"), self.endpoint.id());
        let (record, signed) = self.registry.read_as::<ServiceRecord>(&key).unwrap();
        let evil = String::from_utf8(signed.write.payload.clone().unwrap())
            .unwrap()
            .replace("n1", "n3");
        let stranger = shoal_membership::SecretKey::from_seed(&[7; 32]);
        let grant = Grant {
            name: "thief".into(),
            role: "admin".into(),
            key: PersonKey::of_secret(&stranger),
            ..Grant::default()
        };
        let unlock = Act::Unlock {
            locks: shoal_scheduler::registry::Ids(self.registry.grants().all_locks().collect()),
        };
        let (mut facts, _) = self
            .registry
            .read_as::<Value>(&Key::system(kind::FACTS, me.to_string()))
            .unwrap();
        facts["Hostname"] = "n1".into();
        let text = |value: Value| Some(value.to_string().into_bytes());
        vec![
            (key, Some(evil.into())),
            (Key::of(kind::SECRET, "password"), None),
            (
                Key::of(kind::NODE, me.to_string()),
                text(json!({"Labels": {"safe": "yes"}})),
            ),
            (
                Key::system(kind::MEMBER, stranger.node_id().to_string()),
                text(json!(Admission::of(stranger.public()))),
            ),
            (
                Key::system(kind::REVOCATION, format!("{}.{me}", self.victim)),
                text(json!({})),
            ),
            ActRecord {
                ordered_at: 0,
                act: Act::Grant(grant),
            }
            .entry(me, None),
            ActRecord {
                ordered_at: 0,
                act: unlock,
            }
            .entry(me, None),
            // A machine may write these two, but they have no effect.
            (
                Key::system(
                    kind::UPDATE,
                    format!("{}.{:016x}.rolled-back", record.id, signed.hash >> 64),
                ),
                text(json!({"Message": ""})),
            ),
            (Key::system(kind::FACTS, me.to_string()), text(facts)),
        ]
    }
}

/// A locked cluster of three. The third machine has joined after the lock. Only the first may run `db`, which has a secret.
fn locked_cluster(admin: &Person) -> Cluster {
    let mut cluster = Cluster::of(2);
    let first = cluster[0].listen.to_string();
    cluster[0]
        .shoal(&[
            "user",
            "add",
            "ada",
            "--role",
            "admin",
            "--key",
            &admin.key(),
        ])
        .ok();
    let early = cluster.create_token(&[]);
    admin.at(&first, "shoal cluster lock").ok();
    cluster[0]
        .shoal(&["token", "create"])
        .refused(&["locked", "shoal connect"]);
    let (third, token) = (cluster.add_node(), admin.at(&first, "shoal token create"));
    cluster.wait_until_ready(&[0, 1]);
    cluster[third]
        .run_to_end(SOON, &["--join", &early])
        .refused(&["token"]);
    cluster[third].start(&["--join", token.ok()]);
    cluster.learn_id(third);
    cluster.wait_until_all_ready();
    let deploy = format!(
        "printf {VALUE} | shoal secret create password -
         shoal service create -q --name db --secret password --constraint node.hostname==n1 --env VERSION=1 scratch sleep 100000
         shoal service update -q --env-add VERSION=2 db"
    );
    admin.at(&first, &deploy).ok();
    cluster.wait_until_in_sync(SOON);
    cluster
}

#[test]
fn the_disk_and_key_of_a_member_of_a_locked_cluster_change_no_service_and_open_no_secret() {
    if !has_programs(&["ssh-keygen"]) {
        return;
    }
    let admin = Person::new("ada");
    let mut cluster = locked_cluster(&admin);
    let state = |cluster: &Cluster| -> Result<Value, String> {
        let (service, secret) = (
            cluster[0].get("/services/db")?,
            cluster[0].get("/secrets/password")?,
        );
        let (people, info) = (
            cluster[0].get("/shoal/v1/people")?,
            cluster[0].get("/shoal/v1/cluster")?,
        );
        Ok(json!([
            service["Spec"],
            secret["Readers"],
            people,
            info["IsLocked"],
            info["Nodes"],
            cluster.processes_of("db").len()
        ]))
    };
    let (before, secret) = (
        state(&cluster).unwrap(),
        cluster[0].get("/secrets/password").unwrap()["ID"].clone(),
    );
    assert_eq!(
        before[1],
        json!([cluster[0].id()]),
        "only the first machine has the secret's key"
    );

    let mut thief = Thief::of(&mut cluster);
    let open_secret = [
        &[7][..],
        json!({"OpenSecret": {"Secret": secret}})
            .to_string()
            .as_bytes(),
    ]
    .concat();
    thief.write(thief.changes());
    assert!(thief.ask(open_secret.clone(), "").contains("locked"));
    for request in [
        "POST /containers/create",
        "GET /containers/a/archive?path=/",
        "POST /swarm/leave?force=1",
        "POST /shoal/v1/snapshots/jobs",
    ] {
        let answer = thief.ask(
            vec![10],
            &format!("{request} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"),
        );
        assert!(
            answer.contains("403 Forbidden") && answer.contains("locked"),
            "{request}: {answer}"
        );
    }
    within(SOON, "the thief's new name", || {
        match cluster[0].get(&format!("/nodes/{}", thief.endpoint.id()))? {
            node if node["Description"]["Hostname"] == "n1" => Ok(()),
            node => Err(node.to_string()),
        }
    });
    always_for(
        Duration::from_secs(3),
        "nothing has changed",
        || match state(&cluster)? {
            now if now == before => Ok(()),
            now => Err(format!("{now}, not {before}")),
        },
    );

    // Without the lock, the same request works.
    admin
        .at(&cluster[0].listen.to_string(), "shoal cluster unlock")
        .ok();
    assert!(
        thief
            .ask(open_secret, "")
            .contains("azktWmVicmEtUXVhcnR6LTQx")
    );
}
