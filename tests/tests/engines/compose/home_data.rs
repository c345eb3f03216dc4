//! Data as homes have it: caches, a NAS, and a disk with exFAT.

use std::{path::PathBuf, process::Command};

use shoal_tests::{Lab, Nas};

use super::App;
use crate::Turn;

const CACHES: &str =
    "mkdir -p data/thumbs data/build; touch data/thumbs/1 data/a.tmp data/build/1 data/db
    echo 'Signature: 8a477f597d28d172789f06886806bc55' >data/build/CACHEDIR.TAG";
const EXCLUDE: &str = "x-shoal: {exclude: [/data/thumbs/, '*.tmp', CACHEDIR.TAG]}";

/// A loop device with exFAT.
struct Disk(PathBuf);

impl Disk {
    fn new(app: &App<'_>) -> Self {
        let image = app.lab.file("usb", "");
        let script = format!(
            "truncate -s 200M {image:?}; mkfs.exfat {image:?} >/dev/null; losetup --find --show {image:?}"
        );
        Self(app.sh(&script).into())
    }

    fn mount(&self) -> String {
        format!(
            "mkdir -p /srv/usb; mount.exfat-fuse {:?} /srv/usb >/dev/null 2>&1",
            self.0
        )
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("losetup").arg("-d").arg(&self.0).status();
    }
}

#[test]
fn an_app_fails_over_without_its_caches_to_a_machine_with_its_share_and_returns_to_exfat() {
    let Some(lab) = Lab::up(3) else { return };
    let file = format!(
        "services:
  db: {{IDLE, volumes: ['./data:/data', '/srv/nas/inbox:/inbox', '/srv/usb/photos:/photos'], {EXCLUDE}}}
  player: {{IDLE, volumes: ['/srv/nas/films:/films:ro']}}"
    );
    let (app, nas) = (App::new(&lab, "home", &file), Nas::start(&lab));
    let (mount_nas, usb) = (nas.mount(), Disk::new(&app));
    std::fs::create_dir(nas.folder().join("films")).unwrap();
    std::fs::write(nas.folder().join("films/one"), "film").unwrap();
    app.on(2, mount_nas).ok();
    app.on(3, "mkdir /srv/nas").ok();
    app.sh(&format!(
        "{mount_nas}; {}; {CACHES}; mkdir /srv/usb/photos; echo -n cat >/srv/usb/photos/1",
        usb.mount()
    ));
    lab.wait_for_voters();
    let said = app.on(1, "c up -d --copies 2 --restore-after 10s");
    assert!(
        !said.ok().contains("wait for it") && said.err.contains("is not mounted on m3"),
        "{said:?}"
    );
    app.soon(
        "c exec db sh -c 'echo -n mail >/inbox/1' && echo done",
        "done",
    );
    app.soon("shoal status | grep -c '^home .*2 of 2 copies'", "1");

    lab.run(&["kill", "1"]).ok();
    app.soon_on(2, "c -p home ps --format '{{.Node}}' | xargs", "m2 m2");
    app.soon_on(2, "c -p home exec player cat /films/one", "film");
    app.soon_on(
        2,
        "c -p home exec db sh -c 'cat /inbox/1 /photos/1; echo; cd /data; find . | sort | xargs'",
        "mailcat\n. ./build ./build/CACHEDIR.TAG ./db ./thumbs",
    );
    assert_eq!(app.on(3, "ls /srv/nas").ok(), "");

    app.on(
        2,
        "c -p home exec db sh -c 'touch /data/thumbs/2; cd /photos; echo -n dog >2; chown 7 2; ln -s 2 link'",
    )
    .ok();
    lab.run(&["boot", "1"]).ok();
    app.sh(&usb.mount());
    lab.run(&["mend", "1"]).ok();
    app.soon("shoal node ls | grep -c Ready", "3");
    let move_back = "shoal volume move home m1";
    app.soon(
        "shoal why home_db | grep -c 'm1 .*has no share .*/srv/nas'",
        "1",
    );
    assert!(!app.sh("shoal status 2>&1").contains("move back"));
    app.sh(mount_nas);
    app.soon(
        &format!("{move_back} 2>&1 | grep -c \"can't keep .link\""),
        "1",
    );
    app.soon("c exec db busybox rm /photos/link && echo done", "done");
    app.soon(
        &format!("{move_back} >/dev/null || true; c ps --format '{{{{.Node}}}}' db"),
        "m1",
    );
    app.soon(
        "c exec db cat /photos/2 /inbox/1; cat /srv/usb/photos/*",
        "dogmailcatdog",
    );
    let replaced = "$(shoal snapshot ls home | awk '/replaced/ {print $1}')";
    // If the move has come before that snapshot, the old folder is kept instead.
    app.sh(&format!(
        "shoal snapshot get {replaced} db:/data/thumbs/1 || ls data.replaced-1/thumbs/1 >&2 ||
        {{ shoal snapshot ls home_db; find .; false; }}"
    ));
    assert_eq!(app.sh("ls data/thumbs"), "2");
    assert!(app.sh("shoal snapshot ls home").contains("home_db"));
    app.on(2, "umount -l /srv/nas").ok();
    let said = app.sh("c up -d --yes");
    assert!(said.contains("these services wait for it: db"), "{said}");

    let alarms = "shoal status 2>&1 | grep -c '/srv/nas does not answer on m1' || true";
    nas.signal("STOP");
    app.soon(alarms, "1");
    nas.signal("CONT");
    app.soon(alarms, "0");
}

#[test]
fn a_backup_lacks_caches_an_undo_keeps_them_and_only_a_living_restic_keeps_its_lock() {
    let Some(turn) = Turn::take() else { return };
    let file = format!(
        "services: {{db: {{IDLE, environment: [V], volumes: ['./data:/data'], {EXCLUDE}}}}}"
    );
    let app = App::new(turn.lab(), "thumbs", &file);
    app.sh(&format!("{CACHES}; V=1 c up -d; V=2 c up -d"));
    app.sh("mkdir data/later; touch data/thumbs/2 data/later/b.tmp data/later/new data/new; c -p thumbs undo");
    assert_eq!(
        app.sh("cd data; find . -type f | sort | xargs"),
        "./a.tmp ./build/1 ./build/CACHEDIR.TAG ./db ./later/b.tmp ./thumbs/1 ./thumbs/2"
    );

    let backup = |script: &str| {
        let variables = "RESTIC_PASSWORD=p RESTIC_REPOSITORY=/srv/thumbs-backups";
        app.on(1, &format!("export {variables}; {script}"))
    };
    let listed = backup(
        "shoal backup create >/dev/null; for id in $(restic list -q snapshots); do restic ls -q $id; done |
        sed -n 's|^/thumbs_data[^/]*/||p' | sort | xargs",
    );
    assert_eq!(listed.ok(), "build build/CACHEDIR.TAG db later thumbs");
    backup("shoal backup get thumbs_db:/data/a.tmp").refused(&["that its service excludes"]);

    // It has the name of a run on m2, and holds an exclusive lock while it waits for its input.
    let locking = r#"export SHOAL_RESTIC_RUN=shoal-$(shoal node inspect -f '{{.ID}}' m2)-7; mkfifo input
        unshare --uts sh -c 'hostname $SHOAL_RESTIC_RUN; exec restic key passwd --new-password-file input' >/dev/null 2>&1 &
        echo $! >pid"#;
    backup(locking).ok();
    app.soon("ls /srv/thumbs-backups/locks | wc -l", "1");
    backup("shoal backup create").refused(&["already locked"]);
    backup("kill -KILL $(cat pid); shoal backup create").ok();
    app.sh("c -p thumbs down -v");
}
