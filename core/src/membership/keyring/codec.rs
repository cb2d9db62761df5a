//! Encodes and decodes a member's request for the encryption keys of a group of topics, and the
//! answer of the distributor, the node that hands them out (WIRE.md section 6.2).
//!
//! Both sides use this file, so that they agree on the format. The caller encrypts and sends the
//! bytes.

use super::{KeyPeriod, KeySelector, KeysFault, MOST_PERIODS};
use crate::base::time::WallMs;
use crate::code::SealPolicy;
use crate::wire::NUMBER_LIMIT;
use crate::wire::cbor::{self, Reader, Sink, Value, Writer};

/// Appends a key request for the group with this prefix.
pub fn write_question<S: Sink + ?Sized>(which: KeySelector, prefix: &str, out: &mut S) {
    let w = &mut Writer::new(out);
    w.map(2).text("epoch");
    match which {
        KeySelector::Current => w.text("current"),
        KeySelector::One(id) => w.bytes(&id),
    };
    w.text("prefix").text(prefix);
}

/// Decodes a key request into its selector and group prefix.
///
/// # Errors
/// [`KeysFault::Malformed`].
pub fn read_question(bytes: &[u8]) -> Result<(KeySelector, &str), KeysFault> {
    let question = || {
        cbor::check(bytes, false).ok()?;
        let mut entries = Reader::new(bytes).entries()?;
        let (mut which, mut prefix) = (None, None);
        while let Some(entry) = entries.next_entry() {
            match entry? {
                (b"epoch", Value::Text("current")) => which = Some(KeySelector::Current),
                (b"epoch", value) => which = Some(KeySelector::One(*value.array_of()?)),
                (b"prefix", value) => prefix = Some(value.text()?),
                _ => return None,
            }
        }
        Some((which?, prefix?))
    };
    question().ok_or(KeysFault::Malformed)
}

/// Appends an answer. It contains secrets, so the caller must encrypt it and wipe `out`.
pub fn write_answer<S: Sink + ?Sized>(
    policy: SealPolicy,
    prefix: &str,
    periods: &[KeyPeriod],
    out: &mut S,
) {
    write_answer_with(policy, prefix, periods, (Terms::default(), &[]), out);
}

/// What a distributor offers beyond the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Terms {
    /// How long it keeps a key after its period for history, in milliseconds.
    pub(crate) keeps_ms: Option<u64>,
    /// Whether a live membership extends a grant.
    pub(crate) extends: bool,
}

/// Like [`write_answer`], with the distributor's terms and the prefixes under which the group's
/// keys must seal nothing.
pub(crate) fn write_answer_with<S: Sink + ?Sized>(
    policy: SealPolicy,
    prefix: &str,
    periods: &[KeyPeriod],
    (terms, restricted): (Terms, &[&str]),
    out: &mut S,
) {
    let w = &mut Writer::new(out);
    let optional = [
        terms.keeps_ms.is_some(),
        terms.extends,
        !restricted.is_empty(),
    ];
    w.map(
        3 + optional
            .into_iter()
            .filter(|is_present| *is_present)
            .count(),
    );
    if let Some(millis) = terms.keeps_ms {
        w.text("keeps").unsigned(millis);
    }
    w.text("epochs").array(periods.len());
    for period in periods {
        w.map(5).text("id").bytes(period.key.id());
        w.text("key").bytes(period.key.secret());
        w.text("issued_at").unsigned(period.issued_at.as_millis());
        let accept_until = period.accept_until.as_millis();
        w.text("accept_until").unsigned(accept_until);
        let publish_until = period.publish_until.as_millis();
        w.text("publish_until").unsigned(publish_until);
    }
    w.text("policy").text(policy.text());
    w.text("prefix").text(prefix);
    if terms.extends {
        w.text("extends").unsigned(1);
    }
    if !restricted.is_empty() {
        w.text("restricted").array(restricted.len());
        for prefix in restricted {
            w.text(prefix);
        }
    }
}

/// Reads the policy and periods of a well-formed answer. Unknown fields are ignored.
#[derive(Clone, Copy, Debug)]
pub struct AnswerReader<'a> {
    policy: SealPolicy,
    periods: Reader<'a>,
    left: u64,
    /// Text items, one after the other.
    restricted: Reader<'a>,
    #[cfg_attr(
        not(feature = "alloc"),
        allow(dead_code, reason = "only a client pulls")
    )]
    pub(crate) terms: Terms,
}

impl<'a> AnswerReader<'a> {
    /// Validates an answer for the group with this prefix.
    ///
    /// # Errors
    /// [`KeysFault::Malformed`], or [`KeysFault::Count`] for more than two periods.
    pub fn new(bytes: &'a [u8], prefix: &str) -> Result<Self, KeysFault> {
        Self::with_limit(bytes, prefix, MOST_PERIODS)
    }

    /// Like [`new`](Self::new), for an answer with up to `most` periods.
    pub(crate) fn with_limit(
        bytes: &'a [u8],
        prefix: &str,
        most: usize,
    ) -> Result<Self, KeysFault> {
        let answer = || {
            cbor::check(bytes, true).ok()?;
            let mut entries = Reader::new(bytes).entries()?;
            let (mut policy, mut periods, mut told) = (None, None, None);
            let (mut restricted, mut terms) = (Reader::new(&[]), Terms::default());
            while let Some(entry) = entries.next_entry() {
                match entry? {
                    (b"epochs", Value::Array(list)) => periods = Some(list),
                    (b"policy", value) => policy = SealPolicy::from_text(value.text()?),
                    (b"prefix", value) => told = value.text(),
                    (b"restricted", Value::Array(list)) => restricted = texts(list)?,
                    (b"keeps", value) => terms.keeps_ms = value.unsigned(),
                    (b"extends", value) => terms.extends = value.unsigned() == Some(1),
                    (b"epochs" | b"restricted", _) => return None,
                    _ => (),
                }
            }
            let mut periods = Reader::new(periods?);
            let left = periods.array()?;
            (told? == prefix).then_some(Self {
                policy: policy?,
                periods,
                left,
                restricted,
                terms,
            })
        };
        let answer: Self = answer().ok_or(KeysFault::Malformed)?;
        // Validate every period before the caller uses any.
        let mut all = answer;
        while let Some(period) = all.next_period() {
            period?;
        }
        match answer.left {
            0 => Err(KeysFault::Count),
            left if left > most as u64 => Err(KeysFault::Count),
            _ => Ok(answer),
        }
    }

    /// Returns the group's seal policy.
    pub fn policy(&self) -> SealPolicy {
        self.policy
    }

    /// Returns the prefixes under which a publisher must seal nothing with this group's keys.
    ///
    /// A client checks them for the keys that it pulls itself. A driver that contacts the
    /// distributor must check them before it publishes.
    pub fn restricted(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut items = self.restricted;
        core::iter::from_fn(move || items.text())
    }

    /// The number of periods that are left to read.
    #[cfg(feature = "alloc")]
    pub(crate) fn left(&self) -> usize {
        self.left as usize
    }

    /// The next period.
    pub fn next_period(&mut self) -> Option<Result<KeyPeriod, KeysFault>> {
        self.left = self.left.checked_sub(1)?;
        Some(self.period().ok_or(KeysFault::Malformed))
    }

    fn period(&mut self) -> Option<KeyPeriod> {
        let mut entries = self.periods.value()?.entries()?;
        let (mut id, mut key, mut times) = (None, None, [None; 3]);
        while let Some(entry) = entries.next_entry() {
            let (name, value) = entry?;
            let time = |value: Value<'_>| {
                let number = value.unsigned().filter(|number| *number < NUMBER_LIMIT);
                number.map(WallMs::new)
            };
            match name {
                b"id" => id = Some(*value.array_of()?),
                b"key" => key = Some(value.array_of()?),
                b"issued_at" => times[0] = Some(time(value)?),
                b"publish_until" => times[1] = Some(time(value)?),
                b"accept_until" => times[2] = Some(time(value)?),
                _ => (),
            }
        }
        let [Some(issued_at), Some(publish_until), Some(accept_until)] = times else {
            return None;
        };
        Some(KeyPeriod {
            accept_until,
            ..KeyPeriod::new(id?, *key?, issued_at, publish_until)
        })
    }
}

/// Returns a reader at the first item of an array, if all its items are text.
fn texts(array: &[u8]) -> Option<Reader<'_>> {
    let mut items = Reader::new(array);
    items.array()?;
    let mut rest = items;
    while !rest.is_done() {
        rest.text()?;
    }
    Some(items)
}
