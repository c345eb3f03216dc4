//! Requests that read: lists, filters and look-ups.

use std::sync::Arc;

use serde_json::{Value, json};
use shoal_scheduler::{
    task::{Slot, TaskState},
    view::NodeStatus,
};

use super::{
    fixture::{Fixture, filters},
    sample::{EVERYWHERE, WAITING, WEB, node_id, sample_view, service, task},
};
use crate::{backend::reach::Reach, cluster::node_object};

async fn names(fixture: &Fixture, filter: Value) -> Vec<String> {
    let services = fixture
        .get(&format!("/services?{}", filters(filter)))
        .await
        .json();
    let name = |service: &Value| service["Spec"]["Name"].as_str().unwrap().to_owned();
    services.as_array().unwrap().iter().map(name).collect()
}

#[tokio::test]
async fn services_are_filtered() {
    let fixture = Fixture::new();
    for (filter, expected) in [
        (json!({}), &["app_web", "g", "waiting"][..]),
        (json!({ "name": ["app"] }), &["app_web"]),
        (
            json!({ "name": { "g": true, "wait": true } }),
            &["g", "waiting"],
        ),
        (
            json!({ "id": [EVERYWHERE.to_string()[..9].to_owned()] }),
            &["g"],
        ),
        (json!({ "id": ["g"] }), &[]),
        (json!({ "mode": ["global"] }), &["g"]),
        (
            json!({ "mode": ["replicated"], "label": ["app=x"] }),
            &["app_web"],
        ),
        (
            json!({ "label": ["com.docker.stack.namespace=app"] }),
            &["app_web"],
        ),
        (json!({ "runtime": ["plugin"] }), &[]),
    ] {
        assert_eq!(names(&fixture, filter.clone()).await, expected, "{filter}");
    }
}

async fn task_slots(fixture: &Fixture, filter: Value) -> Vec<String> {
    let reply = fixture.get(&format!("/tasks?{}", filters(filter))).await;
    assert_eq!(reply.status, 200, "{:?}", reply.body);
    let slot = |task: &Value| match task["Slot"].as_u64() {
        Some(number) => format!("{number} {}", task["DesiredState"].as_str().unwrap()),
        None => format!("global {}", task["DesiredState"].as_str().unwrap()),
    };
    reply.json().as_array().unwrap().iter().map(slot).collect()
}

#[tokio::test]
async fn tasks_are_filtered() {
    let fixture = Fixture::new();
    let id = shoal_scheduler::task::TaskId(2 << 100).to_string();
    for (filter, expected) in [
        (
            json!({ "service": [WEB.to_string()] }),
            &["1 running", "2 running"][..],
        ),
        (
            json!({ "service": ["app_web"], "node": ["host2"] }),
            &["2 running"],
        ),
        (json!({ "id": [id[..8].to_owned()] }), &["2 running"]),
        (json!({ "name": ["app_web.1"] }), &["1 running"]),
        (
            json!({ "label": ["com.docker.stack.namespace=app"] }),
            &["1 running", "2 running"],
        ),
        (
            json!({ "desired-state": { "shutdown": true } }),
            &["global shutdown"],
        ),
        (json!({ "service": ["waiting"] }), &["1 running"]),
        (
            json!({ "service": ["app_web"], "_up-to-date": { "false": true } }),
            &[],
        ),
        (
            json!({ "node": [node_id(3).to_string()] }),
            &["global shutdown"],
        ),
    ] {
        assert_eq!(
            task_slots(&fixture, filter.clone()).await,
            expected,
            "{filter}"
        );
    }
}

#[tokio::test]
async fn a_task_that_ended_when_its_service_was_scaled_down_is_not_listed() {
    let fixture = Fixture::new();
    let of_web = || task_slots(&fixture, json!({ "service": ["app_web"] }));
    let change = |state: TaskState| {
        fixture.change(|view| {
            let text = r#"{"Name":"app_web","Mode":{"Replicated":{"Replicas":1}}}"#;
            view.services.insert(WEB, service(WEB, text));
            let tasks = view.tasks.values_mut();
            let removed = tasks.filter(|task| task.report.slot == Slot::Number(2));
            for task in removed {
                Arc::make_mut(&mut task.report).state = state;
            }
        });
    };
    change(TaskState::Running);
    assert_eq!(of_web().await, ["1 running", "2 running"]);
    change(TaskState::Shutdown);
    assert_eq!(of_web().await, ["1 running"]);
}

#[tokio::test]
async fn a_task_with_an_older_spec_is_not_up_to_date_and_shows_its_own_image() {
    let fixture = Fixture::new();
    fixture.change(|view| {
        let web = view.services.get_mut(&WEB).unwrap();
        web.template += 1;
    });
    let old = json!({ "service": ["app_web"], "_up-to-date": ["false"] });
    let tasks = fixture
        .get(&format!("/tasks?{}", filters(old)))
        .await
        .json();
    assert_eq!(tasks.as_array().unwrap().len(), 2);
    assert_eq!(
        tasks[0]["Spec"],
        json!({ "ContainerSpec": { "Image": "busybox:latest" } })
    );
    // With the service's previous spec, the task shows the spec from which it was created.
    fixture.change(|view| {
        let web = view.services.get_mut(&WEB).unwrap();
        web.previous_template = Some(web.template - 1);
        let former = r#"{"TaskTemplate":{"ContainerSpec":{"Image":"busybox","Args":["a"]}}}"#;
        web.previous_spec_json = Some(former.into());
    });
    let task = fixture.get("/tasks").await.json()[0].clone();
    assert_eq!(task["Spec"]["ContainerSpec"]["Args"], json!(["a"]));
}

#[tokio::test]
async fn tasks_of_a_removed_stack_are_still_found_by_its_label() {
    let fixture = Fixture::new();
    fixture.change(|view| {
        view.services.remove(&WEB);
    });
    let stack = json!({ "label": ["com.docker.stack.namespace=app"] });
    assert_eq!(task_slots(&fixture, stack).await.len(), 2);
    let other = json!({ "label": ["com.docker.stack.namespace=other"] });
    assert!(task_slots(&fixture, other).await.is_empty());
}

#[tokio::test]
async fn a_slot_that_waits_is_a_pending_task_with_a_constant_id() {
    let fixture = Fixture::new();
    let waiting = format!("/tasks?{}", filters(json!({ "service": ["waiting"] })));
    let tasks = fixture.get(&waiting).await.json();
    let id = tasks[0]["ID"].as_str().unwrap().to_owned();
    assert_eq!(tasks[0]["Status"]["State"], "pending");
    let reason = "no suitable node (scheduling constraints not satisfied on 2 nodes)";
    assert_eq!(tasks[0]["Status"]["Err"], reason);
    assert_eq!(tasks[0].get("NodeID"), None);
    assert_eq!(id.len(), 25);
    let again = fixture.get(&format!("/tasks/{id}")).await.json();
    assert_eq!(again, tasks[0]);
    // The pending task is newer than the task that failed in the slot, because clients show the newest first.
    fixture.change(|view| {
        let mut failed = task(9, &view.services[&WAITING], Slot::Number(1), 2);
        let mut report = (*failed.report).clone();
        report.state = TaskState::Failed;
        report.state_at += std::time::Duration::from_secs(60);
        failed.report = report.into();
        view.tasks.insert(failed.key(), failed);
    });
    let tasks = fixture.get(&waiting).await.json();
    let created = |state: &str| {
        let mut all = tasks.as_array().unwrap().iter();
        let found = all.find(|task| task["Status"]["State"] == state).unwrap();
        found["CreatedAt"].as_str().unwrap().to_owned()
    };
    assert!(created("pending") > created("failed"));
}

#[tokio::test]
async fn only_wanted_tasks_on_live_nodes_count_as_running() {
    let fixture = Fixture::new();
    fixture.change(|view| {
        let web = view.services[&WEB].clone();
        let mut leaving = task(5, &web, Slot::Number(1), 2);
        let mut report = (*leaving.report).clone();
        report.desired = TaskState::Shutdown;
        leaving.report = report.into();
        view.tasks.insert(leaving.key(), leaving);
    });
    let services = fixture.get("/services?status=1").await.json();
    assert_eq!(services[0]["ServiceStatus"]["RunningTasks"], 2);
    assert_eq!(
        services[1]["ServiceStatus"]["RunningTasks"], 1,
        "one of the two tasks is on a dead node"
    );
}

#[tokio::test]
async fn nodes_are_filtered_and_found_by_name_id_and_prefix() {
    let fixture = Fixture::new();
    for (filter, count) in [
        (json!({ "name": ["host"] }), 3),
        (json!({ "name": ["host2"] }), 1),
        (json!({ "role": ["worker"] }), 0),
        (
            json!({ "membership": ["accepted"], "node.label": ["rack=r1"] }),
            1,
        ),
        (json!({ "node.label": ["rack=r2"] }), 0),
        (json!({ "id": [node_id(2).to_string()] }), 1),
    ] {
        let nodes = fixture
            .get(&format!("/nodes?{}", filters(filter.clone())))
            .await
            .json();
        assert_eq!(nodes.as_array().unwrap().len(), count, "{filter}");
    }
    let id = node_id(2).to_string();
    for wanted in ["host2", &id, &id[..6]] {
        let node = fixture.get(&format!("/nodes/{wanted}")).await.json();
        assert_eq!(node["ID"], id, "{wanted}");
    }
}

#[tokio::test]
async fn a_spec_is_shown_with_unknown_fields_and_its_conflicts() {
    let fixture = Fixture::new();
    let service = fixture.get("/services/app_web").await.json();
    assert_eq!(service["Spec"]["SomethingNew"], json!({ "Kept": [1, 2] }));
    assert_eq!(service["PreviousSpec"]["Name"], "app_web");
    let conflict = &service["Shoal"]["Conflicts"][0];
    assert_eq!(conflict["Author"], node_id(3).to_string());
    assert_eq!(conflict["Removed"], true);
    let other = fixture.get("/services/g").await.json();
    assert_eq!(other.get("Shoal"), None);
}

#[tokio::test]
async fn a_service_without_a_mode_has_one_replica() {
    let fixture = Fixture::new();
    let service = fixture.get(&format!("/services/{WAITING}")).await.json();
    assert_eq!(
        service["Spec"]["Mode"],
        json!({ "Replicated": { "Replicas": 1 } })
    );
}

#[tokio::test]
async fn without_secrets_and_configs_the_lists_are_empty() {
    let fixture = Fixture::new();
    for kind in ["secrets", "configs"] {
        assert_eq!(fixture.get(&format!("/v1.41/{kind}")).await.body, "[]");
    }
    let reply = fixture.get("/networks/nonet").await;
    assert_eq!(
        (reply.status, reply.message()),
        (404, "network nonet not found".into())
    );
}

#[tokio::test]
async fn paths_below_shoal_v1_are_answered() {
    let fixture = Fixture::new();
    let cluster = fixture.get("/shoal/v1/cluster").await.json();
    assert_eq!(cluster["DesiredRoot"], "0000000000000abc");
    assert_eq!(
        (&cluster["Nodes"], &cluster["NodesReady"]),
        (&json!(3), &json!(2))
    );
    let why = fixture.get("/shoal/v1/why/app_web/2").await.json();
    assert_eq!(why, json!({ "Service": WEB, "Slot": "2" }));
    let why = fixture.get("/shoal/v1/why/g/host2").await.json();
    assert_eq!(why["Slot"], node_id(2).to_string());
    let why = fixture.get("/v1.41/shoal/v1/why/g").await.json();
    assert_eq!(why["Slot"], Value::Null);
    assert_eq!(fixture.get("/shoal/v1/why/app_web/0").await.status, 400);
    assert_eq!(
        fixture.get("/shoal/v1/why/nope").await.message(),
        "service nope not found"
    );
    let volumes = fixture.get("/shoal/v1/volumes").await.json();
    assert_eq!(volumes[0]["Name"], "data");
}

#[tokio::test]
async fn without_an_engine_images_are_not_looked_up() {
    let fixture = Fixture::new();
    for name in ["nginx", "team/app:1.2", "pi:5000/a/b@sha256:0"] {
        let reply = fixture
            .get(&format!("/v1.41/distribution/{name}/json"))
            .await;
        let words = "this node has no container engine, or the engine does not answer".to_owned();
        assert_eq!((reply.status, reply.message()), (503, words), "{name}");
    }
    assert_eq!(fixture.get("/distribution/nginx").await.status, 404);
    assert_eq!(fixture.get("/distribution/json").await.status, 404);
}

#[tokio::test]
async fn a_node_whose_engine_does_not_answer_says_so() {
    let fixture = Fixture::new();
    fixture.change(|view| {
        let node = view.nodes.get_mut(&node_id(1)).unwrap();
        node.facts.engine_trouble = "it does not answer".into();
    });
    let node = fixture.get(&format!("/nodes/{}", node_id(1))).await.json();
    assert_eq!(
        node["Status"]["Message"],
        "it can't run containers: it does not answer"
    );
    assert_eq!(node["Description"]["Engine"]["EngineVersion"], "");
}

#[tokio::test]
async fn a_node_without_an_engine_has_no_engine_version() {
    let fixture = Fixture::new();
    fixture.change(|view| {
        let node = view.nodes.get_mut(&node_id(1)).unwrap();
        node.facts.runtimes = vec!["process".into()];
        node.facts
            .engine_version
            .clone_from(&node.facts.agent_version);
    });
    let node = fixture.get(&format!("/nodes/{}", node_id(1))).await.json();
    assert_eq!(node["Description"]["Engine"]["EngineVersion"], "");
    assert_eq!(node["Shoal"]["Version"], "0.1.0");
}

#[test]
fn a_node_has_the_address_in_use_and_advice_if_it_is_out_of_reach() {
    let view = sample_view();
    let node = &view.nodes[&node_id(2)];
    let shown = |reach: &Reach| serde_json::to_value(node_object::of(node, None, reach)).unwrap();
    let mut reach = Reach::default();
    let unused = shown(&reach);
    assert_eq!(unused["Shoal"]["Address"], "10.0.0.2:7900");
    assert_eq!(unused["Shoal"].get("Advice"), None);
    let in_use = ([192, 168, 1, 2], 7900).into();
    reach.addresses.insert(node.id, in_use);
    let tried = "192.168.1.2:7900: no answer";
    reach.failures.insert(node.id, tried.to_owned());
    reach.is_removed = true;
    let removed = shown(&reach);
    let advice = removed["Shoal"]["Advice"].as_str().unwrap();
    assert!(advice.contains("was removed"), "{advice}");
    reach.is_removed = false;
    let shown = shown(&reach);
    assert_eq!(shown["Status"]["Addr"], "192.168.1.2");
    assert_eq!(shown["Shoal"]["Address"], "192.168.1.2:7900");
    assert_eq!(shown["Shoal"]["Addresses"], json!(["10.0.0.2:7900"]));
    assert_eq!(shown["Shoal"]["Unreachable"], tried);
    let advice = shown["Shoal"]["Advice"].as_str().unwrap();
    assert!(advice.contains("open UDP port 7900"), "{advice}");
}

#[test]
fn a_node_that_has_left_says_how_to_remove_it_instead_of_advice_about_firewalls() {
    let mut node = sample_view().nodes[&node_id(2)].clone();
    node.status = NodeStatus::Down;
    node.has_left = true;
    let mut reach = Reach::default();
    reach.failures.insert(node.id, "no answer".to_owned());
    let shown = serde_json::to_value(node_object::of(&node, None, &reach)).unwrap();
    let message = shown["Status"]["Message"].as_str().unwrap();
    assert!(message.ends_with(": shoal node rm host2"), "{message}");
    assert_eq!(shown["Shoal"]["HasLeft"], true);
    assert_eq!(shown["Shoal"].get("Unreachable"), None);
    assert_eq!(shown["Shoal"].get("Advice"), None);
}
