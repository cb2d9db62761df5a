use tidings::crypto::SecretKey;
use tidings::wire::{Body, Draft, to_payload};
use tidings::{RealmId, WallMs};

use super::*;

pub(super) fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed([seed; 32])
}

/// A line whose publication expired long ago. `change` may alter it before it is signed.
pub(super) fn line_with(
    seed: u8,
    seq: u64,
    text: &str,
    change: impl FnOnce(&mut Draft<'_>),
) -> String {
    let payload = to_payload(&(text, 1.5)).unwrap();
    let mut draft = Draft {
        realm: RealmId::of_name("demo"),
        topic: "demo/a",
        publisher: key(seed).node_id(),
        epoch: Some(7),
        seq,
        published_at: WallMs::new(1000),
        ttl_ms: None,
        one: false,
        body: Body::Payload(&payload),
    };
    change(&mut draft);
    let mut signed = Vec::new();
    draft.sign(&key(seed), &mut signed).unwrap();
    let Draft {
        realm,
        topic,
        publisher,
        published_at,
        ..
    } = draft;
    let published_at = published_at.as_millis();
    let epoch = draft
        .epoch
        .map_or_else(|| "null".into(), |epoch| epoch.to_string());
    let signed = base16ct::lower::encode_string(&signed);
    format!(
        r#"{{"topic":"{topic}","publisher":"{publisher}","epoch":{epoch},"seq":{seq},"published_at":{published_at},"late":false,"payload_type":"array","payload":["{text}",1.5],"realm":"{realm}","form":"tidings-signed-v1","signed":"{signed}"}}"#
    ) + "\n"
}

fn line(seq: u64) -> String {
    line_with(1, seq, "paid", |_| {})
}

fn lines(numbers: &[u64]) -> String {
    numbers.iter().copied().map(line).collect()
}

fn verify(text: &str) -> Result<Report, String> {
    let result = Verifier::new().any_publisher().verify(text.as_bytes());
    result.map_err(|error| error.to_string())
}

#[track_caller]
fn fails(text: &str, start: &str) {
    let message = verify(text).unwrap_err();
    assert!(message.starts_with(start), "{message} is not {start}");
}

#[test]
fn late_and_repeated_lines_are_counted() {
    let report = verify(&lines(&[3, 4, 7, 6, 4, 5, 2, 7, 8])).unwrap();
    assert_eq!((report.facts, report.late, report.repeated), (7, 3, 2));
    let ranges: Vec<_> = report
        .ranges
        .iter()
        .map(|range| (range.first, range.last))
        .collect();
    assert_eq!(ranges, [(2, 8)]);
}

#[test]
fn a_hole_names_the_line_after_it_and_no_notice_excuses_it() {
    fails(&lines(&[1, 2, 4, 8]), "line 3: number 3 is missing");
    let skipped = r#"{"notice":"skipped","topic":"demo/a","epoch":7,"first":2,"last":3}"#;
    fails(
        &format!("{}{skipped}\n{}", line(1), line(4)),
        "line 3: numbers 2 to 3 are missing",
    );
}

#[test]
fn no_other_sequence_fills_a_hole() {
    for other in [
        line_with(2, 2, "paid", |_| {}),
        line_with(1, 2, "paid", |draft| draft.epoch = Some(8)),
        line_with(1, 2, "paid", |draft| draft.epoch = None),
        line_with(1, 2, "paid", |draft| draft.topic = "demo/b"),
        line_with(1, 2, "paid", |draft| draft.realm = RealmId::of_name("test")),
        line_with(1, 2, "paid", |draft| draft.one = true),
    ] {
        assert_eq!(verify(&(line(1) + &other)).unwrap().facts, 2);
        fails(
            &(line(1) + &other + &line(3)),
            "line 3: number 2 is missing",
        );
    }
}

#[test]
fn a_number_with_two_contents_fails() {
    let text = lines(&[1, 2, 3]) + &line_with(1, 2, "unpaid", |_| {});
    fails(
        &text,
        "line 4: its publisher also signed an earlier line as number 2",
    );
}

/// Number 1, signed at this time. The default lifetime is 15 minutes.
fn dated(millis: u64, text: &str) -> String {
    line_with(1, 1, text, |draft| draft.published_at = WallMs::new(millis))
}

#[test]
fn equal_payloads_are_copies_in_either_order() {
    let conflict = "line 2: its publisher also signed an earlier line as number 1";
    for (millis, text, is_twin) in [
        (901_001, "paid", true),
        (1001, "paid", true),
        (901_001, "unpaid", false),
    ] {
        let (one, other) = (dated(1000, "paid"), dated(millis, text));
        for text in [one.clone() + &other, other + &one] {
            match is_twin {
                true => {
                    let report = verify(&text.repeat(2)).unwrap();
                    assert_eq!((report.facts, report.repeated), (1, 3));
                }
                false => fails(&text, conflict),
            }
        }
    }
}

#[test]
fn a_conflicting_publication_fails_and_fills_no_hole() {
    let conflicting = |line: String| {
        let signed = &line[line.find(r#""form""#).unwrap()..];
        format!(r#"{{"notice":"conflict",{signed}"#)
    };
    let second = conflicting(line_with(1, 2, "unpaid", |_| {}));
    fails(
        &(lines(&[1, 2]) + &second),
        "line 3: its publisher also signed an earlier line as number 2",
    );
    fails(
        &(line(1) + &second + &line(3)),
        "line 2: it reports a conflict",
    );
}

/// A smaller epoch would be taken for one that a subscriber has made up.
const START: u64 = 1_790_000_000_000;

/// The first line of a file that begins at `START`, from a run that began long before.
fn opening() -> String {
    line_with(1, 9, "paid", |draft| {
        draft.published_at = WallMs::new(START);
    })
}

/// Puts a draft into the run that `began`, and dates it. Both times count from `START`.
fn in_run(draft: &mut Draft<'_>, began: u64, published_at: u64) {
    draft.epoch = Some((START + began) * 1000);
    draft.published_at = WallMs::new(START + published_at);
}

#[test]
fn a_range_lacks_its_start_only_if_its_run_began_five_minutes_after_the_first_fact() {
    for (began, published_at, first, lacks_start) in [
        (300_001, 300_001, 51, true),
        (300_001, 300_001, 1, false),
        (300_000, 900_000, 51, false),
        // The epoch is ahead of its publisher's clock.
        (900_000, 300_000, 51, false),
    ] {
        let later = line_with(1, first, "paid", |draft| in_run(draft, began, published_at));
        let text = opening() + &later;
        match lacks_start {
            true => fails(&text, "line 2: numbers 1 to 50 are missing before it"),
            false => assert_eq!(verify(&text).unwrap().facts, 2),
        }
        let report = Verifier::new()
            .any_publisher()
            .last()
            .verify(text.as_bytes());
        let found = Vec::from_iter(report.unwrap().ranges.iter().map(|it| it.lacks_start));
        assert_eq!(found, [false, lacks_start], "{began} {published_at}");
    }
}

#[test]
fn a_run_begins_at_the_earliest_date_among_its_facts_on_any_topic() {
    let later = opening() + &line_with(1, 51, "paid", |draft| in_run(draft, 900_000, 600_000));
    fails(&later, "line 2: numbers 1 to 50 are missing");
    let earlier = line_with(1, 4, "paid", |draft| {
        in_run(draft, 900_000, 1000);
        draft.topic = "demo/b";
    });
    assert_eq!(verify(&(later + &earlier)).unwrap().facts, 3);
}

#[test]
fn the_start_of_a_sequence_with_a_time_to_live_may_have_expired() {
    let brief = line_with(1, 51, "paid", |draft| {
        in_run(draft, 600_000, 900_000);
        draft.ttl_ms = Some(1000);
    });
    assert!(verify(&(opening() + &brief)).unwrap().ranges[1].lacks_start);
}

#[test]
fn a_fact_that_was_stored_late_does_not_move_the_beginning_of_a_file() {
    let running = line_with(1, 51, "paid", |draft| in_run(draft, 400_000, 900_000));
    assert_eq!(verify(&(running + &opening())).unwrap().facts, 2);
}

#[test]
fn a_printed_field_must_equal_the_signed_one() {
    let [own, other] = [1, 2].map(|seed| key(seed).node_id().to_string());
    let [demo, test] = ["demo", "test"].map(|name| RealmId::of_name(name).to_string());
    for (from, to, why) in [
        ("paid", "free", r#"its "payload" differs"#),
        ("1.5", "1.5000000000000002", r#"its "payload" differs"#),
        ("demo/a", "demo/b", r#"its "topic" differs"#),
        (&own, &other, r#"its "publisher" differs"#),
        (&demo, &test, r#"its "realm" differs"#),
        (r#""seq":2"#, r#""seq":2.0"#, r#"its "seq" differs"#),
        (r#""epoch":7,"#, "", r#"its "epoch" is missing"#),
        (":1000", ":1001", r#"its "published_at" differs"#),
        ("array", "text", r#"its "payload_type" differs"#),
        (
            "{",
            r#"{"sealed":true,"#,
            r#"its field "sealed" is not signed"#,
        ),
        (
            "{",
            r#"{"pay\u006coad":0,"#,
            r#"it is not one JSON object ("payload" appears twice"#,
        ),
        ("{", r#"{"notice":"gap","#, "a notice has the field"),
        ("false", r#""approved""#, r#"its field "late" is neither"#),
        ("signed-v1", "signed-v2", r#"its "form" is not"#),
        (r#""signed":"#, r#""other":"#, "it has no signed bytes"),
        ("\"}", "", "it is not one JSON object"),
    ] {
        fails(
            &(line(1) + &line(2).replacen(from, to, 1)),
            &format!("line 2: {why}"),
        );
    }
}

#[test]
fn changing_the_signed_bytes_too_breaks_the_signature() {
    let forged = line(1)
        .replace("paid", "free")
        .replace("70616964", "66726565");
    fails(
        &forged,
        "line 1: its signed bytes are no valid publication (signature_invalid)",
    );
    let stolen = line_with(2, 1, "paid", |draft| draft.publisher = key(1).node_id());
    fails(
        &stolen,
        "line 1: its signed bytes are no valid publication (key_id_mismatch)",
    );
}

#[test]
fn other_spellings_of_the_same_json_pass() {
    let text = lines(&[1, 2]);
    for same in [
        format!("\u{feff}{}", text.replace('\n', "\r\n\r\n")),
        text.trim_end().to_owned(),
        text.replace(',', " , ").replace("1.5", "15e-1"),
        text.replace("paid", "p\\u0061id"),
        text.replace("false,", r#"false,"historic":true,"#),
    ] {
        assert_eq!(verify(&same), Ok(verify(&text).unwrap()), "{same}");
    }
}

#[test]
fn an_export_in_utf16_passes() {
    let text = format!("\u{feff}{}", lines(&[1, 2]));
    let saved = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    let report = Verifier::new().any_publisher().verify(&saved[..]);
    assert_eq!(report.unwrap().facts, 2);
}

#[test]
fn only_listed_publishers_pass() {
    let text = line(1) + &line_with(2, 1, "paid", |_| {});
    let from = |seeds: &[u8]| {
        let publishers = seeds.iter().map(|seed| key(*seed).node_id());
        Verifier::new()
            .any_publisher()
            .publishers(publishers)
            .verify(text.as_bytes())
    };
    assert!(from(&[1, 2]).is_ok());
    assert!(matches!(from(&[1]), Err(VerifyError::Line { line: 2, .. })));
    assert!(matches!(from(&[]), Err(VerifyError::Line { line: 1, .. })));
}

#[test]
fn a_file_without_facts_or_in_utf16_without_a_mark_fails() {
    fails("", "it holds no facts");
    fails(r#"{"notice":"gap"}"#, "it holds no facts");
    let utf16: String = line(1).chars().flat_map(|c| [c, '\0']).collect();
    fails(&utf16, "line 1: it is not UTF-8 text");
}

#[test]
fn a_compressed_file_is_named_as_such() {
    let gzip = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x03\xab\xae\xe5\x02\x00";
    let message = Verifier::new()
        .any_publisher()
        .verify(&gzip[..])
        .unwrap_err()
        .to_string();
    assert!(message.contains("gzip -dc FILE"), "{message}");
}

#[test]
fn a_float_that_became_an_integer_is_told_from_a_changed_value() {
    let payload: &[u8] = to_payload(&("1.0;", 20.0)).unwrap().leak();
    let line = line_with(1, 1, "1.0;", |draft| draft.body = Body::Payload(payload));
    let with = |payload| verify(&line.replace(r#"["1.0;",1.5]"#, payload));
    assert_eq!(with(r#"["1.0;",20.0]"#).unwrap().facts, 1);
    assert!(with(r#"["1.0;",20]"#).unwrap_err().contains("jq"));
    for changed in [r#"["1.0;",21]"#, r#"["1;",20]"#] {
        let message = with(changed).unwrap_err();
        assert!(
            message.ends_with("differs from the signed one"),
            "{message}"
        );
    }
}

#[test]
fn the_keys_of_a_payload_may_be_sorted_but_keep_their_values() {
    // `{"b": 1, "aa": {"d": 2, "cc": 3}}`, with the shorter keys first.
    let payload = b"\xa2\x61b\x01\x62aa\xa2\x61d\x02\x62cc\x03";
    let line = line_with(1, 1, "", |draft| draft.body = Body::Payload(payload));
    let with = |payload| verify(&line.replace("array", "map").replace(r#"["",1.5]"#, payload));
    assert_eq!(with(r#"{"aa":{"cc":3,"d":2},"b":1}"#).unwrap().facts, 1);
    for changed in [
        r#"{"aa":{"cc":2,"d":3},"b":1}"#,
        r#"{"aa":{"cc":3,"d":2},"b":1,"b":2}"#,
    ] {
        assert!(with(changed).unwrap_err().contains("differs"));
    }
}

#[test]
fn a_verifier_passes_nothing_until_it_knows_whom_to_accept() {
    let text = lines(&[1, 2]);
    let message = Verifier::new()
        .verify(text.as_bytes())
        .unwrap_err()
        .to_string();
    assert!(message.contains("call invited, publishers or"), "{message}");
    assert_eq!(verify(&text).unwrap().facts, 2);
}
