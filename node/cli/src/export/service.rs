//! Converts the specs of services back to the keys of a Compose file.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use shoal_api_types::objects::{File, spec};
use shoal_scheduler::spec::{Mount, NetworkSpec, TaskSpec};

use super::keys::items;
use super::keys::{deploy, is_empty, labels, take, with};
use crate::stack::{STACK_LABEL, VERSION_LABEL};

/// The Compose file of one stack.
pub(super) struct StackFile<'a> {
    stack: &'a str,
    networks: &'a [Value],
    all_configs: &'a [File],
    pub(super) top: Value,
    /// The name that each key of each section stands for.
    declared: BTreeMap<(String, String), String>,
    /// The paths of the files for configs, and their values in base64.
    pub(super) configs: BTreeMap<String, &'a str>,
    /// What the file can't express, for people.
    pub(super) left_out: Vec<String>,
}

impl<'a> StackFile<'a> {
    pub(super) fn new(stack: &'a str, networks: &'a [Value], all_configs: &'a [File]) -> Self {
        Self {
            stack,
            networks,
            all_configs,
            top: json!({}),
            declared: BTreeMap::new(),
            configs: BTreeMap::new(),
            left_out: Vec::new(),
        }
    }

    /// A name without that of the stack.
    fn short<'n>(&self, name: &'n str) -> &'n str {
        name.strip_prefix(&format!("{}_", self.stack))
            .unwrap_or(name)
    }

    /// Declares a network, volume, secret or config, and returns its key. `own`: its settings. `None`: it is external.
    fn declare(&mut self, section: &str, name: &str, own: Option<Value>) -> String {
        let mut key = self.short(name).replace(
            |one: char| !one.is_ascii_alphanumeric() && !"._-".contains(one),
            "",
        );
        // The stack's `app_data` and an external `data` must not get the same key.
        while self
            .declared
            .entry((section.to_owned(), key.clone()))
            .or_insert_with(|| name.to_owned())
            != name
        {
            key += "-2";
        }
        let needs_name = own.is_none() || format!("{}_{key}", self.stack) != name;
        let mut declaration = own.unwrap_or_else(|| json!({"external": true}));
        declaration["name"] = needs_name.then_some(name).into();
        self.top[section][&key] = declaration;
        key
    }

    pub(super) fn add(&mut self, spec: &Value) {
        let (task, name) = (&spec["TaskTemplate"], self.short(spec::name(spec)));
        let (container, typed) = (&task["ContainerSpec"], spec::of_service(spec));
        let plain = take(
            container,
            "entrypoint=Command command=Args hostname=Hostname environment=Env working_dir=Dir user=User group_add=Groups tty=TTY \
             stdin_open=OpenStdin read_only=ReadOnly init=Init stop_signal=StopSignal stop_grace_period=~StopGracePeriod \
             sysctls=Sysctls cap_add=CapabilityAdd cap_drop=CapabilityDrop dns=DNSConfig/Nameservers dns_search=DNSConfig/Search \
             dns_opt=DNSConfig/Options",
        );
        let hosts = typed.container().hosts.iter().flat_map(|line| {
            let (address, names) = line.split_once(' ').unwrap_or_default();
            names
                .split_whitespace()
                .map(move |name| format!("{name}:{address}"))
        });
        let limits = typed.container().ulimits.iter().map(|one| {
            (
                one.name.as_str(),
                json!({"soft": one.soft, "hard": one.hard}),
            )
        });
        let ports = items(&spec["EndpointSpec"]["Ports"]).map(|port| {
            take(
                port,
                "target=TargetPort published=PublishedPort protocol=Protocol mode=PublishMode",
            )
        });
        // A digest that the user has not written may be the id of an image that only this cluster has.
        let (image, written) = (
            typed.container().image.as_str(),
            typed
                .labels
                .get("com.docker.stack.image")
                .map_or("", String::as_str),
        );
        if written.is_empty() && image.contains('@') {
            self.left_out.push(format!(
                "the digest of service {name}'s image was not exported"
            ));
        }
        let job = typed.mode.replicated_job.unwrap_or_default();
        if (1..job.total_completions.unwrap_or(0)).contains(&job.max_concurrent.unwrap_or(0)) {
            self.left_out.push(format!(
                "the --max-concurrent of job {name} was not exported"
            ));
        }
        let image = if written == image {
            image
        } else {
            image.split('@').next().unwrap_or_default()
        };
        let health = "test=Test interval=~Interval timeout=~Timeout retries=Retries start_period=~StartPeriod start_interval=~StartInterval";
        let more = [
            (
                "image",
                if image.is_empty() { "scratch" } else { image }.into(),
            ),
            ("labels", labels(container)),
            ("extra_hosts", hosts.collect()),
            ("ulimits", limits.collect()),
            ("ports", ports.collect()),
            (
                "healthcheck",
                take(&container["Healthcheck"], health).into(),
            ),
            (
                "logging",
                take(&task["LogDriver"], "driver=Name options=Options").into(),
            ),
            ("deploy", deploy(spec)),
            ("networks", self.attachments(name, &typed.task_template)),
            (
                "volumes",
                items(&container["Mounts"])
                    .map(|mount| self.mount(mount))
                    .collect(),
            ),
            (
                "secrets",
                items(&container["Secrets"])
                    .map(|one| self.file("secrets", one))
                    .collect(),
            ),
            (
                "configs",
                items(&container["Configs"])
                    .map(|one| self.file("configs", one))
                    .collect(),
            ),
        ];
        self.top["services"][name] = with(plain, more);
        let mut privileges = container["Privileges"].as_object().into_iter().flatten();
        let has_options =
            privileges.any(|(_, value)| !is_empty(value) && *value != json!({"Mode": "default"}));
        if has_options || typed.container().oom_score_adj > 0 {
            self.left_out.push(format!(
                "the security options or the OOM score of service {name} were not exported"
            ));
        }
    }

    fn attachments(&mut self, service: &str, task: &TaskSpec) -> Value {
        let mut attachments = Map::new();
        for attachment in &task.networks {
            let target = attachment.target.as_str();
            let network = self
                .networks
                .iter()
                .find(|one| one["Id"] == target || one["Name"] == target)
                .unwrap_or(&Value::Null);
            let own = (network["Labels"][STACK_LABEL] == self.stack).then(|| {
                let mut keys = take(network, "attachable=Attachable internal=Internal");
                if spec::read::<NetworkSpec>(network).is_lan() {
                    keys.extend(take(
                        network,
                        "driver=Driver driver_opts=Options enable_ipv6=EnableIPv6",
                    ));
                    let pools = items(&network["IPAM"]["Config"])
                        .map(|pool| take(pool, "subnet=Subnet gateway=Gateway ip_range=IPRange"));
                    keys.insert(
                        "ipam".to_owned(),
                        json!({"config": Value::from_iter(pools)}),
                    );
                }
                with(keys, [("labels", labels(network))])
            });
            let key = self.declare("networks", network["Name"].as_str().unwrap_or(target), own);
            let aliases = attachment
                .aliases
                .iter()
                .map(String::as_str)
                .filter(|alias| *alias != service);
            attachments.insert(key, with(Map::new(), [("aliases", aliases.collect())]));
        }
        attachments.into()
    }

    fn mount(&mut self, mount: &Value) -> Value {
        let (options, mut source) = (&mount["VolumeOptions"], spec::read::<Mount>(mount).source);
        if mount["Type"] == "volume" && !source.is_empty() {
            let is_external = options.is_object()
                && options["Labels"][STACK_LABEL] != self.stack
                && self.stack != super::NO_STACK;
            let own = with(
                take(
                    options,
                    "driver=DriverConfig/Name driver_opts=DriverConfig/Options",
                ),
                [("labels", labels(options))],
            );
            source = self.declare("volumes", &source, (!is_external).then_some(own));
        }
        if options["Subpath"].is_string() {
            self.left_out.push(format!(
                "the subpath of the mount of {source} was not exported"
            ));
        }
        let more = [
            ("source", source.into()),
            (
                "bind",
                take(
                    &mount["BindOptions"],
                    "propagation=Propagation create_host_path=CreateMountpoint",
                )
                .into(),
            ),
            ("volume", take(options, "nocopy=NoCopy").into()),
            (
                "tmpfs",
                take(&mount["TmpfsOptions"], "size=SizeBytes mode=Mode").into(),
            ),
        ];
        with(
            take(mount, "type=Type target=Target read_only=ReadOnly"),
            more,
        )
    }

    fn file(&mut self, section: &str, reference: &Value) -> Value {
        let config = self
            .all_configs
            .iter()
            .find(|one| one.id == reference["ConfigID"])
            .map(|one| &one.spec);
        let key = match config {
            Some(config) => {
                let name = config.labels.get(VERSION_LABEL).unwrap_or(&config.name);
                let path = format!("{}.configs/{name}", self.stack);
                let own = with(
                    take(config.json(), "template_driver=Templating/Name"),
                    [
                        ("file", path.as_str().into()),
                        ("labels", labels(config.json())),
                    ],
                );
                self.configs.insert(path, &config.data);
                self.declare(section, name, Some(own))
            }
            None => self.declare(
                section,
                reference["SecretName"]
                    .as_str()
                    .or(reference["ConfigName"].as_str())
                    .unwrap_or_default(),
                None,
            ),
        };
        let mut file = take(&reference["File"], "target=Name uid=UID gid=GID mode=Mode");
        file.retain(|key, value| {
            !(key.ends_with("id") && *value == "0" || key == "mode" && *value == 0o444)
        });
        with(file, [("source", key.into())])
    }
}
