//! Orders certificates with the program lego, which proves a name by a record at its DNS provider (DNS-01).
//!
//! lego gets the provider's keys as variables, and only a signing request for the certificate. So neither key is in a
//! command line or on a disk. Its folder keeps its account, because ACME servers limit the number of new ones.

use std::{cmp::Reverse, collections::BTreeMap, io, path::Path, process::Stdio, time::Duration};

use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use shoal_scheduler::view::harmless;
use tokio::{fs, process::Command, time::timeout};
use zeroize::Zeroizing;

/// Some providers need a quarter of an hour to publish a record.
const TIME_MAX: Duration = Duration::from_secs(30 * 60);
/// Variables of lego 5, and their flags. Version 4 has only the flags.
const FLAGS: [(&str, &str); 3] = [
    ("LEGO_DNS", "--dns"),
    ("LEGO_EMAIL", "--email"),
    ("LEGO_DNS_RESOLVERS", "--dns.resolvers"),
];
/// Shorter values, and parts of values, are numbers or switches.
const HIDDEN_BYTES_MIN: usize = 5;

#[derive(Debug, thiserror::Error)]
pub(super) enum LegoError {
    #[error("line {0} is not of the form NAME=value")]
    Line(usize),
    #[error("the line {0}=... is missing")]
    Unset(&'static str),
    #[error("the program lego is needed. Install it on each machine: sudo apt install lego")]
    NotInstalled,
    #[error("lego can't run: {0}")]
    Io(#[from] io::Error),
    #[error("no key can be made: {0}")]
    Key(#[from] rcgen::Error),
    #[error("lego has not ended within half an hour")]
    Late,
    #[error("lego has written no certificate")]
    NoCertificate,
    #[error("lego says: {0}")]
    Refused(String),
}

/// The variables for lego. It has no `Debug`, because of the keys.
struct Settings<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> Settings<'a> {
    fn parse(text: &'a [u8]) -> Result<Self, LegoError> {
        let mut all = BTreeMap::new();
        for (line, number) in text.split(|byte| *byte == b'\n').zip(1..) {
            let line = std::str::from_utf8(line).map_err(|_| LegoError::Line(number))?;
            let line = line.trim_start_matches('\u{feff}').trim();
            if !line.is_empty() && !line.starts_with('#') {
                all.extend([assignment(line).ok_or(LegoError::Line(number))?]);
            }
        }
        all.retain(|_, value| !value.is_empty());
        let mut needed = ["LEGO_DNS", "LEGO_EMAIL"].into_iter();
        match needed.find(|name| !all.contains_key(name)) {
            Some(name) => Err(LegoError::Unset(name)),
            None => Ok(Self(all)),
        }
    }

    /// The last line of lego's output, with names in place of values. Providers put keys into URLs, where their
    /// punctuation is escaped. So the parts of values are hidden, too.
    fn last_words(&self, output: &str) -> String {
        let mut hidden = Vec::new();
        for (name, value) in self.0.iter().filter(|(name, _)| **name != "LEGO_DNS") {
            let parts = value.split(|sign: char| !sign.is_ascii_alphanumeric());
            let parts = parts.filter(|_| *name != "LEGO_EMAIL").chain([*value]);
            hidden.extend(
                parts
                    .filter(|part| part.len() >= HIDDEN_BYTES_MIN)
                    .map(|part| (part, name)),
            );
        }
        hidden.sort_by_key(|(part, _)| Reverse(part.len()));
        let last = output.trim().lines().last().unwrap_or("nothing");
        // The time would make each failure a new one.
        let last =
            last.trim_start_matches(|sign: char| sign.is_ascii_digit() || "/: ".contains(sign));
        let (mut rest, mut words) = (last.chars(), String::new());
        while words.len() < 300 && !rest.as_str().is_empty() {
            let text = rest.as_str();
            match hidden.iter().find(|(part, _)| text.starts_with(part)) {
                Some((part, name)) => {
                    words.extend(["$", name]);
                    rest = text[part.len()..].chars();
                }
                None => words.extend(rest.next()),
            }
        }
        harmless(&words)
    }
}

/// Reads `NAME=value`, as people copy it from a shell. Nothing in the value is expanded.
fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.trim_start_matches("export ").split_once('=')?;
    let name = name.trim();
    let is_name = name
        .bytes()
        .all(|one| one.is_ascii_alphanumeric() || one == b'_');
    (is_name && !name.is_empty() && !value.contains('\0')).then(|| (name, bare(value.trim())))
}

/// A value without its quotes and its comment, which begins as in Compose's `.env`.
fn bare(value: &str) -> &str {
    let quoted = ['"', '\''].into_iter().find_map(|quote| {
        let inner = value.strip_prefix(quote)?;
        let is_last = |end: &usize| {
            let rest = inner[end + 1..].trim_start();
            rest.is_empty() || rest.starts_with('#')
        };
        let end = inner.match_indices(quote).map(|(at, _)| at).find(is_last)?;
        Some(&inner[..end])
    });
    quoted.unwrap_or_else(|| (value.split_once(" #")).map_or(value, |(start, _)| start.trim_end()))
}

/// Runs lego. Returns whether it has succeeded, and its output.
async fn run(lego: &mut Command) -> Result<(bool, String), LegoError> {
    let running = lego.stdin(Stdio::null()).kill_on_drop(true).output();
    let ended = match timeout(TIME_MAX, running)
        .await
        .map_err(|_| LegoError::Late)?
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(LegoError::NotInstalled);
        }
        ended => ended?,
    };
    let output = [ended.stdout, ended.stderr].concat();
    Ok((
        ended.status.success(),
        String::from_utf8_lossy(&output).into_owned(),
    ))
}

/// Orders a certificate from the ACME server with this directory. Returns its chain and its key as PEM.
pub(super) async fn certify(
    folder: &Path,
    settings: &[u8],
    directory: &str,
    host: &str,
) -> Result<Zeroizing<String>, LegoError> {
    let settings = Settings::parse(settings)?;
    // Version 5 wants its flags after the command, and has other files. Debian's builds tell no version.
    let (_, help) = run(Command::new("lego").args(["run", "--help"])).await?;
    let is_v5 = help.contains("--accept-tos");
    let folder = folder.join(if is_v5 { "5" } else { "4" });
    let results = folder.join("certificates");
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&results)
        .await?;
    fs::remove_dir_all(&results).await?;

    let (key, mut names) = (
        KeyPair::generate()?,
        CertificateParams::new([host.to_owned()])?,
    );
    names.distinguished_name = DistinguishedName::new();
    let request = names.serialize_request(&key)?.pem()?;
    fs::write(folder.join("request.pem"), request).await?;

    let mut lego = Command::new("lego");
    lego.current_dir(&folder)
        .envs(&settings.0)
        .args(is_v5.then_some("run"));
    lego.args([
        "--accept-tos",
        "--path=.",
        "--csr=request.pem",
        "--server",
        directory,
    ]);
    for (name, flag) in FLAGS {
        let values = settings
            .0
            .get(name)
            .into_iter()
            .flat_map(|all| all.split(','));
        lego.args(values.map(|value| format!("{flag}={}", value.trim())));
    }
    if let (false, output) = run(lego.args((!is_v5).then_some("run"))).await? {
        return Err(LegoError::Refused(settings.last_words(&output)));
    }
    let file = results.join(format!("{}.crt", host.replace('*', "_")));
    let chain = fs::read_to_string(file)
        .await
        .map_err(|_| LegoError::NoCertificate)?;
    let key = Zeroizing::new(key.serialize_pem());
    Ok(Zeroizing::new(format!("{chain}\n{}", key.as_str())))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEEDED: &str = "LEGO_DNS=duckdns\nLEGO_EMAIL=me@example.org\n";

    #[test]
    fn settings_are_read_as_people_type_them() {
        let text = format!("\u{feff}# keys\r\n{NEEDED}\nexport A = \"x $y#=\"\r\nB='");
        let read = Settings::parse(text.as_bytes()).unwrap().0;
        assert_eq!([read["A"], read["B"]], ["x $y#=", "'"]);
        let error = |text: &str| Settings::parse(text.as_bytes()).err().unwrap().to_string();
        assert_eq!(error("A=1\na key"), "line 2 is not of the form NAME=value");
        assert_eq!(error("LEGO_DNS="), "the line LEGO_DNS=... is missing");
    }

    #[test]
    fn a_comment_is_no_part_of_a_value() {
        let text = format!("{NEEDED}A=x#y  # mine\nB=\"x # y\" # the \"key\"\nC='x'# mine");
        let read = Settings::parse(text.as_bytes()).unwrap().0;
        assert_eq!([read["A"], read["B"], read["C"]], ["x#y", "x # y", "x"]);
    }

    #[test]
    fn a_refusal_shows_no_key() {
        let text = format!("{NEEDED}TOKEN=abcde+fghij\nTTL=40");
        let settings = Settings::parse(text.as_bytes()).unwrap();
        let output =
            "first\n2026/01/02 03:04:05 duckdns: 401 for abcde+fghij at ?t=abcde%2Bfghij\n";
        assert_eq!(
            settings.last_words(output),
            "duckdns: 401 for $TOKEN at ?t=$TOKEN%2B$TOKEN"
        );
    }

    #[test]
    fn any_value_in_quotes_arrives_whole_and_is_hidden() {
        let signs = ['a', '7', 'é', '=', '"', '\'', ' ', '#', '\\', '%'];
        for seed in 0..2_000_u32 {
            let bytes = *blake3::hash(&seed.to_le_bytes()).as_bytes();
            assert!(Settings::parse(&bytes).is_err());
            let value = String::from_iter(bytes.map(|byte| signs[usize::from(byte) % signs.len()]));
            // A quote before a # ends the value.
            if value.replace(' ', "").contains("\"#") {
                continue;
            }
            let text = format!("{NEEDED}KEY=\"{value}\"");
            let settings = Settings::parse(text.as_bytes()).unwrap();
            assert_eq!(settings.0["KEY"], value);
            assert_eq!(settings.last_words(&format!("<{value}>")), "<$KEY>");
        }
    }
}
