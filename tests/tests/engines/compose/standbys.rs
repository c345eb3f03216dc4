//! A standby becomes the app's data by a rename, unless somebody has changed it.

use std::time::Duration;

use shoal_tests::{Lab, within};

use super::App;

const IS_CURRENT: &str = "shoal volume ls | grep -c '^ready_data.*up to date.*up to date'";
const STANDBY: &str = "/var/lib/docker/shoal-standbys/*/ready_db.1/files/ready_data";

#[test]
fn a_move_and_a_failover_rename_a_standby_and_an_edited_one_is_never_started() {
    let Some(lab) = Lab::up(3) else { return };
    let app = App::new(
        &lab,
        "ready",
        "services: {db: {IDLE, restart: always, volumes: ['data:/data']}}\nvolumes: {data: }",
    );
    let inside =
        |script: &str| format!("timeout 20 shoal compose -p ready exec db sh -c '{script}'");
    lab.wait_for_voters();
    app.sh("c up -d --copies 2 --copy-every 10s --restore-after 10s");
    app.soon(
        &inside("echo one >/data/row; echo x | dd of=/data/map bs=1M seek=100; head -c 20000000 /dev/urandom >/data/film"),
        "",
    );
    app.soon_on(2, &format!("cat {STANDBY}/row"), "one");
    app.soon(IS_CURRENT, "1");
    let inode = app
        .on(2, &format!("stat -c %i {STANDBY}/map"))
        .ok()
        .trim()
        .to_owned();
    app.sh(&inside("echo two >/data/row"));
    let received = || {
        app.sh("awk '/^ *eth/ { sum += $2 } END { print int(sum / 1e6) }' /proc/net/dev")
            .parse::<u64>()
            .unwrap()
    };
    let before = received();
    app.sh("shoal volume move ready_db 1 m2");
    let state = inside("cat /data/row; busybox stat -c %i /data/map");
    app.soon(&state, &format!("two\n{inode}"));

    app.soon(&format!("cat {STANDBY}/row"), "two");
    app.soon(IS_CURRENT, "1");
    assert!(
        received() - before < 10,
        "the former home has got the film again"
    );
    let inode = app.sh(&format!("stat -c %i {STANDBY}/map"));
    app.sh("shoal node update --availability pause m3");
    lab.run(&["kill", "2"]).ok();
    app.soon(&state, &format!("two\n{inode}"));
    assert!(!app.sh("shoal snapshot ls").contains("replaced"));

    lab.run(&["boot", "2"]).ok();
    lab.run(&["mend", "2"]).ok();
    app.soon_on(2, &format!("cat {STANDBY}/row"), "two");
    app.soon(IS_CURRENT, "1");
    lab.run(&["kill", "1"]).ok();
    app.on(
        2,
        &format!("echo edited | tee {STANDBY}/row; rm -rf /var/lib/shoal/copies/*"),
    )
    .ok();
    app.soon_on(2, &inside("cat /data/row"), "two");
}

#[test]
fn an_undo_rewrites_only_what_differs() {
    let Some(turn) = crate::Turn::take() else {
        return;
    };
    let app = App::new(
        turn.lab(),
        "album",
        "services: {db: {IDLE, environment: [V], volumes: ['./data:/data']}}",
    );
    app.sh("mkdir -p data/photos data/db/sub data/gone; cd data; head -c 9M /dev/urandom >photos/cat; seq 9999 | tee 'db/a[1]*' db/sub/b gone/c db/link >db/quiet; chown 7:8 db; chmod 2750 db");
    // Files count as unchanged only if they are a minute older than the snapshot.
    app.sh("sleep 62 & V=1 c up -d --copies 1 --restore-after never; wait; cp -a data before; V=2 c up -d");
    let cat = app.sh("stat -c '%i %z' data/photos/cat");
    app.sh("cd data; echo new | tee photos/dog db/a*; rm -r gone db/sub; ln -s /etc db/sub; ln -sf /etc db/link; printf X | dd of=db/quiet conv=notrunc; touch -r ../before/db/quiet db/quiet");
    app.sh("c -p album undo");
    assert_eq!(
        app.sh("rsync -niaHAXc --delete --modify-window=-1 before/ data; echo data*"),
        "data"
    );
    assert_eq!(app.sh("stat -c '%i %z' data/photos/cat"), cat);
    assert_eq!(app.sh("shoal snapshot get $(shoal snapshot ls album_db | awk '/replaced/ {print $1}') db:/data/photos/dog"), "new");
    app.soon("shoal status | grep -c '^ROOM.*STANDBYS'", "1");

    // Without its `config`, a repository is made anew. What was set aside must outlive that.
    let aside = app.sh("shoal snapshot ls album_db | awk '/replaced/ {print $1, $3}'");
    let (id, keeper) = aside.split_once(" m").unwrap();
    let keeper = keeper.parse().unwrap();
    app.on(
        keeper,
        "mv /var/lib/shoal/copies/*/album_db.1/config /run/album",
    )
    .ok();
    app.soon(
        "shoal snapshot create album >/dev/null && echo made",
        "made",
    );
    let read = format!(
        "cd /var/lib/shoal/copies/.set-aside/{id}/damaged; mv /run/album config; RESTIC_PASSWORD=$(shoal snapshot key) restic -r . --no-cache dump -q {id} / | tar -xO --wildcards '*/photos/dog'"
    );
    assert_eq!(app.on(keeper, &read).ok(), "new");
    app.sh("c -p album down -v");
}

#[test]
fn a_standby_gets_its_rounds_while_another_one_gets_its_first() {
    let Some(turn) = crate::Turn::take() else {
        return;
    };
    let app = App::new(
        turn.lab(),
        "wide",
        "services: {db: {IDLE, volumes: ['data:/data'], deploy: {placement: {constraints: [node.hostname==m1]}}}}
volumes: {data: {x-shoal: {copies: '${N:-1}', limit: '${LIMIT:-1g}', every: 10s, restore_after: never}}}",
    );
    let standby = "/var/lib/docker/shoal-standbys/*/wide_db.1";
    let wait_for = |script: &str, wanted: &str| {
        within(Duration::from_secs(90), script, || {
            let said = [2, 3]
                .map(|machine| app.on(machine, &format!("cd {standby} && {script}")).out)
                .concat();
            (said == wanted).then_some(()).ok_or(said)
        });
    };
    app.sh(
        "c up -d; c exec db sh -c 'head -c 20000000 /dev/urandom >/data/film; echo one >/data/row'",
    );
    wait_for("cat files/*/row", "one\n");
    app.sh("N=2 LIMIT=50k c up -d --no-snapshot");
    wait_for("ls index", "index\nindex\n");
    app.sh("c exec db sh -c 'echo two >/data/row'");
    wait_for("cat files/*/row", "two\n");
    // This must not wait for the first copy either.
    app.sh("timeout 60 shoal compose down -v");
}
