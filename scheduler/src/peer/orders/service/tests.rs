//! Tests of the orders about services.

use super::*;
use crate::peer::samples::{at, knowledge, put, web_of};

#[test]
fn a_service_that_asks_for_a_resource_by_name_is_accepted_with_a_warning() {
    let (known, mut out) = knowledge(1, &[1], at(0, 1_000));
    let named = r#"{"NamedResourceSpec":{"Kind":"gpu","Value":"a"}}"#;
    let reserved = format!(r#"{{"Reservations":{{"GenericResources":[{named}]}}}}"#);
    let container = r#"{"Image":"a"}"#;
    let task = format!(r#"{{"ContainerSpec":{container},"Resources":{reserved}}}"#);
    let spec = format!(r#"{{"Name":"web","TaskTemplate":{task}}}"#);
    let draft = draft_create(&known, &mut out, &spec).unwrap();
    let mut warnings = draft.warnings.iter();
    assert!(warnings.any(|warning| warning.contains("by name (gpu=a)")));
    let spec: ServiceSpec = serde_json::from_str(&spec).unwrap();
    let wanted = spec.task_template.resources.generic();
    assert_eq!(wanted, [("gpu=a".to_owned(), 1)].into());
}

/// As on Swarm, a constraint may have any key.
#[test]
fn a_constraint_that_no_node_can_meet_causes_a_warning() {
    let (known, mut out) = knowledge(1, &[1], at(0, 1_000));
    let mut warnings = |constraint: &str| {
        let placement = format!(r#"{{"Constraints":["{constraint}"]}}"#);
        let task = format!(r#"{{"ContainerSpec":{{"Image":"a"}},"Placement":{placement}}}"#);
        let spec = format!(r#"{{"Name":"web","TaskTemplate":{task}}}"#);
        draft_create(&known, &mut out, &spec).unwrap().warnings
    };
    assert_eq!(warnings("node.hostname==pi"), [] as [String; 0]);
    let words = warnings("node.hostnam==pi").concat();
    assert!(words.contains("constraint node.hostnam==pi:"), "{words}");
}

#[test]
fn an_image_whose_name_is_not_valid_is_refused_unless_the_service_has_it_already() {
    let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
    let task = |image: &str| format!(r#""TaskTemplate":{{"ContainerSpec":{{"Image":"{image}"}}}}"#);
    let bad = format!(r#"{{"Name":"web",{}}}"#, task("maria db:11"));
    let refused = draft_create(&known, &mut out, &bad)
        .unwrap_err()
        .to_string();
    assert!(refused.ends_with(": invalid reference format"), "{refused}");
    for (image, is_accepted) in [("mariadb:11", false), ("maria db:11", true)] {
        let id = web_of(&mut known, &task(image));
        let version = known.desired.catalog.services()[&id].version;
        let update = draft_update(&known, id, version, Some(&bad));
        assert_eq!(update.is_ok(), is_accepted, "{image}");
    }
}

#[test]
fn a_misspelt_setting_is_refused() {
    let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
    let spec = |label: &str| {
        format!(
            r#"{{"Name":"web","Labels":{{"{label}":"a.org"}},"TaskTemplate":{{"ContainerSpec":{{"Image":"a"}}}}}}"#
        )
    };
    let words = |draft: Result<Draft, OrderError>| {
        let error = draft.err().map(|error| error.to_string());
        error.unwrap_or_default()
    };
    let typo = words(draft_create(&known, &mut out, &spec("shoal.hots")));
    assert!(typo.starts_with("unknown label shoal.hots"), "{typo}");
    let right = draft_create(&known, &mut out, &spec("shoal.host")).unwrap();
    for (key, payload) in right.writes {
        put(&mut known, key, payload);
    }
    let web = known.desired.catalog.service_named("web").unwrap();
    let (id, version) = (web.record.id, web.version);
    let typo = draft_update(&known, id, version, Some(&spec("shoal.hots")));
    assert!(words(typo).starts_with("unknown label shoal.hots"));
}

#[test]
fn a_service_without_an_image_is_refused_if_a_node_has_an_engine() {
    let spec = |name: &str, image: &str| {
        let container = format!(r#"{{"Image":"{image}","Command":["serve"]}}"#);
        format!(r#"{{"Name":"{name}","TaskTemplate":{{"ContainerSpec":{container}}}}}"#)
    };
    let (mut known, mut out) = knowledge(1, &[1], at(0, 1_000));
    let early = draft_create(&known, &mut out, &spec("early", ""));
    for (key, payload) in early.expect("there is no engine").writes {
        put(&mut known, key, payload);
    }
    let facts = Key::system(kind::FACTS, known.me().to_string());
    let engine = br#"{"Runtimes":["process","docker"]}"#.to_vec();
    put(&mut known, facts, Some(engine));
    let refused = draft_create(&known, &mut out, &spec("late", ""));
    assert_eq!(refused.err(), Some(OrderError::Spec(SpecError::NoImage)));
    let asked_for = draft_create(&known, &mut out, &spec("late", "scratch"));
    asked_for.expect("a process was asked for");
    let early = known.desired.catalog.service_named("early").unwrap();
    let update = draft_update(
        &known,
        early.record.id,
        early.version,
        Some(&spec("early", "")),
    );
    update.expect("it was without an image before");
}
