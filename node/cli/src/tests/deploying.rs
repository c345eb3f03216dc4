//! Checks the requests with which `shoal stack` deploys and removes a stack, and what it prints.

use std::{path::Path, process::ExitCode};

use serde_json::{Value, json};

use super::fake::{Ended, Fake, Route, run_with};
use crate::{FilePlan, Parts, StackPlan};

fn file(is_secret: bool, name: &str, file: &str) -> FilePlan {
    FilePlan {
        is_secret,
        name: name.to_owned(),
        file: Some(std::path::absolute(Path::new(file)).unwrap()),
        ..FilePlan::default()
    }
}

fn plan(names: &[&str]) -> StackPlan {
    let services = names.iter().map(|name| {
        let mut spec =
            json!({"Name": format!("app_{name}"), "Mode": {"Replicated": {"Replicas": 1}}});
        if *name == "new" {
            spec["TaskTemplate"] = json!({"ContainerSpec": {
                "Secrets": [{"SecretID": "", "SecretName": "app_known"}],
                "Configs": [{"ConfigID": "", "ConfigName": "app_fresh"}],
            }});
        }
        ((*name).to_owned(), spec)
    });
    StackPlan {
        files: vec![
            file(true, "app_known", "Cargo.toml"),
            file(false, "app_fresh", "Cargo.toml"),
        ],
        services: services.collect(),
        networks: vec![
            ("app_old".into(), Some(json!({ "Name": "app_old" }))),
            ("app_new".into(), Some(json!({ "Name": "app_new" }))),
            ("host".into(), None),
        ],
        config: String::new(),
        warnings: vec!["compose.yml:3: warning: x is ignored".into()],
    }
}

fn deploy(fake: &Fake, options: &[&str]) -> Ended {
    let parts = Parts {
        load_stack: Some(|_, _| Ok(plan(&["new", "same", "web"]))),
        ..Parts::default()
    };
    let line = [&["stack", "deploy", "-c", "compose.yml"], options, &["app"]].concat();
    run_with(&parts, &fake.host(), &line)
}

/// The requests that may change something.
fn writes(fake: &Fake) -> Vec<String> {
    let seen = fake.seen().into_iter().map(|(line, _)| line);
    seen.filter(|line| !line.starts_with("GET")).collect()
}

/// The changes themselves repeat these warnings, so a deployment prints them only once.
const CHECKED: &[u8] = br#"{"Warnings":["app_new may lose data"]}"#;

fn task_with_volume() -> Value {
    let mount = json!({"Type": "volume", "Source": "app_data", "Target": "/data"});
    json!({"ContainerSpec": {"Mounts": [mount]}})
}

fn stack(tasks: &str, update: &'static [u8]) -> Fake {
    stack_with(Vec::new(), tasks, update)
}

/// An agent with a stack. The first routes take precedence over its other ones.
fn stack_with(first: Vec<Route>, tasks: &str, update: &'static [u8]) -> Fake {
    let service = |name: &str, replicas: u64| {
        json!({"ID": format!("id_{name}"), "Version": {"Index": 5},
               "Spec": {"Name": format!("app_{name}"),
                        "Mode": {"Replicated": {"Replicas": replicas}}}})
    };
    let all = json!([
        service("same", 1),
        service("web", 9),
        service("old", 1),
        service("new", 1)
    ]);
    let mut before = json!([service("same", 1), service("web", 9), service("old", 1)]);
    before[2]["Spec"]["TaskTemplate"] = task_with_volume();
    let routes: Vec<Route> = vec![
        ("GET", "/services", 200, all.to_string().into()),
        (
            "GET",
            "/services/app_new",
            200,
            service("new", 1).to_string().into(),
        ),
        (
            "GET",
            "/services/app_renamed",
            200,
            service("renamed", 1).to_string().into(),
        ),
        (
            "GET",
            "/services?as-written=true&filters=%7B%22label%22%3A%7B%22com.docker.stack.namespace%3Dapp%22%3A\
             true%7D%7D",
            200,
            before.to_string().into(),
        ),
        (
            "GET",
            "/networks",
            200,
            br#"[{"Name":"app_old","Id":"net_old"}]"#.to_vec(),
        ),
        (
            "POST",
            "/networks/create",
            201,
            br#"{"Id":"net_new"}"#.to_vec(),
        ),
        (
            "GET",
            "/secrets",
            200,
            br#"[{"ID":"id_known","Version":{"Index":3},"Spec":{"Name":"app_known"}}]"#.to_vec(),
        ),
        ("POST", "/secrets/id_known/update", 200, Vec::new()),
        ("GET", "/configs", 200, b"[]".to_vec()),
        (
            "POST",
            "/configs/create",
            201,
            br#"{"ID":"id_fresh"}"#.to_vec(),
        ),
        ("DELETE", "/secrets/id_known", 204, Vec::new()),
        ("DELETE", "/networks/net_old", 204, Vec::new()),
        ("DELETE", "/services/id_same", 200, Vec::new()),
        ("DELETE", "/services/id_web", 200, Vec::new()),
        ("GET", "/tasks", 200, tasks.into()),
        (
            "POST",
            "/services/create",
            201,
            br#"{"ID":"id_new"}"#.to_vec(),
        ),
        ("POST", "/services/id_web/update", 200, update.to_vec()),
        ("DELETE", "/services/id_old", 200, Vec::new()),
        ("POST", "/shoal/v1/check", 200, CHECKED.to_vec()),
    ];
    Fake::start([first, routes].concat())
}

#[test]
fn stack_deploy_does_not_update_unchanged_services() {
    let fake = stack("[]", b"{}");
    let ended = deploy(&fake, &["--prune", "--write-concern", "majority"]);
    assert_eq!(ended.code, ExitCode::SUCCESS, "{ended:?}");
    insta::assert_snapshot!(ended.stdout, @r"
    Creating network app_new
    Creating config app_fresh
    Removing service app_old
    Creating service app_new
    Updating service app_web (id: id_web)
    ");
    assert_eq!(ended.stderr, "compose.yml:3: warning: x is ignored\n");
    assert_eq!(
        writes(&fake),
        [
            "POST /secrets/id_known/update?version=3&dry-run=true",
            "POST /configs/create?dry-run=true",
            "POST /shoal/v1/check",
            "POST /networks/create?write-concern=majority",
            "POST /secrets/id_known/update?version=3&write-concern=majority",
            "POST /configs/create?write-concern=majority",
            "DELETE /services/id_old?write-concern=majority",
            "POST /services/create?write-concern=majority",
            "POST /services/id_web/update?version=5&write-concern=majority",
        ]
    );
    let seen = fake.seen();
    let made = seen
        .iter()
        .find(|(line, _)| line.starts_with("POST /services/create"));
    let (_, made) = made.unwrap();
    assert!(made.contains(r#""SecretID":"id_known""#), "{made}");
    assert!(made.contains(r#""ConfigID":"id_fresh""#), "{made}");
}

const REFUSED: &[u8] = br#"{"message":"service app_new: port 80 is in use"}"#;

#[test]
fn a_change_that_the_cluster_would_refuse_stops_the_deployment_before_it_writes() {
    for (path, options) in [
        ("/shoal/v1/check", &["--prune"][..]),
        ("/shoal/v1/plan", &["--prune", "--plan"]),
    ] {
        let fake = stack_with(vec![("POST", path, 400, REFUSED.to_vec())], "[]", b"{}");
        let ended = deploy(&fake, options);
        assert_eq!(ended.code, ExitCode::FAILURE, "{ended:?}");
        assert!(ended.stderr.contains("port 80 is in use"), "{ended:?}");
        let checks = writes(&fake);
        let checked = format!("POST {path}");
        assert!(
            checks
                .iter()
                .all(|line| line.ends_with("dry-run=true") || *line == checked),
            "{checks:?}"
        );
        let seen = fake.seen();
        let (_, changes) = seen.iter().find(|(line, _)| *line == checked).unwrap();
        let changes: Vec<Value> = serde_json::from_str(changes).unwrap();
        let [gone, network, config, new, web] = changes.as_slice() else {
            panic!("{changes:?}");
        };
        assert_eq!(*gone, json!({"ID": "id_old", "Spec": null}));
        assert_eq!(*network, json!({"Network": {"Name": "app_new"}}));
        assert_eq!(config["Config"]["Name"], "app_fresh");
        assert_eq!(new["Spec"]["Name"], "app_new");
        assert_eq!(web["ID"], "id_web");
    }
}

#[test]
fn a_plan_shows_the_warnings_of_the_deployment() {
    let plan = br#"{"Steps":[],"Pending":[],"Warnings":["app_new may lose data"]}"#;
    let route = ("POST", "/shoal/v1/plan", 200, plan.to_vec());
    let ended = deploy(&stack_with(vec![route], "[]", b"{}"), &["--plan"]);
    let words = "warning: app_new may lose data\nNo task would start";
    assert!(ended.stderr.contains(words), "{ended:?}");
}

#[test]
fn a_missing_external_network_stops_the_deployment_before_it_writes() {
    let parts = Parts {
        load_stack: Some(|_, _| {
            let mut plan = plan(&["new"]);
            plan.networks.push(("shared".into(), None));
            Ok(plan)
        }),
        ..Parts::default()
    };
    let fake = stack("[]", b"{}");
    let line = ["stack", "deploy", "-c", "compose.yml", "--plan", "app"];
    let ended = run_with(&parts, &fake.host(), &line);
    assert_eq!(ended.code, ExitCode::FAILURE, "{ended:?}");
    assert!(
        ended.stderr.contains("(shoal network create shared)"),
        "{ended:?}"
    );
    assert!(writes(&fake).is_empty());
}

#[test]
fn without_prune_a_service_that_may_be_an_old_one_under_a_new_name_causes_a_warning() {
    let parts = Parts {
        load_stack: Some(|_, _| {
            let mut plan = plan(&["renamed"]);
            plan.services[0].1["TaskTemplate"] = task_with_volume();
            Ok(plan)
        }),
        ..Parts::default()
    };
    for (option, is_warned) in [("--detach", true), ("--prune", false)] {
        let fake = stack("[]", b"{}");
        let line = ["stack", "deploy", "-c", "compose.yml", option, "app"];
        let ended = run_with(&parts, &fake.host(), &line);
        assert_eq!(ended.code, ExitCode::SUCCESS, "{ended:?}");
        let words = "If app_renamed is the new name of app_old, deploy with --prune";
        assert_eq!(ended.stderr.contains(words), is_warned, "{ended:?}");
        assert!(ended.stdout.contains("Creating service app_renamed"));
    }
}

#[test]
fn a_deployment_that_stops_half_way_says_what_it_has_done() {
    let refused = ("POST", "/services/create", 400, REFUSED.to_vec());
    let fake = stack_with(vec![refused], "[]", b"{}");
    let ended = deploy(&fake, &[]);
    assert_eq!(ended.code, ExitCode::FAILURE, "{ended:?}");
    assert!(
        ended
            .stdout
            .starts_with("Creating network app_new\nCreating config app_fresh"),
        "{ended:?}"
    );
    let words = "port 80 is in use\nThe deployment is not complete";
    assert!(ended.stderr.contains(words), "{ended:?}");
}

#[test]
fn stack_rm_removes_services_secrets_and_networks() {
    let fake = stack("[]", b"{}");
    let ended = fake.run(&["stack", "rm", "app"]);
    assert_eq!(ended.code, ExitCode::SUCCESS, "{ended:?}");
    insta::assert_snapshot!(ended.stdout, @r"
    Removing service app_old
    Removing service app_same
    Removing service app_web
    Removing secret app_known
    Removing network app_old
    ");
}

#[test]
fn waiting_ends_when_all_services_run() {
    let task = |name: &str, slot: u64| {
        json!({"ServiceID": format!("id_{name}"), "Slot": slot, "DesiredState": "running",
               "Status": {"State": "running"}})
    };
    let mut tasks = vec![task("new", 1), task("same", 1)];
    tasks.extend((1..=9).map(|slot| task("web", slot)));
    let fake = stack(&json!(tasks).to_string(), b"{}");
    let ended = deploy(&fake, &["--wait"]);
    assert_eq!(ended.code, ExitCode::SUCCESS, "{ended:?}");
    assert!(
        ended.stderr.ends_with("all 3 services converged\n"),
        "{ended:?}"
    );
}

#[test]
fn after_waiting_the_closed_ports_are_named() {
    let service = |name: &str| {
        json!({"ID": format!("id_{name}"),
               "Spec": {"Name": format!("app_{name}"), "Mode": {"Replicated": {"Replicas": 0}}},
               "Endpoint": {"Ports": [{"Protocol": "tcp", "PublishedPort": 8080}]}})
    };
    let services = json!([service("new"), service("same"), service("web")]);
    let trouble = json!({"Protocol": "tcp", "PublishedPort": 8080, "Error": "it is in use"});
    let nodes =
        json!([{"Description": {"Hostname": "pi-2"}, "Shoal": {"PortTroubles": [trouble]}}]);
    let routes = vec![
        ("GET", "/services", 200, services.to_string().into()),
        ("GET", "/nodes", 200, nodes.to_string().into()),
    ];
    let ended = deploy(&stack_with(routes, "[]", b"{}"), &["--wait"]);
    assert_eq!(ended.code, ExitCode::SUCCESS, "{ended:?}");
    let words =
        "all 3 services converged\napp_new: port 8080/tcp is closed on pi-2: it is in use\n";
    assert!(ended.stderr.contains(words), "{ended:?}");
}

#[test]
fn after_the_time_limit_the_reasons_are_shown() {
    let tasks = json!([{"ServiceID": "id_new", "Slot": 1, "DesiredState": "running",
                        "Status": {"State": "pending", "Err": "no suitable node"}}]);
    let fake = stack(&tasks.to_string(), b"{}");
    let ended = deploy(&fake, &["--wait", "--wait-timeout", "1ms", "--quiet"]);
    assert_eq!(ended.code, ExitCode::from(1), "{ended:?}");
    assert!(
        ended
            .stderr
            .contains("app_new.1: pending: no suitable node"),
        "{ended:?}"
    );
    assert!(ended.stderr.contains("app_web: 0 of 9 run"), "{ended:?}");
}
