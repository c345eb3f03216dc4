//! An app is looked after while its first machine is away.

use shoal_tests::{Background, Lab, Person, shoal_binary};

use super::App;
use crate::{Turn, browser::Browser};

const SHOP: &str = "services:
  db: {IDLE, restart: always, volumes: ['./data:/data', './db.conf:/db.conf:ro'], environment: [V=$VERSION], secrets: [key], ports: ['8090:80']}
secrets: {key: {file: key}}";
const STATE: &str =
    "c -p shop exec -T db sh -c 'echo $V $(cat /data/row /db.conf /run/secrets/key)'";
const ARROW_DOWN: &str = "\u{e015}";
const HOME: &str = "c -p shop ps --format {{.Node}}";
const COPIED: &str = "shoal status | grep -c 'shop.*2 of 2 copies'";

#[test]
fn an_app_returns_to_its_folder_and_is_upgraded_when_that_is_gone() {
    let Some(lab) = Lab::up(3) else { return };
    let app = App::new(&lab, "shop", SHOP);
    app.sh("echo VERSION=1 >.env; echo old >db.conf; echo k >key; mkdir data; echo a >data/row; c up -d --copies 2 --copy-every 10s --restore-after 10s");
    app.sh("echo edited >db.conf");
    app.soon("docker exec shop-db-1 cat /db.conf", "edited");
    app.soon(COPIED, "1");
    app.soon(
        "shoal status | grep -c 'm1 .*shop: back after [0-9]* s on m'",
        "1",
    );

    lab.run(&["kill", "1"]).ok();
    app.soon_on(2, STATE, "1 a edited k");
    assert_eq!(app.on(2, "shoal status").status, 4);
    app.on(
        2,
        "c -p shop run --rm -T db sh -c 'echo b >/data/row'; VERSION=2 c -p shop up -d",
    )
    .ok();
    lab.run(&["boot", "1"]).ok();
    lab.run(&["mend", "1"]).ok();
    app.soon("echo $(cat data/row) data*", "b data");
    let outdated = app.on(1, "c up -d </dev/null");
    assert!(outdated.err.contains("VERSION differs"), "{outdated:?}");
    outdated.refused(&["Nothing was changed"]);
    app.on(1, "c run --rm db true </dev/null")
        .refused(&["Nothing was changed"]);
    app.soon(HOME, "m1");
    app.soon("touch data/row; echo $(cat data/row) data*", "b data");
    app.soon(COPIED, "1");

    lab.run(&["kill", "1"]).ok();
    app.on(2, "shoal node rm --force m1").ok();
    app.soon_on(2, STATE, "2 b edited k");
    app.on(
        3,
        "c -p shop checkout ../other; cd ../other; echo VERSION=3 >>.env; c up -d",
    )
    .ok();
    app.soon_on(2, STATE, "3 b edited k");
    if let Some(browser) = Browser::start() {
        upgrade_on_the_page(&app, &browser);
    }
}

fn upgrade_on_the_page(app: &App<'_>, browser: &Browser) {
    let mut server = Background::start(
        browser
            .command(shoal_binary())
            .arg("ui")
            .env("SHOAL_HOST", app.lab.socket(2)),
    );
    let make = |verb: &str, planned: &str| {
        browser.sees("[aria-label=Plan]", planned);
        browser.click(&format!("{verb} now"));
        browser.sees("[aria-label=Done]", "");
        browser.click("Close");
    };
    browser.open(&server.line_with("sign-in"));
    browser.sees("[aria-label='App shop'] p a", ":8090");
    browser.look("apps");
    browser.click("shop");
    browser.click("Files");
    browser.click(".env");
    browser.fill("Text of .env", "VERSION=5");
    app.on(3, "cd ../other; echo VERSION=4 >>.env; c up -d")
        .ok();
    browser.click("Show the plan");
    browser.sees(
        "[aria-label='That did not work']",
        "somebody else has changed shop",
    );
    browser.click("Close");
    browser.sees(".editor", "VERSION=5");
    browser.look("editor");
    browser.click("Discard the changes");
    browser.sees(".editor", "VERSION=4");
    browser.fill("Text of .env", "VERSION=5");
    browser.click("Show the plan");
    browser.sees("[aria-label=Plan]", "Env.V");
    browser.click("Deploy now");
    browser.sees("[aria-label=Output]", "Preparing shop");
    browser.sees("[aria-label=Done]", "");
    browser.click("Close");
    app.soon_on(2, STATE, "5 b edited k");
    browser.click("Stop shop");
    make("Stop", "1 to stop");
    browser.click("Start shop");
    make("Start", "1 to start");
    browser.press("Revision", ARROW_DOWN);
    browser.sees("main", "earlier files");
    browser.click("Show the plan");
    make("Deploy", "Env.V");
    app.soon_on(2, STATE, "4 b edited k");
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
fn a_checkout_keeps_the_data_and_lacks_what_the_cluster_should_not_store() {
    let Some(turn) = Turn::take() else { return };
    let file = "services: {db: {IDLE, volumes: ['./data:/data'], secrets: [key], deploy: {placement: {constraints: [node.hostname==m1]}}}}
secrets: {key: {file: key}}";
    let app = App::new(turn.lab(), "twice", file);
    app.sh("mkdir data; echo a >data/row; echo k >key; c up -d; c --stored up -d --force-recreate");
    app.sh("c checkout ../second; cd ../second; test ! -e key; cp ../twice/key .; c up -d --force-recreate");
    assert_eq!(
        app.sh("c exec -T db cat /data/row /run/secrets/key"),
        "a\nk"
    );
    app.sh("c up -d --yes --no-store; c scale db=1");
    assert_eq!(app.sh("c history -q"), "");
    app.sh("c down -v");
}

#[test]
fn moved_data_is_deleted_only_after_its_folder() {
    let Some(turn) = Turn::take() else { return };
    let app = App::new(
        turn.lab(),
        "fresh",
        "services: {db: {IDLE, volumes: ['./data:/data']}}",
    );
    app.sh("c up -d; shoal volume move fresh_db 1 m2");
    app.soon("docker ps -aqf name=fresh-db-1", "");
    app.sh("c up -d;  c exec -T db busybox touch /data/row; c down -v; c up -d");
    assert_eq!(app.sh("c exec -T db ls /data"), "row");
    app.sh("c down; c down -v; rm -r data; c up -d");
    assert_eq!(
        app.sh("c exec -T db ls /data; c ps --format {{.Node}}"),
        "m1"
    );
    app.sh("c down; c down -v; rm -r data; c up -d; c down -v");
}

#[test]
fn single_commands_and_stored_files_obey_grants_and_leave_nothing() {
    let Some(turn) = Turn::take() else { return };
    let (lab, kim, val) = (turn.lab(), Person::new("kim"), Person::new("val"));
    let app = App::new(
        lab,
        "once",
        "services: {db: {IDLE, volumes: ['rows:/rows']}}\nvolumes: {rows: }",
    );
    for (signal, seconds) in [("TERM", 999), ("KILL", 3)] {
        app.sh(&format!("rm -f said; shoal compose run --rm -T db sh -c 'echo begun; sleep {seconds}' >said 2>&1 & timeout 120 sh -c 'until grep -q begun said; do sleep 0.2; done'; kill -{signal} $!"));
        app.soon("{ shoal service ls; docker ps -a; } | grep -c once.db", "0");
    }
    app.on(1, "seq -f A%g=1 50000 >.env; c up -d")
        .refused(&["at most 256 KiB"]);
    app.sh("echo KEY=secret >.env; c create");
    app.sh(&format!("shoal user add kim --key {} --role deployer --namespace once; shoal user add val --key {} --role viewer", kim.key(), val.key()));
    let (address, file) = (
        lab.address(1),
        lab.file(
            "own.yml",
            "services: {db: {image: 'shoal-lab:1', volumes: ['rows:/rows']}}\nvolumes: {rows: }",
        ),
    );
    val.at(&address, "shoal compose -p once --stored config")
        .refused(&["write"]);
    kim.at(&address, "shoal compose -p once --stored config")
        .refused(&["no files of once"]);
    kim.at(
        &address,
        &format!(
            "shoal compose -p own -f {file:?} create && shoal compose -p own cp {file:?} db:/rows"
        ),
    )
    .ok();
    assert_eq!(
        kim.at(
            &address,
            "shoal compose -p own --stored run --rm -T db ls /rows"
        )
        .ok(),
        "own.yml"
    );
    kim.at(
        &address,
        "shoal compose -p own --stored run --rm -T --cap-add SYS_ADMIN db true",
    )
    .refused(&["capabilities"]);
    assert!(!kim.at(&address, "shoal status").out.contains("once"));
    kim.at(&address, "shoal compose -p own --stored down -v --forget")
        .ok();
    app.sh("c down -v; shoal user rm kim; shoal user rm val");
}

#[test]
fn people_stay_signed_in_when_the_floating_address_moves() {
    let Some(lab) = Lab::up_with(2, "SHOAL_HTTP", "0.0.0.0:7980") else {
        return;
    };
    let (app, ada, address) = (
        App::new(&lab, "float", ""),
        Person::new("ada"),
        lab.address(200),
    );
    app.sh(&format!(
        "shoal address add {address}; shoal user add ada --key {} --role viewer",
        ada.key()
    ));
    let (holder, curl) = (
        lab.holder(&address, &[1, 2]),
        "curl -sk --noproxy '*' -m 20",
    );
    let (other, page) = (3 - holder, format!("https://{address}:7980"));
    ada.at(&address, "shoal node ls").ok();
    let link = app.on(other, "unset SHOAL_HTTP; shoal ui");
    let code = link
        .ok()
        .strip_prefix(&format!("{page}/#sign-in="))
        .expect("the floating address");
    let sign_in = format!(r#"{curl} -d '{{"Code":"{code}"}}' {page}/sign-in | cut -d '"' -f 4"#);
    let session = format!(
        "{curl} -H 'Shoal-Session: {}' -o /dev/null -w %{{http_code}}",
        app.sh(&sign_in)
    );
    app.soon(&format!("for host in {} {}; do {curl} -o /dev/null -w %{{certs}} https://$host:7980 | grep -A 5 BEGIN | cksum; done | uniq | wc -l", lab.address(1), lab.address(2)), "1");
    app.sh(&format!("shoal node update --availability drain m{holder}"));
    lab.holder(&address, &[other]);
    let ask = format!("{session} {page}/api/shoal/v1/status");
    assert_eq!(app.on(other, &ask).ok(), "200");
    assert!(app.on(other, &sign_in).ok().contains("used already"));
    shoal_tests::within(super::SOON, "a connection", || {
        ada.at(&address, "shoal node ls").checked().map(drop)
    });
    app.sh(&format!(
        r#"{session} --json '{{"Everywhere":true}}' https://{}:7980/api/sign-out"#,
        lab.address(holder)
    ));
    app.soon_on(other, &ask, "401");
}

#[test]
fn an_app_without_data_outlives_the_only_machine_that_had_its_image() {
    let Some(lab) = Lab::up(3) else { return };
    let file = "services: {dns: {image: only-here, stop_signal: SIGKILL, restart: always}}";
    let app = App::new(&lab, "names", file);
    app.sh("printf 'FROM shoal-lab:1\\nRUN touch /own' | docker build -q -t only-here -");
    let set =
        |state| format!("for one in m2 m3; do shoal node update --availability {state} $one; done");
    app.sh(&format!("{}; c up -d; {}", set("pause"), set("active")));
    let has_image = |machine| {
        app.on(machine, "docker images -q only-here | grep .")
            .status
            == 0
    };
    shoal_tests::within(super::SOON, "the image on a second machine", || {
        (has_image(2) || has_image(3))
            .then_some(())
            .ok_or("only m1 has it".to_owned())
    });
    lab.run(&["kill", "1"]).ok();
    app.soon_on(2, "c -p names exec -T dns ls /own", "/own");
}
