//! Changes the JSON of a spec. Fields that a change does not name stay as they are, even if this version does not know
//! them.

use serde_json::{Map, Value};

/// Sets a field. Creates missing objects on the path, and replaces values on the path that are no objects.
pub(super) fn set(value: &mut Value, path: &[&str], new: Value) {
    match path {
        [] => *value = new,
        [first, rest @ ..] => {
            if !value.is_object() {
                *value = Value::Object(Map::new());
            }
            if let Value::Object(map) = value {
                let entry = map.entry(*first).or_insert(Value::Null);
                set(entry, rest, new);
            }
        }
    }
}

/// Sets a field if there is a value for it.
pub(super) fn set_some(value: &mut Value, path: &[&str], new: Option<impl Into<Value>>) {
    if let Some(new) = new {
        set(value, path, new.into());
    }
}

/// Removes elements of a list, then adds others. An added element replaces the first element for which `alike` returns
/// true. A missing list is not created if nothing is added.
pub(super) fn change_list(
    spec: &mut Value,
    path: &[&str],
    remove: impl Fn(&Value) -> bool,
    add: Vec<Value>,
    alike: impl Fn(&Value, &Value) -> bool,
) {
    let pointer = format!("/{}", path.join("/"));
    let mut list = spec
        .pointer(&pointer)
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    if add.is_empty() && list.is_empty() {
        return;
    }
    list.retain(|element| !remove(element));
    for new in add {
        match list.iter_mut().find(|old| alike(old, &new)) {
            Some(old) => *old = new,
            None => list.push(new),
        }
    }
    set(spec, path, list.into());
}

/// Removes and adds `KEY=VALUE` texts of a list. An added text replaces the text with the same key.
pub(super) fn change_variables(spec: &mut Value, path: &[&str], add: &[String], rm: &[String]) {
    let key = |value: &Value| {
        let text = value.as_str().unwrap_or_default();
        text.split('=').next().unwrap_or_default().to_owned()
    };
    let added = add.iter().map(|text| text.clone().into()).collect();
    let is_removed = |value: &Value| rm.contains(&key(value));
    change_list(spec, path, is_removed, added, |old, new| {
        key(old) == key(new)
    });
}

/// Removes and adds whole texts of a list.
pub(super) fn change_texts(spec: &mut Value, path: &[&str], add: &[String], rm: &[String]) {
    let added = add.iter().map(|text| text.clone().into()).collect();
    let is_removed = |value: &Value| {
        value
            .as_str()
            .is_some_and(|text| rm.iter().any(|gone| gone == text))
    };
    change_list(spec, path, is_removed, added, |old, new| old == new);
}

/// Removes and adds entries of a map, such as labels.
pub(super) fn change_map(spec: &mut Value, path: &[&str], add: &[(String, String)], rm: &[String]) {
    if add.is_empty() && rm.is_empty() {
        return;
    }
    let pointer = format!("/{}", path.join("/"));
    let mut map = match spec.pointer(&pointer) {
        Some(Value::Object(map)) => map.clone(),
        _ => Map::new(),
    };
    map.retain(|key, _| !rm.contains(key));
    map.extend(
        add.iter()
            .map(|(key, value)| (key.clone(), value.clone().into())),
    );
    set(spec, path, map.into());
}

/// Sets the given fields (those that are not null) of an object. A missing object starts with Docker's defaults,
/// because missing numbers would count as 0.
pub(super) fn merge(spec: &mut Value, path: &str, given: &Value, defaults: &Value) {
    let given = given.as_object().into_iter().flatten();
    let given: Vec<_> = given.filter(|(_, value)| !value.is_null()).collect();
    if given.is_empty() {
        return;
    }
    let keys: Vec<&str> = path.split('/').collect();
    if spec.pointer(&format!("/{path}")).is_none_or(Value::is_null) {
        set(spec, &keys, defaults.clone());
    }
    for (key, value) in given {
        set(spec, &[&keys, &[key.as_str()][..]].concat(), value.clone());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_that_are_not_named_stay_unchanged() {
        let mut spec = json!({"A": {"B": null, "Env": ["X=1", "Y=2"], "Unknown": 7}});
        set(&mut spec, &["A", "B", "C"], 1.into());
        let path = ["A", "Env"];
        change_variables(
            &mut spec,
            &path,
            &["X=3".into(), "Z=4".into()],
            &["Y".into()],
        );
        change_texts(&mut spec, &["A", "None"], &[], &["q".into()]);
        change_map(
            &mut spec,
            &["A", "Labels"],
            &[("k".into(), "v".into())],
            &[],
        );
        assert_eq!(
            spec,
            json!({"A": {"B": {"C": 1}, "Env": ["X=3", "Z=4"], "Unknown": 7,
                         "Labels": {"k": "v"}}})
        );
    }
}
