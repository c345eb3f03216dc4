//! Converts a whole stack: its services, networks, volumes, secrets and configs.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use serde_json::{Value as Json, json};
use shoal_scheduler::spec::NetworkSpec;

use super::{Stack, json::Object, json_map, service::DEFAULT_NETWORK, texts_by_key};
use crate::{
    Dialect, FileRequest, Loaded, NetworkRequest, Project, VolumeRequest,
    diagnostic::Report,
    gather::Gathered,
    node::{At, Entry, Node},
};

/// Converts a merged file, and reports errors. If there are errors, the result must not be used.
pub(crate) fn convert(gathered: Gathered, dialect: Dialect, report: &mut Report) -> Loaded {
    let (name, top) = (gathered.name.as_str(), &gathered.top);
    // With a bad name, those of all services would be errors, too.
    let name = match check_name(name, report) {
        true => name,
        false => "stack",
    };
    let index = top.entries().iter().map(|section| {
        (
            section.key.as_str(),
            section
                .value
                .entries()
                .iter()
                .map(|entry| (entry.key.as_str(), &entry.value))
                .collect(),
        )
    });
    let mut stack = Stack {
        name,
        top,
        report,
        dialect,
        environment: &gathered.environment,
        index: index.collect(),
        link_names: super::neighbours::link_names(top),
    };
    let mut services: Vec<&Entry> = entries(top, "services").iter().collect();
    services.sort_by_key(|entry| &entry.key);
    if services.is_empty() && gathered.inactive.is_empty() {
        stack.error(
            At { line: 0, ..top.at },
            "services",
            "there is no service: nothing to deploy",
        );
    }
    let origins = services
        .iter()
        .map(|entry| (entry.key.clone(), stack.origin(entry)))
        .collect();
    let mut values = BTreeMap::new();
    let project = Project {
        name: name.to_owned(),
        services: services
            .into_iter()
            .map(|entry| stack.service(entry))
            .collect(),
        networks: stack.networks(),
        volumes: stack.volumes(),
        secrets: stack.files("secrets", &mut values),
        configs: stack.files("configs", &mut values),
        warnings: Vec::new(),
    };
    Loaded {
        project,
        origins,
        values,
        dialect,
        inactive: gathered.inactive,
        top: gathered.top,
    }
}

impl Stack<'_> {
    /// The networks that services use, sorted by their names in the file.
    fn networks(&mut self) -> Vec<NetworkRequest> {
        let mut used = BTreeSet::new();
        for service in entries(self.top, "services") {
            match entries(&service.value, "networks") {
                [] if super::neighbours::predefined_network(&service.value).is_some() => {}
                [] => {
                    used.insert(DEFAULT_NETWORK);
                }
                named => used.extend(named.iter().map(|entry| entry.key.as_str())),
            }
        }
        let nothing = Node::map(self.top.at);
        used.into_iter()
            .filter_map(|name| match self.declared("networks", name) {
                Some(declaration) => Some(self.network(name, declaration)),
                None if name == DEFAULT_NETWORK => Some(self.network(name, &nothing)),
                None => None,
            })
            .collect()
    }

    fn network(&mut self, name: &str, declaration: &Node) -> NetworkRequest {
        let real_name = self.real_name(name, declaration);
        let driver = match declaration.text_of("driver") {
            "" | "bridge" => "overlay",
            driver => driver,
        };
        let is_lan = NetworkSpec::LAN_DRIVERS.contains(&driver);
        let options = declaration
            .get("driver_opts")
            .map(|opts| json_map(texts_by_key(Some(opts))));
        let mut spec = json!({
            "Name": real_name.clone(),
            "CheckDuplicate": true,
            "Driver": driver,
            "Scope": if is_lan { "swarm" } else { "" },
            "IPAM": declaration.get("ipam").map(|written| self.ipam(name, written, is_lan)),
            "Internal": declaration.is_true("internal"),
            "Attachable": declaration.is_true("attachable"),
            "Ingress": false,
            "ConfigOnly": false,
            "ConfigFrom": null,
            "Options": options,
            "Labels": json_map(self.labels(declaration.get("labels"))),
        });
        // `docker stack deploy` never sends this field.
        if declaration.is_true("enable_ipv6") {
            spec["EnableIPv6"] = true.into();
        }
        let is_external = declaration.is_true("external");
        NetworkRequest {
            name: real_name,
            spec: (!is_external).then_some(spec),
        }
    }

    fn ipam(&mut self, network: &str, ipam: &Node, is_lan: bool) -> Json {
        let mut pools = Vec::new();
        for (index, pool) in ipam.items_of("config").iter().enumerate() {
            let mut out = Object::default();
            match pool.get("gateway") {
                Some(gateway) if !self.dialect.is_compose() && !is_lan => self.report.warn(
                    gateway.at,
                    &format!("networks.{network}.ipam.config[{index}].gateway"),
                    "ignored, as in docker stack deploy",
                ),
                _ => {
                    out.put("Gateway", pool.text_of("gateway"));
                }
            }
            for key in ["ip_range", "aux_addresses"] {
                match pool.get(key) {
                    Some(value) if !is_lan => self.report.warn(
                        value.at,
                        &format!("networks.{network}.ipam.config[{index}].{key}"),
                        "ignored, as in docker stack deploy",
                    ),
                    Some(_) if key == "ip_range" => {
                        out.put("IPRange", pool.text_of(key));
                    }
                    Some(value) => {
                        out.put("AuxiliaryAddresses", json_map(texts_by_key(Some(value))));
                    }
                    None => {}
                }
            }
            pools.push(out.put("Subnet", pool.text_of("subnet")).take());
        }
        json!({"Driver": ipam.text_of("driver"), "Options": null, "Config": pools})
    }

    /// The value of a secret or config, unless it is in a file.
    fn value_of(&self, declaration: &Node) -> Result<Option<String>, String> {
        let text = |key| declaration.get(key).and_then(Node::as_text);
        match (text("file"), text("content"), text("environment")) {
            _ if declaration.is_true("external") => Ok(None),
            (Some(file), None, None) => self
                .environment
                .check_readable(file.as_ref())
                .map(|()| None),
            (None, Some(content), None) => Ok(Some(content.to_owned())),
            (None, None, Some(name)) if self.is_left_out(name) => Ok(None),
            (None, None, Some(name)) => self
                .environment
                .variables
                .get(name)
                .cloned()
                .map(Some)
                .ok_or_else(|| format!("the variable {name} is not set")),
            _ => Err("needs one of file, content, environment or external: true".to_owned()),
        }
    }

    /// Whether a variable is not set, and a file of variables has only its name. Stored files name the variable of a secret
    /// so if they lack its value. The secret that the cluster has then stays.
    fn is_left_out(&self, variable: &str) -> bool {
        let names_it = |text: &String| {
            let all = crate::definitions(text);
            all.iter()
                .any(|one| one.name == variable && one.value.is_none())
        };
        self.dialect.is_compose()
            && !self.environment.variables.contains_key(variable)
            && self.report.system.texts().values().any(names_it)
    }

    fn volumes(&mut self) -> Vec<VolumeRequest> {
        let mut out = Vec::new();
        for entry in entries(self.top, "volumes") {
            let declaration = &entry.value;
            let is_external = declaration.is_true("external");
            let conflict = ["driver", "driver_opts", "labels"]
                .into_iter()
                .find(|key| is_external && declaration.get(key).is_some());
            if let Some(key) = conflict {
                let message = format!(
                    "{key} can't be set for an external volume, which the stack does not create"
                );
                self.error(entry.key_at, &format!("volumes.{}", entry.key), message);
            }
            out.push(VolumeRequest {
                name: self.real_name(&entry.key, declaration),
                is_external,
                driver: declaration.text_of("driver").to_owned(),
                driver_options: texts_by_key(declaration.get("driver_opts")),
                labels: self.labels(declaration.get("labels")),
            });
        }
        out.sort_by(|a, b| a.name.cmp(&b.name));
        out
    }

    fn files(
        &mut self,
        section: &str,
        values: &mut BTreeMap<(bool, String), String>,
    ) -> Vec<FileRequest> {
        let mut out = Vec::new();
        let services = entries(self.top, "services")
            .iter()
            .map(|entry| &entry.value);
        let for_sites = services
            .clone()
            .flat_map(|service| ["certificate", "dns"].map(|key| service.under(&["x-shoal", key])))
            .filter_map(|name| name?.as_text());
        let used: BTreeSet<&str> = services
            .flat_map(|service| service.items_of(section))
            .map(|item| item.text_of("source"))
            .chain(for_sites)
            .collect();
        for entry in entries(self.top, section) {
            if self.dialect.is_compose() && !used.contains(entry.key.as_str()) {
                continue;
            }
            let declaration = &entry.value;
            let is_external = declaration.is_true("external");
            let file = declaration.get("file").and_then(Node::as_text);
            match self.value_of(declaration) {
                Ok(Some(value)) if self.report.may_expand(entry.key_at, value.len()) => {
                    values.insert(
                        (
                            section == "secrets",
                            self.real_name(&entry.key, declaration),
                        ),
                        value,
                    );
                }
                Ok(_) => {}
                Err(why) => self.error(entry.key_at, &format!("{section}.{}", entry.key), why),
            }
            out.push(FileRequest {
                name: self.real_name(&entry.key, declaration),
                file: file.filter(|_| !is_external).map(PathBuf::from),
                labels: self.labels(declaration.get("labels")),
                template_driver: declaration.text_of("template_driver").to_owned(),
            });
        }
        out.sort_by(|a, b| a.name.cmp(&b.name));
        // Two keys may stand for the same secret or config. It can only be created once.
        out.dedup();
        out
    }
}

fn entries<'a>(node: &'a Node, key: &str) -> &'a [Entry] {
    node.get(key).map_or(&[], Node::entries)
}

/// Reports a name that a stack can't have. Returns whether it is good.
fn check_name(name: &str, report: &mut Report) -> bool {
    let is_fine = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_good =
        name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_fine);
    if !is_good {
        let message =
            format!("{name:?} is not a valid name for a stack: use letters, digits, - and _");
        report.error(At::default(), "", message);
    }
    is_good
}
