//! Protocol rules that several state machines share, such as credit, numbering and resending.
//!
//! Each rule is implemented only here, so that the client, the embedded node and the station cannot
//! drift apart.

#[cfg(feature = "alloc")]
pub(crate) mod credit;
#[cfg_attr(
    not(feature = "alloc"),
    allow(unreachable_pub, reason = "the endpoint exports the constants")
)]
pub(crate) mod epoch_spread;
#[cfg(feature = "alloc")]
pub(crate) mod patience;
pub(crate) mod resend;
#[cfg(feature = "alloc")]
pub(crate) mod sequences;
pub(crate) mod twins;
#[cfg(feature = "alloc")]
pub(crate) mod verifier;
