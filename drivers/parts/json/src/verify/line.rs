//! Parses one JSON line of an export into fields that can be compared with the signed publication.
//!
//! Each value is reduced to a form that ignores spaces, escapes, the order of keys and the notation
//! of floats. Unlike `serde_json::Value`, that form keeps every entry of a map. A repeated key
//! therefore cannot show one value to the verifier and another to a different reader.

use std::fmt;
use std::io::Write;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::fact::{FORM, UNSIGNED_FLAGS};

/// More fields than any fact or notice has.
const MAX_FIELDS: usize = 64;
/// Fields that would make a reader take a notice for a fact.
const FACT_FIELDS: [&str; 5] = [
    "payload",
    "payload_cbor",
    "payload_type",
    "published_at",
    "signed",
];
/// The first bytes of compressed files, each with the program that unpacks it.
const COMPRESSED: [(&[u8], &str); 5] = [
    (b"\x1f\x8b", "gzip"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"\xfd7zXZ", "xz"),
    (b"BZh", "bzip2"),
    (b"\x04\x22\x4d\x18", "lz4"),
];
/// In a reduced value, these bytes enclose a text. UTF-8 contains neither.
const TEXT_START: u8 = 0xfe;
const TEXT_END: u8 = 0xff;

/// The fields of a JSON object, each with its reduced value.
pub(super) struct Line(Vec<(String, Vec<u8>)>);

impl Line {
    pub(super) fn parse(text: &[u8]) -> Result<Self, String> {
        if let Some((_, program)) = COMPRESSED.iter().find(|(start, _)| text.starts_with(start)) {
            return Err(format!(
                "it is compressed with {program}. unpack it first, as in {program} -dc FILE | tidings verify -"
            ));
        }
        if text.contains(&0) || str::from_utf8(text).is_err() {
            return Err("it is not UTF-8 text. convert the file if it was saved in another encoding, such as UTF-16 without a byte order mark".into());
        }
        serde_json::from_slice(text).map_err(|error| {
            let message = error.to_string();
            let cause = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);
            format!("it is not one JSON object ({cause:.100}). it was truncated or edited, or not saved with --json")
        })
    }

    /// Whether the line holds the second publication of a number.
    pub(super) fn is_conflicting(&self) -> bool {
        self.get("notice").and_then(text) == Some(b"conflict") && self.get("signed").is_some()
    }

    /// If the line is this notice, removes the field that has its signed bytes, and returns those.
    pub(super) fn take_evidence(
        &mut self,
        notice: &str,
        field: &str,
    ) -> Result<Option<Vec<u8>>, String> {
        if self.get("notice").and_then(text) != Some(notice.as_bytes()) {
            return Ok(None);
        }
        let signed = self.take(field);
        unhex(
            field,
            &signed.ok_or_else(|| format!("its {field:?} is missing"))?,
        )
        .map(Some)
    }

    /// Whether the line is a notice.
    pub(super) fn is_notice(&self) -> Result<bool, String> {
        if self.get("notice").is_none() {
            return Ok(false);
        }
        match FACT_FIELDS.iter().find(|name| self.get(name).is_some()) {
            Some(name) => Err(format!("a notice has the field {name:?} of a fact")),
            None => Ok(true),
        }
    }

    /// Removes the fields `form` and `signed`, and returns the signed bytes.
    pub(super) fn take_signed(&mut self) -> Result<Vec<u8>, String> {
        let signed = self.take("signed");
        let signed = signed.ok_or("it has no signed bytes. save facts with sub --json --signed")?;
        if self.take("form").as_deref().and_then(text) != Some(FORM.as_bytes()) {
            return Err(format!(
                "its \"form\" is not {FORM}. if a later release wrote the file, verify it with that"
            ));
        }
        unhex("signed", &signed)
    }

    /// Removes the unsigned flags, and returns whether the fact is marked late.
    pub(super) fn take_flags(&mut self) -> Result<bool, String> {
        let late = self.get("late") == Some(b"true;");
        for name in UNSIGNED_FLAGS {
            if !matches!(
                self.take(name).as_deref(),
                None | Some(b"true;" | b"false;")
            ) {
                return Err(format!("its field {name:?} is neither true nor false"));
            }
        }
        Ok(late)
    }

    /// Checks that this line has exactly the fields of `signed`, with the same values.
    pub(super) fn compare(&self, signed: &Self) -> Result<(), String> {
        for (name, value) in &signed.0 {
            match self.get(name) {
                Some(printed) if printed == value => {}
                Some(printed)
                    if without_zero_fractions(printed) == without_zero_fractions(value) =>
                {
                    return Err(format!(
                        "its {name:?} differs from the signed one only in the type of a number, as 20 does from 20.0. tools such as jq rewrite numbers, so verify the file that sub wrote"
                    ));
                }
                Some(_) => return Err(format!("its {name:?} differs from the signed one")),
                None => return Err(format!("its {name:?} is missing")),
            }
        }
        match self.0.iter().find(|(name, _)| signed.get(name).is_none()) {
            Some((name, _)) => Err(format!("its field {} is not signed", shown(name))),
            None => Ok(()),
        }
    }

    fn get(&self, name: &str) -> Option<&[u8]> {
        let (_, value) = self.0.iter().find(|(key, _)| key == name)?;
        Some(value)
    }

    fn take(&mut self, name: &str) -> Option<Vec<u8>> {
        let index = self.0.iter().position(|(key, _)| key == name)?;
        Some(self.0.remove(index).1)
    }
}

fn unhex(name: &str, value: &[u8]) -> Result<Vec<u8>, String> {
    let bytes = text(value).and_then(|digits| base16ct::mixed::decode_vec(digits).ok());
    bytes.ok_or_else(|| format!("its field {name:?} is not hex"))
}

/// The content of a reduced text.
fn text(value: &[u8]) -> Option<&[u8]> {
    value.strip_prefix(&[TEXT_START])?.strip_suffix(&[TEXT_END])
}

/// A reduced value in which whole floats look like integers.
fn without_zero_fractions(value: &[u8]) -> Vec<u8> {
    let (mut plain, mut is_text) = (Vec::with_capacity(value.len()), false);
    for &byte in value {
        match byte {
            TEXT_START | TEXT_END => is_text = byte == TEXT_START,
            b';' if !is_text && plain.ends_with(b".0") => plain.truncate(plain.len() - 2),
            _ => {}
        }
        plain.push(byte);
    }
    plain
}

/// The start of a name from the file, quoted and escaped.
fn shown(name: &str) -> String {
    format!("{:?}", format!("{name:.40}"))
}

impl<'de> Deserialize<'de> for Line {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Line {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            if self.get(&name).is_some() {
                return Err(Error::custom(format_args!(
                    "{} appears twice",
                    shown(&name)
                )));
            }
            if self.0.len() == MAX_FIELDS {
                return Err(Error::custom("too many fields"));
            }
            let mut value = Vec::new();
            fields.next_value_seed(Reduce(&mut value))?;
            self.0.push((name, value));
        }
        Ok(self)
    }
}

/// Appends the reduced form of one value.
struct Reduce<'a>(&'a mut Vec<u8>);

impl Reduce<'_> {
    fn scalar<E: Error>(self, value: impl fmt::Debug) -> Result<(), E> {
        // `Debug` prints each float distinctly, and never like an integer.
        write!(self.0, "{value:?};").map_err(E::custom)
    }
}

impl<'de> DeserializeSeed<'de> for Reduce<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reduce<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.scalar(())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        self.scalar(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.0.push(TEXT_START);
        self.0.extend_from_slice(value.as_bytes());
        self.0.push(TEXT_END);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.0.push(b'[');
        while items.next_element_seed(Reduce(self.0))?.is_some() {}
        self.0.push(b']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        self.0.push(b'{');
        let (start, mut places) = (self.0.len(), Vec::new());
        let mut entry_start = 0;
        while entries.next_key_seed(Reduce(self.0))?.is_some() {
            let key = entry_start..self.0.len() - start;
            entries.next_value_seed(Reduce(self.0))?;
            entry_start = self.0.len() - start;
            places.push((key, entry_start));
        }
        // The sort is stable, because the order of equal keys decides which value a reader takes.
        let unsorted = self.0.split_off(start);
        places.sort_by_key(|(key, _)| &unsorted[key.clone()]);
        for (key, end) in places {
            self.0.extend_from_slice(&unsorted[key.start..end]);
        }
        self.0.push(b'}');
        Ok(())
    }
}
