//! Computes the TLS exporter (RFC 8446 section 7.5), which binds a link's handshake to its session.
//!
//! The `no_std` API of rustls has no exporter, so this file captures the secret through the key log
//! and derives the value itself.

use core::fmt;
use core::sync::atomic::{AtomicBool, AtomicU8, Ordering::SeqCst};

use rustls::KeyLog;
use rustls::crypto::tls13::OkmBlock;
use zeroize::Zeroizing;

use crate::link::EXPORTER_LABEL;
use crate::tls::portable::SUITE;

/// The output of the only suite's hash, and the length of a binding.
const BYTES: usize = 32;

/// Holds the exporter secret of one handshake. Atomics stand in for a lock, which needs `std`.
#[derive(Default)]
pub(super) struct Exporter {
    secret: [AtomicU8; BYTES],
    is_set: AtomicBool,
}

impl Exporter {
    /// Derives the binding for `context`, and wipes the secret.
    pub(super) fn take(&self, context: &[u8]) -> Option<[u8; BYTES]> {
        let secret = Zeroizing::new(self.secret.each_ref().map(|byte| byte.swap(0, SeqCst)));
        self.is_set.swap(false, SeqCst).then_some(())?;
        let derived = expand(&OkmBlock::new(&*secret), EXPORTER_LABEL, &[]);
        expand(&derived, "exporter", context)
            .as_ref()
            .try_into()
            .ok()
    }
}

/// HKDF-Expand-Label over the hash of `context` (RFC 8446 section 7.1).
fn expand(secret: &OkmBlock, label: &str, context: &[u8]) -> OkmBlock {
    const PREFIX: &[u8] = b"tls13 ";
    let hash = SUITE.common.hash_provider.hash(context);
    SUITE.hkdf_provider.expander_for_okm(secret).expand_block(&[
        &(BYTES as u16).to_be_bytes(),
        &[(PREFIX.len() + label.len()) as u8],
        PREFIX,
        label.as_bytes(),
        &[BYTES as u8],
        hash.as_ref(),
    ])
}

impl KeyLog for Exporter {
    fn will_log(&self, label: &str) -> bool {
        label == "EXPORTER_SECRET"
    }

    fn log(&self, label: &str, _: &[u8], secret: &[u8]) {
        if self.will_log(label) && secret.len() == BYTES {
            for (slot, byte) in self.secret.iter().zip(secret) {
                slot.store(*byte, SeqCst);
            }
            self.is_set.store(true, SeqCst);
        }
    }
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Exporter")
    }
}
