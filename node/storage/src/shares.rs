//! Tells `compose up` which share this machine has at a path.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use shoal_api_types::jobs::FoundShare;
use shoal_host::{
    replace::replace,
    shares::{Mounted, visit},
};

/// The file with the source of each mount point at which a share was found.
const SEEN: &str = "shares.json";
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);
/// Of a larger folder, only the time counts.
const NAMES_MAX: usize = 10_000;

/// Also finds a share that was mounted at an earlier call. This blocks.
pub(crate) fn around(data_dir: &Path, path: &Path) -> io::Result<Option<FoundShare>> {
    if Mounted::around(path) == Mounted::Automount {
        // If this fails, it is no share now.
        let _ = visit(path, ANSWER_TIME_MAX, |_| Ok(()));
    }
    let file = data_dir.join(SEEN);
    let mut seen: BTreeMap<PathBuf, String> =
        serde_json::from_slice(&fs::read(&file).unwrap_or_default()).unwrap_or_default();
    let mut found = FoundShare::default();
    if let Mounted::Share { source, point } = Mounted::around(path) {
        if seen.insert(point.clone(), source.clone()).as_ref() != Some(&source) {
            replace(&file, &serde_json::to_vec(&seen)?).map_err(io::Error::other)?;
        }
        (found.source, found.point) = (source, point.display().to_string());
        let top = point.clone();
        found.contents = visit(&point, ANSWER_TIME_MAX, move |all| digest(&top, all)).ok();
        return Ok(Some(found));
    }
    let last = seen.into_iter().rfind(|(point, _)| path.starts_with(point));
    Ok(last.map(|(point, source)| {
        (found.source, found.point) = (source, point.display().to_string());
        found
    }))
}

fn digest(folder: &Path, all: fs::ReadDir) -> io::Result<String> {
    let names = all.take(NAMES_MAX + 1).map(|one| Ok(one?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.sort_unstable();
    let time = folder.metadata()?.modified()?;
    let time = time.duration_since(SystemTime::UNIX_EPOCH);
    let mut hasher = blake3::Hasher::new();
    hasher.update(&time.unwrap_or_default().as_secs().to_le_bytes());
    for name in names.iter().filter(|_| names.len() <= NAMES_MAX) {
        hasher.update(name.as_encoded_bytes()).update(b"/");
    }
    Ok(hasher.finalize().to_hex().to_string())
}
