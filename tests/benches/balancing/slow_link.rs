//! Delays and drops the packets between two machines. Not every kernel has netem.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use shoal_tests::{Lab, in_network_of};

use crate::containers::sh;

/// Each way.
const DELAY: Duration = Duration::from_millis(50);
const ONE_LOST_IN: u16 = 50;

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
        let (input, output, (sender, queue)) = (
            ends[from - 1].clone(),
            ends[to - 1].clone(),
            mpsc::channel(),
        );
        thread::spawn(move || {
            let (mut dice, mut roll, mut packet) = (
                blake3::Hasher::new().update(&[from as u8]).finalize_xof(),
                [0; 2],
                [0; 1_500],
            );
            while let Ok(size) = input.recv(&mut packet) {
                dice.fill(&mut roll);
                if u16::from_le_bytes(roll) % ONE_LOST_IN != 0 {
                    sender
                        .send((Instant::now() + DELAY, packet[..size].to_vec()))
                        .expect("the other thread runs");
                }
            }
        });
        thread::spawn(move || {
            for (due, packet) in queue {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                let _ = output.send(&packet);
            }
        });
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
