//! Reads the single fields of a frame, and checks their types and ranges. The decoders of all
//! frames share these functions.

use super::NUMBER_LIMIT;
use super::batch::is_batch_size;
use super::cbor::{Entries, Value};
use super::frames::{History, Pace, Position, ResumeOutcome, Role, Route, Via};
use super::framing::{MAX_MAX_FRAME, MIN_MAX_FRAME};
use crate::code::{
    CloseReason, HandshakeRefusal, OutcomeCode, PublishRefusal, RecordRefusal, ResumeCode,
    SkipReason, SubscribeRefusal,
};
use crate::{LinkError, RunId, WallMs};

/// The most unreported ranges in the saved position of a lane (WIRE.md section 11).
pub(crate) const MAX_UNREPORTED: usize = 16;

/// Reads a map in one pass and binds an `Option` for each listed key.
///
/// Returns from the calling function with `UnknownField` for an unlisted key, or `BadField` for an
/// invalid value.
macro_rules! fields {
    ($entries:expr; $($name:ident: $key:literal => $read:expr),* $(,)?) => {
        $(let mut $name = None;)*
        $crate::wire::fields::each_field($entries, &[$($key,)*], &mut |mut _index, _value| {
            $(if _index == 0 {
                $name = $read(_value);
                return $name.is_some();
            }
            _index -= 1;)*
            false
        })?;
    };
}
pub(super) use fields;

/// Gives each field's index in `keys` and its value to `read`, which says whether that is valid.
///
/// All frames share this loop, because a copy for each would cost firmware some kilobytes.
pub(super) fn each_field<'a>(
    mut entries: Entries<'a>,
    keys: &[&[u8]],
    read: &mut dyn FnMut(usize, Value<'a>) -> bool,
) -> Result<(), LinkError> {
    while let Some(entry) = entries.next_entry() {
        let (key, value) = entry.ok_or(LinkError::BadField)?;
        if key == b"version" || key == b"frame_type" {
            continue;
        }
        let index = keys.iter().position(|listed| *listed == key);
        if !read(index.ok_or(LinkError::UnknownField)?, value) {
            return Err(LinkError::BadField);
        }
    }
    Ok(())
}

/// A number below 2^53.
pub(super) fn uint(value: Value<'_>) -> Option<u64> {
    value.unsigned().filter(|number| *number < NUMBER_LIMIT)
}

/// A number from 1 to 2^53 − 1.
pub(super) fn id(value: Value<'_>) -> Option<u64> {
    uint(value).filter(|number| *number > 0)
}

/// 0 or 1, because a frame has no booleans.
pub(super) fn flag(value: Value<'_>) -> Option<bool> {
    value
        .unsigned()
        .filter(|number| *number <= 1)
        .map(|number| number == 1)
}

pub(super) fn wall(value: Value<'_>) -> Option<WallMs> {
    uint(value).map(WallMs::new)
}

pub(super) fn version_number(value: Value<'_>) -> Option<u8> {
    u8::try_from(id(value)?).ok()
}

pub(super) fn batch_size(value: Value<'_>) -> Option<u8> {
    let count = u8::try_from(value.unsigned()?).ok()?;
    is_batch_size(count.into()).then_some(count)
}

pub(super) fn max_frame(value: Value<'_>) -> Option<u32> {
    let value = u32::try_from(value.unsigned()?).ok()?;
    (MIN_MAX_FRAME..=MAX_MAX_FRAME)
        .contains(&value)
        .then_some(value)
}

pub(super) fn bytes<'a, const N: usize>(value: Value<'a>) -> Option<&'a [u8; N]> {
    value.array_of()
}

pub(super) fn peers(value: Value<'_>) -> Option<&[[u8; 32]]> {
    let (peers, rest) = value.bytes()?.as_chunks();
    (rest.is_empty() && peers.len() <= super::Outstanding::MAX_PEERS).then_some(peers)
}

pub(super) fn bitmap(value: Value<'_>) -> Option<&[u8]> {
    match value {
        Value::Bytes(bytes) if bytes.len() <= super::InterestAck::MAX_BYTES => Some(bytes),
        _ => None,
    }
}

pub(super) fn text(value: Value<'_>) -> Option<&str> {
    value.text()
}

pub(super) fn detail(value: Value<'_>) -> Option<&str> {
    value
        .text()
        .filter(|text| text.len() <= super::frames::MAX_DETAIL)
}

/// Accepts any map. The publication inside is validated later.
pub(super) fn object(value: Value<'_>) -> Option<&[u8]> {
    match value {
        Value::Map(bytes) => Some(bytes),
        _ => None,
    }
}

pub(super) fn empty_map(value: Value<'_>) -> Option<()> {
    object(value).filter(|bytes| *bytes == [0xa0]).map(|_| ())
}

pub(super) fn role(value: Value<'_>) -> Option<Role> {
    Role::from_text(value.text()?)
}

pub(super) fn route(value: Value<'_>) -> Option<Route> {
    Route::from_text(value.text()?)
}

pub(super) fn via(value: Value<'_>) -> Option<Via> {
    Via::from_text(value.text()?)
}

pub(super) fn pace(value: Value<'_>) -> Option<Pace> {
    Pace::from_text(value.text()?)
}

pub(super) fn history(value: Value<'_>) -> Option<History> {
    History::from_text(value.text()?)
}

pub(super) fn handshake_refusal(value: Value<'_>) -> Option<HandshakeRefusal> {
    HandshakeRefusal::from_text(value.text()?)
}

pub(super) fn subscribe_refusal(value: Value<'_>) -> Option<SubscribeRefusal> {
    SubscribeRefusal::from_text(value.text()?)
}

pub(super) fn publish_refusal(value: Value<'_>) -> Option<PublishRefusal> {
    PublishRefusal::from_text(value.text()?).filter(|reason| *reason != PublishRefusal::NoWorker)
}

pub(super) fn record_refusal(value: Value<'_>) -> Option<RecordRefusal> {
    RecordRefusal::from_text(value.text()?)
}

pub(super) fn skip_reason(value: Value<'_>) -> Option<SkipReason> {
    SkipReason::from_text(value.text()?)
}

/// Rejects local-only reasons.
pub(super) fn close_reason(value: Value<'_>) -> Option<CloseReason> {
    CloseReason::from_text(value.text()?)
        .filter(|reason| !matches!(reason, CloseReason::Io | CloseReason::Refused))
}

/// Rejects local-only outcomes.
pub(super) fn outcome(value: Value<'_>) -> Option<OutcomeCode> {
    OutcomeCode::from_text(value.text()?)
        .filter(|outcome| !matches!(outcome, OutcomeCode::Unknown | OutcomeCode::Cancelled))
}

pub(super) fn position(value: Value<'_>) -> Option<Position> {
    let mut entries = value.entries()?;
    let (mut run, mut offset) = (None, None);
    while let Some(entry) = entries.next_entry() {
        match entry? {
            (b"run", value) => run = Some(RunId::new(*value.array_of()?)),
            (b"offset", value) => offset = Some(uint(value)?),
            _ => return None,
        }
    }
    Some(Position {
        run: run?,
        offset: offset?,
    })
}

pub(super) fn resume(value: Value<'_>) -> Option<ResumeOutcome> {
    let mut entries = value.entries()?;
    let (mut count, mut oldest, mut outcome) = (None, None, None);
    while let Some(entry) = entries.next_entry() {
        match entry? {
            (b"count", value) => count = Some(uint(value)?),
            (b"oldest", value) => oldest = Some(uint(value)?),
            (b"outcome", value) => outcome = Some(ResumeCode::from_text(value.text()?)?),
            _ => return None,
        }
    }
    match (outcome?, count, oldest) {
        (ResumeCode::None, None, None) => Some(ResumeOutcome::None),
        (ResumeCode::Resumed, Some(count), None) => Some(ResumeOutcome::Resumed { count }),
        (ResumeCode::Expired, None, Some(oldest)) => Some(ResumeOutcome::Expired { oldest }),
        _ => None,
    }
}
