//! Follows the page about fleets, and then cuts uplinks and power. Shop 1 has the machines 2 to 4, and shop 2 only machine 5,
//! which machine 6 replaces.

use std::time::Duration;

use shoal_tests::{Lab, Said, within};

const PAGE: &str = include_str!("../../../docs/src/zones.md");
const IMAGE_BYTES: u64 = 4 << 20;
const ASK: &str = "timeout 3 busybox wget -qO- 127.0.0.1:8080";

fn on(lab: &Lab, machine: usize, script: &str) -> Said {
    lab.run(&[
        "run",
        &machine.to_string(),
        "sh",
        "-ec",
        &format!("cd /srv; DOCKER_HOST=$ENGINE\n{script}"),
    ])
}

fn soon(lab: &Lab, machine: usize, script: &str, expected: &str) {
    within(Duration::from_secs(240), script, || {
        let said = on(lab, machine, script);
        (said.out.trim() == expected)
            .then_some(())
            .ok_or(format!("m{machine}: {said:?}"))
    });
}

fn follow_page(lab: &Lab, part: &str) {
    let mut token = String::new();
    for (language, text) in part
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|block| block.split_once('\n'))
    {
        let machines = match text.lines().next().unwrap() {
            _ if language == "yaml" => {
                on(
                    lab,
                    1,
                    &format!(
                        "cp {:?} .",
                        lab.file("shop.yml", &text.replace("busybox", "till:1"))
                    ),
                )
                .ok();
                continue;
            }
            _ if language == "console" => continue,
            "# on the head office" => 1..=1,
            "# on each new box of shop-2" => 6..=6,
            "# on each box of shop-1" => 2..=4,
            "# on each box of shop-2" => 5..=5,
            other => panic!("{other}"),
        };
        let script = text.replace("TOKEN", &token).replace("sudo ", "");
        for machine in machines {
            on(lab, machine, &script)
                .ok()
                .lines()
                .last()
                .unwrap_or_default()
                .clone_into(&mut token);
        }
    }
}

#[test]
fn the_page_leads_to_a_fleet_whose_shops_look_after_themselves() {
    let Some(lab) = &Lab::shops(6, "symmetric", true) else {
        return;
    };
    let start = |machine: usize| lab.run(&["agent", &machine.to_string()]).ok().to_owned();
    (1..=5).for_each(|machine| drop(start(machine)));
    on(lab, 1, &format!("printf 'FROM shoal-lab:1\\nRUN head -c {IMAGE_BYTES} /dev/urandom >/noise' | docker build -t till:1 -")).ok();
    let (first, after_fire) = PAGE.split_once("## When a shop burns down").unwrap();
    follow_page(lab, first);
    for (machine, zone) in [(2, "shop-1"), (3, "shop-1"), (4, "shop-1"), (5, "shop-2")] {
        soon(
            lab,
            machine,
            &format!("for _ in 1 2 3 4; do {ASK}; done | uniq"),
            zone,
        );
        soon(lab, machine, "docker images -q till | uniq | wc -l", "1");
    }
    assert_eq!(
        lab.run(&["uplink", "1", "bytes"])
            .ok()
            .parse::<u64>()
            .unwrap()
            / IMAGE_BYTES,
        1
    );
    a_shop_comes_back_on_a_new_box(lab, after_fire);
    on(lab, 1, "shoal service create --name db --label shoal.per=zone --constraint node.labels.shoal.zone==shop-1 --stop-signal KILL --mount \
        source=db,target=/db,volume-label=shoal.copies=1,volume-label=shoal.every=10s,volume-label=shoal.restore_after=20s \
        -p 8081:80 till:1 sh -c 'test -e /db/index.html || hostname >/db/index.html; echo ready; httpd -f -h /db'").ok();
    soon(lab, 1, "shoal service logs --raw db | uniq", "ready");
    let data = on(lab, 2, &ASK.replace("8080", "8081")).ok().to_owned();
    let home = (2..=4)
        .find(|machine| !on(lab, *machine, "docker ps -qf name=db").ok().is_empty())
        .unwrap();
    let others = Vec::from_iter((2..=4).filter(|machine| *machine != home));
    soon(
        lab,
        1,
        "shoal volume ls --format '{{.Name}} {{.Copies}}' | grep -c '^db .*m[234]'",
        "1",
    );

    // The head office sees the shop's data, and does not take it for garbage.
    assert_eq!(
        on(
            lab,
            1,
            "shoal volume ls --format '{{.State}}' --zone shop-1 | uniq"
        )
        .ok(),
        "in use"
    );
    on(lab, 1, "shoal volume rm db").refused(&["db.1", "--zone"]);
    a_box_says_what_it_does_not_know(lab);

    // The first request from one shop to another does not wait for a dial that can't succeed.
    on(lab, 1, "shoal service create --name far --constraint node.labels.shoal.zone==shop-2 -p 8082:80 till:1 sh -c 'echo far >/index.html; httpd -f'").ok();
    soon(
        lab,
        2,
        "shoal service ls -f name=far --format '{{.Replicas}}'",
        "1/1",
    );
    assert_eq!(on(lab, 2, &ASK.replace("8080", "8082")).ok(), "far");

    for shop in ["1", "2"] {
        lab.run(&["uplink", shop, "down"]).ok();
    }
    lab.run(&["kill", &home.to_string()]).ok();
    soon(lab, others[0], &ASK.replace("8080", "8081"), &data);
    for machine in &others {
        lab.run(&["kill", &machine.to_string()]).ok();
    }
    for machine in &others {
        for action in ["mend", "boot"] {
            lab.run(&[action, &machine.to_string()]).ok();
        }
        start(*machine);
    }
    soon(lab, others[0], ASK, "shop-1");
    soon(lab, others[0], &ASK.replace("8080", "8081"), &data);

    lab.run(&["uplink", "1", "up"]).ok();
    soon(
        lab,
        1,
        "shoal zone ls --format '{{.State}}' | xargs",
        "online degraded offline",
    );
    let lists = on(lab, 1, "shoal node ls | grep m6; shoal service ls");
    assert!(
        lists.out.contains(" shop-2 ") && lists.err.contains("may still run: shop-2\n"),
        "{lists:?}"
    );
    for command in ["update --env-add PRICES=3", "ps"] {
        let said = on(lab, 1, &format!("shoal service {command} shop_till 2>&1"));
        assert!(
            said.ok().contains("zone shop-2 is offline and behind"),
            "{said:?}"
        );
    }
    assert_eq!(
        on(
            lab,
            1,
            "shoal service ps -f node=m6 --format '{{.DesiredState}}' shop_till | head -1"
        )
        .ok(),
        "Running"
    );
    let state = "shoal service inspect -f '{{.UpdateStatus.State}}' shop_till";
    assert_eq!(on(lab, 1, state).ok(), "updating");
    soon(
        lab,
        1,
        "shoal status --zone shop-2 | grep -c 'Zone shop-2 is offline: m6'",
        "1",
    );
    lab.run(&["uplink", "2", "up"]).ok();
    soon(lab, 1, state, "completed");
    an_image_resumes_after_an_outage(lab);
    a_backup_resumes_after_an_outage(lab);
    on(
        lab,
        1,
        "shoal secret rm pin.shop-2 2>&1 | grep 'no new task of shop_till'",
    )
    .ok();
}

fn a_box_says_what_it_does_not_know(lab: &Lab) {
    on(lab, 2, "shoal snapshot ls").refused(&["is a worker", "m1"]);
    on(lab, 2, "shoal volume ls --zone shop-2").refused(&["head office"]);
    on(lab, 2, "shoal status | grep 'm6 .*ask the head office'").ok();
}

fn a_shop_comes_back_on_a_new_box(lab: &Lab, page: &str) {
    let read =
        |service, file| format!("docker exec $(docker ps -qf name=shop_{service}) head -1 {file}");
    let other_shop = || [2, 3, 4].map(|machine| on(lab, machine, "docker ps -qf name=shop_").out);
    let (sales, before) = (on(lab, 5, &read("sales", "/data/log")), other_shop());
    lab.run(&["kill", "5"]).ok();
    lab.run(&["agent", "6"]).ok();
    follow_page(lab, page);
    soon(lab, 6, &read("sales", "/data/log"), sales.ok());
    soon(lab, 6, &read("till", "/run/secrets/pin"), "5678");
    assert_eq!(other_shop(), before);
}

fn a_backup_resumes_after_an_outage(lab: &Lab) {
    let bytes = || {
        lab.run(&["uplink", "2", "bytes"])
            .ok()
            .parse::<u64>()
            .unwrap()
    };
    let (before, size) = (bytes(), 16 * IMAGE_BYTES);
    on(lab, 6, &format!("docker exec $(docker ps -qf name=shop_sales) sh -c 'head -c {size} /dev/urandom >/data/noise'")).ok();
    on(lab, 1, &format!("nft 'add table ip outage; add chain ip outage in {{ type filter hook input priority 0; }}; add rule ip outage in ip saddr {} quota over {} bytes drop'", lab.address(102), size * 7 / 8)).ok();
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| {
            on(
                lab,
                1,
                "shoal backup create --zone shop-2 --repo backups --password-file password",
            )
        });
        soon(
            lab,
            1,
            "shoal zone ls --format '{{.State}}' | tail -1",
            "offline",
        );
        on(lab, 1, "nft delete table ip outage").ok();
        backup.join().unwrap().ok();
    });
    assert!(
        (size..size * 3 / 2).contains(&(bytes() - before)),
        "{} bytes",
        bytes() - before
    );
    // This backup is from the new box, so it may lack what the old one had.
    on(
        lab,
        1,
        "shoal backup restore --zone shop-2 --force --repo backups --password-file password",
    )
    .refused(&["was removed"]);
    on(
        lab,
        1,
        "shoal backup ls --zone shpo --repo backups --password-file password",
    )
    .refused(&["has no node"]);
}

fn an_image_resumes_after_an_outage(lab: &Lab) {
    let bytes = || {
        lab.run(&["uplink", "2", "bytes"])
            .ok()
            .parse::<u64>()
            .unwrap()
    };
    let (before, size) = (bytes(), 4 * IMAGE_BYTES);
    on(lab, 1, &format!("printf 'FROM shoal-lab:1\\nRUN head -c {size} /dev/urandom >/noise' | docker build -t big:1 -
        nft 'add table ip outage; add chain ip outage out {{ type filter hook output priority 0; }}; add rule ip outage out ip daddr {} quota over {} bytes drop'
        shoal service create -d --name big --label shoal.per=zone --constraint node.labels.shoal.zone==shop-2 big:1", lab.address(102), size * 3 / 4)).ok();
    soon(
        lab,
        6,
        "shoal zone ls --format '{{.State}}' | head -1",
        "offline",
    );
    on(lab, 1, "nft delete table ip outage").ok();
    soon(lab, 6, "docker ps -qf name=big | wc -l", "1");
    assert!(
        (size..size * 3 / 2).contains(&(bytes() - before)),
        "{} bytes",
        bytes() - before
    );
}

#[test]
fn misspelt_zones_get_a_warning() {
    let Some(lab) = &Lab::shops(2, "cone", false) else {
        return;
    };
    lab.run(&["agent", "1"]).ok();
    for (command, words) in [
        ("node update --zone shpo m1", "zone shpo is new"),
        (
            "service create --name a --label shoal.per=zone --constraint node.labels.shoal.zone==shop scratch sleep 999",
            "runs in no zone",
        ),
        (
            "service update --constraint-rm node.labels.shoal.zone==shop a",
            "converged",
        ),
        ("why a.1@shpo", "m1"),
        ("why a.1@shop", "zone shop not found"),
    ] {
        let said = on(lab, 1, &format!("shoal {command} 2>&1"));
        assert!(said.out.contains(words), "{said:?}");
    }
}

#[test]
fn a_token_gives_its_zone_also_in_a_locked_cluster() {
    let Some(lab) = &Lab::shops(2, "cone", false) else {
        return;
    };
    for machine in ["1", "2"] {
        lab.run(&["agent", machine]).ok();
    }
    let admin = format!(
        "HOME=$PWD shoal connect ada@{} --key key -- shoal",
        lab.address(1)
    );
    on(lab, 1, &format!("ssh-keygen -qt ed25519 -N '' -f key; shoal user add ada --key key.pub --role admin; {admin} cluster lock")).ok();
    on(lab, 1, "shoal token create --zone shop-1").refused(&["locked"]);
    let token = on(
        lab,
        1,
        &format!("{admin} token create --zone shop-1 --worker"),
    );
    assert!(
        on(lab, 1, "shoal token ls | xargs")
            .ok()
            .ends_with("shop-1 worker")
    );
    on(lab, 2, &format!("shoal join {}", token.ok())).ok();
    soon(
        lab,
        1,
        "shoal zone ls --format '{{.Name}} {{.Nodes}}' | xargs",
        "default 1/1 shop-1 1/1",
    );
    assert_eq!(
        on(lab, 1, "shoal node inspect -f '{{.Spec.Role}}' m2").ok(),
        "worker"
    );
}

#[test]
fn a_box_finds_a_head_office_that_has_moved_by_its_name_or_by_a_token() {
    let Some(lab) = &Lab::shops(3, "symmetric", false) else {
        return;
    };
    for machine in ["1", "2", "3"] {
        lab.run(&["agent", machine]).ok();
    }
    let token = on(
        lab,
        1,
        "shoal node update --dns-name office.test m1 >&2; docker -H unix:///run/shoal/shoal.sock swarm join-token -q worker",
    );
    // At first, the name leads to a neighbour that is no member.
    let stranger = on(lab, 3, "hostname -I | cut -d' ' -f1");
    on(
        lab,
        2,
        &format!(
            "echo {} office.test >hosts; mount --bind hosts /etc/hosts; shoal join {}",
            stranger.ok(),
            token.ok()
        ),
    )
    .ok();
    on(lab, 1, "shoal node update --zone shop-1 m2").ok();
    let zones = "shoal zone ls --format '{{.Nodes}}' | xargs";
    soon(lab, 2, zones, "1/1 1/1");
    on(lab, 2, "shoal token create").refused(&["m1"]);
    let move_to = |number| {
        lab.run(&["crash", "2"]).ok();
        on(
            lab,
            1,
            &format!(
                "ip -4 addr flush dev eth0; ip addr add {}/24 dev eth0",
                lab.address(number)
            ),
        )
        .ok();
        lab.run(&["agent", "2"]).ok();
    };
    move_to(50);
    within(Duration::from_secs(60), "the lookup", || {
        lab.agent_log(2)
            .contains("at further addresses")
            .then_some(())
            .ok_or(String::new())
    });
    assert_eq!(on(lab, 2, zones).ok(), "0/1 1/1");
    on(
        lab,
        2,
        &format!("echo {} office.test >hosts", lab.address(50)),
    )
    .ok();
    soon(lab, 2, zones, "1/1 1/1");
    assert_eq!(on(lab, 3, zones).ok(), "1/1");
    move_to(51);
    assert!(
        on(
            lab,
            2,
            &format!("shoal join {} {}", token.ok(), lab.address(51))
        )
        .ok()
        .contains("found its cluster")
    );
}
