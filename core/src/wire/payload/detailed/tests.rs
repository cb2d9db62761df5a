use core::fmt::Debug;
use core::net::IpAddr;
use std::collections::BTreeMap;
use std::format;
use std::string::{String, ToString};

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize};

use crate::wire::cbor::CborFault;
use crate::wire::{PayloadError, from_payload, from_payload_detailed, to_payload};

/// Refuses every text, and quotes it unescaped.
#[derive(Debug)]
struct Date;

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = <&str>::deserialize(from)?;
        Err(D::Error::custom(format_args!("no such day: {text}")))
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {
    #[serde(rename = "a", alias = "b")]
    _a: u8,
}

/// Returns the message for `value` as a `T`, after checking that both calls give the same kind.
fn message<T: Debug + DeserializeOwned>(value: impl Serialize) -> String {
    let bytes = to_payload(&value).unwrap();
    let error = from_payload_detailed::<T>(&bytes).unwrap_err();
    assert_eq!(error.kind(), from_payload::<T>(&bytes).unwrap_err());
    error.to_string()
}

#[test]
fn the_error_has_the_types_own_message() {
    let fields = |names: &[&'static str]| BTreeMap::from_iter(names.iter().map(|&name| (name, 1)));
    for (found, expected) in [
        (message::<Date>("2027-02-30"), "no such day: 2027-02-30"),
        (
            message::<u8>("7"),
            r#"invalid type: string "7", expected u8"#,
        ),
        (
            message::<u8>(256),
            "invalid value: integer `256`, expected u8",
        ),
        (
            message::<(u8, u8)>([1]),
            "invalid length 1, expected a tuple of size 2",
        ),
        (
            message::<(u8, u8)>([1, 2, 3]),
            "wrong number of items for the type",
        ),
        (message::<Strict>(fields(&[])), "field `a` is missing"),
        (
            message::<Strict>(fields(&["a", "b"])),
            "field `a` occurs twice",
        ),
        (
            message::<Strict>(fields(&["c"])),
            r#"unknown field "c", expected one of ["a", "b"]"#,
        ),
    ] {
        assert_eq!(found, expected);
    }
}

#[test]
fn passes_that_fail_differently_both_give_their_reason() {
    assert_eq!(
        message::<IpAddr>("300.0.0.1"),
        "unknown variant \"300.0.0.1\", expected one of [\"V4\", \"V6\"]; \
         in the human-readable forms: invalid IP address syntax"
    );
}

#[test]
fn bytes_that_are_not_canonical_are_refused_before_the_type_sees_them() {
    let error = from_payload_detailed::<u8>(b"\x18\x01").unwrap_err();
    assert_eq!(error.kind(), PayloadError::Cbor(CborFault::LongHead));
    assert_eq!(error.to_string(), error.kind().to_string());
}

#[test]
fn a_publishers_text_is_escaped() {
    assert_eq!(
        message::<Date>("é'\n\r\u{1b}[2J\u{9b}\u{202e}\u{2028}"),
        r"no such day: é'\n\r\u{1b}[2J\u{9b}\u{202e}\u{2028}"
    );
}

#[test]
fn a_long_text_is_cut_and_does_not_hide_what_was_expected() {
    let cut = format!("no such day: {}...", "é".repeat(93));
    assert_eq!(message::<Date>("é".repeat(100_000)), cut);

    let hostile = "\u{1b}".repeat(100_000);
    assert!(message::<u8>(&hostile).ends_with("..., expected u8"));
    for text in [
        message::<Date>(&hostile),
        message::<u8>(&hostile),
        message::<IpAddr>(&hostile),
        message::<Strict>(BTreeMap::from([(&hostile, 1)])),
    ] {
        assert!(text.len() <= 1024 && !text.contains('\u{1b}'), "{text:?}");
    }
}
