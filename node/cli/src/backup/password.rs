//! Reads the password of a repository as restic does, so that restic alone opens a backup with the same file.

use shoal_api_types::{jobs::Job, repository::Repository};
use shoal_client::error::CliError;

use crate::{restoring::job, session::Session};

pub(super) struct Password {
    /// `None`: it is no text, so the agents can't pass it on unchanged.
    exact: Option<String>,
    /// What earlier versions have made of the file. Their repositories have this password.
    earlier: String,
}

impl Password {
    pub(super) fn of_text(text: String) -> Self {
        Self {
            exact: Some(text.clone()),
            earlier: text,
        }
    }

    /// restic drops a byte order mark, decodes UTF-16 if there is one, and drops white space at both ends.
    pub(super) fn of_file(bytes: &[u8]) -> Self {
        let wide = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
            let (pairs, odd) = rest.as_chunks();
            let units = Vec::from_iter(pairs.iter().copied().map(unit));
            String::from_utf16(&units).ok().filter(|_| odd.is_empty())
        };
        let text = match bytes {
            [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
            [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
            [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
        };
        Self {
            exact: (text.filter(|text| !text.contains('\0'))).map(|text| text.trim().to_owned()),
            earlier: String::from_utf8_lossy(bytes).trim().to_owned(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.earlier.is_empty() || self.exact.as_deref() == Some("")
    }

    /// Gives a repository the form of the password that opens it, or the exact one if it is new.
    pub(super) async fn complete(
        self,
        session: &mut Session,
        mut repository: Repository,
    ) -> Result<Repository, CliError> {
        repository.password = self.earlier;
        if self.exact.as_ref() == Some(&repository.password) {
            return Ok(repository);
        }
        let identify = Job::Identify {
            repository: repository.clone(),
        };
        let opened: Result<Option<String>, _> = job(session, None, &identify).await;
        if let Ok(Some(_)) = opened {
            session.out.note("warning: restic alone can't open this repository with the same password file. Start a new repository, with a password of plain text")?;
            return Ok(repository);
        }
        repository.password = self.exact.ok_or_else(|| {
            CliError::usage("the password file is not text in UTF-8. Convert it, or make a new one: head -c 24 /dev/urandom | base64 >FILE")
        })?;
        Ok(repository)
    }
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;

    #[test]
    fn a_file_has_the_password_that_restic_finds_in_it() {
        let files: [(&[u8], _); 7] = [
            (b" shop\r\n", Some("shop")),
            (b"\xef\xbb\xbfshop\r\n", Some("shop")),
            (b"\xff\xfes\0\xfc\0\r\0\n\0", Some("s\u{fc}")),
            (b"\xfe\xff\0s\0\xfc", Some("s\u{fc}")),
            (b"\xff\xfes", None),
            (b"gr\xfc\xdfe\n", None),
            (b"a\0b", None),
        ];
        for (bytes, expected) in files {
            assert_eq!(Password::of_file(bytes).exact.as_deref(), expected);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_text_is_the_same_password_in_each_encoding(text in "[^\0]{0,8}") {
            let marked = format!("\u{feff}{text}");
            let files = [
                marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                marked.into_bytes(),
            ];
            for bytes in files {
                prop_assert_eq!(Password::of_file(&bytes).exact, Some(text.trim().to_owned()));
            }
        }
    }
}
