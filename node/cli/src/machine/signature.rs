//! Checks the signature of a release's `SHA256SUMS`, with `gpgv` and the key that `install.sh` has left for apt.

use std::{
    io::{self, Read},
    path::Path,
    process::{Command, Stdio},
};

/// Only a machine that was installed from a release has this file.
pub(super) const KEY: &str = "/etc/apt/keyrings/shoal.gpg";
pub(super) const SIGNATURE: &str = "SHA256SUMS.sig";
const SIGNATURE_BYTES_MAX: u64 = 1 << 16;

#[derive(Debug, thiserror::Error)]
pub(super) enum SignatureError {
    #[error("SHA256SUMS does not have the signature of Shoal's releases")]
    Wrong,
    #[error("can't check the signature with gpgv: {0} (on Debian: apt install gpgv)")]
    Unchecked(#[from] io::Error),
}

pub(super) fn check(sums: &[u8], signature: impl Read, key: &Path) -> Result<(), SignatureError> {
    let folder = tempfile::tempdir()?;
    let files = ["signature", "sums"].map(|name| folder.path().join(name));
    io::copy(
        &mut signature.take(SIGNATURE_BYTES_MAX),
        &mut std::fs::File::create(&files[0])?,
    )?;
    std::fs::write(&files[1], sums)?;
    let status = Command::new("gpgv")
        .arg("--keyring")
        .arg(key)
        .args(files)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()?;
    status.success().then_some(()).ok_or(SignatureError::Wrong)
}
