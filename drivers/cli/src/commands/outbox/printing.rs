//! `tidings outbox print`: writes the facts of an outbox as JSON lines, which `pub --stored` reads.

use std::path::Path;

use serde::Serialize;
use serde_json::value::RawValue;
use tidings_common::formats::parse::counted;
use tidings_common::json::write_payload;
use tidings_common::node::outbox::{self, StoredFact};

use crate::terminal::exit::{Exit, Failure, output_failed, write_output};
use crate::terminal::format::{printable, printable_json};
use crate::terminal::stderr::log;

/// How many notes about unreadable facts are logged.
const MAX_LOGGED_NOTES: u64 = 10;

#[derive(Serialize)]
struct Line<'a> {
    topic: &'a str,
    stored_at: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    set_aside: Option<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    may_have_arrived: bool,
    payload: &'a RawValue,
    payload_cbor: String,
}

pub(super) fn run(folder: &Path, topic: Option<&str>) -> Result<Exit, Failure> {
    let (mut printed, mut in_doubt, mut notes) = (0, 0, 0);
    for page in outbox::facts(folder, topic)? {
        let mut text = String::new();
        for listed in page? {
            match listed.and_then(|fact| Ok((line(&fact)?, fact.may_have_arrived))) {
                Ok((line, may_have_arrived)) => {
                    text += &line;
                    (printed, in_doubt) = (printed + 1, in_doubt + u64::from(may_have_arrived));
                }
                Err(note) => {
                    notes += 1;
                    if notes <= MAX_LOGGED_NOTES {
                        log(format_args!("cannot print {}", printable(&note)));
                    }
                }
            }
        }
        if let Err(error) = write_output(&text) {
            return output_failed(&error);
        }
    }
    if in_doubt > 0 {
        log(format_args!(
            "readers may already have the {} with may_have_arrived, and would get a second copy from pub --stored",
            counted(in_doubt, "fact")
        ));
    }
    let printed = counted(printed, "fact");
    if notes > 0 {
        let line = format!("printed {printed}, but others are damaged or have been deleted");
        return Err(Failure::new(Exit::Lost, line));
    }
    log(format_args!("printed {printed}, and deleted none"));
    Ok(Exit::Done)
}

fn line(fact: &StoredFact) -> Result<String, String> {
    let unreadable = |error| format!("a fact of {:?}: {error}", fact.topic);
    let mut payload = Vec::new();
    write_payload(&mut payload, &fact.payload);
    let line = serde_json::to_string(&Line {
        topic: &fact.topic,
        stored_at: fact.stored_at.as_millis(),
        ttl_ms: fact.ttl_ms,
        set_aside: fact.set_aside.as_deref(),
        may_have_arrived: fact.may_have_arrived,
        payload: serde_json::from_slice(&payload).map_err(unreadable)?,
        payload_cbor: base16ct::lower::encode_string(&fact.payload),
    });
    Ok(printable_json(&line.map_err(unreadable)?) + "\n")
}
