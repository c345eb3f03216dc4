//! Reads each trace of a sweep once, and records a hash of each file for the manifest.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::{self, File},
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    Failure, FailureFile, Format, Selection, Workload, azure, fragments, opendc,
    selection::Selector,
};

/// The maximum memory for the workloads of all points of a sweep together, in bytes.
const BYTES_MAX: u64 = 4 << 30;
const CODE_BYTES_MAX: u64 = 64 << 20;

/// The traces that were read so far.
#[derive(Debug, Default)]
pub struct Library {
    folder: PathBuf,
    workloads: Vec<(Selection, Arc<Workload>)>,
    failures: Vec<(FailureFile, Arc<[Failure]>)>,
    hashes: BTreeMap<String, String>,
    bytes: u64,
}

impl Library {
    /// An empty library. Relative paths begin in this folder.
    #[must_use]
    pub fn new(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            ..Self::default()
        }
    }

    /// The BLAKE3 hash of each file that was read, by its path in the plan.
    #[must_use]
    pub fn hashes(&self) -> &BTreeMap<String, String> {
        &self.hashes
    }

    /// The selected tasks of a workload trace.
    pub(crate) fn workload(&mut self, selection: &Selection) -> Result<Arc<Workload>, String> {
        if let Some((_, known)) = self.workloads.iter().find(|(one, _)| one == selection) {
            return Ok(known.clone());
        }
        let (path, mut selector) = (&selection.path, Selector::new(selection));
        match selection.format {
            Format::AzurePacking => self.read(path, |path| azure::read(path, &mut selector))?,
            Format::Opendc => {
                let tasks = path.join("tasks.parquet");
                let cursors = self.read(&tasks, |path| opendc::read(path, &mut selector))?;
                if selection.reads_fragments {
                    let usage = path.join("fragments.parquet");
                    self.read(&usage, |path| fragments::read(path, cursors, &mut selector))?;
                }
            }
        }
        let workload = Arc::new(selector.finish());
        self.count(workload.bytes())?;
        self.workloads.push((selection.clone(), workload.clone()));
        Ok(workload)
    }

    /// The first rows of a failure trace.
    pub(crate) fn failures(&mut self, file: &FailureFile) -> Result<Arc<[Failure]>, String> {
        if let Some((_, known)) = self.failures.iter().find(|(one, _)| one == file) {
            return Ok(known.clone());
        }
        let rows: Arc<[Failure]> = self.read(&file.path, |path| file.read(path))?.into();
        self.count(size_of_val(&*rows) as u64)?;
        self.failures.push((file.clone(), rows.clone()));
        Ok(rows)
    }

    /// The path and the bytes of a rule's file. Its hash keeps the results of other code apart.
    pub(crate) fn code(&mut self, name: &Path) -> Result<(PathBuf, Arc<[u8]>), String> {
        let (path, code): (_, Arc<[u8]>) = self.read(name, |path| {
            let read = || match fs::metadata(path)?.len() > CODE_BYTES_MAX {
                true => Err(std::io::Error::other(
                    "a rule's file may have at most 64 MiB",
                )),
                false => Ok((std::path::absolute(path)?, fs::read(path)?.into())),
            };
            read().map_err(|error| error.to_string())
        })?;
        self.count(code.len() as u64)?;
        Ok((path, code))
    }

    /// The same for the rules that are part of this program.
    pub(crate) fn this_program(&mut self) -> Result<(), String> {
        if let Entry::Vacant(entry) = self.hashes.entry("this program".to_owned()) {
            let mut hasher = blake3::Hasher::new();
            let file = std::env::current_exe().and_then(File::open);
            let hash = file.and_then(|file| Ok(hasher.update_reader(file)?.finalize()));
            let hash = hash.map_err(|error| format!("this program can't be read: {error}"))?;
            entry.insert(hash.to_hex().to_string());
        }
        Ok(())
    }

    fn count(&mut self, bytes: u64) -> Result<(), String> {
        self.bytes += bytes;
        match self.bytes > BYTES_MAX {
            true => Err(format!(
                "the traces of the sweep's points need more than {} GiB of memory: vary fewer of their settings",
                BYTES_MAX >> 30
            )),
            false => Ok(()),
        }
    }

    /// Reads a file and records its hash. An error begins with the file's path.
    fn read<T>(
        &mut self,
        name: &Path,
        read: impl FnOnce(&Path) -> Result<T, String>,
    ) -> Result<T, String> {
        let path = self.folder.join(name);
        let wrong = |what: String| format!("{}: {what}", path.display());
        let unreadable = |error| wrong(format!("can't be read: {error}"));
        if !fs::metadata(&path).map_err(unreadable)?.is_file() {
            return Err(wrong("is not a regular file".to_owned()));
        }
        let content = read(&path).map_err(wrong)?;
        let name = name.display().to_string();
        if let Entry::Vacant(entry) = self.hashes.entry(name) {
            let mut hasher = blake3::Hasher::new();
            let file = File::open(&path).map_err(unreadable)?;
            let hash = hasher.update_reader(file).map_err(unreadable)?.finalize();
            entry.insert(hash.to_hex().to_string());
        }
        Ok(content)
    }
}
