//! How long `shoal status` takes, in turns with `shoal service ls`.

use std::time::Instant;

use shoal_tests::Cluster;

use crate::{MACHINES, SOON, create_service, print_row, shown};

const RUNS: usize = 31;

pub(crate) fn measure() {
    let cluster = Cluster::of(MACHINES);
    for numbers in [0..10, 10..100] {
        let names = Vec::from_iter(numbers.clone().map(|number| format!("s{number}")));
        for name in &names {
            create_service(&cluster, name, 1, &["sleep", "100000"]);
        }
        for name in &names {
            cluster.wait_until_settled(name, 1, SOON);
        }
        let time = |words: &[&str]| {
            let start = Instant::now();
            assert!(cluster[0].shoal(words).out.contains(&names[0]));
            start.elapsed()
        };
        let (mut status, mut list): (Vec<_>, Vec<_>) = (0..RUNS)
            .map(|_| (time(&["status"]), time(&["service", "ls"])))
            .unzip();
        status.sort();
        list.sort();
        let (status, list) = (status[RUNS / 2], list[RUNS / 2]);
        let figure = format!(
            "{} and {}, ratio {:.2}",
            shown(status),
            shown(list),
            status.div_duration_f64(list)
        );
        print_row(
            &format!(
                "`status` and `service ls` with {} services, median of {RUNS} runs",
                numbers.end
            ),
            &figure,
        );
    }
}
