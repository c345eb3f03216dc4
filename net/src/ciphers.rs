//! Chooses the cipher. Without AES instructions, as on a Raspberry Pi 4, ChaCha20 is several times faster.
//!
//! A client lists its favourite first. A server follows the client, unless it lacks the instructions itself. So AES is used
//! only if both ends have them.

use rustls::{
    CipherSuite,
    crypto::{CryptoProvider, ring},
};

const CHACHA: [CipherSuite; 3] = [
    CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
];

/// Whether this processor has AES instructions that ring uses. Benchmarks set `SHOAL_NO_AES` to do without them.
pub(crate) fn has_fast_aes() -> bool {
    if std::env::var_os("SHOAL_NO_AES").is_some() {
        return false;
    }
    #[cfg(any(target_arch = "x86", target_arch = "x86_64"))]
    return std::arch::is_x86_feature_detected!("aes");
    #[cfg(target_arch = "aarch64")]
    return std::arch::is_aarch64_feature_detected!("aes");
    #[cfg(not(any(target_arch = "x86", target_arch = "x86_64", target_arch = "aarch64")))]
    false
}

/// All ciphers, the fastest on this processor first.
pub(crate) fn provider() -> CryptoProvider {
    provider_for(has_fast_aes())
}

fn provider_for(has_fast_aes: bool) -> CryptoProvider {
    #[expect(deprecated, reason = "see `aws-lc-sys` in deny.toml")]
    let mut provider = ring::default_provider();
    provider
        .cipher_suites
        .sort_by_key(|one| CHACHA.contains(&one.suite()) == has_fast_aes);
    provider
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aes_comes_first_only_with_instructions_for_it() {
        let first = |has_fast_aes| provider_for(has_fast_aes).cipher_suites[0].suite();
        assert_eq!(
            [true, false].map(first),
            [CipherSuite::TLS13_AES_256_GCM_SHA384, CHACHA[0]]
        );
    }
}
