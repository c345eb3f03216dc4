//! Converts volumes, bind mounts and tmpfs to Swarm's `Mount`.

use serde_json::{Value as Json, json};
use shoal_scheduler::spec::{ServiceSpec, quantity};

use super::{Stack, json::Object, json_map, texts_by_key};
use crate::node::{At, Entry, Node, Value};

/// The label of a volume that has no name in the file, or that an image declares.
pub const ANONYMOUS_LABEL: &str = shoal_scheduler::spec::Mount::ANONYMOUS_LABEL;
/// The longest chain of `volumes_from`.
const DEPTH_MAX: usize = 8;

impl Stack<'_> {
    /// The mounts of a service: those of `volumes`, then those of `tmpfs` (which `docker stack deploy` drops).
    pub(super) fn mounts(&mut self, entry: &Entry, path: &str) -> Vec<Json> {
        let mut out = self.volumes_of(&entry.key, &entry.value, 0);
        for (index, item) in entry.value.items_of("tmpfs").iter().enumerate() {
            let text = item.as_text().unwrap_or_default();
            match tmpfs(text) {
                _ if self.is_engine_tmpfs(text) => {}
                Ok(mount) => out.push(mount),
                Err(message) => self.error(item.at, &format!("{path}.tmpfs[{index}]"), message),
            }
        }
        out
    }

    /// Whether an item of `tmpfs` goes to the engine as it is written.
    pub(super) fn is_engine_tmpfs(&self, text: &str) -> bool {
        text.starts_with('/') && (self.dialect.is_compose() || tmpfs(text).is_err())
    }

    /// The mounts of `volumes` and `volumes_from`.
    fn volumes_of(&mut self, name: &str, service: &Node, depth: usize) -> Vec<Json> {
        let (mut out, path) = (Vec::new(), format!("services.{name}"));
        let volumes = service.get("volumes").map_or(&[][..], Node::items);
        for (index, item) in volumes.iter().enumerate() {
            if item.value == Value::Null {
                continue;
            }
            let path = format!("{path}.volumes[{index}]");
            match self.mount(item) {
                Ok(mut mount)
                    if self.dialect.is_compose()
                        && mount["Type"] == "volume"
                        && mount["Source"].is_null() =>
                {
                    let replicas = service
                        .under(&["deploy", "replicas"])
                        .or(service.get("scale"))
                        .and_then(Node::as_int);
                    anonymous_volume(
                        &mut mount,
                        self.name,
                        &self.scoped(name),
                        replicas > Some(1),
                    );
                    out.push(mount);
                }
                Ok(mount) => out.push(mount),
                Err(message) => self.error(item.at, &path, message),
            }
        }
        for (other, is_read_only) in super::neighbours::volumes_from(service) {
            let Some(theirs) = self
                .copied("services", other)
                .filter(|_| depth < DEPTH_MAX && !self.report.has_errors())
            else {
                self.error(
                    service.at,
                    &format!("{path}.volumes_from"),
                    format!("the file has no service {other}, or its volumes can't be read"),
                );
                break;
            };
            for mut mount in self.volumes_of(other, theirs, depth + 1) {
                if is_read_only {
                    mount["ReadOnly"] = true.into();
                }
                if mount["Type"] != "tmpfs"
                    && out.iter().all(|own| own["Target"] != mount["Target"])
                {
                    out.push(mount);
                }
            }
        }
        out
    }

    fn mount(&mut self, item: &Node) -> Result<Json, String> {
        let kind = match item.text_of("type") {
            "" => "volume",
            kind => kind,
        };
        let foreign = ["bind", "volume", "tmpfs"]
            .into_iter()
            .find(|options| *options != kind && item.get(options).is_some());
        if let Some(options) = foreign.filter(|_| !self.dialect.is_compose()) {
            return Err(format!(
                "the options under {options} can't be used with the type {kind}"
            ));
        }
        if !item.text_of("target").starts_with('/') {
            return Err(format!(
                "the target must be an absolute path in the container, not {:?}",
                item.text_of("target")
            ));
        }
        let source = item.text_of("source");
        let mut mount = Object::default();
        mount
            .keep("Type", kind)
            .put("Source", source)
            .put("Target", item.text_of("target"))
            .put("ReadOnly", item.is_true("read_only"));
        match kind {
            "bind" if source.is_empty() => return Err("a bind mount needs a source".to_owned()),
            "bind" => {
                mount.keep_some("BindOptions", item.get("bind").map(bind_options));
            }
            "tmpfs" if !source.is_empty() => return Err("a tmpfs can't have a source".to_owned()),
            "tmpfs" => {
                mount.keep_some("TmpfsOptions", item.get("tmpfs").map(tmpfs_options));
            }
            _ if source.is_empty() => {}
            _ => self.volume(item, source, &mut mount)?,
        }
        Ok(mount.take())
    }

    fn volume(&mut self, item: &Node, source: &str, mount: &mut Object) -> Result<(), String> {
        let declaration = self.copied("volumes", source).ok_or_else(|| {
            format!("the volume {source} is not declared in the top-level volumes")
        })?;
        let mut options = Object::default();
        options.put(
            "NoCopy",
            item.under(&["volume"])
                .is_some_and(|node| node.is_true("nocopy")),
        );
        options.put(
            "Subpath",
            item.get("volume").map(|node| node.text_of("subpath")),
        );
        let settings = declaration.get("x-shoal");
        if declaration.is_true("external") && settings.is_some() {
            return Err(format!(
                "the external volume {source} can't have x-shoal: it keeps the settings with which it was created"
            ));
        }
        if !declaration.is_true("external") {
            let mut labels = self.labels(declaration.get("labels"));
            labels.extend(settings.into_iter().flat_map(labels_of_settings));
            options.keep("Labels", json_map(labels));
            let driver = Object::default()
                .put("Name", declaration.text_of("driver"))
                .put(
                    "Options",
                    json_map(texts_by_key(declaration.get("driver_opts"))),
                )
                .take();
            options.put("DriverConfig", driver);
        }
        mount
            .keep("Source", self.real_name(source, declaration))
            .keep("VolumeOptions", options.take());
        Ok(())
    }
}

/// The labels for the keys under a volume's `x-shoal`.
fn labels_of_settings(settings: &Node) -> impl Iterator<Item = (String, String)> {
    let text = |key| {
        (
            key,
            settings.get(key).and_then(Node::as_text).map(str::to_owned),
        )
    };
    let number = |key| (key, settings.int_of(key).map(|number| number.to_string()));
    let time = |key| (key, settings.int_of(key).map(quantity::duration_text));
    let flag = |key| {
        (
            key,
            settings.get(key).map(|_| settings.is_true(key).to_string()),
        )
    };
    let all = [
        flag("shared"),
        flag("together"),
        flag("mirror"),
        text("pause_share"),
        number("copies"),
        time("every"),
        text("restore_after"),
        text("before"),
        time("pause"),
        number("limit"),
    ];
    all.into_iter()
        .filter_map(|(key, value)| Some((format!("shoal.{key}"), value?)))
}

fn bind_options(bind: &Node) -> Json {
    Object::default()
        .put("Propagation", bind.text_of("propagation"))
        .put("NonRecursive", bind.text_of("recursive") == "disabled")
        .put(
            "ReadOnlyNonRecursive",
            bind.text_of("recursive") == "writable",
        )
        .put(
            "ReadOnlyForceRecursive",
            bind.text_of("recursive") == "readonly",
        )
        .put("CreateMountpoint", bind.is_true("create_host_path"))
        .take()
}

fn tmpfs_options(options: &Node) -> Json {
    Object::default()
        .put("SizeBytes", options.int_of("size"))
        .put("Mode", options.int_of("mode"))
        .take()
}

/// Converts an item of the service key `tmpfs`: `PATH[:size=64m,mode=1777]`.
fn tmpfs(text: &str) -> Result<Json, String> {
    let (target, options) = text.split_once(':').unwrap_or((text, ""));
    if !target.starts_with('/') {
        return Err(format!(
            "must be an absolute path in the container, not {target:?}"
        ));
    }
    let at = At::default();
    let mut parsed = Node::map(at);
    for option in options.split(',').filter(|option| !option.is_empty()) {
        let number = match option.split_once('=') {
            Some(("size", size)) => quantity::size(size).map(|bytes| ("size", bytes)),
            Some(("mode", mode)) => i64::from_str_radix(mode, 8)
                .ok()
                .filter(|mode| (0..=0o7777).contains(mode))
                .map(|mode| ("mode", mode)),
            _ => None,
        };
        let (key, number) = number.ok_or_else(|| {
            format!("the option {option:?} is not supported: the options are size and mode, as in size=64m,mode=1777")
        })?;
        parsed.set(key, Node::new(Value::Int(number), at));
    }
    let mut mount = Object::default();
    mount
        .keep("Type", "tmpfs")
        .keep("Target", target)
        .put("TmpfsOptions", tmpfs_options(&parsed));
    Ok(mount.take())
}

/// Gives the mount of an anonymous volume a name, so that its data outlives the task. Each replica has a volume of its own.
pub fn anonymous_volume(mount: &mut Json, stack: &str, service: &str, has_replicas: bool) {
    let slot = if has_replicas { "{{.Task.Slot}}" } else { "1" };
    mount["Source"] = format!(
        "{}-{slot}",
        volume_name(service, mount["Target"].as_str().unwrap_or_default())
    )
    .into();
    mount["VolumeOptions"] =
        json!({"Labels": {ServiceSpec::STACK_LABEL: stack, ANONYMOUS_LABEL: ""}});
}

/// A name for the data at a path. It ends with the path's last part and a hash. Stored data depends on it.
pub fn volume_name(prefix: &str, path: &str) -> String {
    let last = path
        .rsplit('/')
        .next()
        .unwrap_or(path)
        .replace(|one: char| !one.is_ascii_alphanumeric(), "");
    format!(
        "{prefix}_{last:.16}-{:.8}",
        blake3::hash(path.as_bytes()).to_hex().as_str()
    )
}

/// Whether [`anonymous_volume`] has made this name for a service.
pub fn is_anonymous_volume(service: &str, name: &str) -> bool {
    let parts = name
        .strip_prefix(&format!("{service}_"))
        .map(|rest| Vec::from_iter(rest.split('-')));
    matches!(parts.as_deref(), Some([_, hash, "1" | "{{.Task.Slot}}"]) if hash.len() == 8 && hex::decode(hash).is_ok())
}
