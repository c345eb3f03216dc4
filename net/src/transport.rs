//! QUIC's windows and stream counts, which limit what one peer can cost.
//!
//! Every connection starts with the limits for unknown nodes: one stream and 128 KiB. A connection with a member gets
//! higher limits once it is kept.

use std::sync::Arc;

use quinn::{IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt, crypto};
use shoal_membership::SecretKey;

use crate::{
    alpn::Class,
    config::{EndpointConfig, PACKET_STREAMS, REQUEST_STREAMS, RUMOUR_STREAMS},
    mtu::datagram_max,
};

/// The maximum number of unread bytes from an unknown node. The hello of a joining node fits.
const STRANGER_WINDOW: u32 = 128 << 10;
/// The maximum number of unread bytes on one stream.
pub(crate) const STREAM_WINDOW: u32 = 1 << 20;
/// The maximum number of unread bytes on a control connection, and on a connection that receives a snapshot.
const MEMBER_WINDOW: u32 = 4 << 20;
/// The maximum number of unread bytes on a member's data connection. The proxy adds room for each stream whose reader has stalled.
pub(crate) const DATA_WINDOW: u32 = 64 << 20;
/// A peer may open this many data streams at first. QUIC reserves memory for each, so the limit grows only when it is needed.
pub(crate) const FIRST_STREAMS: u32 = 1_024;
/// The maximum number of sent bytes that wait for an acknowledgement.
const SEND_WINDOW: u64 = 8 << 20;
/// The size of the buffers for datagrams, in bytes: room for about 1,400 large ones each way.
pub(crate) const DATAGRAM_BUFFER: usize = 2 << 20;
/// The maximum number of streams that a person's program may have open. Each carries one connection to the API.
const PERSON_STREAMS: u32 = 64;
/// The length of a signature for a stateless reset, in bytes.
const RESET_SIGNATURE: usize = 32;

pub(crate) fn transport(config: &EndpointConfig) -> Arc<TransportConfig> {
    let mut transport = TransportConfig::default();
    let mut mtu = MtuDiscoveryConfig::default();
    mtu.upper_bound(datagram_max(config.listen.ip()));
    let idle = IdleTimeout::try_from(config.idle_timeout).unwrap_or(VarInt::MAX.into());
    transport
        .max_concurrent_bidi_streams(1_u32.into())
        .max_concurrent_uni_streams(0_u32.into())
        .stream_receive_window(STREAM_WINDOW.into())
        .receive_window(STRANGER_WINDOW.into())
        .send_window(SEND_WINDOW)
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER))
        .datagram_send_buffer_size(DATAGRAM_BUFFER)
        .congestion_controller_factory(Arc::new(crate::congestion::Factory))
        .initial_mtu(1200)
        .mtu_discovery_config(Some(mtu))
        .keep_alive_interval(Some(config.keep_alive))
        .max_idle_timeout(Some(idle));
    Arc::new(transport)
}

/// Raises a connection's limits to those for trusted peers.
pub(crate) fn raise_limits(connection: &quinn::Connection, class: Class, data_streams: u32) {
    connection.set_receive_window(MEMBER_WINDOW.into());
    match class {
        Class::Control => {
            connection.set_max_concurrent_bi_streams(REQUEST_STREAMS.into());
            connection.set_max_concurrent_uni_streams(RUMOUR_STREAMS.into());
        }
        Class::Tunnel => {}
        Class::Data => {
            connection.set_receive_window(DATA_WINDOW.into());
            connection.set_max_concurrent_bi_streams(data_streams.min(FIRST_STREAMS).into());
            connection.set_max_concurrent_uni_streams(PACKET_STREAMS.into());
        }
    }
}

/// Raises the limits of a connection with a person's program.
pub(crate) fn allow_person(connection: &quinn::Connection) {
    connection.set_receive_window(MEMBER_WINDOW.into());
    connection.set_max_concurrent_bi_streams(PERSON_STREAMS.into());
}

/// Raises the window for the snapshot that a joining node waits for.
pub(crate) fn expect_snapshot(connection: &quinn::Connection) {
    connection.set_receive_window(MEMBER_WINDOW.into());
}

/// The key for QUIC's stateless resets. A node derives it from its own key, so it is the same after a restart. The
/// node's peers then learn at once that their old connections are gone, instead of after a timeout.
pub(crate) struct ResetKey([u8; 32]);

impl ResetKey {
    pub(crate) fn of(secret: &SecretKey) -> Self {
        Self(blake3::derive_key(
            "shoal 2026 stateless reset key",
            &secret.to_seed(),
        ))
    }
}

impl crypto::HmacKey for ResetKey {
    fn sign(&self, data: &[u8], signature_out: &mut [u8]) {
        signature_out.copy_from_slice(blake3::keyed_hash(&self.0, data).as_bytes());
    }

    fn signature_len(&self) -> usize {
        RESET_SIGNATURE
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), crypto::CryptoError> {
        let signature = <[u8; RESET_SIGNATURE]>::try_from(signature);
        match signature.map(|bytes| blake3::keyed_hash(&self.0, data) == bytes) {
            Ok(true) => Ok(()),
            _ => Err(crypto::CryptoError),
        }
    }
}
