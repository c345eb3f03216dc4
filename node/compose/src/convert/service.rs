//! Converts a service to Swarm's `ServiceSpec`.

use serde_json::{Value as Json, json};
use shoal_scheduler::spec::{ServiceSpec, SpecError, check_image};

use super::{
    Stack, container, deploy, json::Object, json_map, neighbours, set_extras, texts_by_key,
};
use crate::{
    Dialect, ServiceRequest,
    node::{At, Entry, Node, Value},
};

/// The label with the image as it is written in the file.
const IMAGE_LABEL: &str = "com.docker.stack.image";
/// The label with the name that a service has in the file, if its full name was shortened.
pub const NAME_LABEL: &str = ServiceSpec::SHORT_NAME_LABEL;
/// The network of services that name no network.
pub(super) const DEFAULT_NETWORK: &str = "default";

impl Stack<'_> {
    /// Converts a service, and reports errors.
    pub(super) fn service(&mut self, entry: &Entry) -> ServiceRequest {
        let (path, service) = (format!("services.{}", entry.key), &entry.value);
        let errors_before = self.report.errors();
        let name = match self.dialect {
            Dialect::Compose => ServiceSpec::name_in_stack(self.name, &entry.key),
            Dialect::Stack => self.scoped(&entry.key),
        };
        let nothing = Node::map(service.at);
        let deploy = service.get("deploy").unwrap_or(&nothing);
        let mut task = Object::default();
        task.keep("ContainerSpec", self.container(entry, &path))
            .keep("Resources", deploy::resources(service, deploy))
            .keep_some("RestartPolicy", self.restart_policy(service, deploy, &path))
            .keep("Placement", self.placement(service, deploy, &path))
            .put("Networks", self.attachments(entry, &path))
            .keep_some("LogDriver", service.get("logging").map(log_driver))
            .keep("ForceUpdate", 0);
        let mut spec = Object::default();
        spec.keep("Name", name.clone())
            .keep("Labels", self.service_labels(service, deploy, &path))
            .keep("TaskTemplate", task.take())
            .keep("Mode", self.mode(service, deploy, &path))
            .keep_some(
                "UpdateConfig",
                deploy
                    .get("update_config")
                    .map(deploy::update)
                    .or_else(|| self.dialect.is_compose().then(deploy::update_as_compose)),
            )
            .keep_some(
                "RollbackConfig",
                deploy.get("rollback_config").map(deploy::update),
            )
            .keep("EndpointSpec", Self::endpoint(service, deploy));
        let mut request = ServiceRequest {
            name,
            spec: spec.take(),
        };
        let extras = self.extras(service, &request.spec, &path);
        set_extras(&mut request.spec, &extras);
        if request.name != self.scoped(&entry.key) {
            request.spec["Labels"][NAME_LABEL] = entry.key.as_str().into();
        }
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
        if let SpecError::Label(label, _, why) = &error
            && let Some(key) = label.strip_prefix("shoal.")
        {
            let in_x_shoal = entry
                .value
                .under(&["x-shoal", key])
                .map(|found| (found.at, format!("{path}.x-shoal.{key}")));
            if let Some((at, path)) =
                in_x_shoal.or_else(|| Some((entry.value.get(key)?.at, format!("{path}.{key}"))))
            {
                return self.error(at, &path, why);
            }
        }
        match error {
            SpecError::Label(ServiceSpec::EXTRAS_LABEL, _, why) => {
                self.error(entry.key_at, path, why)
            }
            error => self.error(entry.key_at, path, error.to_string()),
        }
    }

    fn service_labels(&mut self, service: &Node, deploy: &Node, path: &str) -> Json {
        let mut labels = self.labels(deploy.get("labels"));
        labels.insert(IMAGE_LABEL.to_owned(), service.text_of("image").to_owned());
        labels.extend(self.shoal_labels(service, path));
        if self.dialect.is_compose() {
            labels.insert(Dialect::LABEL.to_owned(), "compose".to_owned());
            labels.insert(
                ServiceSpec::CONTAINER_NAME_LABEL.to_owned(),
                service.text_of("container_name").to_owned(),
            );
        }
        json_map(labels)
    }

    fn attachments(&mut self, service: &Entry, path: &str) -> Vec<Json> {
        let implied = [Entry::new(
            DEFAULT_NETWORK,
            Node::new(Value::Null, service.key_at),
        )];
        let named = service.value.get("networks").map_or(&[][..], Node::entries);
        if let Some(target) = neighbours::predefined_network(&service.value) {
            if !named.is_empty() {
                self.error(
                    service.key_at,
                    path,
                    "network_mode and networks cannot both be set",
                );
            }
            return vec![json!({"Target": target})];
        }
        let used = if named.is_empty() { &implied } else { named };
        let mut out: Vec<(String, Json)> = Vec::new();
        for entry in used {
            let declaration = self.copied("networks", &entry.key);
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
                for name in self.other_names(service) {
                    if !aliases.contains(&name)
                        && self
                            .report
                            .may_expand(entry.key_at, name.len() + size_of::<Entry>())
                    {
                        aliases.push(name);
                    }
                }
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
        // A port may be listed once for each of its addresses.
        let mut seen = std::collections::BTreeSet::new();
        let has_addresses = ports.iter().any(|port| port.get("host_ip").is_some());
        ports.retain(|port| {
            seen.insert((
                port.int_of("published"),
                port.int_of("target"),
                port.text_of("protocol"),
            )) || !has_addresses
        });
        // As with Docker, a container on the machine's network opens its ports itself.
        ports.retain(|_| service.text_of("network_mode") != "host");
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

    fn container(&mut self, entry: &Entry, path: &str) -> Json {
        let service = &entry.value;
        let mounts = self.mounts(entry, path);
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
        let mut spec = container::plain(service, &self.image_of(entry));
        if self.dialect.is_compose() && self.image_of(entry).is_empty() {
            self.error(entry.key_at, path, "needs image or build");
        }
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
