//! Changes to a recording in which nothing has happened.

use shoal_scheduler::recording::{Entry, Event, read};

use crate::live::{prepare, quiet_file, replay};

#[test]
fn without_a_change_nothing_happens() {
    let replayed = replay(quiet_file(), &[]);
    assert!(
        replayed.causes.is_empty() && replayed.deaths.is_empty() && replayed.starts.is_empty(),
        "{replayed:#?}"
    );
}

#[test]
fn a_node_dies_at_a_time_or_a_date_and_may_return() {
    let replayed = replay(quiet_file(), &["dies=n2@5s"]);
    let is_right = |(at, _, node): &(std::time::Duration, _, String)| {
        node == "n2" && (6..9).contains(&at.as_secs())
    };
    assert!(
        replayed.deaths.len() == 4 && replayed.deaths.iter().all(is_right),
        "{replayed:#?}"
    );
    assert!(!replayed.ending.running.contains_key("n2"));
    assert_eq!(replayed.ending.running.values().flatten().count(), 7);
    assert_eq!(
        replay(quiet_file(), &["dies=n2@2027-01-15T08:00:05Z"]),
        replayed
    );
    assert!(
        replay(quiet_file(), &["dies=n2@5s..10s"])
            .ending
            .running
            .contains_key("n2")
    );
}

#[test]
fn worse_links_cause_deaths_only_while_they_are_bad() {
    for change in ["loss=100%@10s..15s", "delay=4s@10s..15s"] {
        let deaths = replay(quiet_file(), &[change]).deaths;
        assert!(!deaths.is_empty(), "{change}");
        assert!(
            deaths
                .iter()
                .all(|(at, ..)| (10..25).contains(&at.as_secs())),
            "{change}: {deaths:?}"
        );
    }
}

#[test]
fn another_rule_places_the_slots_elsewhere() {
    let file = quiet_file().replace("\"Replicas\":7", "\"Replicas\":20");
    let loads = |changes: &[&str]| {
        let running = replay(&file, changes).ending.running;
        assert_eq!(running.values().flatten().count(), 20, "{changes:?}");
        running
    };
    let [shipped, hrw, ring] = [&[][..], &["placement=hrw"], &["placement=ring"]].map(loads);
    assert!(shipped != hrw && hrw != ring && ring != shipped);
}

#[test]
fn the_variants_of_the_shipped_rule_differ_from_it() {
    let spec = quiet_file()
        .lines()
        .find(|line| line.contains("\"kind\":\"service\""))
        .unwrap();
    let mut entry: serde_json::Value = serde_json::from_str(spec).unwrap();
    let mut file = quiet_file().to_owned();
    for number in 1..=15_u64 {
        (entry["at_ms"], entry["order"]) = ((number * 1_000).into(), (100 + number).into());
        entry["id"] = shoal_scheduler::task::ServiceId(number.into())
            .to_string()
            .into();
        entry["spec"]["Name"] = format!("s{number}").into();
        entry["spec"]["Mode"]["Replicated"]["Replicas"] = 1.into();
        file += &format!("{entry}\n");
    }
    let changes = [
        &[][..],
        &["placement=version-1"],
        &["placement=no-load-caps"],
    ];
    let [shipped, first, uncapped] = changes.map(|changes| replay(&file, changes).ending.running);
    assert!(
        shipped != first && shipped != uncapped,
        "{shipped:?} {first:?} {uncapped:?}"
    );
}

#[test]
fn a_change_that_does_not_fit_is_refused() {
    for (change, words) in [
        ("explodes=n1", "dies=NODE@TIME"),
        ("dies=pi-2@5s", "only n1, n2, n3, n4, n5"),
        ("dies=n1@sunday", "is not a time"),
        ("dies=n1@1h", "lasts 30"),
        ("dies=n1@2020-01-01T00:00:00Z", "begins at 2027"),
        ("dies=n1@9s..3s", "end after it begins"),
        ("loss=0.2", "20%"),
        ("loss=NaN%", "20%"),
        ("delay=50", "has a unit"),
        ("placement=best", "hrw and ring"),
        ("placement=ring@5s", "leave the time out"),
    ] {
        let error = prepare(quiet_file(), &[change]).unwrap_err();
        assert!(error.contains(words), "{change}: {error}");
    }
}

#[test]
fn a_service_that_starts_slowly_does_not_slow_the_others() {
    let first: serde_json::Value =
        serde_json::from_str(quiet_file().lines().nth(1).unwrap()).unwrap();
    let (node, other) = (&first["id"], "0".repeat(25));
    let slow = |ms: u64, service: &str| {
        format!(
            "{{\"at_ms\":1,\"node\":{node},\"kind\":\"start-took\",\"ms\":{ms},\"service\":\"{service}\"}}\n"
        )
    };
    let file = quiet_file().to_owned()
        + &slow(60_000, &other).repeat(9)
        + &slow(20, &other.replace('0', "1"));
    let running = replay(&file, &["dies=n2@5s"]).ending.running;
    assert_eq!(running.values().flatten().count(), 7);
}

#[test]
fn a_service_whose_only_start_was_cancelled_starts_slowly() {
    let entries = read(quiet_file().as_bytes()).unwrap().entries;
    let cancelled = entries.iter().find_map(|entry| match entry.event {
        Event::Service { id: service, .. } => Some(Entry {
            event: Event::StartCancelled {
                ms: 60_000,
                service,
            },
            ..entry.clone()
        }),
        _ => None,
    });
    let file = format!("{}{}\n", quiet_file(), serde_json::json!(cancelled));
    let replayed = replay(&file, &["dies=n2@5s"]);
    let running = replayed.ending.running.values().flatten().count();
    assert!(
        running < 7 && running + replayed.starts.len() == 7,
        "{replayed:?}"
    );
}

#[test]
fn a_replay_says_when_a_second_copy_of_a_slot_ends() {
    assert!(replay(quiet_file(), &["dies=n2@5s"]).stays.is_empty());
    assert!(!replay(quiet_file(), &["loss=100%@2s..8s"]).stays.is_empty());
}

#[test]
fn a_slot_moves_from_the_node_whose_copy_went_on() {
    // While all links are down, each node starts a copy of each slot. Afterwards the first copies go on.
    let changes = ["loss=100%@2s..8s", "dies=n2@25s"];
    let (status, output) = crate::files::run(
        quiet_file(),
        &[
            "--what-if",
            changes[0],
            "--what-if",
            changes[1],
            "--from",
            "25",
        ],
    );
    let moves = Vec::from_iter(output.lines().filter(|line| line.contains(" from n")));
    assert!(status == 0 && !moves.is_empty(), "{output}");
    assert!(
        moves.iter().all(|line| line.contains("from n2 to")),
        "{output}"
    );
}
