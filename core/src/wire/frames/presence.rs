//! The frames with which a node asks a station which members of a realm are online, and follows the
//! changes (WIRE.md section 19). This file also encodes and reads the answer's rows, one per
//! member.

#[cfg(feature = "alloc")]
use alloc::vec::Vec;
use core::fmt;

use crate::wire::NUMBER_LIMIT;
use crate::wire::cbor::Value;
use crate::{NodeId, RealmId, topic};

/// The longest cursor, in bytes.
const MAX_CURSOR: usize = 32;
/// What a row adds to its state if the member's activity follows.
const WITH_ACTIVITY: u8 = 128;
/// What an activity adds to its first byte if the topic of the refusal follows.
const WITH_TOPIC: u8 = 128;

/// Asks a station for the changes of a realm's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FindPresence<'a> {
    /// The request id. Ids increase from 1 and are shared with [`Subscribe`](super::Subscribe).
    pub id: u64,
    /// The realm.
    pub realm: RealmId,
    /// The cursor of the previous page on this link. An empty one asks for all members.
    pub cursor: &'a [u8],
}

/// The station's answer to a [`FindPresence`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PresencePage<'a> {
    /// The id of the [`FindPresence`].
    pub id: u64,
    /// Whether further rows are ready.
    pub more: bool,
    /// The concatenated rows. Decoding the frame validates them.
    pub rows: &'a [u8],
    /// Whether this page begins a list of all members, which replaces the earlier rows.
    pub reset: bool,
    /// The cursor for the next request, of at most 32 bytes.
    pub cursor: &'a [u8],
}

#[cfg(feature = "alloc")]
impl<'a> PresencePage<'a> {
    pub(crate) fn rows(&self) -> impl Iterator<Item = PresenceRow<'a>> {
        let mut rest = self.rows;
        core::iter::from_fn(move || PresenceRow::take(&mut rest))
    }
}

/// Why a member has no link to a station.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Absence {
    /// It has had none since the station started, or since it became a member.
    NotSeen = 2,
    /// It closed its last link on purpose.
    Closed = 3,
    /// Its connection broke, as when its process is killed.
    Lost = 4,
    /// It stopped answering, as when its power or its network fails. The station waits for three
    /// keepalive intervals.
    TimedOut = 5,
    /// The station ended the link, for example after a protocol error.
    Dropped = 6,
}

impl Absence {
    /// The name in lower case, such as `timed_out`.
    pub const fn text(self) -> &'static str {
        match self {
            Self::NotSeen => "not_seen",
            Self::Closed => "closed",
            Self::Lost => "lost",
            Self::TimedOut => "timed_out",
            Self::Dropped => "dropped",
        }
    }
}

impl fmt::Display for Absence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.text())
    }
}

/// What a station says about one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PresenceRow<'a> {
    pub(crate) node: NodeId,
    pub(crate) is_member: bool,
    /// `None` if the member has a link.
    pub(crate) absence: Option<Absence>,
    /// For how long that has been so.
    pub(crate) age_ms: u64,
    pub(crate) name: Option<&'a str>,
    pub(crate) activity: Option<ActivityRow<'a>>,
}

impl<'a> PresenceRow<'a> {
    /// Removes a valid row from the front of `bytes`.
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let node = NodeId::new(take_array(bytes)?);
        let [state] = take_array(bytes)?;
        Some(Self {
            node,
            is_member: state != 0,
            absence: match state & !WITH_ACTIVITY {
                0 if state == 0 => None,
                1 => None,
                2 => Some(Absence::NotSeen),
                3 => Some(Absence::Closed),
                4 => Some(Absence::Lost),
                5 => Some(Absence::TimedOut),
                6 => Some(Absence::Dropped),
                _ => return None,
            },
            age_ms: take_age(bytes)?,
            name: Some(take_name(bytes)?).filter(|name| !name.is_empty()),
            activity: match state & WITH_ACTIVITY {
                0 => None,
                _ => Some(ActivityRow::take(bytes)?),
            },
        })
    }

    #[cfg(feature = "alloc")]
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let state = match self.absence {
            Some(absence) => absence as u8,
            None => self.is_member.into(),
        };
        out.extend(self.node.as_bytes());
        out.push(state + self.activity.map_or(0, |_| WITH_ACTIVITY));
        write_age_and_name(out, self.age_ms, self.name.unwrap_or_default());
        if let Some(activity) = &self.activity {
            activity.encode(out);
        }
    }
}

/// What a station tells the realm's operator about a member (WIRE.md section 19.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ActivityRow<'a> {
    pub(crate) has_published: bool,
    /// For how long the station has accepted no fact of the member.
    pub(crate) silence_ms: u64,
    /// The member's clock minus the station's.
    pub(crate) clock_offset_ms: Option<i64>,
    /// The age and the reason of the last refusal.
    pub(crate) refusal: Option<(u64, &'a str)>,
    /// The start of that refusal's topic or filter. It can be any text.
    pub(crate) refused_topic: Option<&'a str>,
}

impl<'a> ActivityRow<'a> {
    /// The most bytes of `refused_topic`, so that a row fits the smallest frame.
    pub(crate) const MAX_TOPIC: usize = 128;

    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let [flags] = take_array(bytes).filter(|[flags]| *flags & !WITH_TOPIC <= 1)?;
        Some(Self {
            has_published: flags & 1 == 1,
            silence_ms: take_age(bytes)?,
            clock_offset_ms: Some(i64::from_be_bytes(take_array(bytes)?)).filter(|ms| *ms != 0),
            refusal: Some((take_age(bytes)?, take_name(bytes)?)).filter(|(_, it)| !it.is_empty()),
            refused_topic: match flags & WITH_TOPIC {
                0 => None,
                _ => Some(take_text(bytes).filter(|it| it.len() <= Self::MAX_TOPIC)?),
            },
        })
    }

    #[cfg(feature = "alloc")]
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.has_published) + self.refused_topic.map_or(0, |_| WITH_TOPIC));
        out.extend(self.silence_ms.min(NUMBER_LIMIT - 1).to_be_bytes());
        out.extend(self.clock_offset_ms.unwrap_or(0).to_be_bytes());
        let (age_ms, reason) = self.refusal.unwrap_or_default();
        write_age_and_name(out, age_ms, reason);
        if let Some(topic) = self.refused_topic {
            write_text(out, topic);
        }
    }
}

fn take_array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn take_age(bytes: &mut &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(take_array(bytes)?)).filter(|age| *age < NUMBER_LIMIT)
}

fn take_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let [len] = take_array(bytes)?;
    str::from_utf8(bytes.split_off(..usize::from(len))?).ok()
}

/// Takes a text that is empty or follows the rule for names, so that it is safe to print.
fn take_name<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    take_text(bytes).filter(|name| name.is_empty() || topic::is_member_name(name))
}

#[cfg(feature = "alloc")]
fn write_age_and_name(out: &mut Vec<u8>, age_ms: u64, name: &str) {
    out.extend(age_ms.min(NUMBER_LIMIT - 1).to_be_bytes());
    write_text(out, name);
}

#[cfg(feature = "alloc")]
fn write_text(out: &mut Vec<u8>, text: &str) {
    out.push(text.len() as u8);
    out.extend(text.as_bytes());
}

pub(super) fn read_rows(value: Value<'_>) -> Option<&[u8]> {
    let mut rest = value.bytes()?;
    while !rest.is_empty() {
        PresenceRow::take(&mut rest)?;
    }
    value.bytes()
}

pub(super) fn read_cursor(value: Value<'_>) -> Option<&[u8]> {
    value.bytes().filter(|cursor| cursor.len() <= MAX_CURSOR)
}
