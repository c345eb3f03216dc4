//! `--notify` sends one message for each piece of news, although all nodes have the option.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    sync::{Arc, Mutex},
    time::Duration,
};

use serde_json::Value;
use shoal_tests::{Cluster, SmallDisk, always_for, within};

const SOON: Duration = Duration::from_secs(90);
/// Another node would have sent the same message within this time.
const QUIET: Duration = Duration::from_secs(3);

/// A webhook that refuses its first request. It keeps the texts of the others.
fn webhook() -> (String, Arc<Mutex<Vec<String>>>) {
    let (listener, texts) = (
        TcpListener::bind("127.0.0.1:0").expect("a port"),
        Arc::<Mutex<Vec<String>>>::default(),
    );
    let (url, kept) = (
        format!(
            "http://{}/secret-path",
            listener.local_addr().expect("an address")
        ),
        texts.clone(),
    );
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().map_while(Result::ok).enumerate() {
            let mut reader = BufReader::new(&stream);
            let head: Vec<String> = (&mut reader)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            assert!(
                head.is_empty()
                    || head
                        .iter()
                        .any(|line| line.starts_with("user-agent: shoal/")),
                "{head:?}"
            );
            let length = head
                .iter()
                .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let body: Value =
                serde_json::from_reader(reader.take(length.unwrap_or(0))).unwrap_or_default();
            if number > 0 {
                kept.lock().expect("no panic").extend(
                    body["text"]
                        .as_str()
                        .unwrap_or_default()
                        .lines()
                        .map(str::to_owned),
                );
            }
            let _ = write!(
                &stream,
                "HTTP/1.1 {} X\r\nContent-Length: 0\r\n\r\n",
                if number > 0 { 200 } else { 500 }
            );
        }
    });
    (url, texts)
}

#[test]
fn a_death_a_return_a_crash_loop_and_a_full_disk_are_told_once() {
    let ((url, texts), mut cluster) = (webhook(), Cluster::empty());
    let disk = SmallDisk::mount(&cluster.folder().join("disk"), 32);
    for at in 0..3 {
        cluster.add_node();
        cluster[at]
            .environment
            .push(("SHOAL_NOTIFY".into(), url.clone()));
        if at == 1 && disk.is_some() {
            cluster[at].data = cluster.folder().join("disk/data");
        }
        cluster.found_or_join(at);
    }
    cluster.wait_until_all_ready();
    cluster.wait_until_in_sync(SOON);
    let told_once = |words: &str| {
        let once = || {
            let texts = texts.lock().expect("no panic");
            (texts.iter().filter(|text| text.contains(words)).count() == 1)
                .then_some(())
                .ok_or(format!("{texts:?}"))
        };
        within(SOON, words, once);
        always_for(QUIET, words, once);
    };
    let create = "service create -d --name web --restart-delay 1s --constraint node.hostname==n3 scratch false";
    cluster[0].shoal(&Vec::from_iter(create.split(' '))).ok();
    told_once("web does not stay up on n3: its program reported an error (exit code 1)");
    cluster[0].shoal(&["service", "rm", "web"]).ok();
    told_once("Over, because it was removed or stopped");
    // The node that has sent so far.
    let sender = (0..3)
        .find(|at| cluster[*at].log().contains("sent a notification"))
        .expect("a sender");
    let name = cluster[sender].hostname.clone();
    cluster[sender].cut_power();
    told_once(&format!("{name} is down"));
    cluster[sender].start(&[]);
    told_once(&format!("{name} is back"));
    if disk.is_some() {
        let used = std::fs::metadata(cluster[1].data.join("registry.redb")).unwrap();
        let used = usize::try_from(std::os::unix::fs::MetadataExt::blocks(&used) * 512).unwrap();
        std::fs::write(
            cluster.folder().join("disk/large"),
            vec![1; (30 << 20) - used],
        )
        .unwrap();
        told_once("The disk of n2 is nearly full");
    }
    assert!(!(0..3).any(|at| cluster[at].log().contains("secret-path")));
}

#[test]
fn a_message_goes_through_the_proxy_of_the_machine() {
    let ((proxy, texts), mut cluster) = (webhook(), Cluster::empty());
    let at = cluster.add_node();
    cluster[at].environment.extend([
        ("SHOAL_NOTIFY".into(), "http://hooks.invalid/a".into()),
        ("HTTP_PROXY".into(), proxy),
    ]);
    cluster.found_or_join(at);
    let create = "service create -d --name web --restart-delay 1s scratch false";
    cluster[at].shoal(&Vec::from_iter(create.split(' '))).ok();
    within(SOON, "a message", || {
        let told = texts.lock().expect("no panic").concat();
        told.contains("web does not stay up")
            .then_some(())
            .ok_or(told)
    });
}

#[test]
fn an_address_of_the_cluster_is_tested_and_outlives_the_machine_that_has_added_it() {
    let ((url, texts), mut cluster) = (webhook(), Cluster::empty());
    for at in 0..3 {
        cluster.add_node();
        cluster.found_or_join(at);
    }
    cluster.wait_until_all_ready();
    cluster[0]
        .shoal(&["notify", "add", "ntfy.sh/topic"])
        .checked()
        .expect_err("it has no scheme");
    cluster[0]
        .shoal(&["notify", "add", &url])
        .refused(&["not added"]);
    cluster[0].shoal(&["notify", "add", &url]).ok();
    cluster.wait_until_in_sync(SOON);
    cluster[0].cut_power();
    let once = || match &texts.lock().expect("no panic")[..] {
        [test, death] if test.contains("a test") && death.contains("n1 is down") => Ok(()),
        texts => Err(format!("{texts:?}")),
    };
    within(SOON, "two messages", once);
    always_for(QUIET, "no further message", once);
    cluster[1].shoal(&["notify", "rm", &url]).ok();
    cluster[1]
        .shoal(&["notify", "test"])
        .refused(&["no address"]);
}
