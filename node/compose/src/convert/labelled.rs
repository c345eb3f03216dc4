//! Converts the keys for which Swarm's specs have no field to labels of the service: those under `x-shoal`, `depends_on`,
//! `devices`, `gpus` and `privileged`.

use std::collections::BTreeMap;

use shoal_scheduler::spec::{ServiceSpec, quantity::duration_text};

use super::Stack;
use crate::node::Node;

impl Stack<'_> {
    /// The labels for these keys, and one that lists them: see [`ServiceSpec::X_SHOAL_LABEL`].
    pub(super) fn shoal_labels(&mut self, service: &Node, path: &str) -> BTreeMap<String, String> {
        let nothing = Node::map(service.at);
        let shoal = service.get("x-shoal").unwrap_or(&nothing);
        let text = |key: &str| shoal.get(key).and_then(Node::as_text).map(str::to_owned);
        let time = |key: &str| shoal.int_of(key).map(duration_text);
        let number = |key: &str| shoal.int_of(key).map(|number| number.to_string());
        let flag = |node: &Node, key: &str| node.is_true(key).then(|| "true".to_owned());
        let list = |items: Vec<String>| (!items.is_empty()).then(|| items.join(","));
        // The file's own secrets have other names in the cluster. Any other name is that of an existing secret.
        let [certificate, dns] = ["certificate", "dns"].map(|key| {
            text(key).map(|name| match self.declared("secrets", &name) {
                Some(declaration) => self.real_name(&name, declaration),
                None => name,
            })
        });
        let kept = shoal.texts_of("keep").into_iter().map(|path| {
            match path.starts_with(['/', '.', '~']) {
                true => self.environment.expanded(&path).display().to_string(),
                false => path,
            }
        });
        let kept = list(kept.collect());
        let excluded = shoal.texts_of("exclude");
        if excluded.iter().any(|one| one.contains([',', '{'])) {
            let words = "a pattern can't have commas or braces: write a list of patterns";
            self.error(shoal.at, &format!("{path}.x-shoal.exclude"), words);
        }
        let labels = [
            (ServiceSpec::KEEP_LABEL, kept),
            (ServiceSpec::EXCLUDE_LABEL, list(excluded)),
            (ServiceSpec::PRIORITY_LABEL, number("priority")),
            (ServiceSpec::DATA_LABEL, text("data")),
            (ServiceSpec::PROXY_LABEL, text("proxy-protocol")),
            (ServiceSpec::HOST_LABEL, list(shoal.texts_of("host"))),
            (ServiceSpec::PORT_LABEL, number("port")),
            (ServiceSpec::SCHEME_LABEL, text("scheme")),
            (ServiceSpec::CERTIFICATE_LABEL, certificate),
            (ServiceSpec::ACME_LABEL, text("acme")),
            (ServiceSpec::DNS_LABEL, dns),
            // An empty list is refused. Without the label, it would open the site.
            (
                ServiceSpec::ALLOW_LABEL,
                shoal
                    .get("allow")
                    .map(|_| shoal.texts_of("allow").join(",")),
            ),
            (ServiceSpec::STOP_AFTER_LABEL, time("stop_after")),
            (ServiceSpec::REPLACE_AFTER_LABEL, time("replace_after")),
            (ServiceSpec::SINGLETON_LABEL, flag(shoal, "singleton")),
            (ServiceSpec::SOCKET_LABEL, text("socket")),
            (ServiceSpec::PER_LABEL, text("per")),
            (
                ServiceSpec::FIRST_ZONES_LABEL,
                list(shoal.texts_of("first_zones")),
            ),
            (ServiceSpec::ZONES_AT_ONCE_LABEL, number("zones_at_once")),
            (ServiceSpec::SCHEDULE_LABEL, text("schedule")),
            (ServiceSpec::TIME_ZONE_LABEL, text("time_zone")),
            (ServiceSpec::OVERLAP_LABEL, text("overlap")),
            (ServiceSpec::DEADLINE_LABEL, time("deadline")),
            (
                ServiceSpec::DEPENDS_LABEL,
                list(self.dependencies(service, path)),
            ),
            (
                ServiceSpec::DEVICES_LABEL,
                list(
                    service
                        .texts_of("devices")
                        .into_iter()
                        .filter(|one| !super::host_config::is_cdi(one))
                        .collect(),
                ),
            ),
            (ServiceSpec::GPUS_LABEL, self.gpus(service, path)),
            (ServiceSpec::PRIVILEGED_LABEL, flag(service, "privileged")),
        ];
        let labels = labels
            .into_iter()
            .filter_map(|(label, value)| Some((label.to_owned(), value?)));
        let mut labels: BTreeMap<String, String> = labels.collect();
        let keys = labels
            .keys()
            .filter_map(|label| Some(label.strip_prefix("shoal.")?.to_owned()));
        labels
            .extend(list(keys.collect()).map(|keys| (ServiceSpec::X_SHOAL_LABEL.to_owned(), keys)));
        labels
    }

    fn dependencies(&mut self, service: &Node, path: &str) -> Vec<String> {
        let mut all = Vec::new();
        for entry in service.get("depends_on").map_or(&[][..], Node::entries) {
            let is_optional =
                entry.value.get("required").is_some() && !entry.value.is_true("required");
            if self.declared("services", &entry.key).is_some() {
                let parts = [
                    entry.key.as_str(),
                    entry.value.text_of("condition"),
                    if is_optional { "optional" } else { "" },
                ];
                all.push(
                    parts
                        .into_iter()
                        .filter(|part| !part.is_empty())
                        .collect::<Vec<_>>()
                        .join(":"),
                );
            } else if !is_optional {
                self.error(
                    entry.key_at,
                    &format!("{path}.depends_on"),
                    format!("the file has no service {}", entry.key),
                );
            }
        }
        // In a stack, services may link to each other in a circle.
        let implied = self
            .dialect
            .is_compose()
            .then(|| self.implied_dependencies(service));
        for name in implied.unwrap_or_default() {
            if self.declared("services", name).is_none() {
                self.error(service.at, path, format!("the file has no service {name}"));
            } else if service.under(&["depends_on", name]).is_none() {
                all.push(name.to_owned());
            }
        }
        all
    }

    /// Reads `gpus`, or the older form under `deploy`.
    fn gpus(&mut self, service: &Node, path: &str) -> Option<String> {
        let older = service.under(&["deploy", "resources", "reservations", "devices"]);
        let (key, given) = service
            .get("gpus")
            .map(|given| ("gpus", given))
            .or(older.map(|given| ("deploy.resources.reservations.devices", given)))?;
        let count = |node: &Node| {
            node.as_text()
                .map(str::to_owned)
                .or(node.as_int().map(|count| count.to_string()))
        };
        let is_plain = |request: &Node| {
            let is_gpu = key == "gpus"
                || request
                    .texts_of("capabilities")
                    .iter()
                    .any(|one| one == "gpu");
            is_gpu
                && matches!(request.text_of("driver"), "" | "nvidia")
                && request.get("device_ids").is_none()
                && request.get("options").is_none()
                && (!self.dialect.is_compose() || request.items_of("capabilities").len() <= 1)
        };
        let count = match given.items() {
            [request] if is_plain(request) => {
                request.get("count").map_or(Some("all".to_owned()), count)
            }
            _ => count(given),
        };
        // Other requests go to the engine as they are.
        if count.is_none() && !matches!(given.value, crate::node::Value::List(_)) {
            self.error(
                given.at,
                &format!("{path}.{key}"),
                "must be all, a number, or a list of requests",
            );
        }
        count
    }
}
