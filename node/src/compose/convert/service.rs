//! Converts a service to Swarm's `ServiceSpec`.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use shoal_scheduler::spec::{ServiceSpec, SpecError, check_image};

use super::{Stack, container, deploy, json::Object, json_map, texts_by_key};
use crate::{
    compose::{
        ServiceRequest,
        node::{At, Entry, Node, Value},
    },
    quantity::duration_text,
};

/// The label with the image as it is written in the file.
const IMAGE_LABEL: &str = "com.docker.stack.image";
/// The network of services that name no network.
pub(super) const DEFAULT_NETWORK: &str = "default";

impl Stack<'_> {
    /// Converts a service, and reports errors.
    pub(super) fn service(&mut self, entry: &Entry) -> ServiceRequest {
        let (path, service) = (format!("services.{}", entry.key), &entry.value);
        let errors_before = self.report.errors();
        let name = self.scoped(&entry.key);
        let nothing = Node::map(service.at);
        let deploy = service.get("deploy").unwrap_or(&nothing);
        let mut task = Object::default();
        task.keep("ContainerSpec", self.container(service, &path))
            .keep("Resources", deploy::resources(deploy))
            .keep_some("RestartPolicy", self.restart_policy(service, deploy, &path))
            .keep("Placement", self.placement(deploy, &path))
            .put("Networks", self.attachments(entry, &path))
            .keep_some("LogDriver", service.get("logging").map(log_driver))
            .keep("ForceUpdate", 0);
        let mut spec = Object::default();
        spec.keep("Name", name.clone())
            .keep("Labels", self.service_labels(service, deploy))
            .keep("TaskTemplate", task.take())
            .keep("Mode", self.mode(deploy, &path))
            .keep_some(
                "UpdateConfig",
                deploy.get("update_config").map(deploy::update),
            )
            .keep_some(
                "RollbackConfig",
                deploy.get("rollback_config").map(deploy::update),
            )
            .keep("EndpointSpec", Self::endpoint(service, deploy));
        let request = ServiceRequest {
            name,
            spec: spec.take(),
        };
        if self.report.errors() == errors_before {
            self.check(entry, &path, &request);
        }
        request
    }

    /// Checks the rules that apply to every spec, whichever client sends it.
    fn check(&mut self, entry: &Entry, path: &str, request: &ServiceRequest) {
        let spec = match serde_json::from_value::<ServiceSpec>(request.spec.clone()) {
            Ok(spec) => spec,
            Err(error) => return self.error(entry.key_at, path, error.to_string()),
        };
        let checked = spec.validate();
        let checked = checked.and_then(|()| spec.check_publish_modes());
        let checked = checked.and_then(|()| spec.check_volumes());
        let Err(error) = checked.and_then(|()| spec.check_labels(None)) else {
            return;
        };
        // The author wrote no label, but a key of `x-shoal`.
        if let SpecError::Site { label, value, why } = &error
            && let Some(key) = label.strip_prefix("shoal.")
            && let Some(at) = place_in_x_shoal(&entry.value, key, value)
        {
            let path = format!("{path}.x-shoal.{key}");
            return match value.as_str() {
                "" => self.error(at, &path, *why),
                value => self.error(at, &path, format!("{value:?}: {why}")),
            };
        }
        self.error(entry.key_at, path, error.to_string());
    }

    fn service_labels(&self, service: &Node, deploy: &Node) -> Json {
        let mut labels = self.labels(deploy.get("labels"));
        labels.insert(IMAGE_LABEL.to_owned(), service.text_of("image").to_owned());
        let shoal = service.get("x-shoal").map(|shoal| self.shoal_labels(shoal));
        labels.extend(shoal.unwrap_or_default());
        json_map(labels)
    }

    /// The labels for the keys under `x-shoal`, and one that lists these keys: see [`ServiceSpec::X_SHOAL_LABEL`].
    fn shoal_labels(&self, shoal: &Node) -> BTreeMap<String, String> {
        let text = |key: &str| shoal.get(key).and_then(Node::as_text).map(str::to_owned);
        let time = |key: &str| shoal.int_of(key).map(duration_text);
        let number = |key: &str| shoal.int_of(key).map(|number| number.to_string());
        let singleton = shoal.is_true("singleton").then(|| "true".to_owned());
        let hosts = shoal.texts_of("host").join(",");
        // The file's own secrets have other names in the cluster. Any other name is that of an existing secret.
        let certificate = text("certificate").map(|name| match self.declared("secrets", &name) {
            Some(declaration) => self.real_name(&name, declaration),
            None => name,
        });
        let labels = [
            (ServiceSpec::PRIORITY_LABEL, number("priority")),
            (ServiceSpec::DATA_LABEL, text("data")),
            (ServiceSpec::PROXY_LABEL, text("proxy-protocol")),
            (
                ServiceSpec::HOST_LABEL,
                (!hosts.is_empty()).then_some(hosts),
            ),
            (ServiceSpec::PORT_LABEL, number("port")),
            (ServiceSpec::CERTIFICATE_LABEL, certificate),
            (ServiceSpec::ACME_LABEL, text("acme")),
            (ServiceSpec::STOP_AFTER_LABEL, time("stop_after")),
            (ServiceSpec::REPLACE_AFTER_LABEL, time("replace_after")),
            (ServiceSpec::SINGLETON_LABEL, singleton),
        ];
        let labels = labels.into_iter();
        let mut labels: BTreeMap<String, String> = labels
            .filter_map(|(label, value)| Some((label.to_owned(), value?)))
            .collect();
        let keys = labels.keys();
        let keys: Vec<&str> = keys
            .filter_map(|label| label.strip_prefix("shoal."))
            .collect();
        let keys = keys.join(",");
        if !keys.is_empty() {
            labels.insert(ServiceSpec::X_SHOAL_LABEL.to_owned(), keys);
        }
        labels
    }

    fn attachments(&mut self, service: &Entry, path: &str) -> Vec<Json> {
        let implied = [Entry::new(
            DEFAULT_NETWORK,
            Node::new(Value::Null, service.key_at),
        )];
        let named = service.value.get("networks").map_or(&[][..], Node::entries);
        let used = if named.is_empty() { &implied } else { named };
        let mut out: Vec<(String, Json)> = Vec::new();
        for entry in used {
            let declaration = self.declared("networks", &entry.key);
            if declaration.is_none() && entry.key != DEFAULT_NETWORK {
                let message = format!(
                    "the network {} is not declared in the top-level networks",
                    entry.key
                );
                self.error(entry.key_at, &format!("{path}.networks"), message);
                continue;
            }
            let target = match declaration {
                Some(declaration) => self.real_name(&entry.key, declaration),
                None => self.scoped(&entry.key),
            };
            let mut aliases = entry.value.texts_of("aliases");
            if !matches!(target.as_str(), "host" | "bridge" | "none" | "default") {
                aliases.push(service.key.clone());
            }
            let mut attachment = Object::default();
            attachment
                .put("Target", target.clone())
                .put("Aliases", aliases)
                .put(
                    "DriverOpts",
                    json_map(texts_by_key(entry.value.get("driver_opts"))),
                );
            out.push((target, attachment.take()));
        }
        out.sort_by(|(a, _), (b, _)| a.cmp(b));
        out.into_iter().map(|(_, attachment)| attachment).collect()
    }

    fn endpoint(service: &Node, deploy: &Node) -> Json {
        let mut ports: Vec<&Node> = service
            .get("ports")
            .map_or(&[][..], Node::items)
            .iter()
            .collect();
        ports.sort_by_key(|port| port.int_of("published").unwrap_or(0));
        let ports: Vec<Json> = ports
            .into_iter()
            .map(|port| {
                Object::default()
                    .put("Protocol", port.text_of("protocol"))
                    .put("TargetPort", port.int_of("target"))
                    .put("PublishedPort", port.int_of("published"))
                    .put("PublishMode", port.text_of("mode"))
                    .take()
            })
            .collect();
        Object::default()
            .put("Mode", deploy.text_of("endpoint_mode"))
            .put("Ports", ports)
            .take()
    }

    fn container(&mut self, service: &Node, path: &str) -> Json {
        let mounts = self.mounts(service, path);
        let secrets = self.file_references("secrets", service, path);
        let configs = self.file_references("configs", service, path);
        let healthcheck = self.healthcheck(service, path);
        let labels = self.labels(service.get("labels"));
        if let Some(image) = service.get("image")
            && let Some(name) = image.as_text().filter(|name| !name.is_empty())
            && let Err(error) = check_image(name)
        {
            self.error(
                image.at,
                &format!("{path}.image"),
                format!("{name:?}: {error}"),
            );
        }
        let mut spec = container::plain(service);
        spec.keep("Labels", json_map(labels))
            .put("Mounts", mounts)
            .keep_some("Healthcheck", healthcheck)
            .put("Secrets", secrets)
            .put("Configs", configs)
            .keep(
                "Privileges",
                json!({"CredentialSpec": null, "SELinuxContext": null, "NoNewPrivileges": false}),
            );
        spec.take()
    }
}

/// The position of a value under a key of `x-shoal`. `None`: the service does not have this key.
fn place_in_x_shoal(service: &Node, key: &str, value: &str) -> Option<At> {
    let found = service.under(&["x-shoal", key])?;
    let mut items = found.items().iter();
    let item = items.find(|item| item.as_text().is_some_and(|text| text.contains(value)));
    Some(item.unwrap_or(found).at)
}

fn log_driver(logging: &Node) -> Json {
    Object::default()
        .put("Name", logging.text_of("driver"))
        .put("Options", json_map(texts_by_key(logging.get("options"))))
        .take()
}
