//! The lines of terms in an export. Checks that:
//!
//! - a file passes exactly if the realm key has signed a term that covers the fact's date;
//! - an edited term passes only if it still says what the realm key signed.
//!
//! Input: the signer and the order, the start and the length of a span, a theft, and then an edit
//! of the term's line: a place, the number of bytes to remove, and the bytes to insert.

#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::{Value, json};
use tidings::crypto::{SecretKey, Signer};
use tidings::record::TermDraft;
use tidings::wire::{Body, Draft};
use tidings::{KeyId, RealmId, WallMs};
use tidings_json::Verifier;

/// The fact's date and the tolerated skew, in minutes.
const DATE: u64 = 128;
const SKEW: u64 = 5;

fuzz_target!(|data: &[u8]| {
    if let [
        mode,
        start,
        length,
        theft,
        high,
        low,
        removed,
        inserted @ ..,
    ] = data
    {
        let span = [*start, length / 2].map(u64::from);
        let place = u16::from_be_bytes([*high, *low]).into();
        check(
            *mode,
            span,
            (*theft).into(),
            (place, (*removed).into(), inserted),
        );
    }
});

fn minute(number: u64) -> WallMs {
    WallMs::new(1_790_000_000_000 + number * 60_000)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn check(mode: u8, [start, length]: [u64; 2], theft: u64, edit: (usize, usize, &[u8])) {
    let [publisher, realm_key, stranger] = [1, 2, 3].map(|seed| SecretKey::from_seed([seed; 32]));
    let (realm, node) = (RealmId::of_name("demo"), publisher.node_id());
    let (is_trusted, is_stolen) = (mode & 1 == 0, mode & 2 != 0);
    let end = start + length + 1;
    let mut draft = TermDraft::new(node);
    draft.term.name = Some("alice".into());
    draft.term.spans.push(minute(start)..minute(end));
    if is_stolen {
        draft.mark_stolen(minute(theft));
    }
    let signer = if is_trusted { &realm_key } else { &stranger };
    let record = draft.to_record(realm, minute(0)).sign(signer).unwrap();
    let term = json!({
        "notice": "term", "publisher": node.to_string(), "name": "alice", "term": hex(record.as_bytes()),
    });

    let (genuine, (place, removed, inserted)) = (term.to_string().into_bytes(), edit);
    let place = place % genuine.len();
    let edited = [
        &genuine[..place],
        inserted,
        &genuine[genuine.len().min(place + removed)..],
    ]
    .concat();
    let mut lines = [edited.clone(), fact(&publisher, realm)];
    lines.rotate_left(usize::from(mode >> 2 & 1));
    let key_id = KeyId::of_key(realm_key.profile().name(), &realm_key.public_key());
    let verifier = Verifier::new().trust(realm, key_id).invited();
    let report = verifier.verify(&lines.join(&b'\n')[..]);

    let is_spared = !is_stolen || theft > DATE && theft > start;
    let is_covered = is_trusted && is_spared && start <= DATE + SKEW && DATE <= end + SKEW;
    let Ok(report) = report else {
        return assert!(!is_covered || edited != genuine);
    };
    assert!(is_covered && report.terms == [record]);
    for line in String::from_utf8(edited).unwrap().split('\n') {
        let line: Value =
            serde_json::from_str(line.trim_start_matches('\u{feff}')).unwrap_or_default();
        if line["notice"] == "term" && !line["term"].is_null() {
            assert_eq!(
                (&line["name"], &line["publisher"]),
                (&term["name"], &term["publisher"])
            );
        }
    }
}

fn fact(publisher: &SecretKey, realm: RealmId) -> Vec<u8> {
    let draft = Draft {
        realm,
        topic: "demo/a",
        publisher: publisher.node_id(),
        epoch: Some(7),
        seq: 1,
        published_at: minute(DATE),
        ttl_ms: None,
        one: false,
        body: Body::Payload(b"\x61a"),
    };
    let mut signed = Vec::new();
    draft.sign(publisher, &mut signed).unwrap();
    let line = json!({
        "topic": "demo/a", "publisher": draft.publisher.to_string(), "epoch": 7, "seq": 1,
        "published_at": draft.published_at.as_millis(), "late": false, "payload_type": "text",
        "payload": "a", "realm": realm.to_string(), "form": "tidings-signed-v1", "signed": hex(&signed),
    });
    line.to_string().into_bytes()
}
