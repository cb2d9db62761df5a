//! Reads the fields of an *entry*, which is one test case in the JSON files of test vectors. A
//! missing or mistyped field fails the entry with a message that names it.
//!
//! `Error` separates such a failure from a *refusal*, in which the library rejects the input,
//! because many entries expect a refusal. The file also has the fixed clocks and keys that the
//! vectors assume.

use std::fmt::Display;

pub(crate) use base16ct::lower::encode_string as hex;
use serde_json::{Value, json};
use tidings::crypto::SecretKey;
use tidings::{Instant, NodeId, Now, WallMs};

/// The wall clock at the start of a trace, in Unix milliseconds.
pub(crate) const START: u64 = 1_790_000_000_000;

/// The largest capacity or repeat count that an entry may ask for.
const MAX_SIZE: usize = 1 << 20;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug)]
pub(crate) enum Error {
    /// The implementation refused the input. The entry may expect exactly these keys.
    Refused(Value),
    /// The entry is malformed, or the implementation failed a check.
    Failed(String),
}

impl Error {
    pub(crate) fn message(&self) -> String {
        match self {
            Self::Refused(refusal) => format!("refused {refusal}"),
            Self::Failed(message) => message.clone(),
        }
    }

    /// Adds a key to a refusal, unless `value` is null.
    pub(crate) fn with(mut self, key: &str, value: impl Into<Value>) -> Self {
        let value = value.into();
        if let Self::Refused(refusal) = &mut self
            && !value.is_null()
        {
            refusal[key] = value;
        }
        self
    }
}

impl<E: Display> From<E> for Error {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

pub(crate) fn refused(reason: &str) -> Error {
    Error::Refused(json!({ "refuse": reason }))
}

/// Fails on a value that the runner has no case for.
pub(crate) fn unknown<T>(what: &str, value: impl std::fmt::Debug) -> Result<T> {
    Err(format!("unknown {what} {value:?}").into())
}

/// Fails the entry with a formatted message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+).into());
        }
    };
}
pub(crate) use ensure;

/// Reads typed fields. A missing or mistyped field is an error that names its key.
pub(crate) trait Fields {
    fn field(&self, key: &str) -> Option<&Value>;

    fn has(&self, key: &str) -> bool {
        self.field(key).is_some()
    }

    fn text(&self, key: &str) -> Result<&str> {
        required(self.field(key).and_then(Value::as_str), key, "text")
    }

    fn flag(&self, key: &str) -> Result<bool> {
        required(self.field(key).and_then(Value::as_bool), key, "a boolean")
    }

    fn list(&self, key: &str) -> Result<&Vec<Value>> {
        required(self.field(key).and_then(Value::as_array), key, "a list")
    }

    /// Reads an integer that is below 2^53 and fits in `T`.
    fn int<T: TryFrom<u64>>(&self, key: &str) -> Result<T> {
        let number = self.field(key).and_then(Value::as_u64);
        let number = number.filter(|number| *number < 1 << 53);
        let number = number.and_then(|number| number.try_into().ok());
        required(number, key, "an unsigned integer in range")
    }

    /// Reads an integer that may be absent or null.
    fn optional_int<T: TryFrom<u64>>(&self, key: &str) -> Result<Option<T>> {
        let value = self.field(key).filter(|value| !value.is_null());
        value.map(|_| self.int(key)).transpose()
    }

    /// Reads an integer that determines an allocation or the length of a loop.
    fn size(&self, key: &str) -> Result<usize> {
        let size = self.int(key)?;
        ensure!(size <= MAX_SIZE, "`{key}` must be at most {MAX_SIZE}");
        Ok(size)
    }

    fn bytes(&self, key: &str) -> Result<Vec<u8>> {
        let bytes = base16ct::mixed::decode_vec(self.text(key)?);
        required(bytes.ok(), key, "hex")
    }

    fn array<const N: usize>(&self, key: &str) -> Result<[u8; N]> {
        required(
            self.bytes(key)?.try_into().ok(),
            key,
            format_args!("{N} bytes"),
        )
    }

    /// Reads a member of a closed set.
    fn code<T>(&self, key: &str, from_text: fn(&str) -> Option<T>) -> Result<T> {
        required(from_text(self.text(key)?), key, "a known code")
    }

    /// Reads both clocks. Without the key `wall`, the wall clock follows the monotonic clock.
    fn clocks(&self, mono: &str, wall: &str) -> Result<Now> {
        let now = at(self.int(mono)?);
        let wall = self.optional_int(wall)?.map_or(now.wall, WallMs::new);
        Ok(Now::new(now.mono, wall))
    }

    /// Reads the time of a step.
    fn now(&self) -> Result<Now> {
        self.clocks("at_ms", "wall_ms")
    }

    /// Compares `actual` with the expected value under `key`. An absent key counts as null.
    fn check(&self, key: &str, actual: impl Into<Value>) -> Result<()> {
        let (actual, wanted) = (actual.into(), self.field(key).unwrap_or(&Value::Null));
        ensure!(actual == *wanted, "{key} is {actual}, wanted {wanted}");
        Ok(())
    }

    /// Calls `run` for each step, and adds the step's index to an error.
    fn each_step<'a>(&'a self, mut run: impl FnMut(&'a Value) -> Result<()>) -> Result<()> {
        for (index, step) in self.list("steps")?.iter().enumerate() {
            run(step).map_err(|error| match error {
                Error::Failed(message) => format!("step {index}: {message}").into(),
                refusal => refusal.with("step", index),
            })?;
        }
        Ok(())
    }

    /// Returns the first of `kinds` that this step has as a key.
    fn kind(&self, kinds: &[&'static str]) -> Result<&'static str> {
        let kind = kinds.iter().find(|kind| self.has(kind));
        Ok(kind.ok_or_else(|| format!("needs one of the keys {kinds:?}"))?)
    }
}

impl Fields for Value {
    fn field(&self, key: &str) -> Option<&Value> {
        self.get(key)
    }
}

fn required<T>(value: Option<T>, key: &str, kind: impl Display) -> Result<T> {
    value.ok_or_else(|| format!("`{key}` must be {kind}").into())
}

/// Both clocks, `millis` after the start of a trace.
pub(crate) fn at(millis: u64) -> Now {
    Now::new(Instant::from_millis(millis), WallMs::new(START + millis))
}

pub(crate) fn millis(instant: Instant) -> u64 {
    instant.as_micros() / 1000
}

/// Removes the null fields of an object. The vectors omit optional keys.
pub(crate) fn without_nulls(mut value: Value) -> Value {
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
    }
    value
}

/// Returns the index of `item`, appending it if it is new.
pub(crate) fn intern<T: PartialEq>(known: &mut Vec<T>, item: T) -> usize {
    let index = known.iter().position(|other| *other == item);
    index.unwrap_or_else(|| {
        known.push(item);
        known.len() - 1
    })
}

/// The key whose seed is `byte`, repeated.
pub(crate) fn key(byte: u8) -> SecretKey {
    SecretKey::from_seed([byte; 32])
}

/// Finds the secret key of one of the four parties in WIRE.md section 14.1.
pub(crate) fn key_of(id: NodeId) -> Result<SecretKey> {
    seed_of(id).map(key)
}

/// Finds the seed byte of one of those parties.
pub(crate) fn seed_of(id: NodeId) -> Result<u8> {
    let seed = (1..=4).find(|seed| key(*seed).node_id() == id);
    seed.map_or_else(|| unknown("signer", id), Ok)
}
