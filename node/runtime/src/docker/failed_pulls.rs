//! Pauses the pulls of an image that keep failing. Docker Hub counts each pull that has begun, and allows an address
//! without an account 100 in six hours.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

use super::credentials::Credentials;

const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(1_800);
const FACTOR: u32 = 3;

/// Who wants an image. A changed service and new credentials need not wait, because a person may have removed the cause.
pub(super) struct Attempt<'a> {
    pub(super) image: &'a str,
    /// The template of the task. `None`: the image is not for a task.
    pub(super) template: Option<u64>,
    pub(super) credentials: Option<Credentials>,
}

/// An image, and a digest of the credentials. So one tenant's failures don't hold up another.
type Key = (String, Option<[u8; 32]>);

impl Attempt<'_> {
    fn key(&self) -> Key {
        let digest = |one: &Credentials| blake3::hash(one.json().as_bytes()).into();
        (self.image.to_owned(), self.credentials.as_ref().map(digest))
    }
}

struct Failed {
    reason: String,
    pause: Duration,
    at: Instant,
    templates: BTreeSet<Option<u64>>,
}

#[derive(Default)]
pub(super) struct FailedPulls(Mutex<BTreeMap<Key, Failed>>);

impl FailedPulls {
    fn held(&self) -> MutexGuard<'_, BTreeMap<Key, Failed>> {
        let mut held = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        held.retain(|_, failed| failed.at.elapsed() < 2 * PAUSE_MAX);
        held
    }

    /// Why not to pull now.
    pub(super) fn objection(&self, attempt: &Attempt<'_>) -> Option<String> {
        let held = self.held();
        let failed = held.get(&attempt.key())?;
        let is_repeated = failed.templates.contains(&attempt.template);
        (is_repeated && failed.at.elapsed() < failed.pause).then(|| {
            format!(
                "{}. Pulls are now {} s apart. To try at once: shoal service update --force",
                failed.reason.trim_end_matches('.'),
                failed.pause.as_secs()
            )
        })
    }

    pub(super) fn add(&self, attempt: Attempt<'_>, reason: &str) {
        let mut held = self.held();
        let failed = held.entry(attempt.key()).or_insert_with(|| Failed {
            reason: String::new(),
            pause: Duration::ZERO,
            at: Instant::now(),
            templates: BTreeSet::new(),
        });
        if failed.at.elapsed() >= failed.pause {
            failed.pause = (failed.pause * FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        }
        (failed.reason, failed.at) = (reason.to_owned(), Instant::now());
        failed.templates.insert(attempt.template);
    }

    pub(super) fn forget(&self, image: &str) {
        self.held().retain(|(known, _), _| known != image);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn five_machines_stay_within_the_limit_of_docker_hub_and_a_change_need_not_wait() {
        let attempt = |template| Attempt {
            image: "web",
            template: Some(template),
            credentials: None,
        };
        let (failed, mut pulls) = (FailedPulls::default(), 0);
        for second in 0..6 * 3600 {
            tokio::time::advance(Duration::from_secs(1)).await;
            if failed.objection(&attempt(second % 2)).is_none() {
                failed.add(attempt(second % 2), "denied");
                pulls += 1;
            }
        }
        assert!((12..=20).contains(&pulls), "{pulls}");
        assert!(
            failed
                .objection(&attempt(0))
                .unwrap()
                .starts_with("denied. ")
        );
        let credentials = Credentials::of_json(r#"{"username": "a"}"#.to_owned());
        for changed in [
            attempt(2),
            Attempt {
                credentials,
                ..attempt(0)
            },
            Attempt {
                image: "db",
                ..attempt(0)
            },
        ] {
            assert_eq!(failed.objection(&changed), None);
        }
    }
}
