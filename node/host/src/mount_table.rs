//! The mount points of this machine.

use std::{
    ffi::OsString,
    fs, io,
    os::unix::ffi::OsStringExt,
    path::{Path, PathBuf},
};

/// The mount points at one moment, each with the type of its file system.
#[derive(Debug)]
pub struct MountTable(Vec<(PathBuf, String)>);

impl MountTable {
    /// Reads the table. This touches no disk.
    ///
    /// # Errors
    /// If `/proc` can't be read.
    pub fn read() -> io::Result<Self> {
        Ok(Self::parse(&fs::read("/proc/self/mounts")?))
    }

    /// Reads lines as in `/proc/self/mounts`. An automount counts only once its disk is mounted.
    #[must_use]
    pub fn parse(text: &[u8]) -> Self {
        let mounts = text.split(|byte| *byte == b'\n').filter_map(|line| {
            let mut fields = line.split(|byte| *byte == b' ').skip(1);
            Some((
                unescaped(fields.next()?),
                String::from_utf8_lossy(fields.next()?).into_owned(),
            ))
        });
        Self(mounts.filter(|(_, kind)| kind != "autofs").collect())
    }

    /// Whether something is mounted at this path.
    #[must_use]
    pub fn has(&self, point: &Path) -> bool {
        self.0.iter().any(|(other, _)| other == point)
    }

    /// The mount point and the type of the file system with this path, which must contain no link.
    #[must_use]
    pub fn around(&self, path: &Path) -> Option<(&Path, &str)> {
        let above = self.0.iter().filter(|(point, _)| path.starts_with(point));
        let (point, kind) = above.max_by_key(|(point, _)| point.as_os_str().len())?;
        Some((point, kind))
    }

    /// The mount points below a folder.
    pub fn inside<'a>(&'a self, folder: &'a Path) -> impl Iterator<Item = &'a Path> {
        let points = self.0.iter().map(|(point, _)| point.as_path());
        points.filter(move |point| *point != folder && point.starts_with(folder))
    }
}

/// A path in the kernel's tables, which have blanks and backslashes as a backslash and three octal digits.
#[must_use]
pub fn unescaped(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn the_disks_around_and_inside_a_folder_are_found() {
        let table = MountTable::parse(b"a / ext4 rw\nb /mnt/usb autofs rw\nc /srv vfat rw\nd /srv xfs rw\ne /srv/a/b ext4 rw\n\\");
        assert_eq!(
            table.around("/srv/a".as_ref()),
            Some(("/srv".as_ref(), "xfs"))
        );
        assert_eq!(
            Vec::from_iter(table.inside("/srv".as_ref())),
            [Path::new("/srv/a/b")]
        );
        assert!(!table.has("/mnt/usb".as_ref()));
    }

    #[test]
    fn any_path_is_read_back() {
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..2_000 {
            let path = Vec::from_iter((0..8).map(|_| b" \t\n\\04a\xff"[rng.random_range(0..8)]));
            let escaped = path
                .iter()
                .flat_map(|byte| match b" \t\n\\".contains(byte) {
                    true => format!("\\{byte:03o}").into_bytes(),
                    false => vec![*byte],
                });
            assert!(MountTable::parse(&path).0.len() <= path.len());
            let line = [b"disk ".to_vec(), escaped.collect(), b" ext4 rw".to_vec()].concat();
            assert!(MountTable::parse(&line).has(OsString::from_vec(path).as_ref()));
        }
    }
}
