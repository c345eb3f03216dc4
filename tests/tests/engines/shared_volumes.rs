//! A site like WordPress, deployed by the docker client: its uploads are shared, and its database has copies.

use std::time::Duration;

use shoal_tests::{LAB_IMAGE, Lab, page, within};

use super::{
    ALL, Turn,
    healing::remove_stack,
    volume_moves::{self, check_rows, inside, shoal},
};

const SOON: Duration = Duration::from_secs(120);
const PORT: u16 = 8_471;
const SITE: &str = r#"
  web:
    image: IMAGE
    command: [httpd, -f, -p, "80", -h, /www]
    stop_signal: SIGKILL
    user: "33"
    sysctls: {net.ipv4.ip_unprivileged_port_start: 0}
    ports: [{target: 80, published: PORT, mode: host}]
    volumes: ["uploads:/www"]
    secrets: [salt]
    deploy: {mode: global}
secrets: {salt: {file: salt}}
volumes:
  uploads: {labels: {shoal.shared: "true", shoal.copies: "2", shoal.every: 10s, shoal.restore_after: 10s}}
  data: {labels: {shoal.copies: "2", shoal.every: 10s, shoal.restore_after: 10s}}
"#;
/// Writes to one open file until the file `stop` exists. Then prints how many lines it has written, and how many the file
/// has.
const KEEPS_WRITING: &str = "cd /www; n=0; while [ ! -e stop ]; do n=$((n + 1)); echo $n || exit; sleep 0.05; done >open; \
    echo $n $(wc -l <open)";

fn web_on(lab: &Lab, machine: usize) -> (usize, String) {
    let mut found = within(SOON, "a task of the site", || {
        let found = lab.containers_of("wp_web", &[machine])?;
        Some(found)
            .filter(|found| found.len() == 1)
            .ok_or("none".to_owned())
    });
    found.remove(0)
}

fn check_picture(lab: &Lab, machines: &[usize]) {
    for machine in machines {
        let address = format!("{}:{PORT}", lab.address(*machine))
            .parse()
            .expect("an address");
        let picture = within(SOON, "the picture", || page(address, "/2026/12/cat.jpg"));
        assert!(picture.contains("a cat"), "{picture}");
    }
}

/// Waits until two machines have a copy of a volume that was taken after a time.
fn wait_for_copies(lab: &Lab, volume: &str, since: &str) {
    within(SOON, "new copies", || {
        let (_, found) = lab.try_ask(1, "GET", &format!("/volumes/{volume}"), None)?;
        let kept = found["Status"]["Machines"][0]["Copies"]["Kept"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let new = kept
            .iter()
            .filter(|copy| copy["TakenAt"].as_str() > Some(since));
        (new.count() == 2).then_some(()).ok_or(found.to_string())
    });
}

fn database(lab: &Lab, machines: &[usize]) -> (usize, String) {
    lab.wait_until_settled("wp_db", 1, machines, SOON).remove(0)
}

fn rows(lab: &Lab, task: &(usize, String)) -> usize {
    let rows = inside(lab, task, "cat /data/rows /data/faults 2>/dev/null; true");
    assert!(
        (1..)
            .zip(rows.lines())
            .all(|(number, row)| row == number.to_string()),
        "{rows}"
    );
    rows.lines().count()
}

/// One task replaces the current folder of another task with a link. The server then follows the link.
fn check_that_clients_reach_only_the_volume(lab: &Lab) {
    // If the link came before `cd`, the task would follow it into its own container.
    let script = "mkdir /www/trap; cd /www/trap; touch /www/inside; until [ -e /www/set ]; do sleep 0.1; done; \
        { ls etc/passwd; ls proc usr/share; touch etc/new && echo written; } 2>/dev/null";
    let mut victim = lab.engine_command(1, &["exec", &web_on(lab, 1).1, "sh", "-c", script]);
    let victim = victim
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("docker starts");
    let script =
        "cd /www; until [ -e inside ] && rmdir trap; do sleep 0.1; done; ln -s / trap; touch set";
    inside(lab, &web_on(lab, 2), script);
    let seen = victim.wait_with_output().expect("docker ends").stdout;
    let seen = String::from_utf8_lossy(&seen);
    assert_eq!(seen.replace("etc/passwd", "").trim(), "");
}

/// Kills and restarts all agents while a task writes to an open file.
fn restart_agents_while_a_file_is_open(lab: &Lab, writer: &(usize, String)) {
    let script = ["exec", &writer.1, "sh", "-c", KEEPS_WRITING];
    let mut writing = lab.engine_command(writer.0, &script);
    let writing = writing
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("docker starts");
    inside(lab, writer, "until [ -s /www/open ]; do sleep 0.1; done");
    for machine in ALL.map(|machine| machine.to_string()) {
        lab.run(&["crash", &machine]).ok();
        lab.run(&["agent", &machine]).ok();
    }
    inside(lab, &web_on(lab, writer.0 % 3 + 1), "touch /www/stop");
    let counts = writing.wait_with_output().expect("docker ends").stdout;
    let counts = String::from_utf8_lossy(&counts);
    let counts: Vec<&str> = counts.split_whitespace().collect();
    assert!(counts.len() == 2 && counts[0] == counts[1], "{counts:?}");
}

#[test]
fn a_site_survives_a_move_the_loss_of_a_machine_and_the_loss_of_all_machines() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    // The check at the task's start is too strict for a snapshot: a pause may come between its two writes.
    let database_of = volume_moves::STACK
        .replace("volumes: {data: {}}\n", "")
        .replace(">>faults", "");
    let stack = (database_of + SITE)
        .replace("IMAGE", LAB_IMAGE)
        .replace("PORT", &PORT.to_string());
    let _ = lab.file("salt", "pepper");
    lab.deploy(1, "wp", &stack);
    let old = database(lab, &ALL);
    inside(
        lab,
        &web_on(lab, 1),
        "mkdir -p /www/2026/12 && echo a cat >/www/2026/12/cat.jpg",
    );
    check_picture(lab, &ALL);
    check_that_clients_reach_only_the_volume(lab);
    let listed = lab.docker(
        old.0 % 3 + 1,
        &["volume", "ls", "--quiet", "--filter", "name=wp_"],
    );
    assert_eq!(
        listed.ok().split_whitespace().collect::<Vec<_>>(),
        ["wp_data", "wp_uploads"]
    );
    let refused = lab.docker(2, &["volume", "rm", "wp_uploads"]);
    assert!(
        refused
            .err
            .contains("service wp_web uses the shared volume"),
        "{refused:?}"
    );

    // The database moves to the machine with the uploads, so that both are lost together.
    let lost = lab.wait_until_settled("wp_uploads.shared", 1, &ALL, SOON)[0].0;
    let others: Vec<usize> = ALL.into_iter().filter(|one| *one != lost).collect();
    restart_agents_while_a_file_is_open(lab, &web_on(lab, others[0]));
    let mut task = database(lab, &ALL);
    for to in [others[0], lost]
        .into_iter()
        .skip(usize::from(task.0 != lost))
    {
        shoal(lab, 3, &format!("volume move wp_db 1 m{to}")).ok();
        let new = database(lab, &[to]);
        check_rows(lab, &task, &new);
        task = new;
    }

    let written = rows(lab, &task);
    let since = lab.run(&["run", "1", "date", "--utc", "+%FT%T.%NZ"]);
    inside(lab, &web_on(lab, others[1]), "echo a dog >/www/dog.jpg");
    for volume in ["wp_uploads", "wp_data"] {
        wait_for_copies(lab, volume, since.ok().trim());
    }
    lab.run(&["kill", &lost.to_string()]).ok();
    let restored = database(lab, &others);
    let listed = lab.docker(others[0], &["service", "ps", "--no-trunc", "wp_db"]);
    assert!(listed.ok().contains("data restored, "), "{listed:?}");
    let first = within(SOON, "a new row", || first_row(lab, &restored));
    assert!(
        first > written && rows(lab, &restored) >= first,
        "{first} {written}"
    );
    check_picture(lab, &others);
    assert!(inside(lab, &web_on(lab, others[0]), "cat /www/dog.jpg").contains("a dog"));

    lab.run(&["boot", &lost.to_string()]).ok();
    lab.run(&["mend", &lost.to_string()]).ok();
    within(SOON, "the report about the newer data", || {
        let said = shoal(lab, others[0], "volume ls");
        said.err
            .contains(&format!("replaced data that m{lost} had"))
            .then_some(())
            .ok_or(said.out)
    });
    check_picture(lab, &ALL);
    restore_in_a_new_cluster(lab, first);
    lab.docker(1, &["stack", "rm", "wp"]).ok();
    lab.docker(lost, &["volume", "rm", "wp_uploads"]).ok();
    lab.wait_until_settled("wp_uploads.shared", 0, &ALL, SOON);
    for service in ["wp_db", "wp_web"] {
        lab.wait_until_settled(service, 0, &ALL, SOON);
    }
}

fn first_row(lab: &Lab, (machine, container): &(usize, String)) -> Result<usize, String> {
    let said = lab.engine(*machine, &["logs", container]);
    let mut numbers = said.checked()?.lines().filter_map(|line| line.parse().ok());
    numbers.next().ok_or("none".to_owned())
}

/// Makes a backup, and restores it on machines that have never seen the cluster.
fn restore_in_a_new_cluster(lab: &Lab, rows_min: usize) {
    let password = lab.file("password", "correct horse");
    let options = format!(
        "--password-file {} --repo {}",
        password.display(),
        password.with_file_name("backups").display()
    );
    shoal(lab, 2, &format!("backup create {options}")).ok();
    let refused = shoal(lab, 2, &format!("backup restore {options}"));
    assert!(refused.err.contains("add --force"), "{refused:?}");
    let new = Lab::up(2).expect("this machine can run a lab");
    shoal(&new, 1, &format!("backup restore {options}")).ok();
    check_picture(&new, &[1, 2]);
    assert!(rows(&new, &database(&new, &[1, 2])) >= rows_min);
    assert_eq!(
        inside(&new, &web_on(&new, 2), "cat /run/secrets/salt").trim(),
        "pepper"
    );
}

#[test]
fn an_external_shared_volume_gets_the_files_of_the_image_and_outlives_its_sshfs() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    lab.docker(
        1,
        &[
            "volume",
            "create",
            "--label",
            "shoal.shared=true",
            "settings",
        ],
    )
    .ok();
    let service = format!(
        "{{image: {LAB_IMAGE}, stop_signal: SIGKILL, volumes: ['settings:/etc'], deploy: {{restart_policy: {{delay: 1s}}}}}}"
    );
    lab.deploy(
        1,
        "filled",
        &format!("services: {{one: {service}}}\nvolumes: {{settings: {{external: true}}}}"),
    );
    let task = lab
        .wait_until_settled("filled_one", 1, &ALL, SOON)
        .remove(0);
    let script = "grep ' /etc fuse.sshfs' /proc/mounts >/dev/null && cat /etc/group";
    assert_eq!(inside(lab, &task, script).trim(), "root:x:0:");
    let kill = "for one in $(pgrep -x sshfs); do [ x$(readlink /proc/$one/ns/mnt) != x$(readlink /proc/self/ns/mnt) ] || kill -9 $one; done";
    lab.run(&["run", &task.0.to_string(), "sh", "-c", kill])
        .ok();
    let next = within(SOON, "a new task", || {
        let found = lab.containers_of("filled_one", &ALL)?.pop();
        found
            .filter(|found| *found != task)
            .ok_or("none".to_owned())
    });
    assert_eq!(inside(lab, &next, script).trim(), "root:x:0:");
    remove_stack(lab, "filled");
    lab.docker(2, &["volume", "rm", "settings"]).ok();
}
