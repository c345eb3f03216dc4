//! With the page alone, an owner reads an app's logs, moves it, and brings it back after the death of its machine.

use shoal_tests::{Background, Lab, shoal_binary};

use super::App;
use crate::browser::Browser;

const FILE: &str = r"services:
  db:
    image: shoal-lab:1
    stop_signal: SIGKILL
    command: [sh, -c, 'echo row >>/data/rows; echo db has $$(wc -l </data/rows) rows; sleep 9999']
    volumes: ['data:/data']
  web:
    image: shoal-lab:1
    stop_signal: SIGKILL
    command: [sh, -c, 'echo web is up; sleep 9999']
volumes: {data: }";

#[track_caller]
fn confirm(browser: &Browser, button: &str) {
    browser.click(button);
    browser.sees("[aria-label=Done]", "");
    browser.click("Close");
}

#[test]
fn the_page_moves_an_app_and_recovers_it() {
    let (Some(browser), Some(lab)) = (Browser::start(), Lab::up(3)) else {
        return;
    };
    let app = App::new(&lab, "notes", FILE);
    app.sh("c up -d --copies 2 --copy-every 10s --restore-after 10m");
    app.sh("echo 1 | shoal secret create mine -");
    let mut command = lab.background(&["run", "1", "nsenter"]);
    let page = browser.command(shoal_binary());
    let mut server = Background::start(command.args(page.get_args()).arg("ui"));
    browser.open(&server.line_with("sign-in"));
    browser.click("notes");
    browser.click("Logs");
    browser.sees(".log", "notes_db | db has 1 rows");
    browser.sees(".log", "notes_web | web is up");

    browser.click("Machines");
    browser.click("Spread the apps evenly");
    browser.sees("dialog", "No move would spread the apps better");
    browser.click("Close");
    browser.click("Data");
    browser.sees("main", "2 of 2 copies");
    assert_eq!(app.sh("shoal snapshot ls | grep -c notes_db"), "1");
    browser.click("Move notes_data");
    browser.click("Show the plan");
    confirm(&browser, "Move now");
    app.soon("c exec -T db cat /data/rows", "row\nrow");
    let home = app.sh("shoal service ps notes_db -f desired-state=running --format '{{.Node}}'");
    assert_ne!(home, "m1");
    browser.click("Timeline");
    let timeline = browser.sees(".timeline", "The secret mine was created");
    assert_eq!(timeline.matches("The secret").count(), 1, "{timeline}");

    app.soon("shoal status | grep -c '^notes .*2 of 2 copies'", "1");
    lab.run(&["kill", &home[1..]]).ok();
    browser.sees("main", "other machines begin to take over in");
    browser.click("Recover notes");
    confirm(&browser, "Recover now");
    app.soon("shoal status | grep -c '^notes .*2 of 2 running'", "1");
    assert_eq!(browser.errors(), [""; 0]);
}
