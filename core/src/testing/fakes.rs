//! Cheap and repeatable stand-ins for keys, entropy, a caller, an external log and a record store.
//!
//! The simulator exports them. The fuzz targets use them without compiling the simulator.

mod caller;
mod external_log;
mod record_store;

use sha2::{Digest, Sha256};

pub use self::caller::seal_request;
pub use self::external_log::{ExternalLog, LogDriver};
pub use self::record_store::Store;
use crate::crypto::{Profile, PublicKey, SignError, Signer};
use crate::{Entropy, WallMs};

/// The wall time at which a simulation starts, in September 2026.
pub const START: WallMs = WallMs::new(1_790_000_000_000);

/// Returns repeatable entropy. Use it only in tests.
pub fn entropy(seed: u8) -> Entropy {
    Entropy::from_hardware([seed; 32])
}

/// A profile that signs with a keyed hash. Anyone can forge it, so use it only in simulations.
pub const FAKE_PROFILE: Profile = Profile::FAKE;

/// Returns a signer for [`FAKE_PROFILE`]. Equal seeds give equal keys.
pub fn fake_signer(seed: u64) -> impl Signer + Clone + core::fmt::Debug + 'static {
    let key = Sha256::new()
        .chain_update(b"tidings fake key")
        .chain_update(seed.to_be_bytes())
        .finalize()
        .into();
    FakeSigner { key }
}

#[derive(Clone, Debug)]
struct FakeSigner {
    key: [u8; 32],
}

impl Signer for FakeSigner {
    fn profile(&self) -> Profile {
        FAKE_PROFILE
    }

    fn public_key(&self) -> [u8; 32] {
        self.key
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        Ok(PublicKey::fake_signature(&self.key, parts))
    }
}
