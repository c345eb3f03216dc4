//! Requests to a fence, each as one line. The agent sends them to the first process, which tells the second one.

use std::{fmt, time::Duration};

/// A request to a fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// The lease was renewed. It ends at this time since boot.
    Extend(Duration),
    /// The same, and a frozen task may go on. Fences of earlier versions take this for [`Self::Extend`].
    Thaw(Duration),
    /// The task has ended, so its fence can end, too.
    End,
}

impl Request {
    /// Reads a line.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_ascii_whitespace();
        match (words.next()?, words.next()) {
            ("until", Some(time)) if words.next() == Some("thaw") => {
                Some(Self::Thaw(milliseconds(time)?))
            }
            ("until", Some(time)) => Some(Self::Extend(milliseconds(time)?)),
            ("end", None) => Some(Self::End),
            _ => None,
        }
    }
}

/// Reads a time since boot, as requests and arguments contain it.
pub(super) fn milliseconds(text: &str) -> Option<Duration> {
    text.parse().ok().map(Duration::from_millis)
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Extend(until) => write!(f, "until {}", until.as_millis()),
            Self::Thaw(until) => write!(f, "until {} thaw", until.as_millis()),
            Self::End => f.write_str("end"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_read_back_unchanged() {
        for request in [
            Request::Extend(Duration::from_millis(12_345)),
            Request::Thaw(Duration::from_millis(7)),
            Request::End,
        ] {
            assert_eq!(Request::parse(&format!("{request}\n")), Some(request));
        }
        for line in ["", "\n", "until", "until x", "until -1", "end 1", "ending"] {
            assert_eq!(Request::parse(line), None, "{line:?}");
        }
    }
}
