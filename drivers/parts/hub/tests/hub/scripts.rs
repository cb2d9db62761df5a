//! Plays random scripts against the ledger, which a fuzz target shares.

use proptest::collection::vec;
use proptest::prelude::any;

proptest::proptest! {
    #[test]
    fn every_message_and_receipt_is_accounted_for(script in vec(any::<u8>(), 0..1000)) {
        crate::ledger::check(&script);
    }
}
