//! `NodeKey`, a shared handle to a node's signing key.
//!
//! The core signs publications with the same key that TLS authenticates with, and the handle lets
//! both use it without copying the secret.

use alloc::sync::Arc;
use core::fmt;
#[cfg(feature = "std")]
use std::sync::{Mutex, PoisonError};

use crate::crypto::{Profile, SignError, Signer};

/// A signer shared by the core and TLS. Cloning does not copy the secret.
#[derive(Clone)]
pub struct NodeKey {
    #[cfg(feature = "std")]
    signer: Arc<Mutex<dyn Signer>>,
    #[cfg(not(feature = "std"))]
    signer: Arc<dyn Signer + Sync>,
    pub(super) profile: Profile,
    pub(super) public: [u8; 32],
}

impl NodeKey {
    /// The key that `signer` holds. Without the feature `std`, the signer must also be `Sync`.
    #[cfg(feature = "std")]
    pub fn new(signer: impl Signer + 'static) -> Self {
        #[cfg(feature = "aws-lc")]
        if let Some(key) = (&signer as &dyn core::any::Any).downcast_ref()
            && let Some(faster) = crate::crypto::SecretKey::faster_signer(key)
        {
            return Self::shared(faster);
        }
        Self::shared(signer)
    }

    #[cfg(feature = "std")]
    fn shared(signer: impl Signer + 'static) -> Self {
        Self {
            profile: signer.profile(),
            public: signer.public_key(),
            signer: Arc::new(Mutex::new(signer)),
        }
    }

    /// The key that `signer` holds.
    #[cfg(not(feature = "std"))]
    pub fn new(signer: impl Signer + Sync + 'static) -> Self {
        Self {
            profile: signer.profile(),
            public: signer.public_key(),
            signer: Arc::new(signer),
        }
    }
}

impl Signer for NodeKey {
    fn profile(&self) -> Profile {
        self.profile
    }

    fn public_key(&self) -> [u8; 32] {
        self.public
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        let signer = &self.signer;
        #[cfg(feature = "std")]
        let signer = signer.lock().unwrap_or_else(PoisonError::into_inner);
        signer.sign(parts)
    }
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeKey")
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::crypto::SecretKey;

    #[test]
    fn a_key_shows_only_its_name() {
        let key = NodeKey::new(SecretKey::from_seed([3; 32]));
        assert_eq!(format!("{key:?}"), "NodeKey");
    }
}
