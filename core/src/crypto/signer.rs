//! The [`Signer`] trait lets an application keep its secret key elsewhere, such as in a secure
//! element.

use core::fmt;

use super::Profile;
use crate::NodeId;

/// A source of signatures, such as an in-memory key, a secure element or a key server.
pub trait Signer: Send {
    /// Returns the signature profile.
    fn profile(&self) -> Profile;

    /// Returns the public key in its wire encoding.
    fn public_key(&self) -> [u8; 32];

    /// Signs the concatenation of `parts`.
    ///
    /// # Errors
    /// The key is currently unavailable.
    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError>;

    /// Returns the node id derived from the public key.
    fn node_id(&self) -> NodeId {
        NodeId::of_key(self.profile().name(), &self.public_key())
    }
}

#[cfg(feature = "alloc")]
impl Signer for alloc::boxed::Box<dyn Signer> {
    fn profile(&self) -> Profile {
        (**self).profile()
    }

    fn public_key(&self) -> [u8; 32] {
        (**self).public_key()
    }

    fn sign(&self, parts: &[&[u8]]) -> Result<[u8; 64], SignError> {
        (**self).sign(parts)
    }
}

/// Signing failed. Check the device or service that holds the key, then retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignError;

impl fmt::Display for SignError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the signer could not sign")
    }
}

impl core::error::Error for SignError {}
