//! What a machine's own firewall can keep from its containers.

/// Traffic of containers that this machine's firewall drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum Blockage {
    /// The packets of the tunnel.
    #[error(
        "{}what containers of other machines send. Let it forward from and to the interfaces sht*, or set SHOAL_NO_TUNNEL=true",
        Self::START
    )]
    Tunnel,
    /// Questions to the agent's DNS servers.
    #[error(
        "{}the DNS questions of containers. Add this rule to its chain for input: iifname \"sh*\" ct status dnat accept",
        Self::START
    )]
    Names,
}

impl Blockage {
    /// The first words of each description.
    pub const START: &'static str = "its firewall drops ";
}
