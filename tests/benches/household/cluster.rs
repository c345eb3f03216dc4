//! Asks the agents what they say about the cluster and its data.

use serde_json::Value;
use shoal_tests::{Lab, site::ALL};

/// The answer of the first agent that runs, or null.
fn ask(lab: &Lab, subject: &str) -> Value {
    let answer = ALL
        .into_iter()
        .find_map(|machine| ask_machine(lab, machine, subject));
    answer.unwrap_or_default()
}

fn ask_machine(lab: &Lab, machine: usize, subject: &str) -> Option<Value> {
    let (status, body) = lab
        .try_ask(machine, "GET", &format!("/shoal/v1/{subject}"), None)
        .ok()?;
    (status == 200).then_some(body)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> Vec<&str> {
    items(list).filter_map(Value::as_str).collect()
}

/// The number of alarms in `shoal status`, in words. Their texts go to the progress.
pub(crate) fn alarms(lab: &Lab) -> String {
    let status = ask(lab, "status");
    let alarms = texts(&status["Alarms"]);
    for alarm in &alarms {
        eprintln!("  alarm: {alarm}");
    }
    for warning in texts(&status["Warnings"]) {
        eprintln!("  warning: {warning}");
    }
    match alarms.len() {
        _ if status.is_null() => "no answer".to_owned(),
        0 => "no alarm".to_owned(),
        1 => "1 alarm".to_owned(),
        count => format!("{count} alarms"),
    }
}

/// What `shoal status` says that the death of a machine would cost. Also the apps that would come back, each with the seconds
/// until then, and those of lost writes.
pub(crate) fn forecast(lab: &Lab, machine: usize) -> (String, Vec<(String, [u64; 2])>) {
    let status = ask(lab, "status");
    let own = items(&status["Machines"])
        .find(|one| one["Name"] == format!("m{machine}"))
        .unwrap();
    let comebacks = items(&own["Comebacks"]).map(|one| {
        (
            one["App"].as_str().unwrap().to_owned(),
            ["After", "LostWrites"].map(|key| one[key].as_u64().unwrap()),
        )
    });
    (texts(&own["IfItDies"]).join("; "), comebacks.collect())
}

/// The apps whose data lacks a copy or is left out, each with the words of `shoal status`.
pub(crate) fn weakly_protected(lab: &Lab) -> Vec<String> {
    let status = ask(lab, "status");
    let weak = items(&status["Apps"]).filter_map(|app| {
        let (name, words) = (app["Name"].as_str()?, app["Protection"].as_str()?);
        (app["IsProtected"] != true || !words.contains("2 of 2"))
            .then(|| format!("{name} ({words})"))
    });
    weak.collect()
}

/// Whether this machine's agent knows three voters that can vote.
pub(crate) fn has_voters(lab: &Lab, machine: usize) -> bool {
    ask_machine(lab, machine, "voters").is_some_and(|all| {
        items(&all["Voters"])
            .filter(|one| one["CanVote"] == true)
            .count()
            == ALL.len()
    })
}

fn all_volumes(lab: &Lab, test: impl Fn(&Value) -> bool) -> bool {
    let protection = ask(lab, "protection");
    !protection.is_null() && items(&protection["Volumes"]).all(test)
}

/// Only folders return by themselves. Data that is only in volumes stays on its new machine.
pub(crate) fn are_folders_on_first_machine(lab: &Lab) -> bool {
    all_volumes(lab, |volume| {
        volume["Folder"].is_null() || volume["Node"] == "m1"
    })
}

pub(crate) fn has_copies(lab: &Lab) -> bool {
    all_volumes(lab, |volume| {
        Some(items(&volume["Copies"]).count() as u64) >= volume["CopiesWanted"].as_u64()
            && volume["Trouble"].is_null()
    })
}

pub(crate) fn has_backup(lab: &Lab) -> bool {
    items(&ask(lab, "protection")["Volumes"]).any(|volume| !volume["BackedUpAt"].is_null())
}

/// The age in seconds of the oldest copy of data that has changed since, and its service.
pub(crate) fn oldest_copy(lab: &Lab) -> Option<(i64, String)> {
    let (protection, now) = (ask(lab, "protection"), jiff::Timestamp::now().as_second());
    let changed = items(&protection["Volumes"]).filter(|volume| volume["IsUnchanged"] != true);
    let ages = changed.filter_map(|volume| {
        let times = items(&volume["Copies"]).filter_map(|copy| copy["TakenAt"].as_i64());
        Some((now - times.min()?, volume["Service"].as_str()?.to_owned()))
    });
    ages.max()
}
