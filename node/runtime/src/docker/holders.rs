//! Records which task holds a container. Its labels never change, and lack all settings that may contain a password.
//!
//! The folder `container-tasks` in the data directory has a file for each container, with the task's [`Assignment`]. Only its
//! owner can read it. Earlier releases wrote one only if the container was not created for its task.

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use shoal_scheduler::task::TaskId;

use crate::Assignment;

pub(super) struct Holders(PathBuf);

impl Holders {
    pub(super) fn open(data_dir: &Path) -> Self {
        Self(data_dir.join("container-tasks"))
    }

    /// `None`: the container's labels name its task.
    pub(super) fn read(&self, container: &str) -> Option<Assignment> {
        Assignment::from_json(&fs::read_to_string(self.0.join(container)).ok()?).ok()
    }

    /// Like [`Self::read`], for a container with the labels of `task`. If it has replaced that task's container while no agent
    /// ran, it gets that container's record.
    pub(super) fn adopt(&self, container: &str, task: TaskId) -> Option<Assignment> {
        self.read(container).or_else(|| {
            let mut all = self.containers().filter_map(|other| self.read(&other));
            let found = all.find(|one| one.task == task)?;
            self.record(container, &found);
            Some(found)
        })
    }

    /// Like [`Self::write`]. A task also runs without its file, so a failure is only logged.
    pub(super) fn record(&self, container: &str, task: &Assignment) {
        if let Err(error) = self.write(container, task) {
            tracing::warn!(task = %task.task, %error, "can't record a task's settings: after the agent's next start, its pre_stop commands don't run");
        }
    }

    /// The file is not flushed. A power cut ends the container, and the next task takes it from any predecessor.
    pub(super) fn write(&self, container: &str, task: &Assignment) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let mut file = tempfile::NamedTempFile::new_in(&self.0)?;
        file.write_all(&serde_json::to_vec(task)?)?;
        file.persist(self.0.join(container))?;
        Ok(())
    }

    pub(super) fn forget(&self, container: &str) {
        // Most containers have no file.
        let _ = fs::remove_file(self.0.join(container));
    }

    /// Deletes the files of containers that are gone.
    pub(super) fn retain(&self, exists: impl Fn(&str) -> bool) {
        self.containers()
            .filter(|name| !exists(name))
            .for_each(|name| self.forget(&name));
    }

    fn containers(&self) -> impl Iterator<Item = String> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        files.filter_map(|file| file.file_name().into_string().ok())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::samples::launch, *};

    #[test]
    fn a_container_that_has_replaced_another_gets_its_whole_task() {
        let folder = tempfile::tempdir().unwrap();
        let (holders, task) = (Holders::open(folder.path()), launch(r#"{"Env":["A=b"]}"#));
        holders.record("old", &task);
        assert_eq!(holders.adopt("other", TaskId(99)), None);
        assert_eq!(holders.adopt("new", task.task).as_ref(), Some(&task));
        holders.retain(|container| container == "new");
        assert_eq!(
            [holders.read("old"), holders.read("new")],
            [None, Some(task)]
        );
    }
}
