//! Visits all entries of a volume while an app may change them. Folders come before their contents, and the order is always the same.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs::{self, File, Metadata},
    io,
    os::unix::{
        ffi::{OsStrExt, OsStringExt},
        fs::MetadataExt,
    },
    path::{Path, PathBuf},
};

use crate::{
    Error, Exclusions,
    entry::{Entry, Kind, mix},
    exclusions::TAG,
    folder::{Folder, attributes, if_there},
};

/// If a volume stands for a single file, its copy is a folder in which the file has this name.
pub const SINGLE_FILE: &str = ".shoal-file";

/// Files that get a copy.
#[derive(Clone, Debug)]
pub struct Volume {
    name: String,
    path: PathBuf,
    hidden: BTreeSet<PathBuf>,
    exclusions: Option<Exclusions>,
}

pub(crate) struct Found<'a> {
    pub(crate) entry: Entry,
    /// When anything about it has last changed, in seconds since 1970.
    pub(crate) changed_at: i64,
    /// Its share of the room on the disk.
    pub(crate) bytes: u64,
    pub(crate) device: Option<u64>,
    /// Its device and inode, if it has several names.
    pub(crate) shared: Option<(u64, u64)>,
    pub(crate) has_lasting_inode: bool,
    /// `None`: only the copy has this folder.
    at: Option<(&'a Folder, &'a [u8])>,
}

type Visit<'a> = &'a mut dyn FnMut(Found<'_>) -> Result<(), Error>;

impl<'a> Found<'a> {
    fn new(
        path: Vec<u8>,
        found: &Metadata,
        at: (&'a Folder, &'a [u8]),
        has_lasting_inode: bool,
    ) -> Self {
        let names = if found.is_dir() {
            1
        } else {
            found.nlink().max(1)
        };
        Self {
            entry: Entry::of(path, found, has_lasting_inode),
            has_lasting_inode,
            changed_at: found.ctime(),
            device: Some(found.dev()),
            bytes: found.blocks() * 512 / names,
            shared: (names > 1).then(|| (found.dev(), found.ino())),
            at: Some(at),
        }
    }

    fn empty_folder(path: Vec<u8>) -> Self {
        Self {
            entry: Entry {
                path,
                mode: 0o40_755,
                version: 1,
                ..Entry::default()
            },
            changed_at: 0,
            device: None,
            bytes: 0,
            shared: None,
            has_lasting_inode: true,
            at: None,
        }
    }

    /// Lets a folder count as unchanged whatever happens in it, so that a busy cache causes no rounds.
    fn ignore_contents(&mut self) {
        let Entry { mode, owner, .. } = self.entry;
        self.entry.version = mix(0, [mode, owner.0, owner.1].map(u64::from));
        self.changed_at = 0;
    }

    /// `None`: it is no regular file, or no longer.
    pub(crate) fn open(&self) -> io::Result<Option<File>> {
        self.at.map_or(Ok(None), |(folder, name)| folder.file(name))
    }

    /// Reads the attributes and the target of a link. Returns false if the entry is gone.
    pub(crate) fn complete(&mut self) -> io::Result<bool> {
        let Some(path) = self.at.map(|(folder, name)| folder.join(name)) else {
            return Ok(true);
        };
        if let Kind::Symlink(target) = &mut self.entry.kind {
            match fs::read_link(&path) {
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::NotFound | io::ErrorKind::InvalidInput
                    ) =>
                {
                    return Ok(false);
                }
                read => *target = read?.into_os_string().into_vec(),
            }
        }
        Ok(if_there(attributes(&path))?
            .map(|all| self.entry.attributes = all)
            .is_some())
    }
}

impl Volume {
    /// `path`: a folder or a single file. `hidden`: the folders in it, relative to it, that stay empty in the copy.
    #[must_use]
    pub const fn new(name: String, path: PathBuf, hidden: BTreeSet<PathBuf>) -> Self {
        Self {
            name,
            path,
            hidden,
            exclusions: None,
        }
    }

    /// The same without some files.
    #[doc(hidden)]
    #[must_use]
    pub fn without(mut self, exclusions: Exclusions) -> Self {
        self.exclusions = Some(exclusions);
        self
    }

    /// The paths in it that are left out with all that is in them.
    ///
    /// # Errors
    /// If it can't be read.
    #[doc(hidden)]
    pub fn left_out(&self) -> Result<BTreeSet<PathBuf>, Error> {
        let mut all = BTreeSet::new();
        self.walk_around(&mut |_| Ok(()), &mut |path| {
            all.insert(path.to_owned());
        })?;
        Ok(all)
    }

    /// The same with all its files, if its standbys must keep those that are left out.
    pub(crate) fn spared(&self) -> Option<Self> {
        let spares = self.exclusions.as_ref()?.spares_copies;
        spares.then(|| Self::new(self.name.clone(), self.path.clone(), self.hidden.clone()))
    }

    /// Whether a path of the copy belongs to this volume, and nothing is there any more.
    pub(crate) fn has_lost(&self, path: &[u8]) -> bool {
        let inside = path
            .strip_prefix(self.name.as_bytes())
            .and_then(|rest| rest.strip_prefix(b"/"));
        inside.is_some_and(|inside| {
            matches!(
                Folder::open(&self.path).and_then(|top| top.metadata(inside)),
                Ok(None)
            )
        })
    }

    pub(crate) fn walk(&self, visit: Visit<'_>) -> Result<(), Error> {
        self.walk_around(visit, &mut |_| {})
    }

    /// `skip` gets the paths that are left out.
    pub(crate) fn walk_around(
        &self,
        visit: Visit<'_>,
        skip: &mut dyn FnMut(&Path),
    ) -> Result<(), Error> {
        let (real, name) = (self.path.canonicalize()?, self.name.as_bytes());
        let (found, in_copy) = (real.metadata()?, |inside: &[u8]| {
            [name, b"/", inside].concat()
        });
        if found.is_file() {
            let at = (
                &Folder::open(&real.with_file_name(""))?,
                real.file_name().unwrap_or_default().as_bytes(),
            );
            visit(Found::empty_folder(name.to_vec()))?;
            return visit(Found::new(
                in_copy(SINGLE_FILE.as_bytes()),
                &found,
                at,
                at.0.has_lasting_inodes(),
            ));
        }
        let (top, nothing) = (Folder::open(&real)?, Exclusions::default());
        let exclusions = self.exclusions.as_ref().unwrap_or(&nothing);
        // Returns whether it is a tagged cache.
        let look_into = |folder: &mut Found<'_>, inside: &Path| {
            let is_tagged = exclusions.is_tagged(&top, inside);
            if is_tagged || exclusions.empties(inside) {
                folder.ignore_contents();
            }
            is_tagged
        };
        let at = (&top, &b"."[..]);
        let mut first = Found::new(name.to_vec(), &found, at, top.has_lasting_inodes());
        let mut open = vec![(Vec::new(), look_into(&mut first, Path::new("")))];
        visit(first)?;
        while let Some((above, is_tagged)) = open.pop() {
            let Some(folder) = top.folder(&above)? else {
                continue;
            };
            let listed = fs::read_dir(folder.join(b".")).and_then(|all| {
                all.map(|one| one.map(|one| (one.file_name().into_vec(), one)))
                    .collect()
            });
            let mut listed: Vec<(Vec<u8>, fs::DirEntry)> = if_there(listed)?.unwrap_or_default();
            listed.sort_unstable_by(|one, other| one.0.cmp(&other.0));
            let has_lasting_inodes = folder.has_lasting_inodes();
            for (name, item) in listed {
                let inside = [&above[..], &name].concat();
                let path = Path::new(OsStr::from_bytes(&inside));
                if (is_tagged && name != TAG) || exclusions.matches(path) {
                    skip(path);
                } else if self.hidden.contains(path) {
                    visit(Found::empty_folder(in_copy(&inside)))?;
                } else if let Some(found) = if_there(item.metadata())? {
                    let at = (&folder, &name[..]);
                    let mut next = Found::new(in_copy(&inside), &found, at, has_lasting_inodes);
                    if found.is_dir() {
                        open.push(([&inside[..], b"/"].concat(), look_into(&mut next, path)));
                    }
                    visit(next)?;
                }
            }
        }
        Ok(())
    }
}
