//! The lines and messages of a home whose machine dies and returns.

use serde_json::json;
use shoal_api_types::protection::DataState;
use shoal_samples::{node, service, task, typed};
use shoal_scheduler::{
    recovery::DataOverview,
    task::Slot,
    view::{ClusterView, RestoreView, SnapshotView, TaskKey},
};

use super::*;
use crate::monitor::recorder::loss_entries;

const APPS: std::ops::Range<u128> = 10..22;

/// Twelve apps with copies on the second of three machines. The first app is idle.
struct Home {
    view: ClusterView,
    overview: DataOverview,
    data: DataState,
    alarms: Alarms,
    incidents: Incidents,
    told: Told,
    messages: Vec<String>,
    /// The entries of the timeline about losses.
    losses: Vec<String>,
    now: Duration,
}

impl Home {
    fn new() -> Self {
        let services = Vec::from_iter(APPS.map(|id| {
            service(
                id,
                &json!({"Name": format!("a{id}"), "Mode": {"Replicated": {"Replicas": 1}}})
                    .to_string(),
            )
        }));
        let (mut view, mut overview, mut data) = (
            shoal_samples::view("n", &services),
            DataOverview::default(),
            DataState::default(),
        );
        for number in 1..=3 {
            view.nodes
                .entry(node(number).id)
                .or_insert(node(number))
                .hostname = format!("m{number}");
        }
        let (home, slot) = (node(2).id, Slot::Number(1));
        for one in view.services.values_mut() {
            one.desired_tasks = 1;
            let kept = vec![SnapshotView {
                node: node(3).id,
                id: one.spec.name.clone(),
                taken_at: Duration::from_secs(970),
            }];
            view.homes.insert((one.id, slot), home);
            view.copies.push(CopiesView {
                service: one.id,
                slot,
                home: Some(home),
                kept,
                set_aside: vec![],
                troubles: vec![],
                restore: None,
            });
            let mut copied = json!({"Name": "", "Services": [one.id], "Volumes": [], "Home": home.to_string(), "Step": "AwaitReturn"});
            (
                copied["Words"],
                copied["MayStillRun"],
                copied["LacksVoters"],
            ) = (json!(""), json!(false), json!(false));
            overview.copied.push(typed(copied));
        }
        data.repositories.insert("a10".into(), "idle".into());
        data.reports
            .entry(home)
            .or_default()
            .unchanged
            .insert("idle".into());
        let (alarms, incidents, told, messages) = Default::default();
        Self {
            view,
            overview,
            data,
            alarms,
            incidents,
            told,
            messages,
            losses: Vec::new(),
            now: Duration::from_secs(1_000),
        }
    }

    /// Returns the lines of the status.
    fn after(&mut self, seconds: u64) -> Vec<String> {
        self.now += Duration::from_secs(seconds);
        let facts = Facts {
            view: &self.view,
            overview: &self.overview,
            data: &self.data,
            sites: &[],
            now: self.now,
        };
        let before = std::mem::replace(&mut self.told, self.incidents.tell(&facts, &self.alarms));
        let losses = loss_entries(Some(&before), &self.told, &self.alarms);
        self.losses.extend(losses.into_iter().map(|one| one.text));
        let before = before.sent;
        let begun = self
            .told
            .sent
            .iter()
            .filter(|(subject, _)| !before.contains_key(subject));
        let ended = before
            .iter()
            .filter(|(subject, _)| !self.told.sent.contains_key(subject) && !subject.is_event());
        self.messages
            .extend(
                begun
                    .map(|(_, text)| text.clone())
                    .chain(ended.map(|(subject, old)| {
                        crate::monitor::all_clear::sentence(&self.view, subject, old)
                    })),
            );
        self.told.shown.values().cloned().collect()
    }

    fn set_power(&mut self, is_on: bool) {
        let subject = Subject::Node(node(2).id.to_string());
        self.view.nodes.get_mut(&node(2).id).unwrap().status = if is_on {
            NodeStatus::Ready
        } else {
            NodeStatus::Down
        };
        self.alarms.remove(&subject);
        self.alarms
            .extend((!is_on).then(|| (subject, "m2 is down".into())));
    }

    fn restore(&mut self, id: u128, has_failed_over: bool) {
        let (at, home) = (
            APPS.clone().position(|other| other == id).unwrap(),
            node(3).id,
        );
        let (copies, data) = (&mut self.view.copies[at], &mut self.overview.copied[at]);
        (copies.home, copies.restore) = (
            Some(home),
            Some(RestoreView {
                taken_at: copies.kept[0].taken_at,
                restored_at: self.now,
            }),
        );
        (data.home, data.step, data.has_failed_over) =
            (home.to_string(), Step::Stay, has_failed_over);
        self.view
            .homes
            .insert((ServiceId(id), Slot::Number(1)), home);
        self.alarms.insert(
            Subject::Restore(format!("a{id}.1"), self.now.as_secs()),
            "restored".into(),
        );
        let running = task(id, id, 1, 3);
        self.view.tasks.insert(
            TaskKey {
                task: running.report.id,
                node: home,
            },
            running,
        );
    }
}

#[test]
fn a_power_cut_takes_one_line_and_three_messages() {
    let mut home = Home::new();
    home.set_power(false);
    assert_eq!(home.after(0).len(), 1);
    home.alarms
        .extend(APPS.map(|id| (Subject::Service(ServiceId(id)), "can't start".into())));
    assert_eq!(home.after(60).len(), 1);
    for id in APPS {
        home.restore(id, true);
        home.alarms.remove(&Subject::Service(ServiceId(id)));
        home.alarms
            .insert(Subject::Copies(format!("a{id}.1")), "too few".into());
        assert_eq!(home.after(2).len(), 1);
    }
    assert_eq!(home.after(1_000).len(), 1);
    home.set_power(true);
    assert_eq!(home.after(1).len(), 1);
    home.alarms.retain(|subject, _| subject.is_event());
    assert_eq!(home.after(400), [""; 0]);
    let [down, recovered, back] = &home.messages[..] else {
        panic!("{:#?}", home.messages)
    };
    assert!(down.starts_with("m2 is down. To be restored"), "{down}");
    assert!(
        recovered.contains("and 6 more were restored on m3, losing at most 31 s of writes"),
        "{recovered}"
    );
    assert_eq!(back, "m2 is back");
    assert_eq!(home.losses, std::slice::from_ref(recovered));

    (home.incidents, home.messages) = Default::default();
    assert_eq!(
        (home.after(1), home.messages),
        (vec![], vec![]),
        "a new agent tells nothing again"
    );
}

#[test]
fn an_app_that_was_idle_may_lack_the_writes_since_the_last_look_at_it() {
    let mut home = Home::new();
    let mount = json!({"Type": "volume", "Source": "data", "VolumeOptions": {"Labels": {"shoal.copies": "2"}}});
    let spec = json!({"Name": "a10", "TaskTemplate": {"ContainerSpec": {"Image": "db", "Mounts": [mount]}}});
    home.view.services.retain(|id, _| *id == ServiceId(10));
    home.view.services.get_mut(&ServiceId(10)).unwrap().spec = service(10, &spec.to_string()).spec;
    home.overview.copied[0].slowed_to = Some(Duration::from_secs(60));
    home.now += Duration::from_secs(86_400);
    home.set_power(false);
    home.after(0);
    home.restore(10, true);
    let lines = home.after(1).concat();
    assert!(lines.contains("losing at most 80 s of writes"), "{lines}");
}

#[test]
fn the_move_back_to_its_folders_is_announced_until_an_app_is_back() {
    let mut home = Home::new();
    let labels = json!({"shoal.copies": "2", "shoal.together": "true"});
    let mount = json!({"Type": "volume", "Source": "data", "VolumeOptions": {"Labels": labels}});
    let extras = json!({"Folders": [{"Path": "/srv/wiki", "Node": node(2).id.to_string()}]});
    let spec = json!({
        "Name": "a10",
        "Labels": {"com.docker.stack.namespace": "wiki", "shoal.container": extras.to_string()},
        "TaskTemplate": {"ContainerSpec": {"Image": "db", "Mounts": [mount]}},
    });
    home.view.services.get_mut(&ServiceId(10)).unwrap().spec = service(10, &spec.to_string()).spec;
    home.set_power(false);
    home.after(0);
    home.restore(10, true);
    home.restore(11, true);
    home.set_power(true);
    home.after(1);
    let back = home.messages.last().unwrap();
    assert!(back.ends_with(": wiki"), "{back}");
    // It moves back, and its owner then moves it away.
    for (number, is_announced) in [(3, true), (2, false), (1, false)] {
        home.view.copies[0].home = Some(node(number).id);
        home.after(1);
        let were_back = &home.told.machines[&node(2).id];
        let words = crate::monitor::all_clear::move_back(&home.view, node(2).id, were_back);
        assert_eq!(words.is_some(), is_announced, "{number}");
    }
}

#[test]
fn each_restored_app_is_named_with_its_own_machine() {
    let mut home = Home::new();
    home.set_power(false);
    home.after(0);
    home.restore(11, true);
    home.restore(12, true);
    home.view.copies[2].home = Some(node(1).id);
    let lines = home.after(1).concat();
    for words in ["a11 was restored on m3", "a12 was restored on m1"] {
        assert!(lines.contains(words), "{lines}");
    }
}

#[test]
fn a_second_writer_and_a_damaged_copy_are_told_during_a_story() {
    let mut home = Home::new();
    home.set_power(false);
    home.after(0);
    home.alarms.extend([
        (Subject::OtherWriter(ServiceId(10)), "writer".into()),
        (Subject::CopyDamage("a10.1".into()), "damage".into()),
    ]);
    home.after(1);
    assert_eq!(home.messages[1..], ["writer", "damage"]);
}

#[test]
fn a_reboot_is_not_told_as_a_failover() {
    let mut home = Home::new();
    for data in &mut home.overview.copied {
        data.awaits_reboot = true;
    }
    home.set_power(false);
    home.after(0);
    home.set_power(true);
    home.after(90);
    let [down, back] = &home.messages[..] else {
        panic!("{:#?}", home.messages)
    };
    assert!(
        down.starts_with("m2 is down. Down until it has rebooted: a10"),
        "{down}"
    );
    assert_eq!(back, "m2 is back");
}

#[test]
fn an_app_that_is_unhealthy_after_a_reboot_shows_without_a_further_message() {
    let mut home = Home::new();
    home.set_power(false);
    home.after(0);
    home.set_power(true);
    let mut running = task(10, 10, 1, 2);
    std::sync::Arc::make_mut(&mut running.report).message =
        shoal_scheduler::spec::Extras::UNHEALTHY.into();
    home.view.tasks.insert(running.key(), running);
    home.alarms
        .insert(Subject::Service(ServiceId(10)), "a10 is unhealthy".into());
    assert_eq!(home.after(30), ["a10 is unhealthy"]);
    assert!(home.messages.iter().all(|one| !one.contains("unhealthy")));
}

#[test]
fn the_restore_of_a_stopped_app_belongs_to_the_story() {
    let mut home = Home::new();
    let mut stopped = service(
        10,
        r#"{"Name": "a10", "Mode": {"Replicated": {"Replicas": 0}}}"#,
    );
    stopped.desired_tasks = 0;
    home.view.services.insert(stopped.id, stopped);
    home.set_power(false);
    home.after(0);
    home.now += Duration::from_secs(60);
    APPS.for_each(|id| home.restore(id, true));
    home.after(1);
    assert_eq!(home.messages.len(), 2, "{:#?}", home.messages);
}

#[test]
fn a_story_begins_with_the_words_of_its_alarm() {
    let mut home = Home::new();
    home.set_power(false);
    for words in [
        "Zone shop is offline: m2 can't be reached",
        "Zone shop was offline until a moment ago: m2 can be reached again",
    ] {
        home.alarms
            .insert(Subject::Node(node(2).id.to_string()), words.into());
        let lines = home.after(1);
        assert!(lines[0].starts_with(words), "{lines:?}");
    }
}

#[test]
fn what_is_still_wrong_later_gets_its_own_alarm() {
    let mut home = Home::new();
    home.set_power(false);
    home.after(0);
    APPS.for_each(|id| home.restore(id, true));
    home.view
        .tasks
        .retain(|_, task| task.report.service != ServiceId(15));
    home.alarms
        .insert(Subject::Service(ServiceId(15)), "crashes".into());
    assert!(home.after(1).concat().ends_with("Not running yet: a15"));
    assert_eq!(home.after(300)[1], "crashes");
}

#[test]
fn restores_that_hang_or_are_blocked_get_the_second_message() {
    for step in [
        Step::Restore,
        Step::Blocked(shoal_scheduler::recovery::Obstacle::NoCopy),
    ] {
        let mut home = Home::new();
        home.set_power(false);
        home.after(0);
        home.overview
            .copied
            .iter_mut()
            .for_each(|data| data.step = step);
        home.after(60);
        home.after(300);
        assert!(
            home.messages[1].ends_with("and 6 more"),
            "{:?}",
            home.messages
        );
    }
}

#[test]
fn a_restore_is_news_only_if_no_user_has_ordered_it() {
    for (has_failed_over, lines) in [(false, 0), (true, 1)] {
        let mut home = Home::new();
        home.after(0);
        home.restore(11, has_failed_over);
        assert_eq!((home.after(1).len(), home.messages.len()), (lines, lines));
    }
}
