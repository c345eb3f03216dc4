//! What has happened in the last day, as this node has seen it. A file keeps it across restarts of the agent.

use std::{
    collections::VecDeque,
    fs::{self, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use shoal_host::{replace::replace, wall_time};
use shoal_membership::ClusterId;
use shoal_scheduler::{
    condition::{Alarms, Subject},
    view::harmless,
};
use tokio::sync::watch;

use super::compat;

const FILE: &str = "timeline.jsonl";
/// Has the alarms that are open.
const ALARMS_FILE: &str = "alarms.json";
const KEPT_FOR: Duration = Duration::from_secs(24 * 3_600);
const ENTRIES_MAX: usize = 1_000;
/// The maximum length of an entry's text, in characters.
const TEXT_MAX: usize = 400;
/// A larger file is written anew, with only the entries that are kept.
const FILE_BYTES_MAX: u64 = 2 << 20;

/// One thing that has happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Entry {
    /// Seconds since 1970, by this node's clock.
    pub time: u64,
    /// A word for programs, such as `node-down`, `move` or `order`.
    pub kind: String,
    pub text: String,
    /// The alarm that begins or ends with this entry, unless the released `Subject` cannot name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<compat::Subject>,
}

impl Entry {
    /// Something that happens now.
    pub(super) fn new(kind: &str, text: &str, subject: Option<&Subject>) -> Self {
        let text = harmless(text).chars().take(TEXT_MAX).collect();
        Self {
            time: wall_time::now().as_secs(),
            kind: kind.to_owned(),
            text,
            subject: subject.and_then(compat::Subject::of),
        }
    }

    /// The subject of the alarm that begins or ends with this entry, as far as the released type tells.
    pub(crate) fn alarm(&self) -> Option<Subject> {
        self.subject.clone().map(Subject::from)
    }

    fn is_recent(&self) -> bool {
        wall_time::now().as_secs().saturating_sub(self.time) < KEPT_FOR.as_secs()
    }
}

/// The entries, the oldest first. Clones share them.
#[derive(Clone)]
pub struct Timeline {
    file: PathBuf,
    pub entries: watch::Sender<VecDeque<Entry>>,
}

impl Timeline {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self {
            file: data_dir.join(FILE),
            entries: watch::Sender::default(),
        }
    }

    /// The entries of the last day, the newest first.
    pub fn recent(&self) -> Vec<Entry> {
        self.entries
            .borrow()
            .iter()
            .rev()
            .filter(|entry| entry.is_recent())
            .cloned()
            .collect()
    }

    /// Reads the file. Damaged lines, and those about another cluster, are skipped.
    pub(super) async fn load(&self, cluster: ClusterId) {
        let (bytes, cluster) = (
            tokio::fs::read(&self.file).await.unwrap_or_default(),
            cluster.to_string(),
        );
        let lines = bytes
            .split(|byte| *byte == b'\n')
            .filter_map(|line| serde_json::from_slice::<(String, Entry)>(line).ok());
        self.keep(
            lines
                .filter(|(of, _)| *of == cluster)
                .map(|(_, entry)| entry),
        );
    }

    /// The alarms that had not ended when the agent stopped. Earlier releases kept them only in the timeline.
    pub(super) async fn open_alarms(&self, cluster: ClusterId) -> Alarms {
        let bytes = tokio::fs::read(self.file.with_file_name(ALARMS_FILE)).await;
        let stored = serde_json::from_slice::<(String, Vec<_>)>(&bytes.unwrap_or_default());
        if let Ok((of, alarms)) = stored
            && of == cluster.to_string()
        {
            return alarms.into_iter().collect();
        }
        let mut alarms = Alarms::new();
        for entry in self.entries.borrow().iter() {
            match entry.alarm() {
                Some(one) if entry.kind == one.kind(true) => alarms.insert(one, entry.text.clone()),
                Some(one) => alarms.remove(&one),
                None => None,
            };
        }
        alarms
    }

    /// If the disk fails, the agent's next run may note an alarm again.
    pub(super) async fn store_alarms(&self, cluster: ClusterId, alarms: &Alarms) {
        let file = self.file.with_file_name(ALARMS_FILE);
        let json = serde_json::json!([cluster.to_string(), Vec::from_iter(alarms)]).to_string();
        let storing = tokio::task::spawn_blocking(move || replace(&file, json.as_bytes()));
        if let Ok(Err(error)) = storing.await {
            tracing::debug!(%error, "can't write the open alarms to the disk");
        }
    }

    fn keep(&self, new: impl Iterator<Item = Entry>) {
        self.entries.send_modify(|entries| {
            for entry in new {
                if entries.len() >= ENTRIES_MAX {
                    entries.pop_front();
                }
                entries.push_back(entry);
            }
        });
    }

    /// Adds entries. If the disk fails, they are only in memory.
    pub(super) async fn add(&self, cluster: ClusterId, new: Vec<Entry>) {
        if new.is_empty() {
            return;
        }
        self.keep(new.iter().cloned());
        let timeline = self.clone();
        if let Ok(Err(error)) =
            tokio::task::spawn_blocking(move || timeline.write(cluster, &new)).await
        {
            tracing::debug!(%error, "can't write the timeline to the disk");
        }
    }

    fn write(
        &self,
        cluster: ClusterId,
        new: &[Entry],
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        // Each line begins with a line feed, so that it is separate from half a line that a power cut has left.
        let line = |entry: &Entry| format!("\n{}", serde_json::json!([cluster.to_string(), entry]));
        if fs::metadata(&self.file).is_ok_and(|file| file.len() > FILE_BYTES_MAX) {
            let text: String = self.recent().iter().rev().map(line).collect();
            return Ok(replace(&self.file, text.as_bytes())?);
        }
        let mut file = OpenOptions::new()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(&self.file)?;
        Ok(file.write_all(new.iter().map(line).collect::<String>().as_bytes())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_last_day_survives_a_restart_and_the_file_stays_small() {
        let (folder, cluster) = (tempfile::tempdir().unwrap(), ClusterId::from_bytes([1; 16]));
        let timeline = Timeline::new(folder.path());
        fs::write(&timeline.file, "[\"half a line").unwrap();
        let old = Entry {
            time: 5,
            ..Entry::new("move", "old", None)
        };
        timeline
            .add(cluster, vec![Entry::new("move", "new", None), old])
            .await;
        for (cluster, texts) in [
            (cluster, vec!["new"]),
            (ClusterId::from_bytes([2; 16]), vec![]),
        ] {
            let again = Timeline::new(folder.path());
            again.load(cluster).await;
            assert_eq!(
                Vec::from_iter(again.recent().into_iter().map(|entry| entry.text)),
                texts
            );
        }
        for _ in 0..100 {
            timeline
                .add(
                    cluster,
                    vec![Entry::new("move", &"x".repeat(999), None); 100],
                )
                .await;
        }
        assert_eq!(timeline.recent().len(), ENTRIES_MAX);
        assert!(fs::metadata(&timeline.file).unwrap().len() < FILE_BYTES_MAX + (100 << 10));
    }
}
