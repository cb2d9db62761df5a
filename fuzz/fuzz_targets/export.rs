//! A file of genuine lines passes exactly if a naive ledger finds no hole and no reused number. An
//! edited line passes only if it still says what its publisher signed.

#![no_main]

use std::collections::BTreeMap;
use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use serde_json::Value;
use tidings::crypto::SecretKey;
use tidings::wire::{BatchTree, Body, Draft};
use tidings::{PublicationHash, RealmId, WallMs};
use tidings_json::{Verifier, VerifyError};

/// Each payload as CBOR, and as the fields that print it.
const PAYLOADS: [(&[u8], &str); 2] = [
    (b"\x62a\n", r#""payload_type":"text","payload":"a\n""#),
    (
        b"\xa1\x01\x82\x41\xff\xf6",
        r#""payload_type":"map","payload_cbor":"a1018241fff6","payload":{"1":[{"bytes":"ff"},null]}"#,
    ),
];
const NOTICE: &str = r#"{"notice":"skipped","first":1,"last":8}"#;

/// The bits of an index select the number (0 to 2), the payload (3), the topic (4), the publisher
/// (5) and a batch signature (6).
static LINES: LazyLock<Vec<String>> = LazyLock::new(|| (0..128).map(line).collect());

fuzz_target!(|data: &[u8]| match data {
    [mode, script @ ..] if mode % 2 == 0 => check_file(&script[..script.len().min(48)]),
    [_, index, high, low, removed, inserted @ ..] => {
        let genuine = LINES[usize::from(index % 128)].as_bytes();
        let start = usize::from(u16::from_be_bytes([*high, *low])) % genuine.len();
        let end = genuine.len().min(start + usize::from(*removed));
        check_edit(
            genuine,
            &[&genuine[..start], inserted, &genuine[end..]].concat(),
        );
    }
    _ => {}
});

fn check_file(script: &[u8]) {
    let (mut text, mut reused, mut repeated) = (String::new(), None, 0);
    // The payload and the line of each sequence and number.
    let mut ledger = BTreeMap::new();
    for (step, number) in script.iter().zip(1u64..) {
        let Some(line) = LINES.get(usize::from(*step)) else {
            text += [NOTICE, "", "\u{feff}"][usize::from(step % 3)];
            text += "\r\n";
            continue;
        };
        text = text + line + "\n";
        let (payload, first) = *ledger
            .entry((step >> 4 & 3, step & 7))
            .or_insert((step & 8, number));
        if payload != step & 8 {
            reused = reused.or(Some(number));
        }
        repeated += u64::from(first != number);
    }
    let after_holes = ledger.iter().filter(|((sequence, seq), _)| {
        let earlier = ledger.range((*sequence, 0)..(*sequence, *seq)).next_back();
        earlier.is_some_and(|((_, before), _)| before + 1 < *seq)
    });
    let bad_line = reused.or(after_holes.map(|(_, (_, line))| *line).min());
    match Verifier::new().any_publisher().verify(text.as_bytes()) {
        Ok(report) => {
            assert_eq!(bad_line, None);
            assert_eq!(
                (report.facts, report.repeated),
                (ledger.len() as u64, repeated)
            );
            let covered = report
                .ranges
                .iter()
                .map(|range| range.last - range.first + 1);
            assert_eq!(covered.sum::<u64>(), report.facts);
        }
        Err(VerifyError::Line { line, .. }) => assert_eq!(bad_line, Some(line)),
        Err(VerifyError::NoFacts) => assert!(ledger.is_empty()),
        Err(other) => panic!("{other}"),
    }
}

fn check_edit(genuine: &[u8], edited: &[u8]) {
    let Ok(report) = Verifier::new().any_publisher().verify(edited) else {
        assert_ne!(genuine, edited);
        return;
    };
    let facts: Vec<Value> = edited
        .split(|byte| *byte == b'\n')
        .filter_map(claims)
        .collect();
    assert_eq!(facts.len() as u64, report.facts + report.repeated);
    for fact in facts {
        assert!(
            LINES
                .iter()
                .any(|line| claims(line.as_bytes()).as_ref() == Some(&fact)),
            "{fact}"
        );
    }
}

/// What a line with a payload tells an ordinary JSON reader, without the unsigned flags.
fn claims(line: &[u8]) -> Option<Value> {
    let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    let mut value: Value = serde_json::from_slice(line).ok()?;
    value.get("payload")?;
    value["late"] = Value::Null;
    value["historic"] = Value::Null;
    value["signed"] = value["signed"].as_str().map(str::to_lowercase).into();
    Some(value)
}

fn line(index: u8) -> String {
    let key = SecretKey::from_seed([1 + (index >> 5 & 1); 32]);
    let (cbor, printed) = PAYLOADS[usize::from(index >> 3 & 1)];
    let draft = Draft {
        realm: RealmId::of_name("demo"),
        topic: ["demo/a", "demo/b"][usize::from(index >> 4 & 1)],
        publisher: key.node_id(),
        epoch: Some(7),
        seq: 1 + u64::from(index & 7),
        published_at: WallMs::new(1000),
        ttl_ms: None,
        one: false,
        body: Body::Payload(cbor),
    };
    let mut signed = Vec::new();
    if index < 64 {
        draft.sign(&key, &mut signed).unwrap();
    } else {
        let mut tbs = Vec::new();
        draft.encode_tbs(tidings::crypto::Profile::ED25519, &mut tbs);
        let tree = BatchTree::new([&b"another"[..], &tbs].map(PublicationHash::of_tbs)).unwrap();
        tree.sign(&key).unwrap().write_object(1, &tbs, &mut signed);
    }
    let signed: String = signed.iter().map(|byte| format!("{byte:02x}")).collect();
    let Draft {
        realm,
        topic,
        publisher,
        seq,
        ..
    } = draft;
    format!(
        r#"{{"topic":"{topic}","publisher":"{publisher}","epoch":7,"seq":{seq},"published_at":1000,"late":false,{printed},"realm":"{realm}","form":"tidings-signed-v1","signed":"{signed}"}}"#
    )
}
