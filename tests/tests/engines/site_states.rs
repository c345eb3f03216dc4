//! Websites say when they are broken, and keep out those whom they don't allow.

use shoal_tests::{Lab, has_programs};

use super::{
    Turn,
    healing::remove_stack,
    machine::{deploy, on, soon_says},
};

const SERVE: &str = "echo hello >/index.html; mkdir /admin; cp /index.html /admin; httpd -f";

fn service(name: &str, command: &str, settings: &str) -> String {
    format!(
        "  {name}: {{image: IMAGE, command: [sh, -c, '{command}'], stop_signal: SIGKILL, x-shoal: {{{settings}}}}}\n"
    )
}

/// Stores a certificate for a name, which ends in so many days.
fn certify(lab: &Lab, secret: &str, name: &str, days: u32) {
    on(lab, 1, &format!("cd /run; openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -subj /O=Lab -addext 'subjectAltName=DNS:{name}' >request &&
        openssl x509 -req -in request -key key -copy_extensions copy -days {days} >cert && cat cert key | shoal secret create --label com.docker.stack.namespace=truth {secret} -")).ok();
}

#[test]
fn broken_sites_are_a_warning_a_metric_and_an_alarm() {
    let Some(turn) = Turn::take().filter(|_| has_programs(&["openssl", "curl"])) else {
        return;
    };
    let (lab, mut stack) = (turn.lab(), "services:\n".to_owned());
    for (name, certified, days) in [
        ("good", "*.example.org", 90),
        ("old", "old.example.org", 0),
        ("other", "example.org", 90),
        ("soon", "soon.example.org", 5),
    ] {
        certify(lab, name, certified, days);
        stack += &service(
            name,
            SERVE,
            &format!("host: {name}.example.org, certificate: {name}"),
        );
    }
    certify(
        lab,
        "client",
        "client.example.org' -addext 'extendedKeyUsage=clientAuth",
        90,
    );
    stack += &service(
        "client",
        SERVE,
        "host: client.example.org, certificate: client",
    );
    stack += &service(
        "deaf",
        SERVE,
        "host: deaf.example.org, certificate: good, port: 81",
    );
    stack += &service(
        "sick",
        "nc -ll -p 80 -e sh -c \"head -1 >&2; echo HTTP/1.0 503 No\"",
        "host: sick.example.org, certificate: good",
    );
    stack += &service(
        "plain",
        SERVE,
        "host: plain.example.org, certificate: good, scheme: https",
    );
    let said = deploy(lab, 1, "--wait", "truth", &stack);
    for words in [
        "expired on",
        "is for another name: example.org",
        "expires on",
    ] {
        assert!(said.err.contains(words), "{said:?}");
    }
    let list =
        "shoal site ls --format '{{.URL}} {{.State}} {{.Answers}} {{.Certificate}} {{.Error}}.'";
    for line in [
        "good.example.org ok yes Lab .",
        "old.example.org broken yes Lab its certificate expired",
        "other.example.org broken yes",
        "soon.example.org warning yes",
        "deaf.example.org broken no",
        "does not listen on port 81",
        "answers with status 503",
        "speaks plain HTTP on port 80",
        "is not for servers",
    ] {
        soon_says(lab, 2, list, line);
    }
    let api = |path: &str, words: &str| {
        soon_says(
            lab,
            3,
            &format!("curl -s --unix-socket /run/shoal/shoal.sock http://shoal/shoal/v1/{path}"),
            words,
        )
    };
    api(
        "metrics",
        "shoal_site_up{url=\"https://good.example.org\"} 1\n",
    );
    api(
        "metrics",
        "shoal_site_up{url=\"https://old.example.org\"} 0\n",
    );
    for alarm in [
        "old.example.org is broken",
        "deaf.example.org is broken",
        "soon.example.org needs attention",
    ] {
        api("timeline", alarm);
    }
    on(lab, 1, "shoal service update -d --label-add shoal.certificate=good truth_old && shoal service update -d --label-add shoal.port=80 truth_deaf && shoal service scale -d truth_sick=0").ok();
    for end in [
        "old.example.org works again",
        "deaf.example.org works again",
    ] {
        api("timeline", end);
    }
    soon_says(lab, 2, list, "sick.example.org stopped no");
    on(
        lab,
        1,
        "echo junk | shoal secret create --label com.docker.stack.namespace=truth junk -",
    )
    .ok();
    on(
        lab,
        1,
        "shoal service update -d --label-add shoal.certificate=junk truth_good",
    )
    .ok();
    soon_says(
        lab,
        2,
        list,
        "good.example.org warning yes Lab secret junk can't be used",
    );
    soon_says(
        lab,
        2,
        "curl -sk --resolve good.example.org:443:127.0.0.1 https://good.example.org",
        "hello",
    );
    remove_stack(lab, "truth");
}

#[test]
fn allow_judges_a_visitor_by_its_connection_alone() {
    let Some(turn) = Turn::take().filter(|_| has_programs(&["curl"])) else {
        return;
    };
    let lab = turn.lab();
    for wrong in ["[]", "privat", "null", "192.168.1.0/2", "''"] {
        deploy(
            lab,
            1,
            "",
            "allow",
            &format!(
                "services:\n{}",
                service("a", SERVE, &format!("host: a, allow: {wrong}"))
            ),
        )
        .refused(&["allow"]);
    }
    let stack = [
        service("blog", SERVE, "host: blog"),
        service(
            "admin",
            SERVE,
            &format!("host: blog/admin, allow: [{}]", lab.address(3)),
        ),
        service("photos", SERVE, "host: photos, allow: private"),
    ];
    let said = deploy(
        lab,
        1,
        "--wait",
        "allow",
        &format!("services:\n{}", stack.concat()),
    );
    assert!(
        said.err.contains("strangers can visit blog ")
            && said.err.matches("strangers").count() == 1,
        "{said:?}"
    );
    let (stranger, neighbour, friend) = ("198.51.100.7", &lab.address(2), &lab.address(3));
    on(lab, 2, &format!("ip address add {stranger}/32 dev lo")).ok();
    for (machine, from, host, path, status) in [
        (2, stranger, "blog", "/", 200),
        (2, neighbour, "photos", "/", 200),
        (3, friend, "blog", "/admin/", 200),
        (2, stranger, "photos", "/", 403),
        (2, stranger, "PHOTOS.:80", "/", 403),
        (2, neighbour, "blog", "/admin/", 403),
        (2, neighbour, "blog", "//%41dmin/", 403),
    ] {
        let forged = format!(
            "-H 'X-Forwarded-For: {friend}' -H 'X-Real-IP: {friend}' -H 'Forwarded: for={friend}'"
        );
        soon_says(
            lab,
            machine,
            &format!(
                "curl -s --interface {from} {forged} -H 'Host: {host}' -w '[%{{http_code}}]' http://{neighbour}{path}"
            ),
            &format!("[{status}]"),
        );
    }
    on(lab, 2, &format!("ip address del {stranger}/32 dev lo")).ok();
    remove_stack(lab, "allow");
}
