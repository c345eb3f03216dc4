//! Prints the merged file as YAML for `shoal stack config`: long forms, keys in docker's order, names sorted.

use shoal_scheduler::spec::quantity;

use super::{
    node::{Entry, Node, Value},
    scalar,
    schema::{FILE, Kind, Schema},
};

/// Prints a canonical file.
pub(crate) fn file(top: &Node) -> String {
    let mut out = String::new();
    if top.get("version").is_none() {
        out.push_str("version: \"3.13\"\n");
    }
    if top
        .get("services")
        .is_none_or(|services| services.entries().is_empty())
    {
        out.push_str("services: {}\n");
    }
    // An empty entrypoint means nothing in a stack.
    let mut top = top.clone();
    for service in top.entries_mut("services") {
        if service.value.items_of("entrypoint").is_empty() {
            service.value.remove("entrypoint");
        }
    }
    fields(&FILE, &top, 0, &mut out);
    out
}

/// Prints a canonical file of Compose's dialect. Reading the result gives the same project.
pub(crate) fn project(top: &Node) -> String {
    let mut out = String::new();
    fields(&FILE, &for_compose(top), 0, &mut out);
    out
}

/// The same as JSON.
pub(crate) fn json(top: &Node) -> serde_json::Value {
    json_of(Kind::Object(&FILE), &for_compose(top))
}

fn json_of(kind: Kind, node: &Node) -> serde_json::Value {
    let below = |key: &str| match kind {
        Kind::Object(schema) | Kind::Objects(schema, _) | Kind::TextOr(_, schema) => {
            schema.field(key).map_or(Kind::Anything, |field| field.kind)
        }
        Kind::Named(inner) | Kind::NamesOr(inner) => *inner,
        _ => Kind::Anything,
    };
    match (&node.value, kind) {
        (Value::Null, _) => serde_json::Value::Null,
        (Value::Bool(flag), _) => (*flag).into(),
        (Value::Int(time), Kind::Duration) => quantity::duration_text(*time).into(),
        (Value::Int(bytes), Kind::Size) => bytes.to_string().into(),
        (Value::Int(number), _) => (*number).into(),
        (Value::Float(number), _) => (*number).into(),
        (Value::Text(text), _) => text.as_str().into(),
        (Value::List(items), _) => items.iter().map(|item| json_of(kind, item)).collect(),
        (Value::Map(entries), _) => entries
            .iter()
            .map(|entry| (&entry.key, json_of(below(&entry.key), &entry.value)))
            .collect(),
    }
}

/// A copy that Docker Compose accepts. It wants a condition for each dependency.
fn for_compose(top: &Node) -> Node {
    let mut top = escaped(top);
    for service in top.entries_mut("services") {
        for Entry { value: needed, .. } in service.value.entries_mut("depends_on") {
            if needed.value == Value::Null {
                *needed = Node::map(needed.at);
            }
            if needed.get("condition").is_none() {
                needed.set(
                    "condition",
                    Node::new(Value::Text("service_started".to_owned()), needed.at),
                );
            }
        }
    }
    top
}

/// A copy in which each dollar sign is doubled.
fn escaped(node: &Node) -> Node {
    let value = match &node.value {
        Value::Text(text) => Value::Text(text.replace('$', "$$")),
        Value::List(items) => Value::List(items.iter().map(escaped).collect()),
        Value::Map(entries) => Value::Map(
            entries
                .iter()
                .map(|entry| Entry::new(&entry.key, escaped(&entry.value)))
                .collect(),
        ),
        other => other.clone(),
    };
    Node::new(value, node.at)
}

fn fields(schema: &Schema, node: &Node, depth: usize, out: &mut String) {
    for field in schema.fields {
        let value = node
            .get(field.key)
            .filter(|value| !is_left_out(field.key, value));
        if let Some(value) = value {
            entry(field.key, field.kind, value, depth, out);
        }
    }
    let mut extras: Vec<&Entry> = node
        .entries()
        .iter()
        .filter(|entry| schema.field(&entry.key).is_none())
        .collect();
    extras.sort_by_key(|entry| &entry.key);
    for extra in extras {
        entry(&extra.key, Kind::Anything, &extra.value, depth, out);
    }
}

/// Maps that docker prints even when they are empty.
const KEPT_EMPTY: [&str; 10] = [
    "bind",
    "healthcheck",
    "limits",
    "logging",
    "reservations",
    "restart_policy",
    "rollback_config",
    "tmpfs",
    "update_config",
    "volume",
];

/// Whether this value is not printed. Docker also leaves it out, because it is empty or the default.
fn is_left_out(key: &str, node: &Node) -> bool {
    match &node.value {
        Value::Bool(false) => !matches!(key, "init" | "required" | "create_host_path"),
        Value::Int(0) => key == "published",
        Value::List(items) => items.is_empty() && key != "entrypoint",
        Value::Map(entries) => entries.is_empty() && !KEPT_EMPTY.contains(&key),
        _ => false,
    }
}

fn entry(key: &str, kind: Kind, node: &Node, depth: usize, out: &mut String) {
    out.push_str(&"  ".repeat(depth));
    out.push_str(&text(key));
    out.push(':');
    value(kind, node, depth + 1, out);
}

/// Prints a value after `key:` or `-`, with the end of the line.
fn value(kind: Kind, node: &Node, depth: usize, out: &mut String) {
    match &node.value {
        Value::Map(entries) if entries.is_empty() => out.push_str(" {}\n"),
        Value::List(items) if items.is_empty() => out.push_str(" []\n"),
        Value::Map(_) => {
            let mut block = String::new();
            map(kind, node, depth, &mut block);
            // All its entries may be defaults.
            out.push_str(if block.is_empty() { " {}\n" } else { "\n" });
            out.push_str(&block);
        }
        Value::List(items) => {
            out.push('\n');
            for item in items {
                self::item(kind, item, depth, out);
            }
        }
        _ => {
            out.push(' ');
            out.push_str(&scalar_text(kind, &node.value));
            out.push('\n');
        }
    }
}

fn map(kind: Kind, node: &Node, depth: usize, out: &mut String) {
    let inner = match kind {
        Kind::Object(schema) | Kind::TextOr(_, schema) | Kind::Objects(schema, _) => {
            return fields(schema, node, depth, out);
        }
        Kind::Named(inner) | Kind::NamesOr(inner) => *inner,
        _ => Kind::Anything,
    };
    let mut entries: Vec<&Entry> = node.entries().iter().collect();
    if !matches!(kind, Kind::Limit) {
        entries.sort_by_key(|entry| &entry.key);
    }
    for entry in entries {
        self::entry(&entry.key, inner, &entry.value, depth, out);
    }
}

fn item(kind: Kind, node: &Node, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth);
    out.push_str(&indent);
    out.push('-');
    let is_block = !node.entries().is_empty();
    if !is_block {
        return value(kind, node, depth + 1, out);
    }
    let mut block = String::new();
    map(kind, node, depth + 1, &mut block);
    // The block's first line follows the dash, so it loses its own indentation.
    match block.get(indent.len() + 2..) {
        Some(rest) if !block.is_empty() => {
            out.push(' ');
            out.push_str(rest);
        }
        _ => out.push_str(" {}\n"),
    }
}

fn scalar_text(kind: Kind, value: &Value) -> String {
    match (kind, value) {
        (Kind::Duration, Value::Int(nanoseconds)) => quantity::duration_text(*nanoseconds),
        (Kind::Size, Value::Int(bytes)) => format!("\"{bytes}\""),
        (_, Value::Bool(flag)) => flag.to_string(),
        (_, Value::Int(number)) => number.to_string(),
        (_, Value::Float(number)) => scalar::float_text(*number),
        (_, Value::Text(words)) => text(words),
        _ => "null".to_owned(),
    }
}

/// Prints text, with quotes only where YAML needs them.
fn text(words: &str) -> String {
    let is_printable = words.chars().all(|c| {
        !c.is_control() && c != '\u{feff}' && !matches!(c, '\u{2028}' | '\u{2029}' | '\u{85}')
    });
    if !is_printable || means_something_else(words) {
        return double_quoted(words);
    }
    if is_plain(words) {
        return words.to_owned();
    }
    format!("'{}'", words.replace('\'', "''"))
}

fn means_something_else(words: &str) -> bool {
    let lower = words.to_ascii_lowercase();
    let is_sexagesimal = words.contains(':')
        && words
            .bytes()
            .all(|byte| byte.is_ascii_digit() || matches!(byte, b':' | b'.' | b'_' | b'-' | b'+'));
    matches!(
        lower.as_str(),
        "y" | "n" | "yes" | "no" | "on" | "off" | "<<" | "=" | ".inf" | "-.inf" | "+.inf" | ".nan"
    ) || is_sexagesimal
        || !matches!(scalar::resolve(words), Value::Text(_))
}

fn is_plain(words: &str) -> bool {
    let mut letters = words.chars();
    let (first, second) = (letters.next(), letters.next());
    let is_start = match first {
        None => false,
        Some('-' | '?' | ':') => second.is_some_and(|c| c != ' '),
        Some(c) => !" ,[]{}#&*!|>'\"%@`".contains(c),
    };
    is_start
        && !words.ends_with([' ', ':'])
        && !words.contains(": ")
        && !words.contains(" #")
        && !words.starts_with("---")
        && !words.starts_with("...")
}

fn double_quoted(words: &str) -> String {
    let mut out = String::from('"');
    for c in words.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\r' => out.push_str("\\r"),
            c if c.is_control() || matches!(c, '\u{feff}' | '\u{2028}' | '\u{2029}') => {
                out.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}
