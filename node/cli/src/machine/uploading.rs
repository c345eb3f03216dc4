//! Gives the agent the newest Debian packages of a folder or URL, as its `SHA256SUMS` lists them.

use std::{
    collections::BTreeMap,
    fs::File,
    io::Read,
    path::Path,
    process::{Command, Stdio},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::json;
use shoal_api_types::objects::{Labels, Node};
use shoal_client::{error::CliError, query::Target};
use shoal_host::architecture::word_of;
use shoal_scheduler::maintenance::{Round, debian_architecture};

use super::{
    packages::{SUMS, Source},
    signature::{self, KEY, SIGNATURE},
};
use crate::{format::words::harmless, session::Session};

/// In base64, a piece must fit into a request.
const PIECE_BYTES: u64 = 1 << 20;
const DEBIAN_MAGIC: &[u8] = b"!<arch>\ndebian-binary";
const SUMS_BYTES_MAX: u64 = 1 << 20;

/// A line of the list.
#[derive(Debug, PartialEq, Eq)]
struct Listed<'a> {
    hash: &'a str,
    name: &'a str,
    version: &'a str,
    architecture: &'a str,
}

/// Returns their version, and the hash for each architecture that the cluster has.
pub(super) async fn upload(
    session: &mut Session,
    source: &Source,
) -> Result<(String, Labels), CliError> {
    let mut sums = Vec::new();
    open(source, SUMS)?
        .take(SUMS_BYTES_MAX)
        .read_to_end(&mut sums)?;
    check_signature(source, &sums)?;
    let (sums, nodes) = (
        String::from_utf8_lossy(&sums),
        session.client.get::<Vec<Node>>("/nodes").await?,
    );
    let (listed, mut needed) = (newest(&sums), BTreeMap::new());
    for node in nodes
        .iter()
        .map(|node| &node.description)
        .filter(|one| !one.hostname.is_empty())
    {
        let architecture = debian_architecture(word_of(&node.platform.architecture));
        let package = listed.iter().find(|one| one.architecture == architecture);
        needed.insert(architecture, package.ok_or_else(|| {
            CliError::failed(harmless(&format!("{SUMS} lists no package shoal_VERSION_{architecture}.deb of the newest version, which {} needs. Nothing was changed", node.hostname)))
        })?);
    }
    for package in needed.values() {
        session
            .out
            .progress(&harmless(&format!("Reading {}", package.name)))?;
        let sent = send(session, package.hash, open(source, package.name)?).await;
        sent.map_err(|error| {
            CliError::failed(harmless(&format!("can't use {}. {error}", package.name)))
        })?;
    }
    let version = listed.first().map(|one| one.version).unwrap_or_default();
    let hashes = needed
        .into_iter()
        .map(|(architecture, one)| (architecture.to_owned(), one.hash.to_owned()));
    Ok((version.to_owned(), hashes.collect()))
}

/// A folder without a signature has the user's own packages. All else needs the signature, if this machine knows the key.
fn check_signature(source: &Source, sums: &[u8]) -> Result<(), CliError> {
    let is_own = matches!(source, Source::Folder(folder) if !folder.join(SIGNATURE).exists());
    if is_own || !Path::new(KEY).exists() {
        return Ok(());
    }
    let signature = open(source, SIGNATURE).map_err(|error| {
        CliError::failed(format!(
            "{error}. Nothing was changed. Packages without a signature must be in a folder"
        ))
    })?;
    signature::check(sums, signature, Path::new(KEY))
        .map_err(|error| CliError::failed(format!("{error}. Nothing was changed")))
}

/// The packages of the highest version. A prerelease is below its release. It has a tilde, or a hyphen if it is published.
fn newest(sums: &str) -> Vec<Listed<'_>> {
    let mut all = Vec::from_iter(sums.lines().filter_map(|line| {
        let (hash, name) = line
            .trim()
            .split_once(' ')
            .filter(|(hash, _)| Round::is_hash(hash))?;
        let name = name.trim_start_matches([' ', '*']);
        let (version, architecture) = name
            .strip_prefix("shoal_")?
            .strip_suffix(".deb")?
            .rsplit_once('_')?;
        (!name.contains('/')).then_some(Listed {
            hash,
            name,
            version,
            architecture,
        })
    }));
    let numbers = |text: &str| {
        Vec::from_iter(
            text.split(|sign: char| !sign.is_ascii_digit())
                .filter_map(|part| part.parse::<u64>().ok()),
        )
    };
    let highest = all.iter().map(|one| one.version).max_by_key(|version| {
        let (release, before) = version.split_once(['~', '-']).unwrap_or((version, ""));
        (numbers(release), before.is_empty(), numbers(before))
    });
    all.retain(|one| Some(one.version) == highest);
    all
}

fn open(source: &Source, name: &str) -> Result<File, CliError> {
    let failure = |place: &dyn std::fmt::Display, why: &dyn std::fmt::Display| {
        CliError::failed(harmless(&format!("can't get {name} from {place}: {why}")))
    };
    let url = match source {
        Source::Folder(file) if file.is_file() => {
            return Err(failure(
                &file.display(),
                &"name the folder with the packages, not a file",
            ));
        }
        Source::Folder(folder) => {
            return File::open(folder.join(name))
                .map_err(|error| failure(&folder.display(), &error));
        }
        Source::Url(url) => url,
    };
    let file = tempfile::NamedTempFile::new()?;
    let mut curl = Command::new("curl");
    curl.args([
        "--fail",
        "--silent",
        "--show-error",
        "--location",
        "--globoff",
        "--max-filesize",
        "512M",
        "--connect-timeout",
        "30",
        "--speed-time",
        "60",
        "--output",
    ]);
    let output = curl
        .arg(file.path())
        .arg(format!("{url}/{name}"))
        .stdin(Stdio::null())
        .output();
    let output = output.map_err(|error| failure(url, &format!("curl can't be run: {error}")))?;
    match output.status.success() {
        true => Ok(file.reopen()?),
        false => Err(failure(
            url,
            &String::from_utf8_lossy(&output.stderr).trim(),
        )),
    }
}

async fn send(session: &Session, hash: &str, file: File) -> Result<(), CliError> {
    for offset in (0..).map(|number| number * PIECE_BYTES) {
        let mut piece = Vec::new();
        let is_last = ((&file).take(PIECE_BYTES).read_to_end(&mut piece)? as u64) < PIECE_BYTES;
        if offset == 0 && !piece.starts_with(DEBIAN_MAGIC) {
            return Err(CliError::failed("It is no Debian package"));
        }
        let target = Target::new("/shoal/v1/packages")
            .segment(hash)
            .with("offset", offset)
            .with("last", is_last);
        session
            .client
            .post(target, Some(&json!(STANDARD.encode(piece))))
            .await?;
        if is_last {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_newest_version_is_chosen_by_its_numbers() {
        let names = [
            "shoal_0.9.0_amd64.deb",
            "shoal_0.10.0~rc.2_amd64.deb",
            "shoal_0.10.0-rc.3_amd64.deb",
            "shoal_0.10.0_amd64.deb",
            "*shoal_0.10.0_arm64.deb",
            "shoal-1.0.0-amd64.tar.gz",
            "shoal_2/../a_amd64.deb",
        ];
        let sums = String::from_iter(names.map(|name| format!("{:064} {name}\r\n", 1)));
        assert_eq!(
            Vec::from_iter(newest(&sums).iter().map(|one| one.name)),
            ["shoal_0.10.0_amd64.deb", "shoal_0.10.0_arm64.deb"]
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn no_list_names_a_file_in_another_folder(sums in "(0{63,64} +(shoal_)?[0-9./~_ä]{0,24}(_a)?\\.deb\n){0,8}") {
            prop_assert!(newest(&sums).iter().all(|one| one.hash.len() == 64 && !one.name.contains('/')));
        }
    }
}
