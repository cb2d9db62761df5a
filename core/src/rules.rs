//! Rules that several machines share. Each has one home here, so that they cannot drift apart.

#[cfg(feature = "alloc")]
pub(crate) mod credit;
#[cfg(feature = "alloc")]
pub(crate) mod patience;
pub(crate) mod resend;
#[cfg(feature = "alloc")]
pub(crate) mod sequences;
#[cfg(feature = "alloc")]
pub(crate) mod twins;
#[cfg(feature = "alloc")]
pub(crate) mod verifier;
