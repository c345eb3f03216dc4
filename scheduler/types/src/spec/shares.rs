//! Folders of a server, such as a NAS, that machines have mounted. Like a device, a share decides where a task may run.

use std::{fmt, path::Path};

use super::{ServiceSpec, SpecError};

const SHARES_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 512;

/// A share that a machine must have mounted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Share<'a> {
    /// The server and its path, such as `nas:/media`.
    pub source: &'a str,
    /// The mount point.
    pub point: &'a str,
}

impl<'a> Share<'a> {
    /// Reads what [`fmt::Display`] writes. `None`: it is something else, such as the path of a device.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let (source, rest) = text.split_at(text.find(" at /")?);
        let point = &rest[" at ".len()..];
        let is_plain = text.len() <= TEXT_BYTES_MAX && !text.contains(char::is_control);
        (is_plain && !source.is_empty() && !source.starts_with("/dev/"))
            .then_some(Self { source, point })
    }

    /// Whether a path is on it.
    #[must_use]
    pub fn has(&self, path: &Path) -> bool {
        path.starts_with(self.point)
    }
}

impl fmt::Display for Share<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} at {}", self.source, self.point)
    }
}

impl ServiceSpec {
    /// The label with a line for each [`Share`].
    pub const SHARES_LABEL: &'static str = "shoal.shares";
    /// The [level of features](crate::machine::NodeFacts::feature_level) that has this label.
    pub const SHARES_LEVEL: u32 = 7;

    fn share_lines(&self) -> impl Iterator<Item = &str> {
        let label = self.labels.get(Self::SHARES_LABEL);
        label.into_iter().flat_map(|text| text.lines())
    }

    /// The shares that its bind mounts use.
    pub fn shares_in_use(&self) -> impl Iterator<Item = Share<'_>> {
        self.share_lines().filter_map(Share::parse)
    }

    /// Its devices and shares, as [machines report them](crate::machine::NodeFacts::devices).
    #[doc(hidden)]
    pub fn needed_equipment(&self) -> impl Iterator<Item = &str> {
        self.needed_devices().chain(self.share_lines())
    }

    pub(super) fn check_shares(&self) -> Result<(), SpecError> {
        let is_valid = |text: &str| {
            text.lines().count() <= SHARES_MAX
                && text.lines().all(|line| Share::parse(line).is_some())
        };
        self.read_label(Self::SHARES_LABEL, |text| match is_valid(text) {
            true => Ok(()),
            false => Err(format!(
                "it must have at most {SHARES_MAX} lines such as `nas:/media at /mnt/media`"
            )),
        })
        .map(drop)
    }
}

/// Names items of [`ServiceSpec::needed_equipment`] for people, of which one is missing.
#[doc(hidden)]
#[must_use]
pub fn equipment_words(all: &[impl AsRef<str>]) -> String {
    let (mut words, mut last_kind) = (Vec::new(), "");
    for one in all.iter().map(AsRef::as_ref) {
        let kind = Share::parse(one).map_or("device ", |_| "share ");
        let is_new = std::mem::replace(&mut last_kind, kind) != kind;
        words.push(format!("{}{one}", if is_new { kind } else { "" }));
    }
    words.join(" or ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_share_is_needed_like_a_device_and_has_its_own_word() {
        let mut spec = ServiceSpec::default();
        spec.labels.extend(
            [
                (ServiceSpec::DEVICES_LABEL, "/dev/a,/dev/b"),
                (ServiceSpec::SHARES_LABEL, "//nas/my films at /mnt/films"),
            ]
            .map(|(label, value)| (label.to_owned(), value.to_owned())),
        );
        assert_eq!(spec.check_shares(), Ok(()));
        assert_eq!(
            equipment_words(&Vec::from_iter(spec.needed_equipment())),
            "device /dev/a or /dev/b or share //nas/my films at /mnt/films"
        );
        spec.labels
            .insert(ServiceSpec::SHARES_LABEL.into(), "/mnt/films".into());
        assert!(spec.check_shares().is_err());
    }

    proptest! {
        #[test]
        fn what_is_read_is_written_back(text in "[a/:é ]{0,6}( at /?)?[a/ \n]{0,6}") {
            prop_assert!(Share::parse(&text).is_none_or(|share| share.to_string() == text));
        }
    }
}
