//! The note beside a folder whose data is on another machine. It is not inside, because it would change the files.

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
