//! `/swarm`: creating, joining and leaving clusters, and their settings.

use std::time::Duration;

use axum::{extract::State, http::StatusCode};
use serde_json::json;
use shoal_membership::Profile;
use shoal_scheduler::{peer::Timing, spec::Availability};
use tokio::{sync::mpsc, time::sleep};

use super::{
    super::{Handle, LeaveRequest, NodeState},
    fixture::Fixture,
    sample::join_token,
};
use crate::{cluster::swarm, http::query::parameters};

#[tokio::test]
async fn a_node_in_no_cluster_refuses_requests_about_the_cluster() {
    let fixture = Fixture::new();
    fixture.state.send_replace(NodeState::Inactive);
    for path in [
        "/nodes",
        "/services",
        "/tasks",
        "/secrets",
        "/configs",
        "/swarm",
        "/shoal/v1/tokens",
    ] {
        let reply = fixture.get(path).await;
        assert_eq!(reply.status, 503, "{path}");
        assert!(
            reply
                .message()
                .starts_with("This node is not a swarm manager."),
            "{path}"
        );
        assert_eq!(reply.headers["Shoal-Error"], "in-no-cluster");
    }
    let left = fixture.post("/swarm/leave", "").await;
    assert_eq!(
        (left.status, left.message().as_str()),
        (503, "This node is not part of a swarm")
    );
    let info = fixture.get("/info").await.json();
    assert_eq!(info["Swarm"]["LocalNodeState"], "inactive");
    assert_eq!(info["Swarm"]["ControlAvailable"], false);
    let ping = fixture.get("/_ping").await;
    assert_eq!(ping.headers["Swarm"], "inactive");
}

/// Paused time jumps to the next timeout, so the test does not wait.
#[tokio::test(start_paused = true)]
async fn the_client_hears_that_a_node_has_left_however_long_its_tasks_take() {
    // Other nodes take the tasks over at the last moment, and then the tasks need a minute to stop.
    let longest = Timing::of(Profile::Lan).leave_limit + Duration::from_secs(60);
    let (leaving, mut leavers) = mpsc::channel::<LeaveRequest>(1);
    tokio::spawn(async move {
        let request = leavers.recv().await.unwrap();
        sleep(longest).await;
        request.reply.send(Ok(())).unwrap();
    });
    let handle = Handle {
        leaving,
        ..Fixture::new().handle()
    };
    let left = swarm::leave(State(handle.into()), parameters(&[])).await;
    assert_eq!(left.unwrap(), StatusCode::OK);
}

#[tokio::test]
async fn a_node_in_a_cluster_that_is_in_use_can_neither_create_nor_join_another() {
    let fixture = Fixture::new();
    let body = json!({ "ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": "10.0.0.7" }).to_string();
    let already = fixture.post("/swarm/init", &body).await;
    assert_eq!(already.status, 503);
    assert!(
        already
            .message()
            .starts_with("This node is already part of a swarm.")
    );
    assert_eq!(already.headers["Shoal-Error"], "in-a-cluster");

    // A damaged token is refused first: no node should leave its cluster for it.
    let damaged = json!({ "JoinToken": "SHOAL-2-x" }).to_string();
    let refused = fixture.post("/swarm/join", &damaged).await;
    assert!(refused.message().starts_with("invalid join token"));

    fixture.state.send_replace(NodeState::Inactive);
    let id = fixture.post("/swarm/init", &body).await;
    assert_eq!(id.status, 200);
    assert_eq!(
        id.json(),
        json!(fixture.handle().view.borrow().this_node.to_string())
    );
    assert_eq!(
        *fixture.entered.lock().unwrap(),
        [(false, Some("10.0.0.7".to_owned()))]
    );

    fixture.state.send_replace(NodeState::Inactive);
    let token = join_token().to_string();
    let join = |token: &str, more: serde_json::Value| {
        let mut body = json!({ "RemoteAddrs": ["10.0.0.9:7900"], "JoinToken": token });
        body.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        body.to_string()
    };
    let bad = fixture
        .post("/swarm/join", &join("SWMTKN-1-x", json!({})))
        .await;
    assert_eq!(bad.status, 500);
    assert!(
        bad.message().starts_with("invalid join token"),
        "{}",
        bad.message()
    );
    for (more, status) in [
        (json!({ "Availability": "idle" }), 400),
        (json!({ "AdvertiseAddr": "nothing0" }), 400),
        (json!({ "ListenAddr": "nothing0" }), 400),
        (json!({ "ListenAddr": "10.9.9.9" }), 501),
    ] {
        let turned_down = fixture
            .post("/swarm/join", &join(&token, more.clone()))
            .await;
        assert_eq!(turned_down.status, status, "{more}");
    }
    // Settings on which nothing depends are accepted.
    let other_port = json!({ "ListenAddr": "0.0.0.0:7", "DataPathAddr": "eth0" });
    assert_eq!(
        fixture
            .post("/swarm/join", &join(&token, other_port))
            .await
            .status,
        200
    );
    assert_eq!(fixture.entered.lock().unwrap().last(), Some(&(true, None)));
}

/// The agent of a removed node still answers while its tasks stop.
#[tokio::test]
async fn a_removed_node_does_not_say_that_it_is_a_member() {
    let fixture = Fixture::new();
    fixture.reach.send_modify(|reach| reach.is_removed = true);
    let body = json!({ "JoinToken": join_token().to_string() }).to_string();
    let reply = fixture.post("/swarm/join", &body).await;
    assert_eq!(reply.status, 503);
    let message = reply.message();
    assert!(
        message.contains("was removed from its cluster"),
        "{message}"
    );
    assert!(message.contains("how to join again"), "{message}");
}

/// The request is what `docker swarm init --advertise-addr lo --availability drain --task-history-limit 3` sends.
#[tokio::test]
async fn a_new_cluster_has_the_requested_settings() {
    let fixture = Fixture::new();
    fixture.state.send_replace(NodeState::Inactive);
    let body = json!({
        "ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": "lo", "DataPathAddr": "", "DataPathPort": 0,
        "ForceNewCluster": false, "AutoLockManagers": false, "Availability": "drain", "DefaultAddrPool": [],
        "SubnetSize": 24, "Spec": {
            "Labels": null, "Orchestration": { "TaskHistoryRetentionLimit": 3 },
            "Raft": { "ElectionTick": 0, "HeartbeatTick": 0 }, "Dispatcher": {}, "CAConfig": {},
            "TaskDefaults": {}, "EncryptionConfig": { "AutoLockManagers": false },
        },
    });
    for (pointer, value, status) in [
        ("/AutoLockManagers", json!(true), 501),
        ("/Spec/EncryptionConfig/AutoLockManagers", json!(true), 501),
        ("/Spec/CAConfig/SigningCAKey", json!("a key"), 501),
        ("/DefaultAddrPool", json!(["10.0.0.0/30"]), 400),
    ] {
        let mut asked = body.clone();
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        asked.pointer_mut(parent).unwrap()[field] = value;
        let reply = fixture.post("/swarm/init", &asked.to_string()).await;
        assert_eq!(reply.status, status, "{pointer}");
    }
    assert!(
        fixture.entered.lock().unwrap().is_empty(),
        "a refused request creates no cluster"
    );
    assert_eq!(
        fixture.post("/swarm/init", &body.to_string()).await.status,
        200
    );
    assert_eq!(
        *fixture.entered.lock().unwrap(),
        [(false, Some("lo".to_owned()))]
    );
    // The client prints this address for the machines that are to join.
    let own = fixture.get("/nodes/host1").await.json();
    assert_eq!(own["ManagerStatus"]["Addr"], "127.0.0.1:7900");
    let view = fixture.handle().view.borrow().clone();
    assert_eq!(view.spec.task_history(), 3);
    // Docker's client sends 24 if the user has chosen no size. Shoal's default is another one.
    assert_eq!(view.spec.subnet_size, 0);
    assert_eq!(
        view.nodes[&view.this_node].spec.availability,
        Availability::Drain
    );
    let again = body
        .to_string()
        .replace(r#""ForceNewCluster":false"#, r#""ForceNewCluster":true"#);
    let forced = fixture.post("/swarm/init", &again).await;
    assert_eq!(forced.status, 501);
    assert!(forced.message().contains("no quorum to lose"));
}

/// The request is what docker-py sends, which has settings of parts that Shoal lacks, and null for the others.
#[tokio::test]
async fn settings_without_effect_can_be_read_and_are_listed_in_docker_info() {
    let fixture = Fixture::new();
    fixture.state.send_replace(NodeState::Inactive);
    let body = json!({
        "AdvertiseAddr": "lo", "ListenAddr": "0.0.0.0:12345", "ForceNewCluster": false, "DataPathPort": 4242,
        "DefaultAddrPool": ["2.0.0.0/16"], "SubnetSize": 24, "Spec": {
            "Raft": { "SnapshotInterval": 5000, "KeepOldSnapshots": null },
            "CAConfig": { "NodeCertExpiry": 7, "ForceRotate": 6 },
        },
    });
    let made = fixture.post("/swarm/init", &body.to_string()).await;
    assert_eq!(made.status, 200);
    let swarm = fixture.get("/swarm").await.json();
    assert_eq!(swarm["Spec"]["Raft"]["SnapshotInterval"], 5000);
    assert_eq!(swarm["Spec"]["CAConfig"]["ForceRotate"], 6);
    assert_eq!(swarm["DataPathPort"], 4242);
    assert_eq!(swarm["DefaultAddrPool"], json!(["2.0.0.0/16"]));
    assert_eq!(swarm["SubnetSize"], 24);
    let info = fixture.get("/info").await.json();
    let warning = info["Warnings"][1].as_str().unwrap();
    let names =
        "Raft.SnapshotInterval, CAConfig.ForceRotate, CAConfig.NodeCertExpiry, DataPathPort";
    assert!(warning.ends_with(names), "{warning}");
    // A change of one setting keeps the others.
    let change = json!({ "Dispatcher": { "HeartbeatPeriod": 9 } }).to_string();
    let changed = fixture.post("/swarm/update?version=1", &change).await;
    assert_eq!(changed.status, 200);
    let spec = fixture.get("/swarm").await.json()["Spec"].clone();
    assert_eq!(spec["Raft"]["SnapshotInterval"], 5000);
    assert_eq!(spec["Dispatcher"]["HeartbeatPeriod"], 9);
}

#[tokio::test]
async fn the_join_token_stays_the_same_until_it_is_rotated() {
    let fixture = Fixture::new();
    let swarm = fixture.get("/swarm").await.json();
    let token = swarm["JoinTokens"]["Worker"].as_str().unwrap().to_owned();
    let of_manager = swarm["JoinTokens"]["Manager"].as_str().unwrap();
    assert!(token.contains("MakesAManager") && token.contains("Demote"));
    assert_eq!(
        token.parse::<shoal_net::JoinToken>(),
        Ok(of_manager.parse().unwrap())
    );
    assert_eq!(
        fixture.get("/swarm").await.json()["JoinTokens"]["Worker"],
        token
    );
    assert_eq!(
        fixture.ordered.lock().unwrap().len(),
        1,
        "the token is created once"
    );
    let tokens = fixture.get("/shoal/v1/tokens").await.json();
    assert_eq!(tokens[0]["Standing"], true, "{tokens}");
    let update = "/swarm/update?version=0&rotateWorkerToken=true";
    let spec = swarm["Spec"].to_string();
    assert_eq!(fixture.post(update, &spec).await.status, 200);
    fixture.get("/swarm").await;
    assert_eq!(
        fixture.ordered.lock().unwrap().len(),
        3,
        "the token is removed, and a new one created"
    );
}

#[tokio::test]
async fn protection_that_shoal_lacks_is_refused() {
    let fixture = Fixture::new();
    let swarm = fixture.get("/swarm").await.json();
    let with = |pointer: &str, value: serde_json::Value| {
        let mut spec = swarm["Spec"].clone();
        *spec.pointer_mut(pointer).unwrap() = value;
        spec.to_string()
    };
    let history = with("/Orchestration/TaskHistoryRetentionLimit", json!(9));
    assert_eq!(
        fixture
            .post("/swarm/update?version=0", &history)
            .await
            .status,
        200
    );
    let info = fixture.get("/info").await.json();
    let limit = "/Swarm/Cluster/Spec/Orchestration/TaskHistoryRetentionLimit";
    assert_eq!(info.pointer(limit), Some(&json!(9)));
    for (pointer, value, why) in [
        (
            "/CAConfig/ForceRotate",
            json!(7),
            "no certificate authority",
        ),
        (
            "/EncryptionConfig/AutoLockManagers",
            json!(true),
            "nothing to lock",
        ),
    ] {
        let reply = fixture
            .post("/swarm/update?version=1", &with(pointer, value))
            .await;
        assert_eq!(reply.status, 501, "{pointer}");
        assert!(
            reply.message().contains(why),
            "{pointer}: {}",
            reply.message()
        );
    }
    let no_version = fixture.post("/swarm/update", &history).await;
    assert_eq!(no_version.status, 400);
    assert_eq!(
        fixture.get("/swarm/unlockkey").await.json(),
        json!({ "UnlockKey": "" })
    );
    let unlock = fixture.post("/swarm/unlock", "{}").await;
    assert_eq!(
        (unlock.status, unlock.message().as_str()),
        (409, "swarm is not locked")
    );
}
