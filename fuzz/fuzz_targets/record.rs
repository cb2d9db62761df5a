//! Records and grants with a valid signature over any `tbs`. Checks that an accepted object:
//!
//! - keeps the limits on its life, and the rules of its chain;
//! - has one encoding;
//! - is refused after one bit changes.
//!
//! Input: the signer's seed, two bytes that select the bit, then `tbs`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::grant::{Capability, Grant};
use tidings::record::{Record, Statement, key_id};
use tidings::wire::object::{GRANT_LABEL, RECORD_LABEL, sign_tbs, write_object};
use tidings::{NodeId, WallMs};
use tidings_fuzz::decoders::cbor;

const PROFILE: Profile = Profile::ED25519;
/// The time of the vectors, from which the seeds come.
const NOW: WallMs = WallMs::new(1_790_000_000_000);
const MINUTE: i64 = 60_000;
const DAY: i64 = 1440 * MINUTE;

fuzz_target!(|data: &[u8]| {
    let [seed, high, low, tbs @ ..] = data else {
        return;
    };
    let signer = SecretKey::from_seed([*seed; 32]);
    let key = signer.public_key();
    let accepted = |bytes: &[u8]| record(bytes, &signer) || grant(bytes, &signer);
    for label in [RECORD_LABEL, GRANT_LABEL] {
        let mut object = Vec::new();
        write_object(
            &mut object,
            &key,
            tbs,
            &sign_tbs(&signer, &key, label, tbs).unwrap(),
        );
        if accepted(&object) {
            assert!(cbor::parse(tbs, false).is_ok() && object.len() <= 4096);
            let bit = usize::from(u16::from_be_bytes([*high, *low])) % (8 * object.len());
            object[bit / 8] ^= 1 << (bit % 8);
            assert!(!accepted(&object), "bit {bit} is not signed");
        }
    }
});

fn record(bytes: &[u8], signer: &SecretKey) -> bool {
    let Ok(record) = Record::verify(PROFILE, bytes) else {
        return false;
    };
    let longest = match record.statement() {
        Statement::Member { .. } | Statement::Term(_) => 30 * DAY,
        Statement::Directory { .. } => 360 * MINUTE,
        Statement::Delegation { .. } => 30 * MINUTE,
        Statement::Advertisement {
            org,
            directory,
            delegation,
        } => {
            advertisement(&record, org, signer.node_id(), [directory, delegation]);
            5 * MINUTE
        }
        Statement::Tombstone(_) => 31 * DAY,
        other => panic!("this target does not know {other:?}"),
    };
    assert!((1..=longest).contains(&record.expires_at().since(record.issued_at())));
    assert!(record.check_time(record.issued_at()).is_ok());
    assert!(record.check_time(record.expires_at()).is_err());
    assert!(record.retain_until().since(record.issued_at()) > longest);
    assert_eq!(record.signer(), key_id(signer));
    let mut draft = record.renewal(record.issued_at());
    draft.expires_at = record.expires_at();
    assert_eq!(draft.sign(signer).unwrap().as_bytes(), bytes);
    true
}

fn advertisement(record: &Record, org: &str, node: NodeId, carried: [&Record; 2]) {
    let statements = [
        Statement::Directory {
            org: org.into(),
            org_key: carried[1].signer(),
        },
        Statement::Delegation {
            org: org.into(),
            node,
            distributor: true,
        },
    ];
    for (inner, statement) in carried.into_iter().zip(statements) {
        assert!(Record::verify(PROFILE, inner.as_bytes()).is_ok());
        assert_eq!(
            (inner.realm(), inner.statement()),
            (record.realm(), &statement)
        );
        assert!(inner.expires_at() >= record.expires_at());
    }
}

fn grant(bytes: &[u8], signer: &SecretKey) -> bool {
    let Ok(verified) = Grant::verify(bytes, PROFILE, NOW) else {
        return false;
    };
    let grant = verified.grant;
    assert!((1..=30 * DAY).contains(&grant.expires_at.since(grant.not_before)));
    assert!(grant.not_before.since(NOW) <= 5 * MINUTE && NOW < grant.expires_at);
    assert!(usize::from(grant.depth) + verified.delegators.len() <= 2);
    assert_eq!(grant.sign(signer).unwrap(), bytes);
    let Some(proof) = grant.proof else {
        assert_eq!(verified.root, key_id(signer));
        return true;
    };
    let proof = Grant::verify(proof, PROFILE, NOW).expect("the proof is valid by itself");
    assert_eq!(
        (proof.root, proof.grant.realm),
        (verified.root, grant.realm)
    );
    assert_eq!(proof.grant.audience, signer.node_id());
    assert!(proof.grant.depth > grant.depth);
    match (proof.grant.capability, grant.capability) {
        (Capability::Subscribe { prefix: wide }, Capability::Subscribe { prefix }) => {
            assert!(format!("{prefix}/").starts_with(&format!("{wide}/")));
        }
        (held, passed_on) => assert_eq!(held, passed_on),
    }
    true
}
