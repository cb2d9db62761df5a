//! The reasons for which TLS cannot be set up or a connection fails, and counters of them for
//! monitoring.

use core::fmt;

/// Why TLS cannot be set up with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigFault {
    /// The public key is not canonical or has small order. Generate a new key.
    BadKeyForm,
    /// The key's signature profile is not `ed25519`.
    Profile,
    /// The crypto provider was built without TLS 1.3.
    Provider,
    /// The crate `tidings` was built with neither the feature `tls` nor `tls-aws-lc`.
    NoTls,
}

impl fmt::Display for ConfigFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadKeyForm => "the signer's public key is not a well-formed ed25519 key",
            Self::Profile => "TLS needs a signer with the ed25519 profile",
            Self::Provider => "the crypto provider does not support TLS 1.3",
            Self::NoTls => {
                "a TLS address needs the feature `tls` of tidings; enable it, or use Address::secured"
            }
        })
    }
}

impl core::error::Error for ConfigFault {}

/// Why a TLS connection failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum TlsFault {
    /// The peer's key is not a canonical Ed25519 key, or has small order. The peer needs a new key.
    BadKeyForm,
    /// The station closed the connection without sending anything, as it does at a connection
    /// limit. Retry later.
    Closed,
    /// The handshake timed out. Check the address and retry.
    HandshakeTimeout,
    /// The connection ended during the handshake. Retry.
    Io,
    /// The peer presented no raw public key where it had to, or does not support Ed25519. Check the
    /// address, or the peer's TLS settings.
    NoRawKey,
    /// The peer does not speak TLS. Check whether its address should start with `tcp://`.
    NotTls,
    /// The peer's signature does not match its key. The connection may be intercepted.
    ProofInvalid,
    /// The peer violated the TLS protocol.
    Protocol,
    /// The peer refused the connection. Its log has the reason.
    Refused,
    /// The local signer failed. Check the key store.
    SignerFailed,
    /// No version or cipher in common: update the older side.
    UnsupportedVersion,
    /// The peer does not speak `tidings/1`. Check the address and the port.
    WrongAlpn,
    /// The station has a different node id than its address names.
    WrongStation,
    /// A station dialled over plain TCP answered in TLS. Use `tls://NODE_ID@HOST:PORT`.
    TlsRequired,
}

impl TlsFault {
    /// All faults, in declaration order.
    pub const ALL: &'static [Self] = &[
        Self::BadKeyForm,
        Self::Closed,
        Self::HandshakeTimeout,
        Self::Io,
        Self::NoRawKey,
        Self::NotTls,
        Self::ProofInvalid,
        Self::Protocol,
        Self::Refused,
        Self::SignerFailed,
        Self::UnsupportedVersion,
        Self::WrongAlpn,
        Self::WrongStation,
        Self::TlsRequired,
    ];

    /// A stable code for programs and logs. An equivalent [`crate::LinkError`] has the same code.
    pub const fn text(self) -> &'static str {
        match self {
            Self::BadKeyForm => "bad_key_form",
            Self::Closed => "closed",
            Self::HandshakeTimeout => "handshake_timeout",
            Self::Io => "io",
            Self::NoRawKey => "no_raw_key",
            Self::NotTls => "not_tls",
            Self::ProofInvalid => "proof_invalid",
            Self::Protocol => "protocol_error",
            Self::Refused => "refused",
            Self::SignerFailed => "signer_failed",
            Self::UnsupportedVersion => "unsupported_version",
            Self::WrongAlpn => "wrong_alpn",
            Self::WrongStation => "wrong_station",
            Self::TlsRequired => "tls_required",
        }
    }

    /// The fault with this text.
    pub fn from_text(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|fault| fault.text() == text)
    }
}

impl fmt::Display for TlsFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadKeyForm => "the peer's key is not a well-formed ed25519 key",
            Self::Closed => "the station closed the connection before the handshake",
            Self::HandshakeTimeout => "the TLS handshake timed out",
            Self::Io => "the connection ended during the TLS handshake",
            Self::NoRawKey => "the peer presented no raw public key, or does not support ed25519",
            Self::NotTls => "the peer does not speak tls",
            Self::ProofInvalid => "the peer's signature does not match its key",
            Self::Protocol => "the peer violated the TLS protocol",
            Self::Refused => "the peer refused the connection",
            Self::SignerFailed => "the local signer failed",
            Self::UnsupportedVersion => "the peer has no TLS version or cipher in common",
            Self::WrongAlpn => "the peer does not speak tidings/1",
            Self::WrongStation => "the station there has another key than the one that was named",
            Self::TlsRequired => "that station speaks TLS: write tls://NODE_ID@HOST:PORT",
        })
    }
}

impl core::error::Error for TlsFault {}

/// How often each fault was seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TlsFaults {
    counts: [u64; TlsFault::ALL.len()],
}

impl TlsFaults {
    /// Records one occurrence.
    pub fn count(&mut self, fault: TlsFault) {
        if let Some(count) = self.counts.get_mut(fault as usize) {
            *count = count.saturating_add(1);
        }
    }

    /// The count for one fault.
    pub fn of(&self, fault: TlsFault) -> u64 {
        self.counts.get(fault as usize).copied().unwrap_or(0)
    }

    /// The sum of all counts.
    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The faults that occurred, with their counts.
    pub fn iter(&self) -> impl Iterator<Item = (TlsFault, u64)> {
        let all = TlsFault::ALL.iter().copied().zip(self.counts);
        all.filter(|(_, count)| *count > 0)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn every_fault_has_its_place_its_text_and_its_words() {
        let mut faults = TlsFaults::default();
        for (at, fault) in TlsFault::ALL.iter().enumerate() {
            assert_eq!(*fault as usize, at);
            assert_eq!(TlsFault::from_text(fault.text()), Some(*fault));
            assert!(fault.to_string().len() > 15);
            faults.count(*fault);
        }
        faults.count(TlsFault::Io);
        assert_eq!(faults.of(TlsFault::Io), 2);
        assert_eq!(faults.total(), TlsFault::ALL.len() as u64 + 1);
        assert_eq!(faults.iter().count(), TlsFault::ALL.len());
        assert_eq!(TlsFault::from_text("fine"), None);
    }
}
