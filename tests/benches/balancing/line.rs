//! One direction of a slow line that loses packets.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use tun_rs::SyncDevice;

pub(crate) fn carry(
    input: Arc<SyncDevice>,
    output: Arc<SyncDevice>,
    delay: Duration,
    lost_percent: u16,
    seed: usize,
) {
    let (sender, queue) = mpsc::channel();
    thread::spawn(move || {
        let (mut dice, mut roll, mut packet) = (
            blake3::Hasher::new()
                .update(&seed.to_le_bytes())
                .finalize_xof(),
            [0; 2],
            [0; 2_000],
        );
        while let Ok(size) = input.recv(&mut packet) {
            dice.fill(&mut roll);
            if u16::from_le_bytes(roll) % 100 >= lost_percent {
                sender
                    .send((Instant::now() + delay, packet[..size].to_vec()))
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
}
