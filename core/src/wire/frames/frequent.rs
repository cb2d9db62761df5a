//! A fast path that decodes, in one pass, the frames that accompany every publication: `publish`,
//! its answer `published`, and the `event` that brings it to a subscriber.
//!
//! Each decoder accepts only valid frames. For any other input, the general decoder finds the
//! violation.

use super::{Event, Frame, Publish, Published, Route, VERSION, Via};
use crate::code::OutcomeCode;
use crate::wire::Object;
use crate::wire::cbor::{Fields, Strict};

pub(super) fn decode(body: &[u8]) -> Option<Frame<'_>> {
    event(body)
        .map(Frame::Event)
        .or_else(|| publish(body).map(Frame::Publish))
        .or_else(|| published(body).map(Frame::Published))
}

fn event(body: &[u8]) -> Option<Event<'_>> {
    let mut fields = Fields::new(body)?;
    let id = fields.required("id", Strict::id)?;
    let via = fields.required("via", either([Via::Direct, Via::Mesh], Via::text))?;
    let offset = fields.required("offset", Strict::uint)?;
    version_and_type(&mut fields, "event")?;
    Some(Event {
        id,
        via,
        offset,
        publication: publication(fields)?,
    })
}

fn publish(body: &[u8]) -> Option<Publish<'_>> {
    let mut fields = Fields::new(body)?;
    let id = fields.required("id", Strict::id)?;
    let route = fields.required("route", either([Route::All, Route::One], Route::text))?;
    version_and_type(&mut fields, "publish")?;
    Some(Publish {
        id,
        route,
        publication: publication(fields)?,
    })
}

/// Decodes a `published` that is not a refusal.
fn published(body: &[u8]) -> Option<Published> {
    use OutcomeCode::{NoSubscriber, Routed};

    let mut fields = Fields::new(body)?;
    let id = fields.required("id", Strict::id)?;
    let outcome = fields.required("outcome", either([Routed, NoSubscriber], OutcomeCode::text))?;
    version_and_type(&mut fields, "published")?;
    let subscribers = fields.required("subscribers", Strict::uint)?;
    fields.finish()?;
    (subscribers == 0 || outcome == Routed).then_some(Published {
        id,
        limit: None,
        reason: None,
        outcome,
        subscribers,
    })
}

#[inline(always)]
fn version_and_type(fields: &mut Fields<'_>, frame_type: &str) -> Option<()> {
    let version = fields.required("version", Strict::uint)?;
    fields.constant("frame_type", frame_type)?;
    (version == u64::from(VERSION)).then_some(())
}

/// Reads the last field of a frame, if it has the shape of a signed object.
#[inline]
fn publication(mut fields: Fields<'_>) -> Option<&[u8]> {
    let bytes = fields.required("publication", |value| Some(value.remainder()))?;
    fields.finish()?;
    Object::parse(bytes).ok().map(|_| bytes)
}

/// Returns a reader for the text of one of two codes.
fn either<T: Copy>(
    [first, second]: [T; 2],
    text: impl Fn(T) -> &'static str,
) -> impl FnOnce(&mut Strict<'_>) -> Option<T> {
    move |value| match value.literal(text(first)) {
        Some(()) => Some(first),
        None => value.literal(text(second)).map(|()| second),
    }
}
