//! The files of a volume that its copies leave out.

use std::{
    io::{self, Read},
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
};

use crate::folder::Folder;

/// See <https://bford.info/cachedir/>.
pub(crate) const TAG: &[u8] = b"CACHEDIR.TAG";
const SIGNATURE: &[u8; 43] = b"Signature: 8a477f597d28d172789f06886806bc55";

/// Some paths in a volume.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pattern {
    /// The folder with all of them, relative to the volume.
    pub folder: PathBuf,
    /// The last names of a path, of which there is at least one. In each, `*` stands for any bytes.
    pub names: Vec<String>,
    /// Whether further folders may stand between the two.
    pub is_at_any_depth: bool,
}

/// What is left out of one volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exclusions {
    /// A folder that matches is left out with all that is in it.
    pub patterns: Vec<Pattern>,
    /// Whether a folder with a `CACHEDIR.TAG` keeps only that file.
    pub has_tagged_caches: bool,
    /// Whether a standby keeps those of these files that it has. A move sends them, and a round in between must not undo that.
    pub spares_copies: bool,
}

impl Pattern {
    /// Whether a path ends with these of its names.
    fn has(&self, names: &[String], path: &Path) -> bool {
        path.strip_prefix(&self.folder).is_ok_and(|below| {
            let mut own = below.iter().rev().map(OsStrExt::as_bytes);
            let mut names = names.iter().rev();
            names.all(|one| own.next().is_some_and(|name| name_matches(one, name)))
                && (self.is_at_any_depth || own.next().is_none())
        })
    }
}

impl Exclusions {
    /// Whether a pattern matches a path itself, which is relative to the volume.
    pub(crate) fn matches(&self, path: &Path) -> bool {
        self.patterns.iter().any(|one| one.has(&one.names, path))
    }

    /// Whether a pattern matches whatever is in a folder.
    pub(crate) fn empties(&self, folder: &Path) -> bool {
        self.patterns.iter().any(|one| {
            (one.names.split_last())
                .is_some_and(|(last, rest)| last == "*" && one.has(rest, folder))
        })
    }

    /// Whether a folder below `top` is a cache of which only the tag is copied.
    pub(crate) fn is_tagged(&self, top: &Folder, folder: &Path) -> bool {
        let has_signature = || -> io::Result<bool> {
            let (tag, mut start) = (
                folder.join(std::ffi::OsStr::from_bytes(TAG)),
                [0; SIGNATURE.len()],
            );
            let file = top.file(tag.as_os_str().as_bytes())?;
            file.map(|mut file| file.read_exact(&mut start))
                .transpose()?;
            Ok(start == *SIGNATURE)
        };
        self.has_tagged_caches && has_signature().unwrap_or(false)
    }
}

/// Whether a name matches a pattern, in which `*` stands for any bytes.
#[must_use]
pub fn name_matches(pattern: &str, name: &[u8]) -> bool {
    let mut parts = pattern.split('*').map(str::as_bytes);
    let Some(rest) = parts.next().and_then(|first| name.strip_prefix(first)) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    let found = rest.strip_suffix(last).and_then(|middle| {
        let mut parts = parts.filter(|part| !part.is_empty());
        parts.try_fold(middle, |rest, part| {
            let at = rest.windows(part.len()).position(|one| one == part)?;
            Some(&rest[at + part.len()..])
        })
    });
    found.is_some()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn matches_by_trying(pattern: &[u8], name: &[u8]) -> bool {
        match pattern.split_first() {
            None => name.is_empty(),
            Some((b'*', rest)) => (0..=name.len()).any(|at| matches_by_trying(rest, &name[at..])),
            Some((byte, rest)) => name.first() == Some(byte) && matches_by_trying(rest, &name[1..]),
        }
    }

    #[test]
    fn a_star_stands_for_any_bytes() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..20_000 {
            let [pattern, name] = [3, 2].map(|letters| {
                let length = rng.random_range(0..7);
                String::from_iter(
                    (0..length).map(|_| ['a', 'b', '*'][rng.random_range(0..letters)]),
                )
            });
            assert_eq!(
                name_matches(&pattern, name.as_bytes()),
                matches_by_trying(pattern.as_bytes(), name.as_bytes()),
                "{pattern} {name}"
            );
        }
    }
}
