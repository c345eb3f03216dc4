//! Changes a tree at random.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, PermissionsExt, lchown, symlink},
    },
    path::{Path, PathBuf},
};

use rand::{Rng, RngExt, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use rustix::fs::{CWD, FallocateFlags, FileType, Mode, XattrFlags};

const NAMES: [&[u8]; 8] = [
    b"a",
    b"a.b",
    b"a0",
    b"-z",
    b" new\nline",
    b"caf\xe9",
    b"#*\\",
    &[b'n'; 255],
];

fn entries(folder: &Path, all: &mut Vec<(PathBuf, fs::FileType)>) {
    for item in fs::read_dir(folder).unwrap().flatten() {
        all.push((item.path(), item.file_type().unwrap()));
        if item.file_type().unwrap().is_dir() {
            entries(&item.path(), all);
        }
    }
}

/// An ACL that lets one more user read.
fn acl(user: u32) -> Vec<u8> {
    let rules = [
        (1_u16, 7_u16, u32::MAX),
        (2, 4, user),
        (4, 5, u32::MAX),
        (0x10, 5, u32::MAX),
        (0x20, 0, u32::MAX),
    ];
    [2, 0, 0, 0]
        .into_iter()
        .chain(rules.iter().flat_map(|(tag, rights, id)| {
            [
                &tag.to_le_bytes()[..],
                &rights.to_le_bytes(),
                &id.to_le_bytes(),
            ]
            .concat()
        }))
        .collect()
}

fn write(path: &Path, rng: &mut ChaCha8Rng) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    let [offset, length] = [[1, 9_000, 5 << 20], [100, 20_000, 1_200_000]].map(|limits| {
        let limit = *limits.choose(rng).unwrap();
        rng.random_range(0..limit)
    });
    let (before, mut data) = (
        file.metadata()?.modified()?,
        vec![0; usize::try_from(length).unwrap()],
    );
    match rng.random_range(0..7) {
        0 => file.set_len(offset)?,
        1 => rustix::fs::fallocate(
            &file,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
            offset,
            length * 3,
        )?,
        2 => file.write_all_at(&data, offset)?,
        _ => {
            rng.fill_bytes(&mut data);
            file.write_all_at(&data, offset)?;
        }
    }
    if rng.random_bool(0.3) {
        file.set_modified(before)
    } else {
        Ok(())
    }
}

/// Fails if the change does not suit the entry. `outside`: where links lead.
pub(crate) fn change(top: &Path, outside: &Path, rng: &mut ChaCha8Rng) -> io::Result<()> {
    let mut all = vec![(top.to_owned(), top.metadata()?.file_type())];
    entries(top, &mut all);
    all.sort_by(|one, other| one.0.cmp(&other.0));
    let [folders, files] = [fs::FileType::is_dir, fs::FileType::is_file].map(|is| {
        Vec::from_iter(
            all.iter()
                .filter(|(_, kind)| is(kind))
                .map(|(path, _)| path),
        )
    });
    let (place, (some, kind)) = (
        folders
            .choose(rng)
            .unwrap()
            .join(OsStr::from_bytes(NAMES.choose(rng).unwrap())),
        all.choose(rng).unwrap(),
    );
    let (file, action) = (
        files.choose(rng).ok_or(io::ErrorKind::NotFound),
        rng.random_range(0..24),
    );
    if action < 11 && place.symlink_metadata().is_ok() {
        fs::remove_file(&place).or_else(|_| fs::remove_dir_all(&place))?;
    }
    let attribute = *[
        "user.a",
        "user.b",
        "trusted.c",
        "system.posix_acl_access",
        "system.posix_acl_default",
    ]
    .choose(rng)
    .unwrap();
    match action {
        0..3 => write(&place, rng),
        3..5 => fs::create_dir(place),
        5 => symlink(
            outside.join(OsStr::from_bytes(
                [&b""[..], b"a", b"\xff"].choose(rng).unwrap(),
            )),
            place,
        ),
        6 => Ok(rustix::fs::mknodat(
            CWD,
            place,
            *[FileType::Fifo, FileType::Socket].choose(rng).unwrap(),
            Mode::RUSR,
            0,
        )?),
        7..9 => fs::hard_link(file?, place),
        9..12 => fs::rename(some, place),
        12 => lchown(
            some,
            Some(rng.random_range(0..70_000)),
            Some(rng.random_range(0..70_000)),
        ),
        13 if !kind.is_symlink() => fs::set_permissions(
            some,
            fs::Permissions::from_mode(rng.random_range(0..0o10_000) | 0o700),
        ),
        14..16 => Ok(rustix::fs::lsetxattr(
            some,
            attribute,
            &acl(rng.random_range(1..9)),
            XattrFlags::empty(),
        )?),
        16 => Ok(rustix::fs::lremovexattr(some, attribute)?),
        17 => fs::remove_file(some),
        _ => write(file?, rng),
    }
}
