//! Compares Shoal's API with that of Docker Swarm: the same requests must give the same statuses and the same fields.
//!
//! `recordings/exchanges.jsonl` contains requests of the docker client 28.2.2 to a Swarm of three nodes (dockerd
//! 20.10.24), with the answers. Lists are cut to four elements. Polls and logs are left out.
//!
//! The test repeats the requests in order, with the ids of this cluster instead of the recorded ones. Each field that
//! Swarm sent with a value must be there, with a value of the same type. Intended differences are in
//! `recordings/differences.txt`, one on each line with its reason. The test also fails if a listed difference no longer
//! occurs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::Value;
use shoal_tests::{Differences, missing, site::Site, within};

use super::Turn;

const AT_REST: Duration = Duration::from_secs(90);

const EXCHANGES: &str = include_str!("../../recordings/exchanges.jsonl");
const DIFFERENCES: &str = include_str!("../../recordings/differences.txt");

/// Translates recorded ids into those of this cluster.
#[derive(Default)]
struct Ids {
    /// By recorded id: the kind of object (such as `services`, `networks`, `nodes`, `tasks`) and its name.
    recorded: BTreeMap<String, (&'static str, String)>,
    /// By kind and name: the id in this cluster.
    here: BTreeMap<(&'static str, String), String>,
}

impl Ids {
    /// Learns the recorded ids from an answer of Swarm.
    fn learn(&mut self, value: &Value) {
        match value {
            Value::Array(list) => list.iter().for_each(|one| self.learn(one)),
            Value::Object(map) => {
                let text = |key: &str| map.get(key).and_then(Value::as_str);
                let is_service = map.contains_key("Endpoint") || map.contains_key("PreviousSpec");
                if let (Some(id), Some(name), true) =
                    (text("ID"), value.pointer("/Spec/Name"), is_service)
                {
                    let name = name.as_str().unwrap_or_default().to_owned();
                    self.recorded.insert(id.to_owned(), ("services", name));
                }
                if let (Some(id), Some(name), Some(_)) = (text("Id"), text("Name"), text("Driver"))
                {
                    self.recorded
                        .insert(id.to_owned(), ("networks", name.to_owned()));
                }
                if let (Some(id), true) = (text("ID"), map.contains_key("Description")) {
                    let nodes = self.recorded.values().filter(|(kind, _)| *kind == "nodes");
                    let number = (nodes.count() % 3).to_string();
                    self.recorded
                        .entry(id.to_owned())
                        .or_insert(("nodes", number));
                }
                if let (Some(id), Some(service)) = (text("ID"), text("ServiceID")) {
                    self.recorded
                        .insert(id.to_owned(), ("tasks", service.to_owned()));
                }
            }
            _ => {}
        }
    }

    /// Learns the recorded ids of secrets or configs.
    fn learn_files(&mut self, kind: &'static str, value: &Value) {
        let files = match value {
            Value::Array(list) => &list[..],
            other => std::slice::from_ref(other),
        };
        for file in files {
            if let (Some(id), Some(name)) = (file["ID"].as_str(), file.pointer("/Spec/Name")) {
                let name = name.as_str().unwrap_or_default().to_owned();
                self.recorded.insert(id.to_owned(), (kind, name));
            }
        }
    }

    /// Reads the ids of this cluster, by the same kinds and names.
    fn read_from(&mut self, ask: &impl Fn(&str) -> Value) {
        self.here.clear();
        for (number, node) in list(ask("/nodes")).iter().enumerate() {
            self.put("nodes", number.to_string(), &node["ID"]);
        }
        for service in list(ask("/services")) {
            let name = service["Spec"]["Name"].as_str().unwrap_or_default();
            self.put("services", name.to_owned(), &service["ID"]);
        }
        for (kind, path) in [("secrets", "/secrets"), ("configs", "/configs")] {
            for file in list(ask(path)) {
                let name = file["Spec"]["Name"].as_str().unwrap_or_default();
                self.put(kind, name.to_owned(), &file["ID"]);
            }
        }
        for network in list(ask("/networks")) {
            let name = network["Name"].as_str().unwrap_or_default();
            self.put("networks", name.to_owned(), &network["Id"]);
        }
        for task in list(ask("/tasks")) {
            let service = task["ServiceID"].as_str().unwrap_or_default();
            let is_known = self.here.contains_key(&("tasks", service.to_owned()));
            // Prefer a task that runs.
            if !is_known || task["Status"]["State"] == "running" {
                self.put("tasks", service.to_owned(), &task["ID"]);
            }
        }
    }

    fn put(&mut self, kind: &'static str, name: String, id: &Value) {
        let id = id.as_str().unwrap_or_default().to_owned();
        self.here.insert((kind, name), id);
    }

    /// The id of the same object in this cluster.
    fn id_here(&self, recorded: &str) -> Option<&String> {
        let (kind, name) = self.recorded.get(recorded)?;
        // The name of a task is the recorded id of its service.
        let name = match *kind {
            "tasks" => self.id_here(name)?.clone(),
            _ => name.clone(),
        };
        self.here.get(&(*kind, name))
    }

    /// A text in which the recorded ids are replaced by those of this cluster.
    fn translate(&self, text: &str) -> String {
        let mut translated = text.to_owned();
        for recorded in self.recorded.keys() {
            if let Some(here) = self
                .id_here(recorded)
                .filter(|_| text.contains(recorded.as_str()))
            {
                translated = translated.replace(recorded.as_str(), here);
            }
        }
        translated
    }
}

fn list(value: Value) -> Vec<Value> {
    match value {
        Value::Array(list) => list,
        other => panic!("no list: {other}"),
    }
}

/// Checks that no task is starting or ending, and that no update is about to change a task.
fn at_rest(ask: &impl Fn(&str) -> Value) -> Result<(), String> {
    const OVER: [&str; 5] = ["shutdown", "complete", "failed", "rejected", "orphaned"];
    const BEGINS: [&str; 5] = ["new", "assigned", "accepted", "preparing", "starting"];
    let tasks = list(ask("/tasks"));
    let changing = tasks.iter().filter(|task| {
        let state = task["Status"]["State"].as_str().unwrap_or_default();
        match task["DesiredState"] == "shutdown" {
            true => !OVER.contains(&state),
            false => BEGINS.contains(&state),
        }
    });
    let changing = changing.count();
    let stale = list(ask("/services")).into_iter().filter(|service| {
        let mut wanted = tasks
            .iter()
            .filter(|task| task["ServiceID"] == service["ID"] && task["DesiredState"] == "running");
        // A new service has no tasks until the nodes have made their next plan.
        if service["Spec"]["Mode"]["Replicated"]["Replicas"].as_u64() > Some(0)
            && tasks.iter().all(|task| task["ServiceID"] != service["ID"])
        {
            return true;
        }
        let newest = &service["Spec"]["TaskTemplate"]["ContainerSpec"];
        match service["UpdateStatus"]["State"].as_str() {
            // An update may have stopped, or may wait for a free place. Then some tasks have the old spec, and some
            // have the new one.
            Some(state) => {
                let mut own = tasks
                    .iter()
                    .filter(|task| task["ServiceID"] == service["ID"]);
                let waits = own.any(|task| task["Status"]["State"] == "pending");
                matches!(state, "updating" | "rollback_started") && !waits
            }
            None => wanted.any(|task| &task["Spec"]["ContainerSpec"] != newest),
        }
    });
    let stale: Vec<Value> = stale.collect();
    match (changing, stale.is_empty()) {
        (0, true) => Ok(()),
        _ => {
            let named = |service: &Value| {
                let spec = &service["Spec"];
                format!(
                    "{} {} {}",
                    spec["Name"], service["UpdateStatus"], spec["UpdateConfig"]
                )
            };
            let stale: Vec<String> = stale.iter().map(named).collect();
            Err(format!(
                "{changing} tasks start or end, and these services are being updated: {stale:?}"
            ))
        }
    }
}

/// The path and query of a recorded request, with the ids and versions of this cluster.
fn target(ids: &Ids, exchange: &Value, ask: &impl Fn(&str) -> Value) -> String {
    let text = |key: &str| ids.translate(exchange[key].as_str().unwrap_or_default());
    let (mut path, mut query) = (text("path"), text("query"));
    if let Some((before, inline)) = path.clone().split_once('?') {
        (path, query) = (before.to_owned(), inline.to_owned());
    }
    let message = exchange["body"]["message"].as_str().unwrap_or_default();
    let is_refused = exchange["status"] == 400 || message.contains("out of sequence");
    if query.contains("version=") && !is_refused {
        let object = ask(path.trim_end_matches("/update"));
        let version = object["Version"]["Index"].as_u64().unwrap_or(1);
        let parts = query
            .split('&')
            .map(|part| match part.starts_with("version=") {
                true => format!("version={version}"),
                false => part.to_owned(),
            });
        query = parts.collect::<Vec<_>>().join("&");
    }
    match query.is_empty() {
        true => path,
        false => format!("{path}?{query}"),
    }
}

/// The body of a recorded request, with the ids of this cluster.
fn request(ids: &Ids, exchange: &Value) -> Option<String> {
    match exchange.get("request")? {
        Value::String(text) => Some(text.clone()),
        // In the recording, some nodes are workers. Here all nodes must stay managers. On a busy machine, health checks
        // take longer than a second, and an update with an unhealthy task would be rolled back.
        request => {
            let request = ids.translate(&request.to_string());
            let request = request.replace(r#""Role":"worker""#, r#""Role":"manager""#);
            Some(request.replace(r#""Timeout":1000000000"#, r#""Timeout":60000000000"#))
        }
    }
}

#[test]
fn recorded_requests_get_the_same_statuses_and_fields_as_from_swarm() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    for machine in super::ALL {
        lab.engine(machine, &["tag", shoal_tests::LAB_IMAGE, "busybox:latest"])
            .ok();
    }
    // As in the recording, the engine hears at once that it can't reach a name server. A lab only drops such packets.
    lab.shell(1, "ip rule add ipproto udp dport 53 unreachable")
        .ok();
    let ask = |path: &str| lab.ask(1, "GET", path, None).1;
    let exchanges: Vec<Value> = EXCHANGES
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let mut differences = Differences::read(DIFFERENCES);
    let mut ids = Ids::default();
    for exchange in &exchanges {
        let path = exchange["path"].as_str().unwrap_or_default();
        for kind in ["secrets", "configs"] {
            if path.contains(kind) {
                ids.learn_files(kind, &exchange["body"]);
            }
        }
        ids.learn(&exchange["body"]);
    }
    let mut file = "";
    for exchange in &exchanges {
        if exchange["file"] != file {
            // The recorded client waited until its last changes had taken effect.
            file = exchange["file"].as_str().unwrap_or_default();
            within(AT_REST, "tasks at rest", || at_rest(&ask));
        }
        ids.read_from(&ask);

        let request = request(&ids, exchange);
        let method = exchange["method"].as_str().unwrap_or_default();
        let status = exchange["status"].as_u64().unwrap_or_default();
        let sent_to = target(&ids, exchange, &ask);
        let (got, body) = lab.ask(1, method, &sent_to, request.as_deref());
        let mut found = BTreeSet::new();
        if u64::from(got) != status {
            found.insert(format!("status {got}, not {status}: {}", body["message"]));
        } else {
            found = missing(&exchange["body"], &body);
        }
        differences.add(exchange, found);
    }
    lab.shell(1, "ip rule del ipproto udp dport 53 unreachable")
        .ok();
    differences.assert_as_listed();
    for service in list(ask("/services")) {
        lab.docker(1, &["service", "rm", service["ID"].as_str().unwrap()])
            .ok();
    }
}
