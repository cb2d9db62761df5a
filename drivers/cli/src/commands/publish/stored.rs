//! Reads the lines of `tidings outbox print` for `tidings pub --stored`.
//!
//! The payload comes from the field `payload_cbor`, because JSON cannot show every payload exactly.
//! A line is refused if publishing it would surprise the user: if it belongs to another topic, if
//! it would lose its time to live, or if somebody has edited its readable payload.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;
use tidings::topic::MAX_TOPIC_BYTES;
use tidings::wire::check_payload;
use tidings_common::json::write_payload;

use super::args::PubArgs;
use super::lines::Line;
use super::record::{Content, Record};
use crate::values::json;

#[derive(Debug)]
pub(super) struct StoredLines {
    /// The topic under which the facts were stored.
    topic: String,
    has_ttl: bool,
}

#[derive(Deserialize)]
struct Fields<'a> {
    topic: Cow<'a, str>,
    ttl_ms: Option<u64>,
    /// `None` only if the field is absent, because null is a payload.
    #[serde(borrow, default, deserialize_with = "present")]
    payload: Option<&'a RawValue>,
    payload_cbor: &'a str,
}

fn present<'a, D: serde::Deserializer<'a>>(field: D) -> Result<Option<&'a RawValue>, D::Error> {
    Deserialize::deserialize(field).map(Some)
}

impl StoredLines {
    /// Returns `None` without `--stored`.
    pub(super) fn new(args: &PubArgs) -> Option<Self> {
        Some(Self {
            topic: args
                .stored
                .as_ref()?
                .as_ref()
                .unwrap_or(&args.topic)
                .clone(),
            has_ttl: args.ttl.is_some(),
        })
    }

    /// Returns `None` for a blank line.
    pub(super) fn read(&self, line: Line) -> Option<Record> {
        let content = match &line.bytes {
            Some(bytes) if bytes.trim_ascii().is_empty() => return None,
            Some(bytes) => self.content(bytes),
            None => Content::too_large(),
        };
        let line = Some(line.number);
        Some(Record { line, content })
    }

    fn content(&self, line: &[u8]) -> Content {
        let refuse = |why: &str, next_step| Content::Refused {
            why: why.to_owned(),
            next_step,
        };
        let Some((fields, payload)) = parse(line) else {
            return refuse(
                "it is not a line of outbox print, with topic and payload_cbor",
                "correct it, or use --on-invalid skip",
            );
        };
        if fields.topic != self.topic {
            refuse(
                &format!(
                    "it was stored for {}, not {:?}",
                    quoted(&fields.topic),
                    self.topic
                ),
                "select one topic with outbox print --topic OLD, and to rename it pass --stored=OLD",
            )
        } else if fields.ttl_ms.is_some() && !self.has_ttl {
            refuse(
                "it was stored with a time to live, so it may be out of date",
                "pass --ttl to give it a new one, or use --on-invalid skip",
            )
        } else if fields.payload.is_some_and(|it| !shows(it, &payload)) {
            refuse(
                "its payload differs from its payload_cbor",
                "remove the field payload, or publish the edited values with --json",
            )
        } else {
            Content::Json(Ok(payload))
        }
    }
}

fn parse(line: &[u8]) -> Option<(Fields<'_>, Vec<u8>)> {
    let fields: Fields<'_> = serde_json::from_slice(line).ok()?;
    let payload = base16ct::mixed::decode_vec(fields.payload_cbor).ok()?;
    check_payload(&payload).ok().map(|()| (fields, payload))
}

/// Quotes a topic from a line, or only the start of a text that is too long to be one.
fn quoted(topic: &str) -> String {
    match topic.len() > MAX_TOPIC_BYTES {
        true => format!("{:?}", format!("{topic:.40}…")),
        false => format!("{topic:?}"),
    }
}

/// Whether `shown` is the JSON of `payload`, apart from spaces, escapes and the form of numbers.
fn shows(shown: &RawValue, payload: &[u8]) -> bool {
    let mut expected = Vec::new();
    write_payload(&mut expected, payload);
    let value = |text| {
        json::read_all(&json::with_floats(text), 1)
            .ok()??
            .pop()?
            .ok()
    };
    let shown = shown.get().as_bytes();
    shown == expected || value(shown) == value(&expected)
}
