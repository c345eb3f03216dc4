//! Data that was set aside exists nowhere else, so no repair may delete what is left of it.
//!
//! Before a repair, the files of such a repository get second names, which take no room. They go if the repair has lost
//! none of these snapshots. All of this blocks.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use shoal_host::flush;

use crate::{files, repository};

/// A folder among the copies, with a folder for the id of each snapshot that was set aside. A damaged repository can't tell these.
const FOLDER: &str = ".set-aside";

/// Notes that a snapshot has data that was set aside.
pub(crate) fn note(copies: &Path, id: &str) -> io::Result<()> {
    fs::create_dir_all(copies.join(FOLDER).join(id))?;
    flush::surroundings(&copies.join(FOLDER).join(id))
}

/// For each such snapshot of a repository, the folder for the second names.
fn places(copies: &Path, name: &str) -> impl Iterator<Item = PathBuf> {
    let (ids, folder) = (repository::ids_in(&copies.join(name)), copies.join(FOLDER));
    ids.into_iter()
        .map(move |id| folder.join(id))
        .filter(|note| note.exists())
        .map(|note| note.join("damaged"))
}

/// Called before a repair deletes anything. It can be repeated.
pub(super) fn keep(copies: &Path, name: &str) -> io::Result<()> {
    let top = copies.join(name);
    for place in places(copies, name) {
        fs::create_dir_all(&place)?;
        files::walk(&top, |path, found, _| {
            match place.join(path) {
                kept if kept.exists() => {}
                kept if found.is_dir() => fs::create_dir(kept)?,
                kept => fs::hard_link(top.join(path), kept)?,
            }
            Ok(false)
        })?;
        flush::tree(&place)?;
        tracing::warn!(folder = %place.display(), "a damaged copy has data that was set aside: if the repair loses that snapshot, its remains stay in this folder");
    }
    Ok(())
}

/// Called when all snapshots that a repository still has are complete.
pub(super) fn release(copies: &Path, name: &str) -> io::Result<()> {
    places(copies, name)
        .filter(|place| place.exists())
        .try_for_each(fs::remove_dir_all)
}
