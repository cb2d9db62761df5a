//! Parses the JSON input of `tidings pub` strictly. Duplicate keys and oversized integers are
//! errors, because the usual handling would silently change the data. `serde_json` limits nesting
//! to 128 levels.
//!
//! A parsed value can take fifty times the memory of its text. So each one becomes a payload at
//! once, and the parser stores no more of it than a payload can hold.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;
use std::ops::Range;

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::{Map, Number, Value};
use tidings::wire::{MAX_PAYLOAD_ITEMS, PayloadError, to_payload};

/// The most values on one line. They all wait in memory until the line has proved valid.
const MAX_VALUES: usize = 500_000;

/// The payload of a value, or why the wire cannot carry it.
pub(crate) type Encoded = Result<Vec<u8>, PayloadError>;

/// Encodes all values in `text`, or returns `None` if it ends inside a value. Errors count lines
/// from `first_line`.
pub(crate) fn read_all(text: &[u8], first_line: u64) -> Result<Option<Vec<Encoded>>, String> {
    let text = check_integers(text)?;
    let values = serde_json::Deserializer::from_slice(&text).into_iter();
    let encoded = values.map(|value| value.map(|Strict(value)| to_payload(&value)));
    match encoded.take(MAX_VALUES + 1).collect::<Result<Vec<_>, _>>() {
        Ok(values) if values.len() > MAX_VALUES => {
            Err("it has over 500,000 values on one line".to_owned())
        }
        Ok(values) => Ok(Some(values)),
        Err(error) if error.is_eof() => Ok(None),
        Err(_) if str::from_utf8(&text).is_err() => Err("it is not UTF-8".to_owned()),
        Err(error) => {
            let message = error.to_string();
            let cause = message
                .rsplit_once(" at line ")
                .map_or(&*message, |(cause, _)| cause);
            let (line, column) = (first_line + error.line() as u64 - 1, error.column());
            let culprit = text
                .split(|byte| *byte == b'\n')
                .nth(error.line().saturating_sub(1));
            let rest = culprit.and_then(|culprit| culprit.get(column.saturating_sub(1)..));
            let near = String::from_utf8_lossy(rest.unwrap_or_default());
            Err(format!(
                "it is not JSON ({cause} at line {line} column {column}, near `{near:.12}`)"
            ))
        }
    }
}

/// The number of brackets that `line` opens, minus the number that it closes.
pub(crate) fn depth_change(line: &[u8]) -> isize {
    let changes = tokens(line).map(|token| match line[token.start] {
        b'[' | b'{' => 1,
        b']' | b'}' => -1,
        _ => 0,
    });
    changes.sum()
}

/// Handles the integers that `serde_json` would turn into floats. It refuses those beyond the
/// wire's range, and rewrites `-0` as `0`.
fn check_integers(text: &[u8]) -> Result<Cow<'_, [u8]>, String> {
    let mut checked = Cow::Borrowed(text);
    for range in tokens(text) {
        let token = &text[range.clone()];
        if token == b"-0" {
            checked.to_mut()[range.start] = b' ';
        } else if token.len() > 18 && token[1..].iter().all(u8::is_ascii_digit) {
            let digits = String::from_utf8_lossy(token);
            if digits.parse::<i64>().is_err() {
                return Err(format!(
                    "the integer {digits:.24} does not fit in a signed 64-bit number; write it as a string"
                ));
            }
        }
    }
    Ok(checked)
}

/// Writes each number in `text` as the nearest float. Tools such as jq hold all numbers as floats,
/// so a text and its copy from such a tool then have the same values.
pub(crate) fn with_floats(text: &[u8]) -> Vec<u8> {
    let mut floats = Vec::with_capacity(text.len());
    for token in tokens(text).map(|range| &text[range]) {
        match str::from_utf8(token).map(str::parse::<f64>) {
            // The sum turns -0 into 0.
            Ok(Ok(number)) => floats.extend(format!("{:e}", number + 0.0).bytes()),
            _ => floats.extend(token),
        }
    }
    floats
}

/// Splits `text` into strings, numbers and other single bytes, without validating them.
fn tokens(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let start = at;
        at += 1;
        match text.get(start)? {
            b'"' => {
                while at < text.len() && text[at] != b'"' {
                    at += if text[at] == b'\\' { 2 } else { 1 };
                }
                at += 1;
            }
            b'-' | b'0'..=b'9' => {
                while matches!(
                    text.get(at),
                    Some(b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-')
                ) {
                    at += 1;
                }
            }
            _ => {}
        }
        Some(start..at.min(text.len()))
    })
}

struct Strict(Value);

impl<'de> Deserialize<'de> for Strict {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Reader(&Cell::new(0)).deserialize(deserializer).map(Self)
    }
}

/// Reads a value, and counts its items. Once they exceed a payload's limit, it skips the rest,
/// because the encoder refuses the value anyway.
#[derive(Clone, Copy)]
struct Reader<'a>(&'a Cell<u32>);

impl Reader<'_> {
    fn is_full(self) -> bool {
        self.0.get() > MAX_PAYLOAD_ITEMS
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.0.update(|items| items + 1);
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        let number = Number::from_f64(value).ok_or_else(|| E::custom("number out of range"))?;
        Ok(Value::Number(number))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut array = Vec::new();
        while let Some(item) = items.next_element_seed(self)? {
            array.push(item);
            if self.is_full() {
                IgnoredAny.visit_seq(items)?;
                break;
            }
        }
        Ok(Value::Array(array))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut map = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            if map.contains_key(&key) {
                return Err(A::Error::custom(format_args!(
                    "the key {key:?} appears twice"
                )));
            }
            self.0.update(|items| items + 1);
            map.insert(key, entries.next_value_seed(self)?);
            if self.is_full() {
                IgnoredAny.visit_map(entries)?;
                break;
            }
        }
        Ok(Value::Object(map))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Value, serde_json::Error> {
        serde_json::from_str(line).map(|Strict(value)| value)
    }

    #[test]
    fn integers_beyond_64_bits_with_a_sign_are_refused() {
        for line in [
            "9223372036854775808",
            "[1, -9223372036854775809]",
            "{\"a\": 123456789012345678901234567890}",
        ] {
            assert!(
                read_all(line.as_bytes(), 1)
                    .unwrap_err()
                    .starts_with("the integer"),
                "{line}"
            );
        }
        for line in [
            "9223372036854775807",
            "-9223372036854775808",
            "\"9223372036854775808\"",
            "9223372036854775808.0",
            "\"\\\"9223372036854775808\"",
        ] {
            assert!(read_all(line.as_bytes(), 1).is_ok(), "{line}");
        }
        assert!(
            read_all(b"{]", 1)
                .unwrap_err()
                .starts_with("it is not JSON")
        );
    }

    #[test]
    fn no_more_of_a_value_is_stored_than_a_payload_holds() {
        let list = |items: usize| format!("[{}0]", "0,".repeat(items - 1));
        let stored = read(&format!("{{\"a\":{},\"b\":1}}", list(400_000))).unwrap();
        assert_eq!(stored["a"].as_array().unwrap().len(), 131_006);

        let line = format!("{} {} 7", list(131_007), list(131_008));
        let values = read_all(line.as_bytes(), 1).unwrap().unwrap();
        let lengths = Vec::from_iter(values.into_iter().map(|it| it.map(|it| it.len())));
        assert_eq!(
            lengths,
            [Ok(131_012), Err(PayloadError::TooManyItems), Ok(1)]
        );
    }

    #[test]
    fn a_line_with_too_many_values_is_refused() {
        let refusal = read_all("{}".repeat(500_001).as_bytes(), 1).unwrap_err();
        assert_eq!(refusal, "it has over 500,000 values on one line");
    }

    #[test]
    fn a_duplicate_key_is_refused_at_any_depth() {
        for line in [
            r#"{"a":1,"a":1}"#,
            r#"[{"b":{"a":1,"c":2,"a":3}}]"#,
            r#"{"a":1,"\u0061":2}"#,
        ] {
            let message = read(line).unwrap_err().to_string();
            assert!(message.contains("\"a\" appears twice"), "{line}: {message}");
        }
    }

    #[test]
    fn other_input_is_read_like_serde_json() {
        for line in [
            "null",
            "true",
            "-1",
            "18446744073709551615",
            "1.5e3",
            "-0.0",
            r#""\ud83d\ude00\n""#,
            r#"{"b":[1,{"a":{}}],"a":{"b":null}}"#,
            "[]",
        ] {
            let plain: Value = serde_json::from_str(line).unwrap();
            assert_eq!(read(line).unwrap(), plain, "{line}");
        }
        for line in ["", "{", "1 2", "1e400", "\"\\ud800\"", "{1:2}"] {
            assert!(read(line).is_err(), "{line}");
        }
    }
}
