//! Constraints in Swarm's grammar: `key==value` or `key!=value`.
//!
//! The rules are those of swarmkit's `manager/constraint/constraint.go`. Values are compared without regard to case.
//! A missing label counts as an empty one. An unknown key is accepted and never matches. `machine` checks
//! which nodes meet a constraint.

use std::{fmt, net::IpAddr};

/// Characters that a value may have besides letters, digits and white space. Characters that are operators,
/// or may become operators, are not allowed.
const VALUE_CHARACTERS: &[u8] = b":-_.*()?+[]\\^$|/";

/// The properties of nodes that constraints can use, for people.
const PROPERTIES: &str = "node.id, node.hostname, node.ip, node.role, node.platform.os, node.platform.arch, \
                          node.labels.NAME and engine.labels.NAME";

/// One condition that a node must meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraint {
    /// The property of a node that is checked.
    pub(crate) key: ConstraintKey,
    /// Whether the property must equal the value. If false, it must differ.
    pub(crate) must_equal: bool,
    /// The value to compare with.
    pub(crate) value: String,
    text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConstraintKey {
    Id,
    Hostname,
    Address(Option<Subnet>),
    Role,
    System,
    Architecture,
    NodeLabel(String),
    EngineLabel(String),
    /// A feature of the node's version of Shoal.
    Feature,
    Unknown,
}

/// Why a text is not a constraint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadConstraint {
    /// It has neither `==` nor `!=`.
    #[error("constraint expected one operator from ==, !=")]
    Operator,
    /// The key has characters that are not allowed.
    #[error("key '{0}' is invalid")]
    Key(String),
    /// The value is empty or has characters that are not allowed.
    #[error("value '{0}' is invalid")]
    Value(String),
}

impl Constraint {
    /// Reads `key==value` or `key!=value`.
    ///
    /// # Errors
    /// If the operator is missing, or if the key or the value has characters that Swarm doesn't allow.
    pub fn parse(text: &str) -> Result<Self, BadConstraint> {
        let (operator, (key, value)) = ["==", "!="]
            .into_iter()
            .find_map(|operator| Some((operator, text.split_once(operator)?)))
            .ok_or(BadConstraint::Operator)?;
        let (key, value) = (key.trim(), value.trim());
        if !is_key(key) {
            return Err(BadConstraint::Key(key.to_owned()));
        }
        if !is_value(value) {
            return Err(BadConstraint::Value(value.to_owned()));
        }
        Ok(Self {
            key: ConstraintKey::read(key, value),
            must_equal: operator == "==",
            value: value.to_owned(),
            text: format!("{key}{operator}{value}"),
        })
    }

    /// Why no node can meet this constraint. `None`: its key is a property of nodes.
    #[must_use]
    pub fn mistake(&self) -> Option<String> {
        let key = self.text.split(['=', '!']).next()?;
        (self.key == ConstraintKey::Unknown).then(|| {
            format!("{key} is not a property of nodes, so no node matches. Nodes have {PROPERTIES}")
        })
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl ConstraintKey {
    fn read(key: &str, value: &str) -> Self {
        match key.to_ascii_lowercase().as_str() {
            "node.id" => Self::Id,
            "node.hostname" => Self::Hostname,
            "node.ip" => Self::Address(Subnet::parse(value)),
            "node.role" => Self::Role,
            "node.feature" => Self::Feature,
            "node.platform.os" => Self::System,
            "node.platform.arch" => Self::Architecture,
            _ => label_name(key, "node.labels.")
                .map(Self::NodeLabel)
                .or_else(|| label_name(key, "engine.labels.").map(Self::EngineLabel))
                .unwrap_or(Self::Unknown),
        }
    }
}

/// The name after the prefix. The case of the prefix doesn't matter, but the name is case-sensitive.
#[must_use]
#[doc(hidden)]
pub fn label_name(key: &str, prefix: &str) -> Option<String> {
    let (head, name) = key.split_at_checked(prefix.len())?;
    (head.eq_ignore_ascii_case(prefix) && !name.is_empty()).then(|| name.to_owned())
}

/// Whether this matches Swarm's `^[a-z_][a-z0-9\-_.]+$`, in any case. A key has at least two characters.
fn is_key(key: &str) -> bool {
    let is_inner = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    match key.as_bytes() {
        [first, rest @ ..] if !rest.is_empty() => {
            (first.is_ascii_alphabetic() || *first == b'_') && rest.iter().all(is_inner)
        }
        _ => false,
    }
}

fn is_value(value: &str) -> bool {
    let allowed = |byte: u8| {
        byte.is_ascii_alphanumeric()
            || byte.is_ascii_whitespace()
            || VALUE_CHARACTERS.contains(&byte)
    };
    !value.is_empty() && value.bytes().all(allowed)
}

/// An address, or a network in CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Subnet {
    address: IpAddr,
    prefix_bits: u32,
}

impl Subnet {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let Some((address, bits)) = text.split_once('/') else {
            let address = text.parse::<IpAddr>().ok()?.to_canonical();
            let prefix_bits = width(address);
            return Some(Self {
                address,
                prefix_bits,
            });
        };
        let address = address.parse().ok()?;
        let is_number = bits.bytes().all(|byte| byte.is_ascii_digit());
        let prefix_bits = bits.parse().ok()?;
        (is_number && prefix_bits <= width(address)).then_some(Self {
            address,
            prefix_bits,
        })
    }

    pub(crate) fn contains(&self, ip: IpAddr) -> bool {
        let (ours, theirs) = match (self.address, ip.to_canonical()) {
            (IpAddr::V4(ours), IpAddr::V4(theirs)) => (
                u128::from(ours.to_bits()) << 96,
                u128::from(theirs.to_bits()) << 96,
            ),
            (IpAddr::V6(ours), IpAddr::V6(theirs)) => (ours.to_bits(), theirs.to_bits()),
            _ => return false,
        };
        (ours ^ theirs)
            .checked_shr(128 - self.prefix_bits)
            .is_none_or(|difference| difference == 0)
    }
}

fn width(address: IpAddr) -> u32 {
    if address.is_ipv4() { 32 } else { 128 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_property_is_a_mistake() {
        let mistake = |text: &str| Constraint::parse(text).unwrap().mistake();
        for right in [
            "node.hostname==pi",
            "NODE.Role != worker",
            "engine.labels.a==b",
        ] {
            assert_eq!(mistake(right), None, "{right}");
        }
        for typo in ["node.hostnam", "node.labels", "hostname"] {
            let words = mistake(&format!("{typo} != pi")).unwrap();
            let beginning = format!("{typo} is not a property of nodes");
            assert!(words.starts_with(&beginning), "{words}");
        }
    }

    #[test]
    fn constraints_that_swarm_refuses_are_refused() {
        use BadConstraint::{Key, Operator, Value};
        for (text, error) in [
            ("", Operator),
            ("node.id", Operator),
            ("node.id=x", Operator),
            ("1node==x", Key("1node".into())),
            ("x==y", Key("x".into())),
            ("no de==x", Key("no de".into())),
            ("node.id==", Value(String::new())),
            ("node.id==a==b", Value("a==b".into())),
            ("node.id!=~a", Value("~a".into())),
        ] {
            assert_eq!(Constraint::parse(text), Err(error), "{text}");
        }
    }
}
