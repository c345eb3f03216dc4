//! Where the files of a project come from: this machine, or a stored copy.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
    rc::Rc,
};

/// The maximum size of a Compose file or a file of variables, in bytes.
pub(crate) const FILE_BYTES_MAX: u64 = 1 << 20;
const MISSING: &str = "there is no such file";

/// Reads text files, and remembers them by their absolute paths. The default reads those of this machine. Clones share
/// what they remember.
#[derive(Clone, Debug, Default)]
pub struct FileSystem {
    texts: Rc<RefCell<BTreeMap<PathBuf, String>>>,
    /// Whether there are no other files than `texts`.
    is_closed: bool,
}

impl FileSystem {
    /// Has only these files.
    #[must_use]
    pub fn of(texts: BTreeMap<PathBuf, String>) -> Self {
        Self {
            texts: Rc::new(texts.into()),
            is_closed: true,
        }
    }

    /// The files that it was given, or has read.
    #[must_use]
    pub fn texts(&self) -> BTreeMap<PathBuf, String> {
        self.texts.borrow().clone()
    }

    /// Whether an optional file should be read.
    pub(crate) fn has(&self, path: &Path) -> bool {
        match self.is_closed {
            true => self.texts.borrow().contains_key(&key(path)),
            false => !path.is_dir() && path.try_exists().unwrap_or(true),
        }
    }

    /// The error lacks the path.
    pub(crate) fn read(&self, path: &Path) -> Result<String, String> {
        if path == Path::new("/dev/null") {
            return Ok(String::new());
        }
        if self.is_closed {
            return self
                .texts
                .borrow()
                .get(&key(path))
                .cloned()
                .ok_or_else(|| format!("{MISSING} among those that the cluster keeps"));
        }
        let text = text_of(path)?;
        self.texts.borrow_mut().insert(key(path), text.clone());
        Ok(text)
    }
}

fn key(path: &Path) -> PathBuf {
    without_dots(&std::path::absolute(path).unwrap_or_else(|_| path.to_owned()))
}

fn text_of(path: &Path) -> Result<String, String> {
    if !fs::metadata(path)
        .map_err(|error| reason(&error))?
        .is_file()
    {
        return Err("it is not a file".to_owned());
    }
    let bytes = fs::File::open(path)
        .and_then(limited)
        .map_err(|error| reason(&error))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("it is larger than {FILE_BYTES_MAX} bytes"));
    }
    String::from_utf8(bytes).map_err(|_| "it is not UTF-8".to_owned())
}

pub(crate) fn limited(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn reason(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::NotFound => MISSING.to_owned(),
        io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        _ => error.to_string(),
    }
}

/// Removes `.` and `..` from an absolute path, without looking at symbolic links.
#[must_use]
pub fn without_dots(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for part in path.components() {
        match part {
            std::path::Component::CurDir => {}
            std::path::Component::ParentDir => {
                out.pop();
            }
            _ => out.push(part),
        }
    }
    out
}
