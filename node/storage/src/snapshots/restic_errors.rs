//! Turns what restic says about a failure into one sentence.

use shoal_scheduler::{view::harmless, volume::CopyFailure};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

use super::locks::RunName;

pub(crate) const DAMAGED: &str = "the repository is damaged";
pub(crate) const WRONG_PASSWORD: &str = "the password of the repository is wrong";
pub(super) const NO_REPOSITORY: &str = "there is no restic repository";
const NO_ROOM: &str = "the disk with the repository is full";
const S3_REFUSALS: [&str; 3] = ["request signature", "Access Key Id", "Access Denied"];
/// How servers, their client libraries and networks say that a request may work later.
const OUTAGES: [&str; 17] = [
    "HTTP response (5",
    "HTTP response (401",
    "HTTP response (403",
    "HTTP response (429",
    "Service Unavailable",
    "Bad Gateway",
    "Gateway Timeout",
    "reduce your request rate",
    "cap exceeded",
    "dial tcp",
    "i/o timeout",
    "request timeout",
    "handshake timeout",
    "connection reset",
    "connection lost",
    "ssh command exited",
    "internal error. Please try again",
];
/// How restic says that it has read wrong data.
const DAMAGES: [&str; 6] = [
    "decrypting blob",
    "ciphertext verification failed",
    "invalid data returned",
    "not found in index",
    "not found in repository",
    "does not match",
];
/// How it sums up errors of either kind.
const SUMMARIES: [&str; 3] = [
    "repository contains errors",
    "LoadIndex returned errors",
    "is damaged",
];
/// How often restic may try to open a repository. By itself, version 0.18 tries for a quarter of an hour.
const OPENINGS_MAX: usize = 3;

pub(super) fn unreadable() -> CopyFailure {
    CopyFailure::lasting(
        "the output of restic can't be read: version 0.14 or later is needed".to_owned(),
    )
}

/// Why a run of restic has failed, as far as repairs depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Damage,
    WrongPassword,
    NoRepository,
    /// With the holder of the lock, if that is a run of the cluster.
    Locked(Option<RunName>),
    Other,
}

#[derive(Debug)]
pub(crate) struct ResticError {
    pub(super) cause: Cause,
    pub(crate) failure: CopyFailure,
}

impl ResticError {
    /// The password of a copy is always right, so restic refuses it only if the key's file is damaged.
    pub(crate) fn is_of_damaged_copy(&self) -> bool {
        matches!(self.cause, Cause::Damage | Cause::WrongPassword)
    }
}

impl Cause {
    fn error(self, reason: String) -> ResticError {
        ResticError {
            cause: self,
            failure: CopyFailure::lasting(reason),
        }
    }
}

impl From<CopyFailure> for ResticError {
    fn from(failure: CopyFailure) -> Self {
        Self {
            cause: Cause::Other,
            failure,
        }
    }
}

impl From<ResticError> for CopyFailure {
    fn from(error: ResticError) -> Self {
        error.failure
    }
}

/// Reads restic's errors, and returns the first ones. Fails at once if a disk is full, a file is lost or the
/// repository can't be opened, because restic would try again for minutes. `has_writers`: files that have disappeared are no errors.
pub(super) async fn first_errors(
    errors: impl AsyncRead + Unpin,
    has_writers: bool,
) -> Result<String, ResticError> {
    let (mut lines, mut first) = (BufReader::new(errors).split(b'\n'), String::new());
    let mut attempts = 0;
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line);
        if line.contains("Insufficient Storage")
            || (line.contains("Save(") && line.contains("no space left"))
        {
            return Err(Cause::Other.error(NO_ROOM.to_owned()));
        }
        if let Some((request, why)) = line.split_once(" returned error, retrying after ") {
            let is_opening = request.contains("(<config");
            attempts += usize::from(is_opening);
            if S3_REFUSALS.iter().any(|words| why.contains(words)) {
                return Err(explain(why));
            }
            if is_opening && why.contains("bucket does not exist") {
                return Err(Cause::NoRepository.error(format!("{NO_REPOSITORY} at this place")));
            }
            if attempts >= OPENINGS_MAX {
                let why = why.split_once(": ").map_or(why, |(_, why)| why);
                return Err(explain(&format!("can't open the repository: {why}")));
            }
            // If the last attempt fails, too, another line says so.
            if outage(why).is_some() {
                continue;
            }
        }
        let is_of_pack = line.starts_with("pack ") || line.starts_with("Load(<data/");
        if is_of_pack
            && ["does not exist", "no such file", "unexpected file size"]
                .iter()
                .any(|words| line.contains(words))
        {
            return Err(Cause::Damage.error(format!(
                "{DAMAGED}: one of its files is missing or cut short"
            )));
        }
        // In JSON, restic gives only the number of the error: 2 is ENOENT, and 20 is ENOTDIR.
        let is_gone = [
            "\"Err\":2}",
            "\"Err\":20}",
            "no such file",
            "source file could not be read",
        ]
        .iter()
        .any(|words| line.contains(words));
        let is_about_volume = line.contains("\"during\"") || line.contains("source file");
        let limit = if line.starts_with("Fatal: ") {
            20_000
        } else {
            2_000
        };
        if first.len() < limit && !(has_writers && is_gone && is_about_volume) {
            first.push_str(line.trim());
            first.push(' ');
        }
    }
    Ok(first.trim().to_owned())
}

/// Turns restic's errors into one sentence.
pub(super) fn explain(errors: &str) -> ResticError {
    // With `--json`, version 0.18 puts its last error into an object.
    let last = errors
        .rfind(r#"{"message_type":"exit_error""#)
        .map(|at| errors.split_at(at));
    let plain = last.and_then(|(before, last)| {
        let last: serde_json::Value = serde_json::from_str(last).ok()?;
        Some(format!(
            "{before}{}",
            last["message"].as_str()?.replace('\n', " ")
        ))
    });
    let errors = plain.as_deref().unwrap_or(errors);
    let has = |words: &[&str]| words.iter().any(|one| errors.contains(one));
    // If files can't be restored, the last error only counts the others.
    let is_count = has(&["There were "]);
    let fatal = errors.split_once("Fatal: ").filter(|_| !is_count);
    let words = fatal.map_or(errors, |(_, fatal)| fatal);
    let words = harmless(&words.chars().take(250).collect::<String>());
    let is_absent = has(&[
        "no such file",
        "does not exist",
        "NoSuchKey",
        "NoSuchBucket",
        "b2_download_file_by_name: 404",
        "storage: object doesn't exist",
        "Object Not Found",
    ]);
    Cause::Other.error(match errors {
        _ if has(&["wrong password"]) => {
            return Cause::WrongPassword.error(WRONG_PASSWORD.to_owned());
        }
        _ if has(&["is already locked"]) => {
            return Cause::Locked(RunName::in_error(errors)).error(words);
        }
        _ if has(&S3_REFUSALS) => {
            "the S3 server refuses access: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                .to_owned()
        }
        _ if (is_absent && has(&["Is there a repository"]))
            || has(&["repository does not exist", ": bucket not found"]) =>
        {
            return Cause::NoRepository.error(format!("{NO_REPOSITORY} at this place"));
        }
        _ if has(&["no space left"]) => "a disk is full".to_owned(),
        _ if is_count || has(&DAMAGES) || has(&SUMMARIES) => {
            if let Some(why) = outage(errors).filter(|_| !has(&DAMAGES)) {
                let what = "the server with the repository does not send its data now";
                return Cause::Other.error(format!("{what} ({why}): try again later"));
            }
            return Cause::Damage
                .error(format!("{DAMAGED}: examine it with restic check ({words})"));
        }
        _ => unread_file(errors).unwrap_or_else(|| format!("restic: {words}")),
    })
}

/// The first few words about an outage.
fn outage(errors: &str) -> Option<String> {
    let at = OUTAGES
        .iter()
        .filter_map(|words| errors.find(words))
        .min()?;
    let words = errors[at..].split(' ').take_while(|word| *word != "Fatal:");
    Some(harmless(&Vec::from_iter(words.take(6)).join(" ")))
}

/// With `--json`, restic reports each file that it can't store as an object.
fn unread_file(errors: &str) -> Option<String> {
    let first: serde_json::Value = serde_json::Deserializer::from_str(errors)
        .into_iter()
        .next()?
        .ok()?;
    let why = first["error"]["message"]
        .as_str()
        .unwrap_or("it can't be read, or a program outside the tasks has changed it");
    Some(harmless(&format!(
        "restic can't store {}: {why}",
        first["item"].as_str()?
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_key_for_s3_is_not_taken_for_a_damaged_or_missing_repository() {
        for answer in [
            "The request signature we calculated does not match the signature you provided.",
            "The Access Key Id you provided does not exist in our records.",
        ] {
            let errors = format!(
                "Fatal: unable to open config file: Stat: {answer} Is there a repository at the following location?"
            );
            assert!(
                explain(&errors)
                    .failure
                    .reason
                    .starts_with("the S3 server refuses access")
            );
        }
    }

    #[test]
    fn an_empty_or_missing_bucket_has_no_repository() {
        let config = |why| format!("unable to open config file: {why} Is there a repository at");
        let bucket = |why| format!("unable to open repository at b2:family:x: {why}");
        for (errors, is_absent) in [
            (config("Stat: b2_download_file_by_name: 404:"), true),
            (config("Stat: b2_download_file_by_name: 403:"), false),
            (config("storage: object doesn't exist"), true),
            (config("conn.Object: Object Not Found"), true),
            (bucket("Bucket: family: bucket not found"), true),
            (bucket("b2.NewClient: b2_authorize_account: 401:"), false),
            ("repository does not exist at b2:family:x".to_owned(), true),
        ] {
            let cause = explain(&format!("Fatal: {errors}")).cause;
            assert_eq!(cause == Cause::NoRepository, is_absent, "{errors}");
        }
    }

    /// The lines are those of restic 0.14.
    #[tokio::test]
    async fn an_outage_is_no_damage_and_hides_none() {
        let why = "unexpected HTTP response (503): 503 Service Unavailable";
        let attempts = format!(
            "Load(<data/52791a8a40>, 500130, 0) returned error, retrying after 1s: {why}\n"
        )
        .repeat(50);
        let (failed, summary) = (
            "pack 52791a8a failed to download: StreamPack:",
            "Fatal: repository contains errors",
        );
        for (end, cause) in [
            (format!("{failed} {why}\n{summary}"), Cause::Other),
            (
                format!("{failed} dial tcp 127.0.0.1:9: connect: connection refused\n{summary}"),
                Cause::Other,
            ),
            (
                format!("ignoring error for /f: StreamPack: {why}\nFatal: There were 2 errors"),
                Cause::Other,
            ),
            (
                format!("{failed} input/output error\n{summary}"),
                Cause::Damage,
            ),
            (
                format!("{failed} {why}\nPack ID does not match\n{summary}"),
                Cause::Damage,
            ),
        ] {
            let errors = first_errors(format!("{attempts}{end}").as_bytes(), false)
                .await
                .unwrap();
            assert_eq!(explain(&errors).cause, cause, "{end}");
        }
    }

    /// The lines are those of restic 0.19.
    #[tokio::test]
    async fn a_repository_that_can_not_be_opened_is_not_tried_for_long() {
        for (why, times, words) in [
            (
                "Stat: The Access Key Id you provided does not exist in our records.",
                1,
                "the S3 server refuses access",
            ),
            (
                "Stat: The specified bucket does not exist",
                1,
                NO_REPOSITORY,
            ),
            (
                "dial tcp 127.0.0.1:9: connect: connection refused",
                3,
                "restic: can't open the repository: dial tcp",
            ),
        ] {
            let line = format!("Stat(<config/>) returned error, retrying after 1.2s: {why}\n");
            assert!(
                first_errors(line.repeat(times - 1).as_bytes(), false)
                    .await
                    .is_ok()
            );
            let failure = first_errors(line.repeat(times).as_bytes(), false)
                .await
                .unwrap_err()
                .failure;
            assert!(failure.reason.starts_with(words), "{}", failure.reason);
        }
        assert_eq!(
            explain(r#"{"message_type":"exit_error","code":1,"message":"Fatal: one\ntwo"}"#)
                .failure
                .reason,
            "restic: one two"
        );
    }
}
