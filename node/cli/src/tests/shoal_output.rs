//! Tests of output that the docker client doesn't have (such as that of `token` and `why`) or prints differently.

use std::process::ExitCode;

use serde_json::json;

use super::fake::{Fake, data, run_with};
use crate::Parts;

#[test]
fn only_the_token_is_printed_to_stdout() {
    let fake = Fake::start(vec![
        (
            "POST",
            "/shoal/v1/tokens",
            201,
            br#"{"Token":"SHOAL-2-abc","ID":"t1"}"#.to_vec(),
        ),
        (
            "GET",
            "/shoal/v1/tokens",
            200,
            br#"[{"ID":"t1","CreatedAt":"2026-11-22T10:00:00Z","ExpiresAt":"2026-11-22T11:00:00Z","Uses":null,"Used":2},
                 {"ID":"t2","CreatedAt":"2026-11-22T10:04:00Z","ExpiresAt":null,"Uses":3,"Used":0},
                 {"ID":"t3","CreatedAt":"2026-11-22T08:00:00Z","ExpiresAt":"2026-11-22T09:00:00Z",
                  "Uses":null,"Used":0,"Standing":true}]"#
                .to_vec(),
        ),
        ("DELETE", "/shoal/v1/tokens/t1", 204, Vec::new()),
    ]);
    let ended = fake.run(&["token", "create"]);
    assert_eq!(
        (ended.stdout.as_str(), ended.stderr.as_str()),
        ("SHOAL-2-abc\n", "")
    );
    fake.run(&[
        "token",
        "create",
        "--ttl",
        "2d",
        "--uses",
        "3",
        "--write-concern",
        "all",
    ]);
    insta::assert_snapshot!(fake.run(&["token", "ls"]).stdout, @r"
    ID        CREATED          EXPIRES         USED      USES      STANDING
    t1        4 minutes ago    in 55 minutes   2         any       no
    t2        45 seconds ago   never           0         3         no
    t3        2 hours ago      expired         0         any       yes
    ");
    assert_eq!(fake.run(&["token", "rm", "t1"]).stdout, "t1\n");
    let seen = fake.seen().into_iter().map(|(line, _)| line);
    let seen = Vec::from_iter(seen.filter(|line| !line.starts_with("GET")));
    assert_eq!(seen[0], "POST /shoal/v1/tokens?ttl=3600&uses=1");
    assert_eq!(
        seen[1],
        "POST /shoal/v1/tokens?ttl=172800&uses=3&write-concern=all"
    );
}

#[test]
fn traffic_is_shown_as_a_table_with_a_row_for_each_service() {
    let traffic = br#"[{"ServiceID":"0000000000000000000000001","Name":"db","Connections":0,"ConnectionsMax":2048,"ConnectionsTotal":0,"Flows":0,
            "FlowsTotal":0,"Served":0,"NoTask":0,"Full":0,"PassedOver":0,"Around":0,"PacketsDropped":0,"BytesToTasks":0,
            "BytesFromTasks":0},
        {"ServiceID":"0000000000000000000000002","Name":"web","Connections":3,"ConnectionsMax":2048,"ConnectionsTotal":1000,"Flows":1,"FlowsTotal":12,
            "Served":40,"NoTask":1,"Full":2,"PassedOver":5,"Around":6,"PacketsDropped":7,"BytesToTasks":2048,
            "BytesFromTasks":1073741824}]"#;
    let fake = Fake::start(vec![("GET", "/shoal/v1/traffic", 200, traffic.to_vec())]);
    insta::assert_snapshot!(fake.run(&["service", "traffic"]).stdout, @r"
    NAME      CONNECTIONS   UDP FLOWS   SERVED    TO TASKS   FROM TASKS   REFUSED   PASSED OVER   RELAYED   DROPPED
    db        0 of 0        0 of 0      0         0B         0B           0         0             0         0
    web       3 of 1000     1 of 12     40        2KiB       1GiB         3         5             6         7
    ");
    let one = [
        "service",
        "traffic",
        "--format",
        "{{.Name}} {{.ToTasks}}",
        "web",
    ];
    assert_eq!(fake.run(&one).stdout, "web 2KiB\n");
    let none = fake.run(&["service", "traffic", "nobody"]);
    assert_eq!(none.stderr, "no such service: nobody\n");
}

#[test]
fn why_shows_the_owner_the_next_node_and_all_verdicts() {
    let body = br#"{"Service":"web","Slot":"2","Owner":{"ID":"n1","Hostname":"pi1"},
        "Next":{"ID":"n2","Hostname":"pi2"},"Summary":["pi1 owns web.2","2 nodes qualify"],
        "Nodes":[{"Hostname":"pi1","ID":"n1","Rank":1,"Score":4,"Verdict":"owner"},
                 {"Hostname":"pi3","ID":"n3","Rank":null,"Score":null,"Verdict":"drained"}]}"#;
    let fake = Fake::start(vec![("GET", "/shoal/v1/why/web/2", 200, body.to_vec())]);
    insta::assert_snapshot!(fake.run(&["why", "web.2"]).stdout, @r"
    Slot:     web.2
    Owner:    pi1 (n1)
    Next:     pi2 (n2)
              pi1 owns web.2
              2 nodes qualify

    RANK      NODE      ID        VERDICT
    1         pi1       n1        owner
    -         pi3       n3        drained
    ");
}

#[test]
fn why_says_if_it_shows_no_slots_or_not_all() {
    let one = br#"[{"Service":"many","Slot":"1","NotShown":7}]"#;
    let fake = Fake::start(vec![
        ("GET", "/shoal/v1/why/web", 200, b"[]".to_vec()),
        ("GET", "/shoal/v1/why/many", 200, one.to_vec()),
    ]);
    let none = fake.run(&["why", "web"]);
    assert!(none.stderr.starts_with("web has no slots now"), "{none:?}");
    let some = fake.run(&["why", "many"]);
    let words = "7 more slots are not shown: for one of them, type `shoal why many.SLOT`";
    assert!(some.stderr.contains(words), "{some:?}");
}

#[test]
fn the_reason_why_a_website_has_no_certificate_is_not_cut() {
    let words = "https://a.org has no certificate: port 80 is closed";
    let blog = json!({
        "ID": "s1", "Spec": {"Name": "blog", "Labels": {"shoal.host": "a.org"}},
        "Shoal": {"SiteTroubles": [words]},
    });
    let mut routes = vec![("GET", "/services/blog", 200, blog.to_string().into_bytes())];
    for path in ["/services", "/nodes", "/tasks"] {
        routes.push(("GET", path, 200, b"[]".to_vec()));
    }
    let ended = Fake::start(routes).run(&["service", "ps", "blog"]);
    assert_eq!(ended.stderr, format!("blog: {words}\n"), "{ended:?}");
}

#[test]
fn service_ps_says_who_has_the_lease_of_a_singleton() {
    let spec = json!({"Name": "bot", "Labels": {"shoal.singleton": "true"}});
    let bot = json!({"ID": "s1", "Spec": spec}).to_string();
    let why = br#"[{"Lease":"pi-2 has lease 7 for another 5.1 s"}]"#;
    let mut routes = vec![
        ("GET", "/services/bot", 200, bot.into_bytes()),
        ("GET", "/shoal/v1/why/s1", 200, why.to_vec()),
    ];
    for path in ["/services", "/nodes", "/tasks"] {
        routes.push(("GET", path, 200, b"[]".to_vec()));
    }
    let ended = Fake::start(routes).run(&["service", "ps", "bot"]);
    let words = "bot: pi-2 has lease 7 for another 5.1 s\n";
    assert_eq!(ended.stderr, words, "{ended:?}");
}

#[test]
fn conflicts_name_the_node_that_made_the_change() {
    let service = json!({
        "ID": "s1", "Spec": {"Name": "web", "Labels": {}},
        "Shoal": {"Conflicts": [{"Author": "n1", "WrittenAt": "2026-11-22T10:04:00Z",
                                 "Spec": {"Name": "web", "Labels": {"a": "1"}}}]},
    });
    let nodes = json!([{"ID": "n1", "Description": {"Hostname": "pi-1"}}]);
    let fake = Fake::start(vec![
        ("GET", "/services", 200, json!([service]).to_string().into()),
        ("GET", "/services/web", 200, service.to_string().into()),
        ("GET", "/nodes", 200, nodes.to_string().into()),
        ("POST", "/services/s1/update", 200, Vec::new()),
    ]);
    let listed = fake.run(&["conflicts", "ls"]).stdout;
    let (head, row) = listed.split_once('\n').unwrap();
    let head: Vec<&str> = head.split_whitespace().collect();
    assert_eq!(head, ["SERVICE", "CHANGE", "BY", "WRITTEN", "WHAT"]);
    assert!(row.contains("pi-1"), "{listed}");
    assert!(row.trim_end().ends_with(" 1 difference"), "{listed}");
    let shown = fake.run(&["conflicts", "show", "web"]).stdout;
    assert!(shown.starts_with("1: by pi-1, "), "{shown}");
    let kept = fake.run(&["conflicts", "keep", "web", "1"]);
    assert_eq!(kept.stdout, "web\n", "{kept:?}");
    let seen = fake.seen();
    let (request, _) = seen.last().unwrap();
    assert!(request.ends_with("&settles-conflicts=true"), "{request}");
}

#[test]
fn volume_release_names_the_slot() {
    let fake = Fake::start(vec![("POST", "/shoal/v1/volumes/release", 200, Vec::new())]);
    let ended = fake.run(&["volume", "release", "db", "1"]);
    assert_eq!(ended.stdout, "db.1\n", "{ended:?}");
    let seen = fake.seen();
    assert_eq!(
        seen[0].0,
        "POST /shoal/v1/volumes/release?service=db&slot=1"
    );
}

#[test]
fn volumes_are_listed_and_adopted() {
    let volumes =
        br#"[{"Name":"app_data","Node":"pi-2","Service":"app_db","Slot":"1","IsLeft":false,"Bytes":3145728,
            "Move":{"Message":"moving to pi-1: 40% copied"},
            "FirstUsedAt":"2026-11-19T10:00:00Z"},
        {"Name":"db_data","Node":"pi-3","Service":"db","Slot":"1","IsLeft":false,"IsDown":true,
            "FirstUsedAt":"2026-11-19T10:00:00Z"},
        {"Name":"old_data","Node":"pi-1","Service":"old_db","Slot":null,"IsLeft":true,
            "FirstUsedAt":"2026-11-22T09:00:00+01:00"}]"#;
    let fake = Fake::start(vec![
        ("GET", "/shoal/v1/volumes", 200, volumes.to_vec()),
        ("POST", "/shoal/v1/volumes/adopt", 200, Vec::new()),
        ("DELETE", "/volumes/old_data", 204, Vec::new()),
    ]);
    insta::assert_snapshot!(fake.run(&["volume", "ls"]).stdout, @r"
    VOLUME NAME   NODE      SERVICE    SIZE      FIRST USED    COPIES    BACKUP    VERIFIED   STATE
    app_data      pi-2      app_db.1   3MiB      3 days ago    -         -         -          moving to pi-1: 40% copied
    db_data       pi-3      db.1       -         3 days ago    -         -         -          node is down
    old_data      pi-1      old_db     -         2 hours ago   -         -         -          left behind
    ");
    let ended = fake.run(&["volume", "adopt", "app_db", "1", "pi-1"]);
    assert_eq!(ended.stdout, "app_db.1\n", "{ended:?}");
    assert_eq!(
        fake.seen()[3].0,
        "POST /shoal/v1/volumes/adopt?service=app_db&slot=1&node=pi-1"
    );
    let ended = fake.run(&["volume", "rm", "old_data"]);
    assert_eq!(ended.stdout, "old_data\n", "{ended:?}");
}

#[test]
fn info_works_before_the_node_has_joined_its_cluster() {
    let info = String::from_utf8(data("info.json")).unwrap();
    let info = info.replace("\"active\"", "\"pending\"");
    let refusal = br#"{"message":"this node has not joined its cluster yet"}"#;
    let fake = Fake::start(vec![
        ("GET", "/info", 200, info.into_bytes()),
        ("GET", "/shoal/v1/cluster", 503, refusal.to_vec()),
    ]);
    let ended = fake.run(&["info"]);
    assert!(ended.stdout.contains("Cluster: pending\n"), "{ended:?}");
}

#[test]
fn info_and_version_show_agent_and_cluster() {
    let version = br#"{"Version":"0.1.0","ApiVersion":"1.50","MinAPIVersion":"1.24","Os":"linux",
                       "Arch":"arm64","Components":[{"Name":"Engine","Version":"28.2.2"}]}"#;
    let fake = Fake::start(vec![
        ("GET", "/info", 200, data("info.json")),
        (
            "GET",
            "/shoal/v1/cluster",
            200,
            br#"{"NodesReady":3,"Warnings":[]}"#.to_vec(),
        ),
        ("GET", "/version", 200, version.to_vec()),
    ]);
    insta::assert_snapshot!(fake.run(&["info"]).stdout, @r"
    Name: vm
    Server Version: 20.10.24+dfsg1
    Operating System: Debian GNU/Linux 12 (bookworm)
    Architecture: x86_64
    CPUs: 2
    Total Memory: 23.54GiB
    Containers: 0
     Running: 0
    Cluster: active
     NodeID: btjf1fcaio8uf7p4194my7rqh
     Node Address: 10.77.0.104
     Nodes: 3
     ClusterID: nc5xwi2neuiib4vrldj3x7n0u
     Shoal NodesReady: 3
    ");
    let ended = fake.run(&["info", "--format", "{{.Swarm.Nodes}} {{json .Labels}}"]);
    assert_eq!(ended.stdout, "3 []\n");
    let ended = fake.run(&["version", "--format", "{{.Server.ApiVersion}}"]);
    assert_eq!(ended.stdout, "1.50\n");
    let ended = fake.run(&["version"]);
    assert!(
        ended
            .stdout
            .contains(" Engine:\n  Version:          28.2.2\n"),
        "{ended:?}"
    );

    // Without an agent, the client's version is still printed.
    let ended = run_with(&Parts::default(), "unix:/nonexistent", &["version"]);
    assert_eq!(ended.code, ExitCode::from(1));
    assert!(ended.stdout.starts_with("Client:\n"), "{ended:?}");
}

#[test]
fn info_shows_the_warnings_of_the_agent_and_of_the_engine() {
    let warned = r#""Warnings":["port 80/tcp has two services","WARNING: No swap limit support"]"#;
    let info = String::from_utf8(data("info.json")).unwrap();
    let info = info.replace("\"Warnings\":null", warned);
    let fake = Fake::start(vec![
        ("GET", "/info", 200, info.into_bytes()),
        ("GET", "/shoal/v1/cluster", 200, b"{}".to_vec()),
    ]);
    assert_eq!(
        fake.run(&["info"]).stderr,
        "warning: port 80/tcp has two services\nwarning: No swap limit support\n"
    );
}

#[test]
fn a_stolen_node_is_removed_and_its_changes_are_settled() {
    let held = json!([{"ID": "0a", "NodeID": "n", "Kind": "service", "Name": "web", "Removed": false,
                       "WrittenAt": "2026-01-01T00:00:00Z"}]);
    let fake = Fake::start(vec![
        ("DELETE", "/nodes/pi-3", 204, Vec::new()),
        (
            "GET",
            "/shoal/v1/held-back",
            200,
            held.to_string().into_bytes(),
        ),
        (
            "POST",
            "/shoal/v1/held-back",
            200,
            br#"{"Settled":"1"}"#.to_vec(),
        ),
    ]);
    assert_eq!(
        fake.run(&["node", "rm", "--stolen", "pi-3"]).stdout,
        "pi-3\n"
    );
    let listed = fake.run(&[
        "node",
        "held-back",
        "--format",
        "{{.ID}} {{.Kind}} {{.Name}} {{.What}}",
    ]);
    assert_eq!(listed.stdout, "0a service web change\n");
    let settled = fake.run(&["node", "held-back", "--accept", "0a"]);
    assert_eq!(settled.stdout, "1 change settled\n", "{settled:?}");
    let seen = fake.seen();
    let seen: Vec<&str> = seen.iter().map(|(line, _)| line.as_str()).collect();
    assert!(seen.contains(&"DELETE /nodes/pi-3?stolen=1"), "{seen:?}");
    assert!(
        seen.contains(&"POST /shoal/v1/held-back?accept=1&ids=0a"),
        "{seen:?}"
    );
}

#[test]
fn the_list_of_nodes_says_which_machine_has_no_engine_and_which_has_left() {
    let nodes = json!([
        {"ID": "a", "Description": {"Hostname": "pi-1"}, "Status": {"State": "ready"}, "Shoal": {}},
        {"ID": "b", "Description": {"Hostname": "pi-2"}, "Shoal": {},
         "Status": {"State": "ready", "Message": "it can't run containers: no engine"}},
        {"ID": "c", "Description": {"Hostname": "pi-3"}, "Shoal": {"HasLeft": true},
         "Status": {"State": "down", "Message": "it has left the cluster"}},
        {"ID": "d", "Description": {"Hostname": "pi-4"}, "Shoal": {},
         "Status": {"State": "down", "Message": "the node does not answer"}},
    ]);
    let fake = Fake::start(vec![
        ("GET", "/nodes", 200, nodes.to_string().into_bytes()),
        ("GET", "/info", 200, b"{}".to_vec()),
    ]);
    let ended = fake.run(&["node", "ls"]);
    assert_eq!(
        ended.stderr,
        "pi-2: it can't run containers: no engine\npi-3: it has left the cluster\n"
    );
}

#[test]
fn the_list_of_nodes_has_the_address_in_use_and_says_once_what_to_do_about_silent_machines() {
    let node = |name: &str, tried: &str| {
        json!({"ID": name, "Description": {"Hostname": name}, "Status": {"State": "down"},
               "ManagerStatus": {"Reachability": "unreachable"},
               "Shoal": {"Address": "10.9.0.2:7900", "Addresses": ["10.0.0.2:7900"],
                         "Unreachable": tried, "Advice": "Open the port"}})
    };
    let nodes = json!([node("pi-2", "10.9.0.2: no answer"), node("pi-3", "nothing")]);
    let fake = Fake::start(vec![
        ("GET", "/nodes", 200, nodes.to_string().into_bytes()),
        ("GET", "/info", 200, b"{}".to_vec()),
    ]);
    let ended = fake.run(&["node", "ls"]);
    assert!(ended.stdout.contains(" 10.9.0.2:7900 "), "{}", ended.stdout);
    assert_eq!(
        ended.stderr,
        "pi-2 does not answer this machine: 10.9.0.2: no answer\n\
         pi-3 does not answer this machine: nothing\nOpen the port\n"
    );
}

#[test]
fn the_list_of_nodes_says_which_machine_can_not_write_to_its_disk() {
    let trouble = "it can't store changes: No space left on device";
    let nodes = json!([
        {"ID": "a", "Description": {"Hostname": "pi-1"}, "Status": {"State": "ready"}, "Shoal": {}},
        {"ID": "b", "Description": {"Hostname": "pi-2"}, "Status": {"State": "ready"},
         "Shoal": {"DiskTrouble": trouble}},
    ]);
    let fake = Fake::start(vec![
        ("GET", "/nodes", 200, nodes.to_string().into_bytes()),
        ("GET", "/info", 200, b"{}".to_vec()),
    ]);
    let ended = fake.run(&["node", "ls"]);
    assert_eq!(ended.stderr, format!("pi-2: {trouble}\n"));
}
