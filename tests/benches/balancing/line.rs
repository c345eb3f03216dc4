//! One direction of a slow line that loses 2 % of its packets.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use tun_rs::SyncDevice;

const ONE_LOST_IN: u16 = 50;

pub(crate) fn carry(input: Arc<SyncDevice>, output: Arc<SyncDevice>, delay: Duration, seed: usize) {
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
            if u16::from_le_bytes(roll) % ONE_LOST_IN != 0 {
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
