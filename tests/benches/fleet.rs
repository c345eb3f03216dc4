//! Real agents in shops behind NAT and slow uplinks: idle traffic, outages, and a failover in a shop that is cut off.
//!
//! Options: `--shops N` (12), `--minutes N` (10), `--cone` (else symmetric NAT), `--no-zones` (only the traffic then),
//! `--busy` (only the traffic, beside a crash loop, jobs and watchers), `--orders N` (only their time), `--loss PERCENT` (2).

#![allow(clippy::print_stdout, reason = "it prints its results")]

#[path = "balancing/line.rs"]
mod line;

use std::{
    sync::Arc,
    thread::sleep,
    time::{Duration, Instant},
};

use shoal_tests::{Lab, within};

const PATIENCE: Duration = Duration::from_secs(600);
const MINUTE: Duration = Duration::from_secs(60);
const TILLS: &str = "shoal service ps till -q | sort";

fn has(flag: &str) -> bool {
    std::env::args().any(|one| one == flag)
}

fn option<T: std::str::FromStr>(name: &str) -> Option<T> {
    std::env::args()
        .skip_while(|one| one != name)
        .nth(1)?
        .parse()
        .ok()
}

fn sh(lab: &Lab, machine: usize, script: &str) -> String {
    lab.run(&["run", &machine.to_string(), "sh", "-c", script])
        .out
        .trim()
        .to_owned()
}

fn wait_for(lab: &Lab, machine: usize, script: &str, expected: &str) {
    within(PATIENCE, script, || {
        let said = sh(lab, machine, script);
        (said == expected).then_some(()).ok_or(said)
    });
}

fn uplink(lab: &Lab, shop: usize, action: &str) -> String {
    lab.run(&["uplink", &shop.to_string(), action])
        .ok()
        .to_owned()
}

/// The round trips to the head office take from 80 ms for the first shop to 300 ms for the last.
fn slow_down(lab: &Lab, shop: usize, shops: usize) {
    let names = ["a", "b"].map(|end| format!("t{}{end}{shop}", std::process::id()));
    let [one, other] = names.each_ref().map(|name| {
        Arc::new(
            tun_rs::DeviceBuilder::new()
                .name(name)
                .layer(tun_rs::Layer::L2)
                .mtu(1_500)
                .build_sync()
                .expect("a device"),
        )
    });
    let delay = Duration::from_millis((150 - 110 * (shops - shop) / (shops - 1).max(1)) as u64);
    let loss = option("--loss").unwrap_or(2);
    line::carry(one.clone(), other.clone(), delay, loss, 2 * shop);
    line::carry(other, one, delay, loss, 2 * shop + 1);
    lab.run(&["line", &shop.to_string(), &names[0], &names[1]])
        .ok();
}

fn main() {
    let (shops, time) = (
        option("--shops").unwrap_or(12),
        MINUTE * option("--minutes").unwrap_or(10),
    );
    let (machines, nat) = (
        1 + 3 * shops,
        if has("--cone") { "cone" } else { "symmetric" },
    );
    let Some(lab) = Lab::shops(machines, nat, false) else {
        return;
    };
    (1..=shops).for_each(|shop| slow_down(&lab, shop, shops));
    lab.run(&["agent", "1"]).ok();
    wait_for(&lab, 1, "shoal node ls | grep -c Ready", "1");
    for machine in 2..=machines {
        let terms = match has("--no-zones") {
            true => String::new(),
            false => format!("--worker --zone shop-{}", (machine + 1) / 3),
        };
        let token = sh(&lab, 1, &format!("shoal token create {terms}"));
        lab.run(&["agent", &machine.to_string(), "--join", &token])
            .ok();
    }
    wait_for(
        &lab,
        1,
        "shoal node ls | grep -c Ready",
        &machines.to_string(),
    );
    if let Some(orders) = option("--orders") {
        return time_orders(&lab, orders);
    }
    if !has("--no-zones") {
        sh(&lab, 1, "echo 1234 | shoal secret create pin -
            shoal service create -d --name till --label shoal.per=zone --constraint node.hostname!=m1 --secret pin scratch sleep 100000");
        wait_for(
            &lab,
            1,
            "shoal service ls --format '{{.Replicas}}'",
            &format!("{shops}/{shops}"),
        );
    }
    if has("--busy") {
        return measure_busy(&lab, shops, time);
    }
    sleep(time / 5);
    measure_traffic(&lab, 1..=shops, time);
    if !has("--no-zones") {
        cut_uplinks(&lab, shops, time);
        fail_over(&lab);
    }
}

/// The time from an order at the head office until all boxes know it.
fn time_orders(lab: &Lab, orders: u32) {
    sleep(MINUTE);
    let mut times = Vec::from_iter((0..orders).map(|number| {
        sleep(Duration::from_secs(2));
        let spec = serde_json::json!({"Name": format!("s{number}"), "TaskTemplate": {"ContainerSpec": {"Image": "scratch", "Command": ["true"]}}, "Mode": {"Replicated": {"Replicas": 0}}});
        let (office, began) = (lab.api(1), Instant::now());
        std::thread::spawn(move || office.request("POST", "/services/create", Some(&spec)));
        for machine in 2..=lab.size() {
            while !matches!(lab.api(machine).request("GET", &format!("/services/s{number}"), None), Ok((200, _))) {
                assert!(began.elapsed() < PATIENCE, "order {number} is lost");
                sleep(Duration::from_millis(5));
            }
        }
        began.elapsed()
    }));
    times.sort();
    let [median, late] = [50, 90].map(|share| times[times.len() * share / 100]);
    println!(
        "an order is known to all: mean {:.0?}, median {median:.0?}, 90 % {late:.0?}",
        times.iter().sum::<Duration>() / orders
    );
}

/// A task crashes in shop 1. The watchers send the requests of the page and of Prometheus.
fn measure_busy(lab: &Lab, shops: usize, time: Duration) {
    sh(lab, 1, &format!("cd /srv; create='shoal service create -d --label shoal.per=zone'; get='curl -sN --unix-socket /run/shoal/shoal.sock http://shoal/shoal/v1'
        $create --name broken --constraint node.labels.shoal.zone==shop-1 scratch false
        $create --name report --constraint node.hostname!=m1 --mode replicated-job --label 'shoal.schedule=*/5 * * * *' scratch true
        timeout {0} $get/overview/events >page 2>&1 &
        timeout {0} sh -c \"while sleep 15; do $get/metrics; done\" >metrics 2>&1 &", 2 * time.as_secs()));
    sleep(time / 5);
    measure_traffic(lab, 2..=shops, time);
    println!(
        "{}",
        sh(
            lab,
            1,
            "cd /srv; echo $(grep -c ^data: page) overviews, $(grep -c '^shoal_zone_up.*default' metrics) scrapes, $(shoal service ps report | grep -c 'Complete .* ago') runs; shoal why broken | grep restart"
        )
    );
}

fn measure_traffic(lab: &Lab, shops: std::ops::RangeInclusive<usize>, time: Duration) {
    let bytes = || {
        Vec::from_iter(
            shops
                .clone()
                .map(|shop| uplink(lab, shop, "bytes").parse::<f64>().expect("a number")),
        )
    };
    let deaths = || {
        (1..=lab.size())
            .map(|machine| lab.agent_log(machine).matches("node is down").count())
            .sum::<usize>()
    };
    let (before, dead) = (bytes(), deaths());
    sleep(time);
    let rates = Vec::from_iter(
        bytes()
            .iter()
            .zip(before)
            .map(|(after, before)| (after - before) / 3.0 / time.as_secs_f64()),
    );
    for (what, rate) in [
        ("mean", rates.iter().sum::<f64>() / rates.len() as f64),
        ("worst shop", rates.iter().copied().fold(0.0, f64::max)),
    ] {
        println!(
            "uplink, {what}: {rate:.0} B/s, or {:.2} GB a month, for each box",
            rate * 30.0 * 86_400.0 / 1e9
        );
    }
    println!("false deaths: {}", deaths() - dead);
}

/// Each shop has one outage, from 5 s for the first to `longest` for the last.
fn cut_uplinks(lab: &Lab, shops: usize, longest: Duration) {
    let (before, began) = (sh(lab, 1, TILLS), Instant::now());
    (1..=shops).for_each(|shop| drop(uplink(lab, shop, "down")));
    for shop in 1..=shops {
        let seconds =
            5.0 * (longest.as_secs_f64() / 5.0).powf((shop - 1) as f64 / (shops - 1).max(1) as f64);
        sleep(Duration::from_secs_f64(seconds).saturating_sub(began.elapsed()));
        uplink(lab, shop, "up");
    }
    wait_for(
        lab,
        1,
        "sleep 1; shoal zone ls | grep -c online",
        &(shops + 1).to_string(),
    );
    println!(
        "the last shop is back {:.0?} after its uplink",
        began.elapsed().saturating_sub(longest)
    );
    sleep(MINUTE / 3);
    assert_eq!(sh(lab, 1, TILLS), before);
    println!(
        "outages: the same {} tasks, and no others",
        before.lines().count()
    );
}

fn fail_over(lab: &Lab) {
    uplink(lab, 1, "down");
    sleep(MINUTE);
    let has_started = |machine: &usize| lab.agent_log(*machine).contains("starting a task");
    let dead = (2..=4).find(has_started).expect("a till");
    let mut others = (2..=4)
        .filter(|one| *one != dead)
        .cycle()
        .inspect(|_| sleep(Duration::from_millis(10)))
        .take(10_000);
    lab.run(&["cut", &dead.to_string()]).ok();
    let began = Instant::now();
    wait_for(
        lab,
        others.find(has_started).expect("a successor"),
        "shoal node ps | grep -c 'Running  *Running'",
        "1",
    );
    println!(
        "failover with a secret, among workers that are cut off: {:.1?}",
        began.elapsed()
    );
}
