//! Converts a file to its canonical form: only long forms, and each value with the type of its key.
//!
//! It follows the tables of [`super::schema`], and reports every key and value that does not fit, with its line.
//! It reads no other file and resolves no names.

mod lists;
mod values;
mod words;

use super::{
    Dialect,
    diagnostic::Report,
    merge::unique,
    node::{Entry, Node, Value},
    schema::{FILE, Field, Kind, SERVICE, Schema, Support},
    short::Short,
};

/// The maximum number of items in a list of maps or names, after ranges of ports are expanded.
const ITEMS_MAX: usize = 4_096;

/// Converts a whole file to its canonical form. Reports keys and values that don't fit, and leaves them out.
pub(crate) fn file(top: &Node, dialect: Dialect, report: &mut Report) -> Node {
    let mut normaliser = Normaliser {
        report,
        dialect,
        path: String::new(),
    };
    normaliser.object(&FILE, top)
}

struct Normaliser<'a> {
    report: &'a mut Report,
    dialect: Dialect,
    path: String,
}

impl Normaliser<'_> {
    fn error<T>(&mut self, node: &Node, message: impl Into<String>) -> Option<T> {
        self.report.error(node.at, &self.path, message);
        None
    }

    /// Runs a function with the path extended by this step.
    fn within<T>(&mut self, step: &str, run: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.len();
        if length > 0 && !step.starts_with('[') {
            self.path.push('.');
        }
        self.path.push_str(step);
        let result = run(self);
        self.path.truncate(length);
        result
    }

    fn value(&mut self, kind: Kind, node: &Node) -> Option<Node> {
        let value = match kind {
            Kind::Anything => return Some(node.clone()),
            Kind::Text => Value::Text(self.text(node)?),
            Kind::Bool => Value::Bool(self.boolean(node)?),
            Kind::Integer(least, most) => Value::Int(self.integer(node, least, most)?),
            Kind::Ratio => Value::Float(self.ratio(node)?),
            Kind::Duration => Value::Int(self.duration(node)?),
            Kind::Size | Kind::Bytes => Value::Int(self.size(node)?),
            Kind::Cpus => Value::Text(self.cpus(node)?),
            Kind::Choice(words) => Value::Text(self.choice(node, words)?),
            Kind::Texts => Value::List(self.texts(node)?),
            Kind::Command => Value::List(self.command(node)?),
            Kind::HealthTest => Value::List(self.health_test(node)?),
            Kind::Labels => Value::Map(self.mapping(node, false)?),
            Kind::Variables => Value::Map(self.mapping(node, true)?),
            Kind::Hosts => Value::List(self.hosts(node)?),
            Kind::Devices => Value::List(self.devices(node)?),
            Kind::TextOr(key, schema) => {
                let mut long = Node::map(node.at);
                long.set(key, node.clone());
                return self.value(
                    Kind::Object(schema),
                    if node.as_text().is_some() {
                        &long
                    } else {
                        node
                    },
                );
            }
            Kind::SizeOrUnlimited if values::plain_text(node).as_deref() == Some("-1") => {
                Value::Int(-1)
            }
            Kind::SizeOrUnlimited => Value::Int(self.size(node)?),
            Kind::Limit => self.limit(node)?,
            Kind::External => return self.external(node),
            Kind::Object(schema) => match node.value {
                Value::Map(_) => return Some(self.object(schema, node)),
                _ => return self.unfit(node, "a map"),
            },
            Kind::Named(inner) => Value::Map(self.named(*inner, node)?),
            Kind::NamesOr(inner) => Value::Map(self.names_or(*inner, node)?),
            Kind::Objects(schema, short) => Value::List(self.objects(schema, short, node)?),
        };
        let value = match value {
            Value::List(items) if self.dialect.is_compose() => Value::List(unique(kind, items)),
            value => value,
        };
        Some(Node::new(value, node.at))
    }

    fn unfit<T>(&mut self, node: &Node, wanted: &str) -> Option<T> {
        let found = node.kind_name();
        self.error(node, format!("must be {wanted}, not {found}"))
    }

    fn object(&mut self, schema: &'static Schema, node: &Node) -> Node {
        let mut out = Node::map(node.at);
        for entry in node.entries() {
            self.within(&entry.key, |this| match schema.field(&entry.key) {
                Some(field) => this.field(field, entry, &mut out),
                None => this.unknown(schema, entry, &mut out),
            });
        }
        for key in schema.required {
            if node.get(key).is_none() {
                self.report
                    .error(node.at, &self.path, format!("needs {key}"));
            }
        }

        out
    }

    fn field(&mut self, field: &'static Field, entry: &Entry, out: &mut Node) {
        // A list of visitors that is commented out must not open a site.
        if entry.value.value == Value::Null && entry.key != "allow" {
            // In an override, this brings the image's command back.
            if self.dialect.is_compose() && matches!(field.kind, Kind::Command) {
                put(out, entry, entry.value.clone());
            }
            return;
        }
        match field.support {
            Support::Ignored(why) => {
                self.report.warn(entry.key_at, &self.path, why);
                // A key with a kind stays in the spec, as with the docker client.
                if !matches!(field.kind, Kind::Anything)
                    && let Some(value) = self.value(field.kind, &entry.value)
                {
                    put(out, entry, value);
                }
            }
            Support::Refused(why) => {
                let is_empty = match &entry.value.value {
                    Value::Bool(is_on) => !is_on,
                    Value::List(items) => items.is_empty(),
                    _ => false,
                };
                if !is_empty {
                    self.report.error(entry.key_at, &self.path, why);
                }
            }
            Support::Full => {
                let Some(mut value) = self.value(field.kind, &entry.value) else {
                    return;
                };
                if let (Kind::External, Some(name)) = (field.kind, value.get("name").cloned()) {
                    out.set("name", name);
                    value.value = Value::Bool(true);
                }
                put(out, entry, value);
            }
        }
    }

    fn unknown(&mut self, schema: &'static Schema, entry: &Entry, out: &mut Node) {
        let has = |key: &str| entry.value.get(key).is_some();
        let is_service = std::ptr::eq(schema, &FILE) && (has("image") || has("build"));
        let message = match entry.key.as_str() {
            "x-shoal" => "only a service or a volume can have this key: move it there".to_owned(),
            key if key.starts_with("x-") => {
                // Without this warning, nobody would notice that the settings have no effect.
                if schema.closest(key) == Some("x-shoal") {
                    let message = "this key has no effect: did you mean x-shoal?";
                    self.report.warn(entry.key_at, &self.path, message);
                }
                return put(out, entry, entry.value.clone());
            }
            _ if is_service => "unknown key: write this service under services".to_owned(),
            key if schema.has_below("deploy", key) => {
                "unknown key: write it under deploy".to_owned()
            }
            key => match schema.closest(key) {
                Some(known) => format!("unknown key: did you mean {known}?"),
                None if schema.has_below("x-shoal", key) => {
                    "unknown key: write it under x-shoal".to_owned()
                }
                None => "unknown key".to_owned(),
            },
        };
        self.report.error(entry.key_at, &self.path, message);
    }

    fn named(&mut self, inner: Kind, node: &Node) -> Option<Vec<Entry>> {
        let Value::Map(entries) = &node.value else {
            return self.unfit(node, "a map");
        };
        let mut out = Vec::with_capacity(entries.len());
        for entry in entries {
            let value = self.within(&entry.key, |this| this.named_value(inner, entry));
            out.extend(value.map(|value| Entry {
                value,
                ..entry.clone()
            }));
        }
        Some(out)
    }

    fn named_value(&mut self, inner: Kind, entry: &Entry) -> Option<Node> {
        let is_service = matches!(inner, Kind::Object(schema) if std::ptr::eq(schema, &SERVICE));
        match (&entry.value.value, inner) {
            (Value::Null, Kind::Object(_)) if !is_service || self.dialect.is_compose() => {
                Some(Node::map(entry.key_at))
            }
            _ => self.value(inner, &entry.value),
        }
    }

    fn names_or(&mut self, inner: Kind, node: &Node) -> Option<Vec<Entry>> {
        let mut out: Vec<Entry> = Vec::new();
        match &node.value {
            Value::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    let name = self.within(&format!("[{index}]"), |this| this.text(item));
                    let Some(name) = name else { continue };
                    if !out.iter().any(|entry| entry.key == name) {
                        out.push(Entry::new(name, Node::new(Value::Null, item.at)));
                    }
                    if out.len() > ITEMS_MAX {
                        return self.error(item, format!("more than {ITEMS_MAX} items"));
                    }
                }
            }
            Value::Map(entries) => {
                for entry in entries {
                    let value = match entry.value.value {
                        Value::Null => Some(entry.value.clone()),
                        _ => self.within(&entry.key, |this| this.value(inner, &entry.value)),
                    };
                    out.extend(value.map(|value| Entry {
                        value,
                        ..entry.clone()
                    }));
                }
            }
            _ => return self.unfit(node, "a map or a list of names"),
        }
        Some(out)
    }

    fn objects(&mut self, schema: &'static Schema, short: Short, node: &Node) -> Option<Vec<Node>> {
        let alone = std::slice::from_ref(node);
        let items = match &node.value {
            Value::List(items) => items.as_slice(),
            Value::Text(_) | Value::Map(_) if short == Short::EnvFile => alone,
            _ => return self.unfit(node, "a list"),
        };
        let mut out = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            self.within(&format!("[{index}]"), |this| match item.value {
                _ if this.report.is_full() => {}
                Value::Map(_) if short == Short::Port => {
                    out.push(this.object(schema, &first_of_range(item)))
                }
                Value::Map(_) => out.push(this.object(schema, item)),
                _ => match short.expand(item, this.dialect) {
                    Ok(expanded) => {
                        for remark in expanded.warnings {
                            this.report.warn(item.at, &this.path, remark);
                        }
                        this.report
                            .may_expand(item.at, expanded.nodes.iter().map(Node::bytes).sum());
                        out.extend(expanded.nodes);
                    }
                    Err(message) => {
                        this.report.error(item.at, &this.path, message);
                        // A placeholder keeps the indices of the other items, which later messages contain.
                        out.push(Node::new(Value::Null, item.at));
                    }
                },
            });
            if out.len() > ITEMS_MAX {
                return self.error(item, format!("more than {ITEMS_MAX} items"));
            }
        }
        Some(out)
    }
}

fn put(out: &mut Node, entry: &Entry, value: Node) {
    if let Value::Map(entries) = &mut out.value {
        entries.push(Entry {
            key: entry.key.clone(),
            key_at: entry.key_at,
            value,
        });
    }
}

/// A port whose `published` is a range asks for any one of them, and gets the first. An empty text asks for any port.
fn first_of_range(port: &Node) -> Node {
    let mut port = port.clone();
    if let Some(Node {
        value: Value::Text(text),
        ..
    }) = port.get_mut("published")
    {
        match text.find('-') {
            Some(end @ 1..) => text.truncate(end),
            _ if text.is_empty() => text.push('0'),
            _ => {}
        }
    }
    port
}
