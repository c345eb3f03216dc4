//! The note beside a folder that has old files, because its data is on another machine. It is not inside, because it would change the files.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

const BYTES_MAX: u64 = 16 << 10;

pub fn path(folder: &Path) -> PathBuf {
    let mut name = folder.as_os_str().to_owned();
    name.push(".OUTDATED.txt");
    name.into()
}

pub fn read(folder: &Path) -> Option<String> {
    let (path, mut text) = (path(folder), String::new());
    path.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    File::open(path)
        .ok()?
        .take(BYTES_MAX)
        .read_to_string(&mut text)
        .ok()?;
    Some(text)
}

/// Whether `down -v` has written the note. It then ends with a line of JSON, and stays until the next `up`.
pub fn is_discarded(folder: &Path) -> bool {
    let is_json = |line: &str| serde_json::from_str::<serde_json::Map<_, _>>(line).is_ok();
    read(folder).is_some_and(|note| note.lines().last().is_some_and(is_json))
}

/// Writes the note, or removes it. It never writes through a link.
pub fn set(folder: &Path, text: Option<&str>) -> io::Result<()> {
    let old = read(folder);
    if old.as_deref() == text {
        return Ok(());
    }
    if old.is_some() {
        fs::remove_file(path(folder))?;
    }
    text.map_or(Ok(()), |text| {
        File::create_new(path(folder))?.write_all(text.as_bytes())
    })
}
