//! Checks that the building blocks which the firmware does not use exist without an allocator.

#![no_std]

pub use tidings::inbound::{dedup::Dedup, verdicts::VerdictCache};
pub use tidings::ring::Ring;

/// A task of an executor or an RTOS can own a node.
pub fn share<'a>(
    node: tidings::embedded::Node<'a, 1, 2, tidings::crypto::SecretKey>,
) -> impl Send + 'a {
    node
}

/// A device with an allocator can read its invitation.
#[cfg(feature = "invitation")]
pub fn invited(text: &str) -> Option<tidings::endpoint::Settings> {
    tidings::endpoint::Settings::from_invitation(text, None).ok()
}
