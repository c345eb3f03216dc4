//! Data follows its slot: a volume moves between machines while its task writes to it.

use std::time::Duration;

use shoal_tests::{LAB_IMAGE, Lab, Said, within};

use super::{ALL, Turn, healing::remove_stack};

const SOON: Duration = Duration::from_secs(90);

/// The task appends numbered rows to a file, and prints each one. It also keeps the last number in a file whose size and
/// time never change. At its start, it checks that both agree.
pub(super) const STACK: &str = r#"
services:
  db:
    image: IMAGE
    command:
      - sh
      - -c
      - |
        cd /data; touch rows; n=$$(wc -l <rows); trap 'is_over=1' TERM
        [ $$n = 0 ] || [ $$(cat last) -eq $$n ] || echo 'a change was missed' >>faults
        while [ -z "$$is_over" ]; do
          n=$$((n + 1)); echo $$n >>rows; printf %8d $$n >last; touch -t 202001010000 last; echo $$n; sleep 0.05
        done
    volumes: ["data:/data"]
volumes: {data: {}}
"#;

/// Makes files of all kinds.
pub(super) const FILL: &str = "cd /data; mkdir -p tree/empty; cd tree; dd if=/dev/urandom of=big bs=1M count=4; echo a >'a b'; \
    ln 'a b' hard; ln -s /etc/passwd soft; mkfifo pipe; truncate -s 64M holes; chown 12:34 big; chmod 4750 big; \
    chown 56:78 /data; chmod 710 /data";
/// Prints all that must be the same after a move.
pub(super) const DESCRIBE: &str = "cd /data; stat -c '%u %g %a' .; stat -c '%N %F %u %g %a %h %Y' tree/*; md5sum tree/big; \
    du -k tree/holes; cat faults 2>/dev/null; true";

pub(super) fn shoal(lab: &Lab, machine: usize, line: &str) -> Said {
    let machine = machine.to_string();
    let words: Vec<&str> = ["run", &machine, "shoal"]
        .into_iter()
        .chain(line.split(' '))
        .collect();
    lab.run(&words)
}

/// Runs a script in a container. The engine refuses that while the task is paused for a snapshot.
pub(super) fn inside(lab: &Lab, (machine, container): &(usize, String), script: &str) -> String {
    let said = within(SOON, "the end of a pause", || {
        let said = lab.engine(*machine, &["exec", container, "sh", "-c", script]);
        // If the pause comes between the client's two requests, it prints only the status of the second.
        match said.status != 0
            && [&said.out, &said.err]
                .iter()
                .any(|text| text.contains("paused") || text.contains("received 409"))
        {
            true => Err(format!("{said:?}")),
            false => Ok(said),
        }
    });
    said.ok().to_owned()
}

/// Waits until the task runs on one of these machines.
fn task_on(lab: &Lab, machines: &[usize]) -> (usize, String) {
    lab.wait_until_settled("rows_db", 1, machines, SOON)
        .remove(0)
}

/// Checks that the new task goes on with the row after the last one of the old task.
pub(super) fn check_rows(lab: &Lab, old: &(usize, String), new: &(usize, String)) {
    let printed = |(machine, container): &(usize, String)| -> Vec<usize> {
        let said = lab.engine(*machine, &["logs", container]);
        said.ok()
            .lines()
            .map(|line| line.parse().expect("a number"))
            .collect()
    };
    let first = within(SOON, "a new row", || {
        printed(new).first().copied().ok_or("none".to_owned())
    });
    assert_eq!(printed(old).last(), Some(&(first - 1)));
    let rows = inside(lab, new, "cat /data/rows");
    assert!(
        (1..)
            .zip(rows.lines())
            .all(|(number, row)| row == number.to_string())
    );
}

fn wait_for_state(lab: &Lab, by: usize, machine: usize, state: &str) {
    within(SOON, state, || {
        let said = shoal(lab, by, "volume ls --format {{.Name}},{{.Node}},{{.State}}");
        let is_it = |line: &str| {
            line.starts_with("rows_data") && line.contains(&format!(",m{machine},{state}"))
        };
        said.checked()?
            .lines()
            .any(is_it)
            .then_some(())
            .ok_or(said.out.clone())
    });
}

#[test]
fn a_database_moves_while_rows_are_written_and_none_is_missing() {
    let Some(turn) = Turn::take() else { return };
    let lab = turn.lab();
    lab.deploy(1, "rows", &STACK.replace("IMAGE", LAB_IMAGE));
    let first = task_on(lab, &ALL);
    let (home, other, third) = (first.0, first.0 % 3 + 1, (first.0 + 1) % 3 + 1);
    inside(lab, &first, FILL);
    let files = inside(lab, &first, DESCRIBE);
    wait_for_state(lab, third, home, "in use");
    let plan = shoal(
        lab,
        third,
        &format!("volume move --plan rows_db 1 m{other}"),
    );
    let words = format!("rows_db.1 would move from m{home} to m{other}, with 4.0");
    assert!(plan.ok().starts_with(&words), "{plan:?}");

    // A move replaces no data.
    let create = [
        "run",
        "--rm",
        "-v",
        "rows_data:/data",
        LAB_IMAGE,
        "sh",
        "-c",
        "echo >/data/precious",
    ];
    lab.engine(third, &create).ok();
    let refused = shoal(lab, other, &format!("volume move rows_db 1 m{third}"));
    assert!(
        refused.status == 1
            && refused
                .err
                .contains("has a volume rows_data with other data"),
        "{refused:?}"
    );
    assert_eq!(task_on(lab, &ALL), first);

    // The copy goes on after its receiver has crashed.
    shoal(
        lab,
        third,
        &format!("volume move --detach --limit 1m rows_db 1 m{other}"),
    )
    .ok();
    wait_for_state(lab, third, other, "partial copy");
    lab.run(&["crash", &other.to_string()]).ok();
    wait_for_state(lab, third, home, "waits to move");
    assert_eq!(task_on(lab, &ALL), first);
    lab.run(&["agent", &other.to_string()]).ok();
    let second = task_on(lab, &[other]);
    check_rows(lab, &first, &second);
    assert_eq!(inside(lab, &second, DESCRIBE), files);
    wait_for_state(lab, third, home, "outdated copy");

    // After a drain, the data returns to the only machine that can take it, and replaces its outdated copy.
    let files = inside(lab, &second, &format!("rm /data/tree/hard; {DESCRIBE}"));
    let drained = shoal(
        lab,
        third,
        &format!("node update --availability drain m{other}"),
    );
    assert!(
        drained.err.contains("the data of rows_db.1 moves"),
        "{drained:?}"
    );
    let back = task_on(lab, &[home]);
    check_rows(lab, &second, &back);
    assert_eq!(inside(lab, &back, DESCRIBE), files);
    shoal(
        lab,
        third,
        &format!("node update --availability active m{other}"),
    )
    .ok();
    remove_stack(lab, "rows");
}
