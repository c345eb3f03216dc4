//! The protocol names (TLS ALPN) by which two nodes agree on the purpose of a connection.
//!
//! The dialling node offers an exact name first, and then fallbacks, which are more general names. If the two nodes
//! have only a fallback in common, this name tells why they refuse each other: they are in different clusters, or have
//! different major versions. Without the fallbacks, both logs would only say "no application protocol".

use shoal_membership::ClusterId;

use crate::close_reason::CloseReason;

/// The major version of this release's protocol. Nodes with different major versions refuse each other.
pub const PROTOCOL_MAJOR: u16 = 2;

const ANY_CLUSTER: &[u8] = b"shoal/2";
const ANY_MAJOR: &[u8] = b"shoal";
const JOIN: &[u8] = b"shoal-join/2";
const JOIN_ANY_MAJOR: &[u8] = b"shoal-join";

/// The kind of a connection between two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// SWIM datagrams, rumours, requests.
    Control,
    /// Streams and packets of users' traffic, and logs.
    Data,
    /// IP packets between containers. QUIC has one queue of datagrams for a connection, and sends it before all streams.
    Tunnel,
}

impl Class {
    pub(crate) const ALL: [Self; 3] = [Self::Control, Self::Data, Self::Tunnel];

    fn name(self, cluster: &ClusterId) -> Vec<u8> {
        let class = match self {
            Self::Control => "control",
            Self::Data => "data",
            Self::Tunnel => "tunnel",
        };
        format!("shoal/{PROTOCOL_MAJOR}/{cluster}/{class}").into_bytes()
    }
}

/// The purpose on which both ends agreed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Member(Class),
    Join,
}

/// The names that a node offers when it dials a connection of this class, best first.
pub(crate) fn offered(class: Class, cluster: &ClusterId) -> Vec<Vec<u8>> {
    vec![
        class.name(cluster),
        ANY_CLUSTER.to_vec(),
        ANY_MAJOR.to_vec(),
    ]
}

/// The names that a joining node offers, best first.
pub(crate) fn offered_to_join() -> Vec<Vec<u8>> {
    vec![JOIN.to_vec(), JOIN_ANY_MAJOR.to_vec()]
}

/// The names that a node accepts, best first.
pub(crate) fn accepted(cluster: &ClusterId) -> Vec<Vec<u8>> {
    vec![
        Class::Control.name(cluster),
        Class::Data.name(cluster),
        Class::Tunnel.name(cluster),
        JOIN.to_vec(),
        ANY_CLUSTER.to_vec(),
        ANY_MAJOR.to_vec(),
        JOIN_ANY_MAJOR.to_vec(),
    ]
}

/// The purpose that the agreed name stands for, or why the connection is refused.
pub(crate) fn purpose(agreed: Option<&[u8]>, cluster: &ClusterId) -> Result<Purpose, CloseReason> {
    let agreed = agreed.unwrap_or_default();
    if agreed == JOIN {
        return Ok(Purpose::Join);
    }
    if let Some(class) = Class::ALL
        .into_iter()
        .find(|class| agreed == class.name(cluster))
    {
        return Ok(Purpose::Member(class));
    }
    // This node may have moved to another cluster just after the two nodes agreed on a name with the id of the old
    // cluster.
    if agreed == ANY_CLUSTER || agreed.starts_with(b"shoal/2/") {
        return Err(CloseReason::AnotherCluster);
    }
    Err(CloseReason::AnotherMajor)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: ClusterId = ClusterId::from_bytes([1; 16]);
    const THEIRS: ClusterId = ClusterId::from_bytes([2; 16]);

    fn agree(offered: &[Vec<u8>], accepted: &[Vec<u8>]) -> Option<Vec<u8>> {
        accepted.iter().find(|name| offered.contains(name)).cloned()
    }

    #[test]
    fn the_agreed_name_tells_the_purpose_or_the_reason_for_a_refusal() {
        let cases = [
            (
                offered(Class::Data, &OURS),
                Ok(Purpose::Member(Class::Data)),
            ),
            (
                offered(Class::Control, &THEIRS),
                Err(CloseReason::AnotherCluster),
            ),
            (
                vec![b"shoal/3/x/control".to_vec(), b"shoal".to_vec()],
                Err(CloseReason::AnotherMajor),
            ),
            (offered_to_join(), Ok(Purpose::Join)),
            (
                vec![b"shoal-join/3".to_vec(), b"shoal-join".to_vec()],
                Err(CloseReason::AnotherMajor),
            ),
        ];
        for (offered, expected) in cases {
            let agreed = agree(&offered, &accepted(&OURS));
            assert_eq!(purpose(agreed.as_deref(), &OURS), expected);
        }
    }
}
