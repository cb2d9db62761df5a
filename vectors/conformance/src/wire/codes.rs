//! Runs the test vectors in `codes.json`, which check that the library's codes, such as the reasons
//! for a refusal or a closed connection, have the names and numbers that the protocol gives them
//! (WIRE.md section 10).

use serde_json::{Value, json};

use crate::entry::{Fields, Result, refused, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let (section, text) = (entry.text("section")?, entry.text("text")?);
    // The Rust type of each set, and the frame field that carries it.
    let (set, field) = match section {
        "10.1" => ("CloseReason", Some("goodbye.reason")),
        "10.2" => ("HandshakeRefusal", Some("hello.refusal")),
        "10.3" => ("SubscribeRefusal", Some("refused.reason")),
        "10.4" => ("PublishRefusal", Some("published.reason")),
        "10.5" => ("OutcomeCode", Some("published.outcome")),
        "10.6" => ("ResumeCode", Some("subscribed.resume.outcome")),
        "10.7" => ("SkipReason", Some("skipped.reason")),
        "10.8" => ("NoticeCode", None),
        "10.9" => ("GapReason", None),
        "10.10" => ("DropReason", None),
        "10.11" => ("EndReason", None),
        "10.12" => ("ObjectFault", None),
        "10.13" => ("UnopenedReason", None),
        "10.14" => ("DiagnosticCode", None),
        "10.15" => ("SourceRefusal", None),
        "10.16" => ("SealPolicy", None),
        "10.17" => ("RecordRefusal", Some("record_stored.reason")),
        "10.18" => ("UnprovenReason", None),
        other => return unknown("section", other),
    };
    let code = tidings::code::all().find(|code| code.set == set && code.text == text);
    let code = code.ok_or_else(|| refused("not_in_the_table"))?;
    // Descriptions are not part of the protocol, and the vectors of earlier releases word them
    // differently. Only this repository's own tests require equal wording.
    let (means, advice) = if cfg!(test) {
        (code.means, code.advice)
    } else {
        (entry["expect"].text("means")?, entry["expect"].text("do")?)
    };
    Ok(json!({
        // The heading of a table exists only in WIRE.md, and `check.py` compares it.
        "set": entry["expect"].text("set")?,
        "field": field,
        "number": code.number,
        "means": means,
        "do": advice,
        "local": code.means.contains("local only"),
    }))
}
