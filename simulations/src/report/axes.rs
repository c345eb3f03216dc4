//! The axes of a sweep: which of them vary, and over which values.

use crate::results::{Manifest, Point, Value};

/// The axes with more than one value, in the order of the plan.
pub(super) fn varied(manifest: &Manifest) -> Vec<&str> {
    let axes = manifest.points.first().map(|point| point.axes());
    let names = axes
        .unwrap_or_default()
        .iter()
        .map(|(name, _)| name.as_str());
    names
        .filter(|axis| values(manifest, axis).len() > 1)
        .collect()
}

/// The different values of an axis, in the order of the plan.
pub(super) fn values<'a>(manifest: &'a Manifest, axis: &str) -> Vec<&'a Value> {
    let mut values = Vec::new();
    for value in manifest.points.iter().filter_map(|point| point.get(axis)) {
        if !values.contains(&value) {
            values.push(value);
        }
    }
    values
}

/// The point without the axes that the figure shows and without axes that have only one value.
pub(super) fn rest(manifest: &Manifest, point: &Point, shown: &[Option<&str>]) -> Point {
    let varied = varied(manifest);
    let names = point.axes().iter().map(|(name, _)| name.as_str());
    let without: Vec<&str> = names
        .filter(|name| shown.contains(&Some(*name)) || !varied.contains(name))
        .collect();
    point.without(&without)
}

/// The name of a setting or a measure as words, with its unit.
pub(super) fn readable(name: &str) -> String {
    const ENDINGS: [(&str, &str); 6] = [
        ("_bit_per_s", " (bit/s)"),
        ("_and_s", " and second"),
        ("_per_s", " per second"),
        ("_s_mean", ", mean (s)"),
        ("_percent", " (%)"),
        ("_s", " (s)"),
    ];
    let (words, unit) = ENDINGS
        .iter()
        .find_map(|(ending, unit)| Some((name.strip_suffix(ending)?, *unit)))
        .unwrap_or((name, ""));
    let mut parts = words.trim_end_matches('"').split('.');
    match (parts.next_back().unwrap_or(words), parts.next()) {
        ("count", Some(section)) => format!("number of {section}"),
        (last, _) => last.replace('_', " ") + unit,
    }
}

/// A value without the punctuation of a plan's file.
pub(super) fn in_words(value: &str) -> String {
    match value {
        "true" => "yes".to_owned(),
        "false" => "no".to_owned(),
        "[]" | "{}" => "none".to_owned(),
        _ => Vec::from_iter(
            value
                .replace(['{', '}', '[', ']', '"', '='], "")
                .split_whitespace(),
        )
        .join(" ")
        .replace(" ,", ";"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_legend_has_words() {
        assert_eq!(super::readable("zones.0.count"), "number of zones");
        assert_eq!(
            super::in_words(r#"{ latency = "40 ms", loss = "2 %" }"#),
            "latency 40 ms, loss 2 %"
        );
    }

    #[test]
    fn an_axis_has_words_and_a_unit() {
        assert_eq!(
            [
                "links.loss_percent",
                "healed_s_mean",
                "bytes_per_node_and_s"
            ]
            .map(super::readable),
            ["loss (%)", "healed, mean (s)", "bytes per node and second"]
        );
    }
}
