//! What a recording has and lacks, and what it costs the agents.

use serde_json::json;
use shoal_scheduler::recording::{Event, Request, read};
use shoal_sim::links::Loss;

use crate::live::{Live, quiet_file, replay, service};

#[test]
fn a_recording_has_no_payloads_and_no_hashes_of_them() {
    let mut spec = service("shop", 1);
    spec["Labels"] = json!({"note": "hidden", "shoal.priority": "3"});
    spec["TaskTemplate"]["ContainerSpec"] = json!({
        "Image": "hidden.example/hidden", "Command": ["hidden"], "Args": ["hidden"], "Env": ["hidden=hidden"],
        "Labels": {"hidden": "hidden"}, "Hostname": "hidden", "Dir": "/hidden", "User": "hidden",
        "Healthcheck": {"Test": ["CMD", "hidden"]},
        "Mounts": [
            {"Type": "bind", "Source": "/hidden", "Target": "/hidden"},
            {"Type": "volume", "Source": "nfs", "Target": "/hidden2",
             "VolumeOptions": {"DriverConfig": {"Name": "local", "Options": {"o": "password=hidden"}}}},
        ],
    });
    spec["TaskTemplate"]["LogDriver"] = json!({"Name": "splunk", "Options": {"token": "hidden"}});
    let mut live = Live::new();
    live.record(1 << 20);
    live.deploy(1, &spec);
    live.run(2);
    let (view, file) = (live.view(0), live.file());
    assert!(
        file.contains("\"shop\"") && file.contains("shoal.priority"),
        "{file}"
    );
    assert!(!file.contains("hidden"), "{file}");
    for service in view.services.values() {
        assert!(!file.contains(&service.template.to_string()), "{file}");
    }
}

#[test]
fn a_quiet_cluster_adds_nothing_to_its_recording() {
    let entries = read(quiet_file().as_bytes()).unwrap().entries;
    let late: Vec<_> = entries.iter().filter(|entry| entry.at_ms > 2_000).collect();
    assert!(
        matches!(late[..], [last] if matches!(last.event, Event::End { .. })),
        "{late:?}"
    );
}

#[test]
fn the_loss_of_each_link_is_measured_in_its_own_direction() {
    let mut live = Live::new();
    let mut lossy = live.world.links.link.clone();
    lossy.loss = Loss::Independent(0.3);
    live.world.links.set(1, 2, lossy);
    live.record(1 << 20);
    live.run(30);
    let way = [1, 2].map(|node| live.world.machines[node].id());
    let mut losses = Vec::new();
    for entry in read(live.file().as_bytes()).unwrap().entries {
        if let Event::Link {
            peer,
            loss_percent: loss @ 1..,
            delay_us,
        } = entry.event
        {
            assert_eq!(([peer, entry.node], delay_us), (way, 1_000));
            losses.push(usize::from(loss));
        }
    }
    assert!(
        (20..40).contains(&(losses.iter().sum::<usize>() / losses.len())),
        "{losses:?}"
    );
}

#[test]
fn a_full_recording_ends_within_its_size_and_can_be_read() {
    let mut live = Live::new();
    live.record(12_000);
    for replicas in 1..20 {
        live.deploy(0, &service("web", replicas));
        live.run(1);
    }
    let file = live.file();
    assert!((11_000..=12_000).contains(&file.len()), "{}", file.len());
    let last = read(file.as_bytes()).unwrap().entries.pop().unwrap();
    assert!(last.event == Event::Full && last.at_ms < 15_000, "{last:?}");
    let warnings = replay(&file, &[]).ending.warnings.join("\n");
    assert!(warnings.contains("maximum size"), "{warnings}");
}

#[test]
fn a_journal_has_a_timer_only_while_somebody_records() {
    let mut live = Live::new();
    let open = |live: &Live| {
        live.journals
            .iter()
            .filter(|(one, _)| one.next_deadline().is_some())
            .count()
    };
    assert_eq!(open(&live), 0);
    live.page(0, Request::default());
    live.run(1);
    assert_eq!(open(&live), 5, "beacons open the other journals");
    let last = Request {
        is_last: true,
        ..Request::default()
    };
    (0..4).for_each(|node| drop(live.page(node, last)));
    live.run(6);
    assert_eq!(open(&live), 1, "beacons don't open a journal again");
    let (view, mut later) = (live.view(4), live.now(4));
    later.boot += std::time::Duration::from_secs(600);
    live.journals[4].0.tick(&view, later, |_| None);
    assert_eq!(open(&live), 0, "the lease ends without the recorder");
}
