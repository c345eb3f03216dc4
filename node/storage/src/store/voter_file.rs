//! The file with this node's promises as a voter, and with the voters that it knows. The leases that it has granted are
//! not in it.
//!
//! If a promise were forgotten, two nodes could run the same singleton. So the promises are not in the registry's
//! database, which may go back by one change after a crash. The file is always replaced as a whole.

use std::{fs, io, path::Path};

use shoal_host::{disk_error::DiskError, entropy, replace::replace};
use shoal_membership::{NodeId, codec, numbered};
use shoal_scheduler::lease::{Ballot, Kept, Proposal, VoterId, Voters};
use shoal_scheduler::peer::MoreVotes;

use super::{
    damaged,
    record::{seal, unseal},
};

/// The name of the file in the data directory.
pub(super) const VOTER_FILE: &str = "voter";
/// What the checksum covers in addition to the content.
const NAME: &[u8] = b"voter";

/// The fields of [`Kept`] with their numbers, and those of [`MoreVotes`].
struct Content {
    store: u64,
    voters: Option<Voters>,
    promised: Ballot,
    accepted: Option<Proposal>,
    numbers: u64,
    run: u64,
    zone: Vec<u8>,
    records: Vec<u8>,
}

numbered!(Content { 1 store, 2 voters, 3 promised, 4 accepted, 5 numbers, 6 run, 7 zone, 8 records });

/// Reads the file. If it is missing or damaged, the node becomes another voter, which has promised nothing yet.
///
/// # Errors
/// If the file can't be read, or if the operating system gives no random bytes.
pub fn load_votes(data_dir: &Path) -> Result<Kept, DiskError> {
    load_all_votes(data_dir).map(|(kept, _)| kept)
}

/// Like [`load_votes`], and also returns the node's state as a voter of its zone.
///
/// # Errors
/// As for [`load_votes`].
pub fn load_all_votes(data_dir: &Path) -> Result<(Kept, Vec<u8>), DiskError> {
    load_more_votes(data_dir).map(|(kept, more)| (kept, more.zone))
}

/// Like [`load_votes`], and also returns all else that the file has.
///
/// # Errors
/// As for [`load_votes`].
pub fn load_more_votes(data_dir: &Path) -> Result<(Kept, MoreVotes), DiskError> {
    let file = data_dir.join(VOTER_FILE);
    let bytes = match fs::read(&file) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok((new_voter(&file)?, MoreVotes::default()));
        }
        Err(error) => return Err(DiskError::on("read", &file)(error)),
    };
    let content = unseal(NAME, &bytes).ok();
    if let Some(content) = content
        && let (Ok(kept), Ok(Content { zone, records, .. })) =
            (codec::decode(content), codec::decode(content))
    {
        let mut more = MoreVotes::of_zone(zone);
        more.records = records;
        return Ok((kept, more));
    }
    let aside = damaged::put_aside(&file)?;
    tracing::error!(set_aside = %aside.display(), "the file with this node's promises as a voter was damaged: this node votes on leases again when the other voters have accepted it as a new one");
    // Earlier runs may have had leases.
    Ok((new_voter(&file)?.next_run(), MoreVotes::default()))
}

/// Writes and flushes the file.
///
/// # Errors
/// If the file can't be written. Then the old one is still there.
pub fn save_votes(data_dir: &Path, kept: &Kept) -> Result<(), DiskError> {
    save_all_votes(data_dir, kept.clone(), Vec::new())
}

/// Like [`save_votes`], with the node's state as a voter of its zone.
///
/// # Errors
/// As for [`save_votes`].
pub fn save_all_votes(data_dir: &Path, kept: Kept, zone: Vec<u8>) -> Result<(), DiskError> {
    save_more_votes(data_dir, kept, MoreVotes::of_zone(zone))
}

/// Like [`save_votes`], with all else that the file has.
///
/// # Errors
/// As for [`save_votes`].
pub fn save_more_votes(data_dir: &Path, kept: Kept, more: MoreVotes) -> Result<(), DiskError> {
    let Kept {
        store,
        voters,
        promised,
        accepted,
        numbers,
        run,
    } = kept;
    let content = seal(
        NAME,
        &codec::encode(&Content {
            store,
            voters,
            promised,
            accepted,
            numbers,
            run,
            zone: more.zone,
            records: more.records,
        }),
    );
    replace(&data_dir.join(VOTER_FILE), &content)
}

/// Makes this node the only voter of the cluster that it founds.
///
/// # Errors
/// If the file can't be written, or if the operating system gives no random bytes.
pub fn found_voters(data_dir: &Path, founder: NodeId) -> Result<(), DiskError> {
    let kept = new_voter(&data_dir.join(VOTER_FILE))?;
    let voters = Voters::founded_by(VoterId {
        node: founder,
        store: kept.store,
    });
    let kept = kept.learning(&voters).unwrap_or(kept);
    save_votes(data_dir, &kept)
}

fn new_voter(file: &Path) -> Result<Kept, DiskError> {
    let random = entropy::bytes().map_err(DiskError::on("create", file))?;
    // 0 means that a node can't vote.
    Ok(Kept::new(u64::from_le_bytes(random).max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_are_read_as_they_were_written_and_a_damaged_file_makes_another_voter() {
        let folder = tempfile::tempdir().unwrap();
        let founder = NodeId::from_bytes([1; 16]);
        found_voters(folder.path(), founder).unwrap();
        let kept = load_votes(folder.path()).unwrap().next_run();
        assert!(kept.voters.is_some());
        save_votes(folder.path(), &kept).unwrap();
        assert_eq!(load_votes(folder.path()).unwrap(), kept);
        save_all_votes(folder.path(), kept.clone(), vec![7]).unwrap();
        assert_eq!(
            load_all_votes(folder.path()).unwrap(),
            (kept.clone(), vec![7])
        );
        let file = folder.path().join(VOTER_FILE);
        let mut bytes = fs::read(&file).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&file, bytes).unwrap();
        let other = load_votes(folder.path()).unwrap();
        assert!(other.store != kept.store && other.voters.is_none());
        assert!(folder.path().join("voter.damaged-1").exists());
    }
}
