//! Passes. Checks that:
//!
//! - no bytes that lack the inviter's signature are accepted;
//! - a signed `tbs` is accepted exactly if it keeps the rules, and has one encoding;
//! - `segment` turns any text into one plain segment, from which that text can be recovered.
//!
//! Input: `tbs`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::crypto::{Profile, SecretKey, Signer};
use tidings::pass::{Pass, segment};
use tidings::wire::object::{GRANT_LABEL, PASS_LABEL, sign_tbs, write_object};
use tidings_fuzz::decoders::cbor::Tree;
use tidings_fuzz::decoders::fields::{Fields, are_filters, is_id, number, text};

fuzz_target!(|tbs: &[u8]| {
    let signer = SecretKey::from_seed([3; 32]);
    let signed = |label| {
        let (key, mut object) = (signer.public_key(), Vec::new());
        let signature = sign_tbs(&signer, &key, label, tbs).unwrap();
        write_object(&mut object, &key, tbs, &signature);
        object
    };
    assert!(Pass::verify(Profile::ED25519, tbs).is_err());
    assert!(Pass::verify(Profile::ED25519, &signed(GRANT_LABEL)).is_err());
    let object = signed(PASS_LABEL);
    let pass = Pass::verify(Profile::ED25519, &object);
    assert_eq!(
        pass.is_ok(),
        object.len() <= 4096 && is_pass(tbs) == Some(true)
    );
    if let Ok(pass) = pass {
        assert_eq!(pass.contents().sign(&signer), Ok(pass.clone()));
    }
    check_segment(&String::from_utf8_lossy(tbs));
});

/// The rules of WIRE.md section 16.2.
fn is_pass(tbs: &[u8]) -> Option<bool> {
    let mut fields = Fields::parse(tbs)?;
    let mut take = |key| fields.take(key);
    let date = number(take("issued_at")?)?;
    let rules = [
        take("alg")? == text("Ed25519"),
        is_id(take("node")?) && is_id(take("realm")?),
        are_filters(&take("read")?, usize::MAX),
        (1..=86_400_000).contains(&(number(take("expires_at")?)? - date)),
        take("name").is_none_or(|name| matches!(name, Tree::Text(name) if name.len() <= 256)),
        take("since").is_none_or(|since| number(since).is_some_and(|since| since <= date)),
    ];
    Some(fields.is_empty() && !rules.contains(&false))
}

fn check_segment(text: &str) {
    let segment = segment(text);
    assert!(!segment.is_empty() && !segment.contains(['/', '*']) && !segment.starts_with('_'));
    let mut parts = segment.split('%');
    let mut bytes = Vec::from(parts.next().unwrap());
    for part in parts.filter(|_| !text.is_empty()) {
        bytes.push(u8::from_str_radix(&part[..2], 16).unwrap());
        bytes.extend(part[2..].bytes());
    }
    assert_eq!(bytes, text.as_bytes());
}
