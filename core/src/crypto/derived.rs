//! Derives the key that encrypts a group of topics for one rotation period from a long-term secret
//! (WIRE.md section 13.5).
//!
//! Whoever has the secret can compute the same keys again, so they need not be stored.

use hkdf::Hkdf;
use sha2::Sha384;
use zeroize::{Zeroize, Zeroizing};

use super::PeriodKey;
use super::seal::wiping_stack;
use crate::RealmId;

impl PeriodKey {
    /// Derives the id and the key of a group's period `number`, for group key files and for
    /// distributors. `label` keeps their keys apart.
    pub(crate) fn derive(
        (label, secret): (&str, &[u8; 32]),
        (realm, prefix): (RealmId, &str),
        rotation_ms: u64,
        number: u64,
    ) -> Self {
        wiping_stack(|| {
            let (mut prk, hkdf) = Hkdf::<Sha384>::extract(Some(label.as_bytes()), secret);
            let info = [
                realm.as_bytes(),
                &(prefix.len() as u64).to_be_bytes()[..],
                prefix.as_bytes(),
                &rotation_ms.to_be_bytes(),
                &number.to_be_bytes(),
            ];
            let mut out = Zeroizing::new([0; 40]);
            hkdf.expand_multi_info(&info, &mut *out)
                .expect("40 bytes are less than a block");
            prk.zeroize();
            let (mut id, mut key) = ([0; 8], Zeroizing::new([0; 32]));
            id.copy_from_slice(&out[..8]);
            key.copy_from_slice(&out[8..]);
            Self::new(id, *key)
        })
    }
}
