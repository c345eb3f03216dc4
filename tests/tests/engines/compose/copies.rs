//! `up --copies`, and what users are told when copies fail.

use std::{
    io::{Read, Write},
    net::TcpListener,
    sync::mpsc,
    time::Duration,
};

use shoal_tests::{Lab, within};

use super::{App, SOON, alerts::wait_for_alerts};
use crate::{ALL, Turn};

/// Lets the agents send their notifications here. The result waits for one with certain words.
fn notifications(lab: &Lab) -> impl FnMut(&str) {
    let (listener, (sender, bodies)) = (
        TcpListener::bind((lab.address(254), 0)).expect("a free port"),
        mpsc::channel(),
    );
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = String::new();
            stream
                .set_read_timeout(Some(Duration::from_secs(2)))
                .expect("a timeout");
            // The timeout ends the request.
            let _ = stream.read_to_string(&mut request);
            let _ = (
                stream.write_all(b"HTTP/1.1 204 X\r\n\r\n"),
                sender.send(request),
            );
        }
    });
    for machine in ALL {
        lab.run(&["agent", &machine.to_string(), "--notify", &url])
            .ok();
    }
    let mut all = String::new();
    move |words| {
        within(SOON, words, || {
            all.extend(bodies.try_iter());
            all.contains(words).then_some(()).ok_or(all.clone())
        })
    }
}

fn has_metric(lab: &Lab, machine: usize, start: &str) {
    within(SOON, start, || {
        let (_, text) = lab.try_ask(machine, "GET", "/shoal/v1/metrics", None)?;
        text.as_str()
            .unwrap_or_default()
            .lines()
            .any(|line| line.starts_with(start))
            .then_some(())
            .ok_or(text.to_string())
    });
}

#[test]
fn an_app_outlives_its_machine_with_every_kind_of_data_and_says_what_went_wrong() {
    const FILES: &str = "/named/f /folder/f /file /unnamed/f /image/f /media/f";
    let Some(lab) = Lab::up(3) else { return };
    let mut told = notifications(&lab);
    let app = App::new(&lab, "safe", "services:
  db:
    build: {dockerfile_inline: \"FROM shoal-lab:1\\nVOLUME /image\"}
    stop_signal: SIGKILL
    volumes: ['named:/named', './folder:/folder', './file:/file', /unnamed, '/srv/media:/media']
    x-shoal: {keep: /srv/media}
  web: {build: {dockerfile_inline: \"FROM shoal-lab:1\\nENV WEB=1\"}, stop_signal: SIGKILL, deploy: {replicas: 0}}
  tied: {IDLE, volumes: ['/srv/other:/other:ro']}
volumes: {named: }");
    assert_eq!(
        app.on(1, "c up -d --copies 2 --copy-every 1s").err.trim(),
        "--copy-every must be at least 10s"
    );
    let mount = "mount -t tmpfs disk /srv/media";
    app.sh(&format!("touch file; mkdir /srv/media; {mount}; c up -d --copies 2 --copy-every 10s --restore-after 10s"));
    let said = app.on(1, "c down; c up -d");
    assert!(
        said.ok().contains("start elsewhere after 10s")
            && said.out.contains("loses at most the last 10s"),
        "{said:?}"
    );
    assert!(
        said.out.contains("wait for it") && said.err.contains("copies leave out folder /srv/other"),
        "{said:?}"
    );
    app.soon(
        &format!("c exec db sh -c 'for f in {FILES}; do echo -n x >$f; done' && echo done"),
        "done",
    );

    app.sh("mkdir /srv/away; mount --bind /srv/media /srv/away; umount -l /srv/media; touch /srv/media/stray");
    app.soon(
        "shoal volume ls | grep -c '^safe_media.*is not mounted'",
        "1",
    );
    app.sh("mount --bind /srv/away /srv/media");
    app.sh(
        "mv folder gone; RESTIC_PASSWORD=p shoal backup schedule --every 1h --repo /srv/backups",
    );
    told("Scheduled backups fail: it lacks volume");
    told("Copies of safe_db.1: no new copy");
    let troubles = ["BackupsFailing", "CopiesFailing"];
    wait_for_alerts(&lab, &troubles, &["DataRestored"]);
    has_metric(
        &lab,
        2,
        r#"shoal_volume_copies_failing{volume="safe_named",service="safe_db",slot="1"} 1"#,
    );
    app.sh("mv gone folder; shoal backup schedule --off");
    told("The copies of safe_db.1 are good again");
    app.soon(
        "shoal volume ls | grep -c 'safe_db.1.*up to date.*up to date'",
        "6",
    );
    for keeper in [2, 3] {
        app.soon_on(
            keeper,
            "docker images --format '{{.Repository}}' | grep -c safe-",
            "2",
        );
    }
    wait_for_alerts(
        &lab,
        &[],
        &[
            &troubles[..],
            &["TooFewCopies", "CopiesLag", "VolumeNotProtected"],
        ]
        .concat(),
    );

    lab.run(&["kill", "1"]).ok();
    app.soon_on(2, &format!("c -p safe exec db cat {FILES}"), "xxxxxx");
    told("safe was restored on");
    wait_for_alerts(&lab, &["DataRestored", "TooFewCopies"], &[]);
    has_metric(
        &lab,
        2,
        r#"shoal_data_restored_age_seconds{service="safe_db""#,
    );
    app.soon_on(
        2,
        &format!("c -p safe exec db sh -c 'for f in {FILES}; do echo -n y >$f; done' && echo done"),
        "done",
    );
    lab.run(&["boot", "1"]).ok();
    app.sh(&format!(
        "mountpoint /srv/media || {mount}; echo -n old >/srv/media/f"
    ));
    lab.run(&["mend", "1"]).ok();
    app.soon(
        "shoal volume ls 2>&1 | grep -c 'replaced data that m1 had'",
        "1",
    );
    app.soon("cat folder/f /srv/media/f", "yy");
    app.on(1, "touch file").refused(&["Read-only file system"]);
    // Only a folder that somebody has changed since its snapshot is kept. Another mount reaches its old files.
    app.sh("mkdir ../below; mount --bind . ../below; echo -n edit >>../below/folder/f; umount ../below");
    app.sh("shoal volume move safe_db 1 m1");
    app.soon("cat folder/f file /srv/media/f folder.replaced-1/f ; ls -d file.replaced-* /srv/media/.shoal-* || true", "yyyxedit");
    assert_eq!(
        app.sh("shoal snapshot get $(shoal snapshot ls | awk '/replaced/ {print $1}') db:/media/f"),
        "old"
    );
    app.sh("shoal volume move safe_db 1 m2");
    app.soon(&format!("c exec db cat {FILES}"), "yyyyyy");
}

#[test]
fn a_damaged_copy_is_marked_and_made_again_although_its_files_have_not_changed() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "worn",
        "services: {db: {IDLE, volumes: ['./data:/data']}}",
    );
    app.sh("mkdir data; echo once >data/old; head -c 3000000 /dev/urandom >data/photo; c up -d --copies 2 --copy-every 10s --restore-after never");
    let is_good = "shoal volume ls | grep -c '^worn_.*up to date.*up to date.*ago *in use'";
    app.soon(is_good, "1");
    // Without this file, the first snapshot can't be repaired. The manual one can.
    app.sh("rm data/old; shoal snapshot create worn");
    let damage = |machine, script: &str| {
        app.on(machine, &format!("flip() {{ for f; do printf XXXX | dd of=$f bs=1 seek=40 conv=notrunc; done; }}; cd /var/lib/shoal/copies/*/worn_db.1; {script}")).ok();
    };
    for scripts in [
        ["flip $(find data -size +1M)", "flip config"],
        ["flip index/*", "flip snapshots/*"],
        ["rm data/*/*", "truncate -s 99 data/*/*"],
    ] {
        // No copy is repaired while the home can't read its data.
        app.sh("mv data gone");
        wait_for_alerts(app.lab, &["CopiesLag"], &[]);
        damage(2, scripts[0]);
        damage(3, scripts[1]);
        let said = app.on(1, "shoal snapshot verify worn_db");
        assert!(
            said.status == 1 && said.err.matches(": damaged").count() == 2,
            "{said:?}"
        );
        app.soon(
            "shoal volume ls | grep -c '^worn_.*(damaged).*(damaged)'",
            "1",
        );
        wait_for_alerts(app.lab, &["VolumeNotProtected"], &[]);
        app.sh("mv gone data");
        app.soon("shoal volume ls | grep -c '^worn_.*in use'", "1");
        app.sh("shoal snapshot verify worn_db");
        if scripts[1] == "flip config" {
            app.sh("shoal snapshot ls worn_db | grep ' m2 .*manual'");
        }
    }
    app.sh("cp data/photo .; id=$(shoal snapshot ls worn_db | awk '$3 == \"m2\" {id = $1} END {print id}'); shoal snapshot restore $id");
    app.soon("cmp data/photo photo && echo same", "same");
    app.sh("c down -v");
}

/// Writes through a memory map whose page is dirty already, which changes no time of the file. Also writes to
/// another file during each pause.
const MAPPED: &str = "
import mmap, os, time
memory = mmap.mmap(os.open('data/mapped', os.O_RDWR), 0)
for digit in '123456789':
    memory[0] = ord(digit)
    for _ in range(400):
        os.utime('data/two')
        time.sleep(0.005)";

#[test]
fn quiet_files_need_no_pause_and_no_change_among_many_is_missed() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "many",
        "services: {db: {IDLE, volumes: ['./data:/data']}}",
    );
    let mut pauses = shoal_tests::Pauses::watch(&[app.lab.pause_notes(1)]);
    app.sh("mkdir -p data/d; echo 0 >data/mapped; (cd data/d; seq 20000 | xargs touch); sleep 3; c up -d --copies 2 --copy-every 10s --restore-after never");
    let is_current = "shoal volume ls | grep -c '^many_.*up to date.*up to date'";
    app.soon(is_current, "1");
    assert_eq!(pauses.order(), "");
    app.sh(&format!(r#"rm data/d/1; mv data/d/2 data/two; ln -s "$(printf 'caf\351')" data/link; python3 -c "{MAPPED}""#));
    let newest = "id=$(shoal snapshot ls -q many_db | tail -n 1)";
    app.soon_on(
        2,
        "cat /var/lib/docker/shoal-standbys/*/many_*/files/*/mapped",
        "9",
    );
    assert_ne!(pauses.order(), "", "changing files need a pause");
    app.soon(is_current, "1");
    app.sh(&format!(
        "cp -a data before; {newest}; shoal snapshot restore $id"
    ));
    app.soon("diff -r --no-dereference data before && echo same", "same");
    // Without copies, restic reads a shadow.
    assert_eq!(app.sh("c up -d --copies 0 >&2; echo 7 >data/mapped; shoal snapshot get $(shoal snapshot create many) db:/data/mapped"), "7");
    app.sh("c down -v");
    app.soon("ls /var/lib/shoal/shadows | wc -l", "0");
}
