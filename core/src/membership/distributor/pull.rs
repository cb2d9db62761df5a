//! Encodes and decodes a *pull*: a member's request for the keys that encrypt a group of topics
//! (WIRE.md section 13.4).
//!
//! The member sends it as the body of a call to the *distributor*, the node that hands out those
//! keys. It names the group and the wanted key, and carries the member's grants (signed
//! permissions). This file also names the distributor's two procedures, for live keys and for
//! history.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::keyring::{KeyPeriod, KeySelector, read_question, write_question};
use crate::topic;
use crate::wire::cbor::{Fields, Strict, Writer};

/// A request for a group's keys, as it travels inside a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pull<'a> {
    /// The requested key period.
    pub which: KeySelector,
    /// The group's prefix.
    pub prefix: &'a str,
    /// The member's grants, concatenated.
    pub token: &'a [u8],
}

impl<'a> Pull<'a> {
    /// Decodes the body of a request.
    pub fn decode(body: &'a [u8]) -> Option<Self> {
        let mut fields = Fields::new(body)?;
        let token = fields.required("token", Strict::bytes)?;
        let question = fields.required("question", |value| Some(value.remainder()))?;
        let (which, prefix) = read_question(question).ok()?;
        fields.finish()?;
        Some(Self {
            which,
            prefix,
            token,
        })
    }

    /// Encodes the body of a request.
    pub fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        let w = &mut Writer::new(&mut body);
        w.map(2).text("token").bytes(self.token).text("question");
        write_question(self.which, self.prefix, &mut body);
        body
    }
}

/// The organisation that a valid group prefix names.
pub(crate) fn org_of(prefix: &str) -> Option<&str> {
    topic::check_topic(prefix).ok()?;
    prefix.split('/').nth(1)
}

/// The most periods in an answer for history.
pub(crate) const RANGE_PERIODS: usize = 256;
/// The periods in each shorter answer for history. A period takes about 110 bytes.
const PART_PERIODS: [usize; 3] = [1, 8, 64];

/// The shorter parts of a range that have the requested period, the longest last.
pub(super) fn parts_of_range(
    range: &[KeyPeriod],
    which: KeySelector,
) -> impl Iterator<Item = &[KeyPeriod]> {
    let is_requested = |period: &KeyPeriod| which == KeySelector::One(*period.key().id());
    let place = range.iter().position(is_requested);
    let lengths = PART_PERIODS.into_iter().filter(|len| *len < range.len());
    lengths.filter_map(move |len| range.chunks(len).nth(place? / len))
}

/// The procedures of a distributor. Both take a [`Pull`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Procedure {
    /// Hands out keys that open live facts.
    Keys,
    /// Hands out a range of kept keys, around the one that the pull names.
    History,
}

impl Procedure {
    pub(crate) fn name(self, org: &str) -> String {
        match self {
            Self::Keys => format!("{org}/group_keys_v1"),
            Self::History => format!("{org}/group_key_history_v1"),
        }
    }
}
