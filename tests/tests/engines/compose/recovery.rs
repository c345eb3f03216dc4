//! The parts of a recovery that need real disks and engines. The simulator tests its decisions.

use shoal_tests::{Lab, Pauses};

use super::App;
use crate::Turn;

#[test]
fn data_leaves_a_read_only_disk_without_an_engine_and_a_machine_that_shuts_down() {
    let Some(lab) = Lab::up_with(3, "LAB_DISKS", "1G") else {
        return;
    };
    let app = App::new(
        &lab,
        "sick",
        "services:
  db: {IDLE, volumes: ['data:/data']}
  web: {IDLE, volumes: ['/srv/uploads:/data']}
volumes: {data: }",
    );
    let write = |machine| {
        app.on(machine, "for s in db web; do c -p sick exec $s sh -c 'echo -n x >>/data/f; dd if=/dev/null of=/data/f conv=notrunc,fsync'; done").ok().to_owned()
    };
    let read = "for s in db web; do c -p sick exec $s cat /data/f; done";
    app.sh("c up -d --copies 2 --copy-every 1h --restore-after 10s; shoal snapshot create");
    write(1);
    lab.run(&["stop", "1"]).ok();
    lab.run(&["spoil", "1"]).ok();
    app.soon_on(2, read, "xx");

    for step in ["kill", "boot", "mend"] {
        lab.run(&[step, "1"]).ok();
    }
    // It has nothing that the present data lacks, so it sets nothing aside.
    app.soon("shoal volume ls | grep -c ' m1 .*outdated copy'", "2");
    assert!(!app.sh("shoal snapshot ls").contains("replaced"));
    write(1);
    let home = app.sh("c ps --format '{{.Node}}' db | tr -d m");
    lab.run(&["halt", &home]).ok();
    app.soon(read, "xxxx");
}

#[test]
fn an_update_is_undone_with_its_data_and_single_files_come_out_of_snapshots() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "oops",
        "services:
  db: {IDLE, volumes: ['data:/data'], command: 'sh -c \"echo -n $V >>/data/f; sleep 9999\"'}
  web: {IDLE, volumes: ['./up:/up'], depends_on: [db]}
volumes: {data: }",
    );
    app.sh(
        "V=1 c up -d --copies 1 --restore-after never --copy-folder ../oops/up; echo photo >up/p",
    );
    app.soon("c -p oops exec db cat /data/f", "1");
    // Commands wait during the pause.
    app.sh("{ shoal snapshot create oops >id || true; touch over; } & until [ -e over ]; do c -p oops exec db true; done");
    app.sh("V=2 c up -d; rm up/p");
    app.soon("c -p oops exec db cat /data/f", "12");
    assert_eq!(
        app.sh("shoal snapshot get $(cat id) db:/data/f; shoal snapshot get $(cat id) up/p"),
        "1photo"
    );
    app.on(1, "shoal snapshot get $(cat id) db:/data/none")
        .refused(&["has no file none"]);
    // A restart is no update.
    app.sh("export V=2; c down; c up -d");
    app.on(2, "c -p oops undo").ok();
    app.soon("c -p oops exec db cat /data/f; cat up/p", "11photo");
    app.on(2, "c -p oops undo").refused(&["no update to undo"]);

    app.sh("docker run -d --name twin --network none -v $PWD/up:/up shoal-lab:1; docker volume create --label shoal.partial=x x.restoring");
    app.soon_on(2, "c -p oops ps 2>&1 | grep -c 'container twin on m1'", "1");
    app.soon("docker volume ls -qf name=x.restoring", "");
    app.sh("docker rm -f twin; V=1 c down -v");
}

#[test]
fn a_backup_pauses_an_app_on_two_machines_at_once_and_does_not_protect_its_own_disk() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "wide",
        "services:
  a: {IDLE, volumes: ['a:/data']}
  b: {IDLE, volumes: ['b:/data'], deploy: {placement: {constraints: [node.hostname==m2]}}}
volumes: {a: , b: }",
    );
    app.sh("c up --wait; c exec b sh -c 'echo far >/data/f'");
    let mut pauses = Pauses::watch(&[1, 2].map(|one| app.lab.pause_notes(one)));
    let said = app.on(1, "export RESTIC_PASSWORD=p RESTIC_REPOSITORY=repo; shoal backup create >id; shoal backup get b:/data/f");
    assert!(
        said.ok() == "far" && said.err.contains("same disk as wide_a,"),
        "{said:?}"
    );
    app.soon(
        "shoal volume ls 2>&1 | grep 'Not protected' | grep -o 'wide_.'",
        "wide_a",
    );
    let order = pauses.order();
    assert!(order.ends_with("begin begin end end"), "{order}");
    app.sh("c down -v");
}

#[test]
fn a_volume_without_a_name_has_its_files_after_keep_is_added() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "late",
        "services: {db: {IDLE, volumes: [/data]}}",
    );
    app.sh("shoal stack deploy --wait -c compose.yaml late; c exec db sh -c 'echo old >/data/f'");
    app.sh("sed -i 's/volumes:/x-shoal: {keep: all}, volumes:/' compose.yaml; shoal stack deploy --wait -c compose.yaml late");
    assert_eq!(
        app.sh("shoal volume ls -q | grep -c late_db; c exec db cat /data/f"),
        "1\nold"
    );
    app.sh("c down -v");
}
