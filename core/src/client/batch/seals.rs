//! Encrypts the members of a pending batch together, just before they are signed.
//!
//! Clones of a process must not use one nonce for two payloads, so each encryption needs fresh
//! bytes from the driver, which costs a system call. One such call is enough for all payloads that
//! exist already, because a later clone encrypts the same ones. The members also share the work of
//! setting up the cipher and of wiping the stack.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Range;

use crate::base::rng::Entropy;
use crate::crypto::{SealContext, Subkey, nonce_of};
use crate::wire::OpenBody;

/// The payloads of a batch that are still in the clear. They all have the same key.
#[derive(Debug, Default)]
pub(super) struct PendingSeals {
    /// Present while `members` is not empty.
    key: Option<Box<Subkey>>,
    members: Vec<Member>,
    /// The associated data of all members.
    aad: Vec<u8>,
    /// Whether the cipher has failed for a member of this batch.
    has_failed: bool,
}

#[derive(Debug)]
struct Member {
    body: OpenBody,
    aad: Range<usize>,
    numbers: [u64; 3],
}

impl PendingSeals {
    /// Whether a payload with this key can wait with the others.
    pub(super) fn accepts(&self, key: &Subkey) -> bool {
        (self.key.as_ref()).is_none_or(|own| own.bytes() == key.bytes())
    }

    /// Adds a payload whose key this [`accepts`](Self::accepts).
    pub(super) fn add(&mut self, key: &Subkey, context: &SealContext<'_>, body: OpenBody) {
        self.key.get_or_insert_with(|| key.to_boxed());
        let start = self.aad.len();
        context.encode_aad(&mut self.aad);
        self.members.push(Member {
            body,
            aad: start..self.aad.len(),
            numbers: context.numbers(),
        });
    }

    /// Encrypts the payloads where they lie in `encoded`, and wipes the key.
    pub(super) fn seal(&mut self, encoded: &mut [u8], entropy: &mut Entropy) {
        let Some(key) = self.key.take() else {
            return;
        };
        entropy.refresh();
        let result = key.encrypting(|encrypt| {
            self.members.iter().try_for_each(|member| {
                let nonce = nonce_of(&entropy.draw_for_nonce(), member.numbers);
                let aad = self.aad.get(member.aad.clone())?;
                (member.body).seal(encoded, nonce, |text| encrypt(nonce, aad, text))
            })
        });
        self.has_failed |= result.is_err();
        self.members.clear();
        self.aad.clear();
    }

    /// Ends a batch. Returns false if a payload is still in the clear, and so must not be sent.
    pub(super) fn finish(&mut self) -> bool {
        let is_sealed = self.members.is_empty() && !self.has_failed;
        if !is_sealed {
            *self = Self::default();
        }
        is_sealed
    }

    /// Frees the buffers unless they are in use.
    pub(super) fn sweep(&mut self) {
        self.members.shrink_to_fit();
        self.aad.shrink_to_fit();
    }
}
