//! Reads repositories back with `restic check`, one part at a time.

use shoal_api_types::protection::Check;
use shoal_host::wall_time;

use super::{
    restic::{Restic, Run},
    restic_errors::{Cause, ResticError},
};

/// A part has about this many of restic's pack files: 256 MiB of a copy, or up to 1 GiB of a backup.
const PACKS_IN_PART: usize = 64;
/// A regular check reads at most 4 MiB per second, which leaves most of an SD card to the tasks.
const SLOWLY: &str = "--limit-download=4096";
/// The time between two parts, and between two passes, in seconds.
const PART_EVERY: u64 = 3_600;
const PASS_EVERY: u64 = 20 * 3_600;

/// How much of a repository to read.
#[derive(Clone, Copy)]
pub(crate) enum Extent {
    /// All of it, at full speed.
    All,
    /// The next of at most this many parts. restic allows 256.
    NextPart(u32),
}

/// Whether the next part should be read. The clock may have been set back.
pub(crate) fn is_due(check: &Check) -> bool {
    let is_over = check.parts_read >= check.parts;
    wall_time::now().as_secs().abs_diff(check.at) >= if is_over { PASS_EVERY } else { PART_EVERY }
}

impl Restic<'_> {
    /// Checks that no snapshot lacks data. `options` say which data to read.
    pub(super) async fn check(self, options: &[&str]) -> Result<(), ResticError> {
        // A lock would keep new snapshots out.
        self.diagnose(Run::of(
            ["check", "--no-lock", "--no-cache", "--quiet"]
                .iter()
                .chain(options),
        ))
        .await
        .map(drop)
    }

    /// Goes on with a check. A damaged part is read again the next time.
    pub(crate) async fn read_back(
        self,
        check: &mut Check,
        extent: Extent,
    ) -> Result<(), ResticError> {
        let reading = async {
            let Extent::NextPart(parts_max) = extent else {
                (check.parts, check.parts_read) = (1, 0);
                return self.check(&["--read-data"]).await;
            };
            if check.parts_read >= check.parts {
                let packs = self
                    .diagnose(Run::of(["list", "packs", "--no-lock", "--quiet"]))
                    .await?;
                let parts = packs
                    .split(|byte| *byte == b'\n')
                    .count()
                    .div_ceil(PACKS_IN_PART);
                (check.parts, check.parts_read) =
                    (u32::try_from(parts).unwrap_or(parts_max).min(parts_max), 0);
            }
            self.check(&[
                SLOWLY,
                &format!(
                    "--read-data-subset={}/{}",
                    check.parts_read + 1,
                    check.parts
                ),
            ])
            .await
        };
        let read = reading.await;
        check.at = wall_time::now().as_secs();
        match &read {
            Ok(()) => {
                (check.parts_read, check.is_damaged) = (check.parts_read + 1, false);
                check.verified_at = (check.parts_read == check.parts)
                    .then_some(check.at)
                    .or(check.verified_at);
            }
            Err(error) if error.cause == Cause::Damage => {
                (check.is_damaged, check.verified_at) = (true, None)
            }
            Err(_) => {}
        }
        read
    }
}
