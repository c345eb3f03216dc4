//! Delays and drops the packets between two machines. Not every kernel has netem.

use std::{sync::Arc, time::Duration};

use shoal_tests::{Lab, in_network_of};

use crate::containers::sh;

/// Each way.
const DELAY: Duration = Duration::from_millis(50);

/// The link stays until the lab ends.
pub(crate) fn insert(lab: &Lab) {
    let ends = [1, 2].map(|machine| {
        let pid = sh(lab, machine, "cat /run/docker.pid")
            .parse()
            .expect("a process");
        Arc::new(
            in_network_of(pid, || {
                tun_rs::DeviceBuilder::new()
                    .name("slow")
                    .mtu(1_500)
                    .build_sync()
            })
            .expect("a device"),
        )
    });
    for (from, to) in [(1, 2), (2, 1)] {
        crate::line::carry(ends[from - 1].clone(), ends[to - 1].clone(), DELAY, 2, from);
        sh(
            lab,
            from,
            &format!(
                "ip link set slow txqueuelen 5000; ip route add {} dev slow src {}",
                lab.address(to),
                lab.address(from)
            ),
        );
    }
}
