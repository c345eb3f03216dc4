//! The packages of an upgrade, each in a file that is named after its SHA-256. So any node may pass them on.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    path::PathBuf,
    time::Duration,
};

use sha2::{Digest, Sha256};
use shoal_membership::NodeId;
use shoal_net::SendStream;
use shoal_scheduler::{maintenance::Round, view::NodeStatus, volume::CopyFailure};
use tokio::{
    io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt},
    time::timeout,
};

use crate::{
    Storage, files,
    machine::Machine,
    wire::{self, Call, Request},
};

/// Several times the size of a real package.
const BYTES_MAX: u64 = 512 << 20;
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The order that names a package follows its upload within this time.
const UNNAMED_FOR: Duration = Duration::from_secs(3_600);

/// Why a package is not stored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PackageError {
    /// Its bytes are not those that its name says.
    #[error("it is damaged: its checksum is wrong")]
    Damaged,
    /// It has too many bytes, or a piece is missing.
    #[error("it is too large, or its pieces are out of order")]
    Misfit,
    /// It can't be fetched.
    #[error("no machine that can be reached has it")]
    Unavailable,
    /// This machine's disk refuses it.
    #[error("it can't be stored: {0}")]
    Disk(#[from] io::Error),
}

#[derive(Clone)]
pub(super) struct Packages(PathBuf);

impl Storage {
    /// Stores a piece of a package. After the last one, the package must have this hash.
    pub async fn add_to_package(
        &self,
        hash: &str,
        offset: u64,
        bytes: Vec<u8>,
        is_last: bool,
    ) -> Result<(), PackageError> {
        let (packages, hash) = (Packages::of(&self.0.machine), hash.to_owned());
        let adding = tokio::task::spawn_blocking(move || {
            packages.add(&hash, offset, &bytes)?;
            if is_last {
                packages.finish(&hash)
            } else {
                Ok(())
            }
        });
        adding.await.map_err(io::Error::other)?
    }

    /// Whether this machine has the whole package with this hash.
    pub fn has_package(&self, hash: &str) -> bool {
        Packages::of(&self.0.machine).has(hash)
    }
}

impl Packages {
    pub(super) fn of(machine: &Machine) -> Self {
        Self(machine.data_dir.join("packages"))
    }

    pub(super) fn path(&self, hash: &str) -> PathBuf {
        self.0.join(format!("{hash}.deb"))
    }

    fn part(&self, hash: &str) -> PathBuf {
        self.0.join(format!("{hash}.part"))
    }

    pub(super) fn has(&self, hash: &str) -> bool {
        Round::is_hash(hash) && self.path(hash).exists()
    }

    fn add(&self, hash: &str, offset: u64, bytes: &[u8]) -> Result<(), PackageError> {
        if !Round::is_hash(hash) {
            return Err(PackageError::Damaged);
        }
        fs::create_dir_all(&self.0)?;
        let mut file = File::options()
            .create(true)
            .write(true)
            .truncate(offset == 0)
            .open(self.part(hash))?;
        if file.seek(SeekFrom::End(0))? != offset || offset + bytes.len() as u64 > BYTES_MAX {
            return Err(PackageError::Misfit);
        }
        Ok(file.write_all(bytes)?)
    }

    fn finish(&self, hash: &str) -> Result<(), PackageError> {
        let (mut file, mut hasher, mut piece) = (
            File::open(self.part(hash))?,
            Sha256::new(),
            vec![0; 64 << 10],
        );
        while let count @ 1.. = file.read(&mut piece)? {
            hasher.update(&piece[..count]);
        }
        if hex::encode(hasher.finalize()) != hash {
            fs::remove_file(self.part(hash))?;
            return Err(PackageError::Damaged);
        }
        file.sync_all()?;
        Ok(fs::rename(self.part(hash), self.path(hash))?)
    }

    pub(super) fn keep_only(&self, hashes: &BTreeSet<String>) {
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let (path, age) = (
                entry.path(),
                entry
                    .metadata()
                    .and_then(|one| one.modified())
                    .ok()
                    .and_then(|at| at.elapsed().ok()),
            );
            let hash = path.file_stem().unwrap_or_default().to_string_lossy();
            if !hashes.contains(&*hash) && age.is_none_or(|age| age > UNNAMED_FOR) {
                // The next round tries again.
                let _ = fs::remove_file(&path);
            }
        }
    }

    /// Asks the own zone first, so that a package crosses an uplink once. An interrupted transfer goes on where it has ended.
    pub(super) async fn fetch(&self, machine: &Machine, hash: &str) -> Result<(), PackageError> {
        let view = machine.view.borrow().clone();
        let (origin, main) = (
            Round::of(&view.spec).and_then(|round| round.origin.parse().ok()),
            view.main_zone(),
        );
        let mut sources = Vec::from_iter(view.nodes.values().filter(|node| {
            let is_provider =
                Some(node.id) == origin || (node.spec.zone() == main && !node.is_demoted);
            node.id != view.this_node
                && node.status == NodeStatus::Ready
                && (is_provider || !view.is_distant(node.id))
        }));
        sources.sort_by_key(|node| view.is_distant(node.id));
        let mut failure = PackageError::Unavailable;
        for node in sources {
            match self.fetch_from(machine, node.id, hash).await {
                Err(PackageError::Unavailable) => {}
                Err(other) => failure = other,
                Ok(()) => return Ok(()),
            }
        }
        Err(failure)
    }

    async fn fetch_from(
        &self,
        machine: &Machine,
        node: NodeId,
        hash: &str,
    ) -> Result<(), PackageError> {
        let mut offset = fs::metadata(self.part(hash)).map_or(0, |part| part.len());
        let request = Request::Package {
            hash: hash.to_owned(),
            offset,
        };
        let opening = async {
            let mut call = Call::open(machine, node, &request).await.ok()?;
            Some((call.answer::<u64>().await.ok()?, call))
        };
        let (size, mut call) = timeout(SILENCE_MAX, opening)
            .await
            .ok()
            .flatten()
            .ok_or(PackageError::Unavailable)?;
        let mut piece = vec![0; 256 << 10];
        while offset < size {
            let Ok(Ok(count @ 1..)) =
                timeout(SILENCE_MAX, AsyncReadExt::read(&mut call.recv, &mut piece)).await
            else {
                return Err(PackageError::Unavailable);
            };
            self.add(hash, offset, &piece[..count])?;
            offset += count as u64;
        }
        let (packages, hash) = (self.clone(), hash.to_owned());
        files::blocking(move || Ok(packages.finish(&hash))).await?
    }
}

/// Answers with the size of a package, and then sends its bytes from this offset on.
pub(crate) async fn serve(machine: &Machine, hash: &str, offset: u64, send: &mut SendStream) {
    let packages = Packages::of(machine);
    let opening = async {
        let path = packages.has(hash).then(|| packages.path(hash))?;
        let mut file = tokio::fs::File::open(path).await.ok()?;
        file.seek(SeekFrom::Start(offset)).await.ok()?;
        Some((file.metadata().await.ok()?.len(), file))
    };
    let Some((size, mut file)) = opening.await else {
        let refusal = CopyFailure::lasting("there is no such package".to_owned());
        return wire::answer(send, &Err::<(), _>(refusal)).await;
    };
    send.yield_to_others();
    wire::answer(send, &Ok(size)).await;
    // The other node notices what is missing.
    let _ = tokio::io::copy(&mut file, send).await;
    let _ = send.shutdown().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_package_with_the_right_hash_gets_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let (packages, hash) = (
            Packages(folder.path().into()),
            hex::encode(Sha256::digest("abcd")),
        );
        packages.add(&hash, 0, b"ab").unwrap();
        assert!(matches!(
            packages.add(&hash, 3, b"d"),
            Err(PackageError::Misfit)
        ));
        assert!(matches!(packages.finish(&hash), Err(PackageError::Damaged)));
        assert!(!packages.has(&hash) && packages.add("../a", 0, b"").is_err());
        packages.add(&hash, 0, b"ab").unwrap();
        packages.add(&hash, 2, b"cd").unwrap();
        packages.finish(&hash).unwrap();
        assert!(packages.has(&hash));
    }
}
