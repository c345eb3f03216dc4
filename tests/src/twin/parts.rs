//! The parts of which apps are made. A new kind of app is a new row of [`PARTS`].

use serde_json::{Value, json};

use super::dice::Dice;

/// A piece of a Compose file.
pub(crate) struct Part {
    pub(crate) name: &'static str,
    /// An app has at most one part of each kind.
    kind: &'static str,
    /// In percent. The rest of a kind's 100 are apps without such a part.
    chance: u32,
    /// Parts that the app must have, or with `!` must not have. They stand in earlier rows.
    needs: &'static str,
    /// What it adds to the file. The key `all` has the settings of every service, `lasting` those of the ledger and the front, and
    /// `DATA` stands for the ledger's mounts.
    patch: &'static str,
}

const fn part(
    name: &'static str,
    kind: &'static str,
    chance: u32,
    needs: &'static str,
    patch: &'static str,
) -> Part {
    Part {
        name,
        kind,
        chance,
        needs,
        patch,
    }
}

impl Part {
    /// Whether an app works without it, and without another one of its kind.
    pub(crate) fn is_optional(&self) -> bool {
        !matches!(self.kind, "data" | "entrance")
    }
}

#[rustfmt::skip]
pub(crate) const PARTS: &[Part] = &[
    part("folder", "data", 50, "", r#"{"services": {"db": {"volumes": ["./data:/data"]}}}"#),
    part("volume", "data", 40, "", r#"{"services": {"db": {"volumes": ["data:/data"]}}, "volumes": {"data": {}}}"#),
    part("unnamed-volume", "data", 10, "", r#"{"services": {"db": {"volumes": ["/data"]}}}"#),
    part("port", "entrance", 45, "", r#"{"services": {"db": {"ports": ["PORT_NUMBER:PORT_NUMBER"]}}}"#),
    part("host-network", "entrance", 20, "", r#"{"services": {"db": {"network_mode": "host"}}}"#),
    part("front", "entrance", 35, "", r#"{"services": {"web": {"command": ["/start", "front"], "environment": {"BEHIND": "db"}, "ports": ["PORT_NUMBER:PORT_NUMBER"], "depends_on": {"db": {"condition": "service_started"}}}}}"#),
    part("always", "restart", 40, "", r#"{"lasting": {"restart": "always"}}"#),
    part("unless-stopped", "restart", 50, "", r#"{"lasting": {"restart": "unless-stopped"}}"#),
    part("quick-check", "health", 25, "", r#"{"services": {"db": {"healthcheck": {"test": "test -z \"$$BAD\"", "interval": "3s"}}}}"#),
    part("slow-check", "health", 35, "", r#"{"services": {"db": {"healthcheck": {"test": "test -z \"$$BAD\"", "interval": "60s"}}}}"#),
    part("failing-check", "health", 15, "", r#"{"services": {"db": {"healthcheck": {"test": "false", "interval": "3s", "retries": 2}}}}"#),
    part("front-waits", "order", 50, "front quick-check", r#"{"services": {"web": {"depends_on": {"db": {"condition": "service_healthy"}}}}}"#),
    part("migration", "migration", 20, "!unnamed-volume", r#"{"services": {"migrate": {"command": ["/start", "migrate"], "volumes": "DATA"}, "db": {"depends_on": {"migrate": {"condition": "service_completed_successfully"}}}}}"#),
    part("profile", "profile", 15, "", r#"{"services": {"tool": {"profiles": ["tools"], "restart": "unless-stopped"}}}"#),
    part("sidecar", "sidecar", 15, "!host-network", r#"{"services": {"side": {"network_mode": "service:db", "restart": "unless-stopped"}}}"#),
    part("crash-loop", "crash", 10, "", r#"{"services": {"crash": {"command": ["/start", "crash"], "restart": "always"}}}"#),
    part("writable-config", "config", 25, "", r#"{"services": {"db": {"volumes": ["./conf:/conf"]}}}"#),
    part("read-only-config", "config", 25, "", r#"{"services": {"db": {"volumes": ["./conf:/conf:ro"]}}}"#),
    part("pull-always", "pull", 15, "", r#"{"all": {"pull_policy": "always"}}"#),
    part("cache", "cache", 30, "", r#"{"services": {"db": {"x-shoal": {"exclude": ["/data/cache/"]}}}}"#),
    part("share", "share", 20, "", r#"{"services": {"db": {"volumes": ["/srv/nas/${COMPOSE_PROJECT_NAME}:/nas"]}}}"#),
    // This concerns only the registry.
    part("two-platforms", "platforms", 50, "", "{}"),
];

/// The names of an app's parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct App(pub(crate) Vec<&'static str>);

impl App {
    pub(crate) fn draw(dice: &mut Dice) -> Self {
        let mut app = Self(Vec::new());
        for kind in PARTS.chunk_by(|one, next| one.kind == next.kind) {
            let none = 100 - kind.iter().map(|one| one.chance).sum::<u32>();
            let choices = kind.iter().map(|one| (Some(one), one.chance));
            let chosen = dice.choose(choices.chain([(None, none)])).flatten();
            let chosen = chosen.filter(|one| fits(one.needs, |name| app.has(name)));
            app.0.extend(chosen.map(|one| one.name));
        }
        app
    }

    pub(crate) fn has(&self, part: &str) -> bool {
        self.0.contains(&part)
    }

    /// The Compose file, as JSON.
    pub(crate) fn file(&self, image: &str, port: u16) -> String {
        let variables = json!({"PORT": "PORT_NUMBER"});
        let mut file = json!({
            "all": {"image": image, "environment": variables},
            "lasting": {},
            "services": {"db": {
                "command": ["/start", "ledger"],
                "environment": {"WORD": "${WORD}", "PASSWORD": "${PASSWORD}"},
                "labels": {"edition": "edition-0"},
            }},
        });
        let mut data = Value::Null;
        for part in PARTS.iter().filter(|one| self.has(one.name)) {
            let patch: Value = serde_json::from_str(part.patch).expect("a part is JSON");
            if part.kind == "data" {
                data = patch["services"]["db"]["volumes"].clone();
            }
            merge(&mut file, patch);
        }
        let top = file.as_object_mut().expect("the file is an object");
        let [all, lasting] = ["all", "lasting"].map(|key| top.remove(key).unwrap_or_default());
        for (name, service) in top["services"].as_object_mut().into_iter().flatten() {
            merge(service, all.clone());
            if name == "db" || name == "web" {
                merge(service, lasting.clone());
            }
        }
        (file.to_string())
            .replace("PORT_NUMBER", &port.to_string())
            .replace("\"DATA\"", &data.to_string())
    }
}

/// Whether each word is true, or with `!` is false.
pub(crate) fn fits(needs: &str, is_true: impl Fn(&str) -> bool) -> bool {
    (needs.split_whitespace()).all(|word| match word.strip_prefix('!') {
        Some(word) => !is_true(word),
        None => is_true(word),
    })
}

fn merge(into: &mut Value, patch: Value) {
    match (into, patch) {
        (Value::Object(into), Value::Object(patch)) => {
            for (key, value) in patch {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(into), Value::Array(patch)) => into.extend(patch),
        (into, patch) => *into = patch,
    }
}
