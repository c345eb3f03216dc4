//! The files that a service leaves out of copies and backups. Its patterns name paths in the container.

use super::{ServiceSpec, SpecError, host_access::items};

const PATTERNS_MAX: usize = 64;
const PATTERN_BYTES_MAX: usize = 512;

/// One item of [`ServiceSpec::EXCLUDE_LABEL`].
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exclusion<'a> {
    /// The contents of each folder with a `CACHEDIR.TAG`.
    TaggedCaches,
    /// The names of a path from the container's root. In each, `*` stands for any characters.
    FromRoot(Vec<&'a str>),
    /// The last names of a path.
    Anywhere(Vec<&'a str>),
}

impl<'a> Exclusion<'a> {
    fn parse(text: &'a str) -> Result<Self, String> {
        if text == "CACHEDIR.TAG" {
            return Ok(Self::TaggedCaches);
        }
        let path = text.strip_prefix("**/").unwrap_or(text);
        let mut names = Vec::from_iter(path.split('/').filter(|name| !name.is_empty()));
        if path.ends_with('/') {
            names.push("*");
        }
        if let Some(last) = names.last_mut().filter(|last| **last == "**") {
            *last = "*";
        }
        let wrong = match () {
            () if text.len() > PATTERN_BYTES_MAX || text.contains(char::is_control) => {
                "is too long, or has control characters"
            }
            () if names.iter().all(|name| *name == "*") => "would leave out everything",
            () if text.starts_with('~') || names.iter().any(|name| [".", ".."].contains(name)) => {
                "must be a path in the container, such as /config/cache/*"
            }
            () if text.starts_with('!')
                || text.contains(['?', '[', '\\'])
                || names.iter().any(|name| name.contains("**")) =>
            {
                "can have only the wildcard *"
            }
            () if text.starts_with('/') => return Ok(Self::FromRoot(names)),
            () => return Ok(Self::Anywhere(names)),
        };
        Err(format!("{text:?} {wrong}"))
    }
}

impl ServiceSpec {
    /// The label with the patterns of files that copies and backups leave out, separated by commas.
    pub const EXCLUDE_LABEL: &'static str = "shoal.exclude";

    pub(super) fn read_exclusions(&self) -> Result<Vec<Exclusion<'_>>, SpecError> {
        let read = self.read_label(Self::EXCLUDE_LABEL, |text| match items(text).count() {
            0..=PATTERNS_MAX => items(text).map(Exclusion::parse).collect(),
            _ => Err(format!("it can have at most {PATTERNS_MAX} patterns")),
        });
        read.map(Option::unwrap_or_default)
    }

    /// If one pattern is not valid, nothing is left out.
    #[doc(hidden)]
    #[must_use]
    pub fn exclusions(&self) -> Vec<Exclusion<'_>> {
        self.read_exclusions().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patterns_are_read_as_other_programs_write_them_or_refused() {
        let anywhere = |names: &[&'static str]| Ok(Exclusion::Anywhere(names.to_vec()));
        for (text, expected) in [
            ("CACHEDIR.TAG", Ok(Exclusion::TaggedCaches)),
            ("/a//b/", Ok(Exclusion::FromRoot(vec!["a", "b", "*"]))),
            ("*.tmp", anywhere(&["*.tmp"])),
            ("**/thumbs/**", anywhere(&["thumbs", "*"])),
            ("*", Err("everything")),
            ("/", Err("everything")),
            ("**/*", Err("everything")),
            ("./cache", Err("in the container")),
            ("/a/**/b", Err("only the wildcard")),
            ("!keep", Err("only the wildcard")),
        ] {
            match (Exclusion::parse(text), expected) {
                (Err(said), Err(words)) => assert!(said.contains(words), "{said}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok(), "{text}"),
            }
        }
    }

    proptest! {
        #[test]
        fn no_pattern_is_empty_or_leads_upwards(text in "[a*/.!é]{0,8}") {
            if let Ok(Exclusion::FromRoot(names) | Exclusion::Anywhere(names)) = Exclusion::parse(&text) {
                prop_assert!(names.iter().any(|name| *name != "*"));
                prop_assert!(names.iter().all(|name| !["", ".", ".."].contains(name)));
            }
        }
    }
}
