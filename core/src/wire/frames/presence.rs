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
    /// It stopped answering, as when its power or its network fails.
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
}

impl<'a> PresenceRow<'a> {
    /// Removes a valid row from the front of `bytes`.
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let (node, rest) = bytes.split_first_chunk()?;
        let (&state, rest) = rest.split_first()?;
        let (age, rest) = rest.split_first_chunk()?;
        let (&name_len, rest) = rest.split_first()?;
        let (name, rest) = rest.split_at_checked(name_len.into())?;
        let row = Self {
            node: NodeId::new(*node),
            is_member: state != 0,
            absence: match state {
                0 | 1 => None,
                2 => Some(Absence::NotSeen),
                3 => Some(Absence::Closed),
                4 => Some(Absence::Lost),
                5 => Some(Absence::TimedOut),
                6 => Some(Absence::Dropped),
                _ => return None,
            },
            age_ms: u64::from_be_bytes(*age),
            name: Some(str::from_utf8(name).ok()?).filter(|name| !name.is_empty()),
        };
        *bytes = rest;
        (row.age_ms < NUMBER_LIMIT && row.name.is_none_or(topic::is_member_name)).then_some(row)
    }

    #[cfg(feature = "alloc")]
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let name = self.name.unwrap_or_default();
        out.extend(self.node.as_bytes());
        out.push(match self.absence {
            Some(absence) => absence as u8,
            None => self.is_member.into(),
        });
        out.extend(self.age_ms.min(NUMBER_LIMIT - 1).to_be_bytes());
        out.push(name.len() as u8);
        out.extend(name.as_bytes());
    }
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
