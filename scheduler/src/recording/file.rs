//! The file of a recording: a header, and then the entries. Each is one line of JSON.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::entry::{Entry, millis};

/// The version of the format. New keys and new kinds of events don't change it.
pub const VERSION: u64 = 1;
/// The maximum size of a recording. The simulator holds all of it in memory.
pub const BYTES_MAX: u64 = 64 << 20;
/// The maximum length of a recording.
pub const DURATION_MAX: Duration = Duration::from_secs(31 * 86_400);

/// If the recorder gets no answers for longer than this before its end, users are told that this time is missing.
pub const UNHEARD_MAX: Duration = Duration::from_secs(5);

const FORMAT: &str = "shoal-recording";

/// The first line of a recording.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Header {
    format: String,
    version: u64,
    /// The version of Shoal that has made the recording.
    pub shoal: String,
    /// When the recording began, in milliseconds since 1970.
    pub began_at_ms: u64,
    /// Whether the agents use the profile `edge`.
    pub is_edge: bool,
}

impl Header {
    pub(super) fn new(wall: Duration, is_edge: bool) -> Self {
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            shoal: env!("CARGO_PKG_VERSION").to_owned(),
            began_at_ms: millis(wall),
            is_edge,
        }
    }
}

/// A whole recording.
#[derive(Clone, Debug, PartialEq)]
pub struct Recording {
    /// Its first line.
    pub header: Header,
    /// Its entries, in the order of the file.
    pub entries: Vec<Entry>,
    /// Whether the last line was incomplete and is left out. This happens if the recorder is killed or the disk is full.
    pub is_truncated: bool,
}

/// Why a recording can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The first line is not the header of a recording.
    #[error("this is not a recording: make one with `shoal record FILE`")]
    NoRecording,
    /// The format has another version.
    #[error(
        "this recording has version {version} of the format, but this program reads only version {VERSION}: \
         replay it with the shoal-sim of Shoal {shoal:?}, which has made it"
    )]
    Version {
        /// The version of the format.
        version: u64,
        /// The version of Shoal that has made the recording.
        shoal: String,
    },
    /// The file has more than [`BYTES_MAX`] bytes.
    #[error(
        "a recording has at most {} MiB, and this file is larger: keep only its first lines",
        BYTES_MAX >> 20
    )]
    TooLarge,
    /// A line is not an entry.
    #[error("line {line} is damaged ({why}): correct the line, or remove it")]
    Damaged {
        /// The number of the line, from 1.
        line: usize,
        /// What is wrong with it.
        why: String,
    },
}

/// Reads a recording.
///
/// # Errors
/// If the bytes are not a recording of this version, are too many, or have a damaged line.
pub fn read(bytes: &[u8]) -> Result<Recording, ReadError> {
    let mut lines = (1..).zip(bytes.split_inclusive(|byte| *byte == b'\n'));
    let header = read_header(lines.next().map_or(&[], |(_, line)| line))?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(ReadError::TooLarge);
    }
    let (mut entries, mut is_truncated) = (Vec::new(), false);
    for (line, text) in lines.filter(|(_, text)| !text.trim_ascii().is_empty()) {
        match read_entry(text) {
            Ok(entry) => entries.push(entry),
            Err(_) if !text.ends_with(b"\n") => is_truncated = true,
            Err(why) => return Err(ReadError::Damaged { line, why }),
        }
    }
    Ok(Recording {
        header,
        entries,
        is_truncated,
    })
}

fn read_header(line: &[u8]) -> Result<Header, ReadError> {
    /// The keys that all versions have.
    #[derive(Deserialize)]
    struct Stamp {
        format: String,
        version: u64,
        #[serde(default)]
        shoal: String,
    }
    let stamp = serde_json::from_slice::<Stamp>(line).ok();
    match stamp.filter(|stamp| stamp.format == FORMAT) {
        None => Err(ReadError::NoRecording),
        Some(Stamp { version, shoal, .. }) if version != VERSION => {
            Err(ReadError::Version { version, shoal })
        }
        Some(_) => serde_json::from_slice(line).map_err(|error| ReadError::Damaged {
            line: 1,
            why: describe(&error),
        }),
    }
}

fn read_entry(line: &[u8]) -> Result<Entry, String> {
    /// The parser needs many times the size of a line. The outline of the largest spec is smaller than this.
    const LINE_BYTES_MAX: usize = 2 << 20;
    if line.len() > LINE_BYTES_MAX {
        return Err("it is longer than 2 MiB".to_owned());
    }
    let entry: Entry = serde_json::from_slice(line).map_err(|error| describe(&error))?;
    match entry.at_ms <= millis(DURATION_MAX) {
        true => Ok(entry),
        false => Err("its time is more than 31 days after the beginning".to_owned()),
    }
}

/// The parser's message without its line number, which counts within the single line.
fn describe(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let what = text.split(" at line ").next().unwrap_or_default();
    crate::view::harmless(&what.chars().take(200).collect::<String>())
}
