//! Tests the requests that create containers.

use serde_json::{Value, json};
use shoal_net::directory::Range;
use shoal_scheduler::task::NetworkId;

use super::{super::samples::*, *};
use crate::{Fence, files::PlacedFiles};

fn made(container: &str) -> Value {
    let made = container_of(&launch(container));
    serde_json::to_value(made.body).unwrap()
}

fn container_of(launch: &Assignment) -> Container {
    container(launch, "o1", "arm64").unwrap()
}

#[test]
fn all_supported_fields_are_passed_on() {
    let body = made(
        r#"{"Image":"web:1","Command":["serve"],"Args":["-v"],"Env":["A=1"],"Dir":"/srv","User":"1:2",
        "Groups":["7"],"Hostname":"h","TTY":true,"OpenStdin":true,"ReadOnly":true,"Init":true,
        "StopSignal":"SIGINT","StopGracePeriod":1500000000,"Sysctls":{"net.core.somaxconn":"9"},
        "CapabilityAdd":["CAP_NET_ADMIN"],"CapabilityDrop":["ALL"],"OomScoreAdj":5,
        "Ulimits":[{"Name":"nofile","Soft":10,"Hard":20}],"Hosts":["10.0.0.1 a b","10.0.0.2 a"],
        "DNSConfig":{"Nameservers":["9.9.9.9"],"Search":["lan"],"Options":["ndots:2"]},
        "Healthcheck":{"Test":["CMD","true"],"Interval":1000000000,"Retries":2},
        "Mounts":[{"Type":"volume","Source":"data","Target":"/data","VolumeOptions":{"NoCopy":true,"Labels":{"x":"y"},"Subpath":"a/b"}},
            {"Type":"bind","Source":"/etc","Target":"/e","ReadOnly":true,"BindOptions":{"Propagation":"rslave","NonRecursive":true,"ReadOnlyNonRecursive":true}},
            {"Type":"tmpfs","Target":"/t","TmpfsOptions":{"SizeBytes":1000,"Mode":448}}],
        "Privileges":{"NoNewPrivileges":true,"SELinuxContext":{"Type":"t","Level":"s0"},
            "Seccomp":{"Mode":"unconfined"},"AppArmor":{"Mode":"disabled"}}}"#,
    );
    let expected = json!({
        "Image": "web:1", "Entrypoint": ["serve"], "Cmd": ["-v"], "Env": ["A=1"],
        "WorkingDir": "/srv", "User": "1:2", "Hostname": "h", "Tty": true, "OpenStdin": true,
        "StopSignal": "SIGINT", "StopTimeout": 2,
        "Healthcheck": {"Test": ["CMD", "true"], "Interval": 1_000_000_000, "Retries": 2},
    });
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&body[name], value, "{name}");
    }
    let expected = json!({
        "GroupAdd": ["7"], "ReadonlyRootfs": true, "Init": true, "OomScoreAdj": 5,
        "Sysctls": {"net.core.somaxconn": "9"},
        "CapAdd": ["CAP_NET_ADMIN"], "CapDrop": ["ALL"],
        "Ulimits": [{"Name": "nofile", "Soft": 10, "Hard": 20}],
        "ExtraHosts": ["a:10.0.0.2", "a:10.0.0.1", "b:10.0.0.1"],
        "Dns": ["9.9.9.9"], "DnsSearch": ["lan"], "DnsOptions": ["ndots:2"],
        "SecurityOpt": ["no-new-privileges=true", "label=type:t", "label=level:s0",
            "seccomp=unconfined", "apparmor=unconfined"],
        "Mounts": [
            {"Type": "volume", "Source": "data", "Target": "/data", "ReadOnly": false,
                "VolumeOptions": {"NoCopy": true, "Labels": {"x": "y"}, "Subpath": "a/b"}},
            {"Type": "bind", "Source": "/etc", "Target": "/e", "ReadOnly": true,
                "BindOptions": {"Propagation": "rslave", "NonRecursive": true,
                    "ReadOnlyNonRecursive": true}},
            {"Type": "tmpfs", "Target": "/t", "ReadOnly": false,
                "TmpfsOptions": {"SizeBytes": 1000, "Mode": 448}},
        ],
    });
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&body["HostConfig"][name], value, "{name}");
    }
}

#[test]
fn limits_ports_networks_and_the_log_driver_are_passed_on() {
    let launch = launch_of(
        r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"web"},
        "Resources":{"Limits":{"MemoryBytes":64,"NanoCPUs":4000000000,"Pids":9},"Reservations":{"MemoryBytes":32}},
        "Networks":[{"Target":"host"}],"LogDriver":{"Name":"syslog","Options":{"tag":"x"}}},
        "EndpointSpec":{"Ports":[{"TargetPort":80,"PublishedPort":8080,"PublishMode":"host"},
            {"TargetPort":53,"Protocol":"udp","PublishedPort":0,"PublishMode":"host"},
            {"TargetPort":81,"PublishedPort":8081},{"TargetPort":54,"PublishedPort":54,"Protocol":"udp"}]}}"#,
    );
    let made = container_of(&launch);
    assert_eq!(made.name, format!("web.3.{}", launch.task));
    let body = serde_json::to_value(made.body).unwrap();
    let expected = json!({
        "Memory": 64, "CpuPeriod": 100_000, "CpuQuota": 400_000, "PidsLimit": 9,
        "NetworkMode": "host", "LogConfig": {"Type": "syslog", "Config": {"tag": "x"}},
        "PortBindings": {"80/tcp": [{"HostPort": "8080"}], "53/udp": [{"HostPort": ""}]},
    });
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&body["HostConfig"][name], value, "{name}");
    }
    assert!(
        body["HostConfig"]["MemoryReservation"].is_null(),
        "Swarm sets none"
    );
    assert_eq!(body["ExposedPorts"].as_object().unwrap().len(), 4);
    assert!(made.warnings.is_empty(), "{:?}", made.warnings);
    let windows = super::super::samples::launch(r#"{"Image":"web","Isolation":"hyperv"}"#);
    let warnings = container_of(&windows).warnings.concat();
    assert!(warnings.contains("isolation"), "{warnings}");
}

#[test]
fn templates_know_the_zone_and_the_labels_of_the_node() {
    let mut launch = launch_of(
        r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"web","Env":["A={{.Node.Zone}}/{{.Node.Labels.room}}/{{index .Node.Labels \"a.b\"}}"]}}}"#,
    );
    for (label, value, expanded) in [
        ("room", "back", "A=default/back/"),
        ("shoal.zone", "shop-7", "A=shop-7/back/"),
        ("a.b", "c", "A=shop-7/back/c"),
    ] {
        launch.node_labels.insert(label.into(), value.into());
        assert_eq!(container_of(&launch).body.env.unwrap(), [expanded]);
    }
}

#[test]
fn templates_are_expanded() {
    let launch = launch_of(
        r#"{"Name":"web","Labels":{"zone":"a","a.b":"c"},"TaskTemplate":{"ContainerSpec":{"Image":"web",
        "Hostname":"{{.Service.Name}}-{{.Task.Slot}}",
        "Env":["N={{ .Node.Hostname }}/{{.Node.Platform.Architecture}}","L={{index .Service.Labels \"a.b\"}}{{.Service.Labels.zone}}","P=plain"],
        "Args":["{{.Task.Slot}}"],
        "Mounts":[{"Type":"volume","Source":"d{{.Task.Slot}}","Target":"/d","VolumeOptions":{"Labels":{"s":"{{.Service.ID}}"}}}]}}}"#,
    );
    let body = serde_json::to_value(container_of(&launch).body).unwrap();
    assert_eq!(body["Hostname"], "web-3");
    assert_eq!(body["Env"], json!(["N=pi/aarch64", "L=ca", "P=plain"]));
    assert_eq!(
        body["Cmd"],
        json!(["{{.Task.Slot}}"]),
        "arguments have no templates, as on Swarm"
    );
    let mount = &body["HostConfig"]["Mounts"][0];
    assert_eq!(mount["Source"], "d3");
    assert_eq!(
        mount["VolumeOptions"]["Labels"]["s"],
        launch.service.to_string()
    );
}

#[test]
fn a_task_with_a_fence_gets_the_number_of_its_lease() {
    let mut launch = launch(r#"{"Image":"web","Env":["SHOAL_LEASE=1","A=2"]}"#);
    launch.fence = Some(Fence {
        lease: 7,
        until: Duration::ZERO,
    });
    let env = container_of(&launch).body.env.unwrap();
    assert_eq!(env, ["A=2", "SHOAL_LEASE=7"]);
}

#[test]
fn fields_that_a_spec_lacks_keep_the_values_of_the_image() {
    let body = made(r#"{"Image":"web","Args":["-v"]}"#);
    assert_eq!(body["Cmd"], json!(["-v"]));
    for name in [
        "Entrypoint",
        "Env",
        "User",
        "Hostname",
        "StopSignal",
        "Healthcheck",
    ] {
        assert_eq!(body[name], Value::Null, "{name}");
    }
    assert_eq!(body["StopTimeout"], 10);
    let body = made(r#"{"Image":"web"}"#);
    assert_eq!(body["Cmd"], Value::Null);
}

#[test]
fn unsupported_specs_are_refused_with_a_reason() {
    let refused = |container: &str| {
        let refused = container_of_err(&launch(container));
        refused.to_string()
    };
    let mount = r#"{"Image":"w","Mounts":[{"Type":"cluster","Target":"/x"}]}"#;
    assert!(refused(mount).contains("mount /x: cluster mounts"));
    let propagation = r#"{"Image":"w","Mounts":[{"Type":"bind","Source":"/","Target":"/x","BindOptions":{"Propagation":"sideways"}}]}"#;
    assert!(refused(propagation).contains("\"sideways\" is not one of private"));
    let seccomp = r#"{"Image":"w","Privileges":{"Seccomp":{"Mode":"custom","Profile":"e30"}}}"#;
    assert!(refused(seccomp).contains("seccomp"));
    assert!(refused(r#"{"Image":"scratch","Args":["x"]}"#).contains("containers only"));
    let mut without_files = launch(r#"{"Image":"w"}"#);
    without_files.files = PlacedFiles::none("no tmpfs".into());
    assert_eq!(container_of_err(&without_files).to_string(), "no tmpfs");
    for bad in [
        "{{.Task.Slot",
        "{{.Task.Color}}",
        "{{.Service.Labels.x}}",
        "{{index .Node 1}}",
        "{{",
    ] {
        let text = format!(r#"{{"Image":"w","Env":["A={bad}"]}}"#);
        assert!(refused(&text).contains("invalid template"), "{bad}");
    }
    let windows = r#"{"Image":"w","Privileges":{"CredentialSpec":{"File":"x"}}}"#;
    assert!(refused(windows).contains("Windows"));
}

fn container_of_err(launch: &Assignment) -> Unfit {
    container(launch, "o1", "arm64").unwrap_err()
}

#[test]
fn a_container_asks_the_dns_server_on_a_network_that_is_not_internal() {
    let network = |last: u8, is_internal| LocalNetwork {
        id: NetworkId(last.into()),
        name: format!("n{last}"),
        engine_id: String::new(),
        bridge: format!("sh{last}"),
        range: Range::of(format!("10.{last}.0.0/20").parse().unwrap()),
        is_shared: false,
        trouble: String::new(),
        range6: None,
        is_internal,
    };
    let asked = |networks: &[LocalNetwork]| {
        let mut body = ContainerCreateBody::default();
        attach(&mut body, networks);
        let host = body.host_config.unwrap();
        assert_eq!(host.network_mode.as_deref(), Some("n1"));
        host.dns.unwrap().remove(0)
    };
    assert_eq!(asked(&[network(1, true), network(2, false)]), "10.2.0.1");
    assert_eq!(asked(&[network(1, true), network(2, true)]), "10.1.0.1");
}

#[test]
fn labels_give_a_container_privileges_and_graphics_cards() {
    let mut launch = launch(r#"{"Image":"a"}"#);
    let host = |launch: &Assignment| {
        container(launch, "o1", "amd64")
            .unwrap()
            .body
            .host_config
            .unwrap()
    };
    assert_eq!(
        (host(&launch).privileged, host(&launch).device_requests),
        (None, None)
    );
    let labels = [("shoal.privileged", "true"), ("shoal.gpus", "all")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    std::sync::Arc::make_mut(&mut launch.spec)
        .labels
        .extend(labels);
    assert_eq!(host(&launch).privileged, Some(true));
    let request = serde_json::to_string(&host(&launch).device_requests).unwrap();
    assert_eq!(request, r#"[{"Count":-1,"Capabilities":[["gpu"]]}]"#);
}
