//! Gives quiet regions their [tags](crate::tags).

use std::{
    thread,
    time::{Duration, Instant},
};

use rand::{TryRng, rngs::SysRng};

use super::Primary;
use crate::{image::REGION, locked, tags};

/// Regions are tagged after this time, or after so many written bytes. A power cut leaves twice as much to compare.
const EVERY: Duration = Duration::from_secs(15);
const EVERY_BYTES: u64 = 64 << 20;
const PACE: Duration = Duration::from_millis(500);

pub(super) fn run(primary: &Primary) {
    // A region gets its tag in the second pass after its last write.
    let mut passes = 1_u8;
    loop {
        let began = Instant::now();
        if std::mem::take(&mut *locked(&primary.writing)) > 0 {
            passes = 2;
        }
        if passes > 0 {
            passes -= 1;
            primary.tag();
        }
        while began.elapsed() < EVERY && *locked(&primary.writing) < EVERY_BYTES {
            thread::sleep(PACE);
        }
    }
}

impl Primary {
    fn tag(&self) {
        let _still = locked(&self.writing);
        self.or_fail(self.image.flush());
        let renewed = self.image.tags().renew(
            self.image.size() / REGION,
            SysRng.try_next_u64().unwrap_or(tags::NONE),
        );
        let pages = self.or_fail(renewed);
        locked(&self.state)
            .listed()
            .for_each(|session| session.send_tags(&self.image.tags(), pages.clone()));
        self.pushed.notify_all();
    }

    /// Tags all regions of an image that is unmounted, so that the next primary has nothing to compare.
    pub(crate) fn close(&self) {
        self.tag();
        self.tag();
        locked(&self.state).listed().for_each(|session| {
            session.flush_at = session.push(crate::frame::Kind::Ping.frame(0, &[]))
        });
        self.pushed.notify_all();
        drop(self.wait(|session| session.done < session.flush_at, |_| true));
    }
}
