//! Keys and signatures, and the seal of events.
//!
//! Decides: which keys are well formed, which signatures hold and which ciphertexts open. Leaves to others: whose key is trusted for what,
//! and where secrets are kept ([`Signer`] is the seam). Believes: no clock. Bounded by: fixed sizes; nothing here allocates.

mod keys;
mod profile;
mod seal;
#[cfg(feature = "aes-gcm")]
mod seal_aes_gcm;
mod subkeys;
mod verify;

pub use keys::{KeyError, PublicKey, SecretKey, SignError, Signer};
pub use profile::Profile;
pub use seal::{OpenError, PeriodKey, SEAL_SCHEME, SEAL_TAG, Seal, SealContext, SealError, Subkey};
#[cfg(feature = "aes-gcm")]
pub use seal_aes_gcm::{AesSubkey, SEAL_SCHEME_1};
pub use subkeys::{SubkeyCache, SubkeySlot};

#[allow(deprecated, reason = "keeps the old path working")]
pub use crate::deprecated::Place;
#[cfg(feature = "aes-gcm")]
#[allow(deprecated, reason = "keeps the old path working")]
pub use crate::deprecated::Subkey1;

/// What separates a label from what follows it.
pub(crate) const SEPARATOR: &[u8] = &[0];

/// A boxed signer whose `Debug` output hides the key.
#[cfg(feature = "alloc")]
pub(crate) struct SignerBox(pub(crate) alloc::boxed::Box<dyn Signer>);

#[cfg(feature = "alloc")]
impl core::fmt::Debug for SignerBox {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Signer")
    }
}
