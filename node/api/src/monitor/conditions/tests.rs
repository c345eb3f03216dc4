//! When the alarms of typical troubles begin and end.

use std::sync::Arc;

use shoal_api_types::protection::DataState;
use shoal_samples as samples;
use shoal_scheduler::{
    condition::OpenAlarms,
    placement::PendingSlot,
    recovery::DataOverview,
    sites::{self, SiteState},
    spec::Extras,
    task::{ServiceId, Slot, TaskReport, TaskState},
    view::{ClusterView, JobView, RestoreView},
};

use super::*;
use crate::monitor::failures::tests::{SECOND, crashed, run};

const WEB: Subject = Subject::Service(ServiceId(1));
const NONE: [Subject; 0] = [];

#[derive(Default)]
struct Watch {
    open: OpenAlarms,
    overview: DataOverview,
    sites: Vec<SiteState>,
}

impl Watch {
    /// The subjects that have an alarm at this second.
    fn at(&mut self, second: u32, view: &ClusterView) -> Vec<Subject> {
        let facts = Facts {
            view,
            overview: &self.overview,
            data: &DataState::default(),
            sites: &self.sites,
            now: SECOND * second,
        };
        self.open.follow(view, all(&facts, &[], &[]), facts.now);
        self.open.alarms().keys().cloned().collect()
    }

    /// With the alarm of a crash loop.
    fn alarmed() -> Self {
        let mut watch = Self::default();
        assert_eq!(watch.at(110, &crashed(|_| ())), [WEB]);
        watch
    }
}

/// The second node has this status. Returns its subject, too.
fn with_node(status: NodeStatus) -> (ClusterView, Subject) {
    let (mut view, id) = (crashed(run), samples::node(2).id);
    view.nodes.get_mut(&id).unwrap().status = status;
    (view, Subject::Node(id.to_string()))
}

fn broken_site() -> (ClusterView, Vec<SiteState>) {
    let web = ServiceView {
        desired_tasks: 1,
        ..samples::service(1, r#"{"Name":"web","Labels":{"shoal.host":"web"}}"#)
    };
    let view = samples::view("n", &[web]);
    let sites = sites::states(&view, &[].into(), Duration::ZERO);
    (view, sites)
}

#[test]
fn the_reason_from_before_a_restore_raises_no_alarm() {
    let (mut view, service, slot) = (broken_site().0, ServiceId(1), Slot::Number(1));
    view.pending.push(PendingSlot {
        service,
        slot,
        reason: "waits for its former home".to_owned(),
    });
    view.pending_since.insert((service, slot), Duration::ZERO);
    assert_eq!(Watch::default().at(601, &view), [WEB]);
    view.copies.push(CopiesView {
        service,
        slot,
        home: None,
        kept: Vec::new(),
        set_aside: Vec::new(),
        troubles: Vec::new(),
        restore: Some(RestoreView {
            taken_at: SECOND * 500,
            restored_at: SECOND * 600,
        }),
    });
    let mut watch = Watch::default();
    assert!(!watch.at(601, &view).contains(&WEB));
    assert!(watch.at(605, &view).contains(&WEB));
}

#[test]
fn a_restore_that_leaves_a_shop_stopped_raises_an_alarm() {
    let spec = serde_json::json!({"Name": "till", "Labels": {restoring::ZONES_LABEL: "shop-1"}});
    let view = samples::view("n", &[samples::service(1, &spec.to_string())]);
    let mut watch = Watch::default();
    assert_eq!(watch.at(60, &view), NONE);
    assert_eq!(watch.at(120, &view), [WEB]);
    assert!(watch.open.alarms()[&WEB].contains("shop-1"));
}

#[test]
fn a_crash_loop_is_one_alarm_until_a_task_stays_up() {
    let early = crashed(|next| next.restarts = 1);
    assert_eq!(Watch::default().at(110, &early), NONE);
    let mut watch = Watch::alarmed();
    assert!(watch.open.alarms()[&WEB].contains("127"));
    assert_eq!(watch.at(120, &crashed(run)), [WEB]);
    assert_eq!(watch.at(130, &crashed(run)), NONE);
}

#[test]
fn the_alarm_of_a_migration_ends_when_it_has_ended_well() {
    let done = crashed(|next| {
        run(next);
        (next.state, next.state_at) = (TaskState::Complete, SECOND * 114);
    });
    assert_eq!(Watch::alarmed().at(115, &done), NONE);
}

#[test]
fn a_crash_loop_has_not_ended_only_because_its_machine_has_died() {
    let mut lost = crashed(|_| ());
    (lost.tasks.values_mut()).for_each(|task| task.node_is_alive = false);
    assert_eq!(Watch::alarmed().at(999, &lost), [WEB]);
    assert_eq!(Watch::default().at(999, &lost), NONE);
}

#[test]
fn a_second_writer_has_an_alarm_beside_that_of_its_service() {
    let mut watch = Watch::alarmed();
    watch.overview.other_writers = vec![(ServiceId(1), "a writer".to_owned())];
    let both = [Subject::OtherWriter(ServiceId(1)), WEB];
    assert_eq!(watch.at(111, &crashed(|_| ())), both);
}

fn fall_sick(task: &mut TaskReport) {
    run(task);
    task.restarts = 0;
    task.message = format!("started; {}", Extras::UNHEALTHY);
}

#[test]
fn an_unhealthy_container_raises_an_alarm_while_its_check_fails() {
    let stopped = crashed(|next| {
        run(next);
        (next.state, next.pid) = (TaskState::Shutdown, Some(0));
        next.state_at = SECOND * 113;
    });
    for state in [TaskState::Starting, TaskState::Running] {
        let sick = crashed(|next| {
            fall_sick(next);
            next.state = state;
        });
        for later in [&crashed(run), &stopped] {
            let mut watch = Watch::default();
            assert_eq!(watch.at(999, &sick), [WEB]);
            assert_eq!(watch.at(999, later), NONE);
        }
    }
}

#[test]
fn a_worker_raises_no_alarm_about_a_service_that_it_was_not_given() {
    let mut view = crashed(fall_sick);
    (view.nodes.values_mut()).for_each(|node| node.is_demoted = true);
    assert_eq!(Watch::default().at(999, &view), NONE);
}

#[test]
fn a_failed_job_has_not_recovered_only_because_its_machine_has_died() {
    let (mut view, mut watch) = (crashed(|_| ()), Watch::default());
    let set_job = |view: &mut ClusterView, completed| {
        view.services.get_mut(&ServiceId(1)).unwrap().job = Some(JobView {
            iteration: 0,
            completed,
            failed: 0,
        });
    };
    set_job(&mut view, 0);
    assert_eq!(watch.at(110, &view), [WEB]);
    (view.tasks.values_mut()).for_each(|task| task.node_is_alive = false);
    assert_eq!(watch.at(120, &view), [WEB]);
    set_job(&mut view, 1);
    assert_eq!(watch.at(130, &view), NONE);
}

#[test]
fn a_dead_node_is_not_back_only_because_this_agent_has_restarted() {
    let [(unknown, node), (down, _), (ready, _)] =
        [NodeStatus::Unknown, NodeStatus::Down, NodeStatus::Ready].map(with_node);
    let (mut watch, node) = (Watch::default(), [node]);
    assert_eq!(watch.at(999, &unknown), NONE);
    assert_eq!(watch.at(999, &down), node);
    watch.open = OpenAlarms::resume(watch.open.alarms().clone());
    assert_eq!(watch.at(999, &unknown), node);
    assert_eq!(watch.at(999, &ready), NONE);
}

#[test]
fn a_reboot_raises_an_alarm_only_when_it_is_overdue() {
    let ((down, node), mut watch) = (with_node(NodeStatus::Down), Watch::default());
    watch.overview.planned.machines.insert(samples::node(2).id);
    assert_eq!(watch.at(1_000, &down), NONE);
    assert_eq!(watch.at(1_239, &down), NONE);
    assert_eq!(watch.at(1_240, &down), [node]);
}

#[test]
fn a_site_is_not_broken_during_planned_work_or_just_after_it() {
    let ((view, sites), mut watch) = (broken_site(), Watch::default());
    watch.sites = sites;
    watch.overview.planned.services.insert(ServiceId(1));
    assert_eq!([watch.at(0, &view), watch.at(100, &view)], [NONE; 2]);
    watch.overview.planned.services.clear();
    assert_eq!(watch.at(180, &view), NONE);
    assert_eq!(watch.at(190, &view).len(), 1);
}

#[test]
fn a_site_is_not_broken_while_its_first_task_starts() {
    let ((mut view, sites), mut watch) = (broken_site(), Watch::default());
    let mut task = samples::task(1, 1, 1, 1);
    Arc::make_mut(&mut task.report).state = TaskState::Preparing;
    view.tasks.insert(task.key(), task);
    watch.sites = sites;
    assert_eq!([watch.at(0, &view), watch.at(200, &view)], [NONE; 2]);
    assert_eq!(watch.at(240, &view).len(), 1);
}

#[test]
fn neither_a_short_failure_of_a_site_nor_a_short_recovery_is_news() {
    let ((view, broken), mut watch) = (broken_site(), Watch::default());
    for (second, is_broken, count) in [
        (0, true, 0),
        (29, true, 0),
        (30, true, 1),
        (31, false, 1),
        (42, true, 1),
        (50, false, 1),
        (65, false, 0),
    ] {
        watch.sites = if is_broken { broken.clone() } else { vec![] };
        assert_eq!(watch.at(second, &view).len(), count, "{second}");
    }
}

#[test]
fn a_short_outage_of_a_zone_raises_no_alarm_and_a_flaky_uplink_one() {
    let (mut view, mut shop) = (samples::view("n", &[]), samples::node(9));
    shop.spec.labels.insert("shoal.zone".into(), "shop".into());
    let (mut watch, mut changes) = (Watch::default(), Vec::new());
    for second in 0..600 {
        shop.status = match second {
            10..50 | 100..200 | 260..270 | 350..400 => NodeStatus::Unknown,
            _ => NodeStatus::Ready,
        };
        view.nodes.insert(shop.id, shop.clone());
        let before = watch.open.alarms().len();
        changes.extend((watch.at(second, &view).len() != before).then_some(second));
    }
    assert_eq!(changes, [145, 520]);
}
