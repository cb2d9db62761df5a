//! Frame decoding. Errors are reported in the order of WIRE.md section 3.

use super::{
    Challenge, Connect, Event, FeedOpen, Frame, Goodbye, Hello, Interest, InterestAck,
    InterestEntries, Opener, Phase, Progress, Publish, Published, Refused, Skipped, Subscribe,
    Subscribed, VERSION,
};
use crate::NodeId;
use crate::RealmId;
use crate::code::{OutcomeCode, SkipReason};
use crate::error::LinkError;
use crate::wire::MAX_HEAD;
use crate::wire::cbor::{self, Entries, Reader, SliceSink, Value};
use crate::wire::fields::{self as read, fields};
use crate::wire::object::Object;

impl<'a> Frame<'a> {
    /// Decodes a frame body. After the handshake, an unknown type yields [`Frame::Unknown`].
    ///
    /// # Errors
    /// Returns the first violation, in WIRE.md's order. The contents of a `publication` are
    /// validated separately.
    pub fn decode(body: &'a [u8], phase: Phase) -> Result<Self, LinkError> {
        if phase == Phase::Established
            && let Some((event, _)) = plain_event(body)
        {
            return Ok(Self::Event(event));
        }
        Self::decode_general(body, phase)
    }

    /// Decodes any frame, or finds the first violation.
    pub(super) fn decode_general(body: &'a [u8], phase: Phase) -> Result<Self, LinkError> {
        cbor::check(body, false)?;
        let Some(entries) = Reader::new(body).entries() else {
            return Err(LinkError::NotAMap);
        };
        let (mut frame_type, mut version) = (None, None);
        let mut reader = Reader::new(body);
        for _ in 0..reader.map().unwrap_or(0) {
            match reader.key() {
                Some(b"frame_type") => frame_type = reader.value().and_then(Value::text),
                Some(b"version") => version = reader.value(),
                Some(_) => {
                    reader.skip();
                }
                None => return Err(LinkError::BadField),
            }
        }
        let frame_type = frame_type.ok_or(LinkError::NoFrameType)?;
        if version.ok_or(LinkError::MissingField)? != Value::Unsigned(u64::from(VERSION)) {
            return Err(LinkError::BadVersion);
        }
        match phase {
            Phase::Established => established(frame_type, entries),
            Phase::Opener if frame_type == "opener" => opener(entries),
            Phase::Challenge if frame_type == "challenge" => challenge(entries),
            Phase::Connect if frame_type == "connect" => connect(entries),
            Phase::Hello if frame_type == "hello" => hello(entries),
            Phase::Challenge if frame_type == "hello" => match hello(entries)? {
                refusal @ Self::Hello(Hello::Refused(_)) => Ok(refusal),
                _ => Err(LinkError::UnexpectedFrame),
            },
            _ => Err(LinkError::UnexpectedFrame),
        }
    }
}

/// Decodes a valid `event` without the general decoder's three passes. Returns `None` otherwise.
///
/// Events dominate traffic, and a duplicate costs little besides decoding. The frame is valid if
/// encoding its fields again gives the same bytes.
pub(crate) fn plain_event(body: &[u8]) -> Option<(Event<'_>, Object<'_>)> {
    let mut reader = Reader::new(body);
    reader.map()?;
    let id = read::id(reader.field("id")?.value()?)?;
    let via = read::via(reader.field("via")?.value()?)?;
    let offset = read::uint(reader.field("offset")?.value()?)?;

    let mut head = [0; MAX_HEAD];
    let mut sink = SliceSink::new(&mut head);
    super::encode::event_entries(&mut sink, id, via, offset);
    let len = sink.finish().ok()?;
    let publication = body.strip_prefix(head.get(..len)?)?;
    let object = Object::parse(publication).ok()?;
    Some((
        Event {
            id,
            via,
            offset,
            publication,
        },
        object,
    ))
}

fn established<'a>(frame_type: &'a str, entries: Entries<'a>) -> Result<Frame<'a>, LinkError> {
    match frame_type {
        "event" => event(entries),
        "feed_open" => {
            fields!(entries; mesh: b"mesh" => read::bytes, resume: b"resume" => read::position);
            Ok(Frame::FeedOpen(FeedOpen { mesh, resume }))
        }
        "feed_sync" => {
            fields!(entries; offset: b"offset" => read::uint);
            Ok(Frame::FeedSync(required(offset)?))
        }
        "goodbye" => goodbye(entries),
        "interest" => interest(entries),
        "interest_ack" => interest_ack(entries),
        "interest_idle" => {
            fields!(entries; idle: b"entries" => InterestEntries::read);
            Ok(Frame::InterestIdle(required(idle)?))
        }
        "interest_wanted" => {
            fields!(entries;);
            Ok(Frame::InterestWanted)
        }
        "ping" => nonce(entries).map(Frame::Ping),
        "pong" => nonce(entries).map(Frame::Pong),
        "progress" => progress(entries),
        "publish" => publish(entries),
        "published" => published(entries),
        "refused" => refused(entries),
        "skipped" => skipped(entries),
        "subscribe" => subscribe(entries),
        "subscribed" => subscribed(entries),
        "unsubscribe" => {
            fields!(entries; id: b"id" => read::id);
            Ok(Frame::Unsubscribe(required(id)?))
        }
        "opener" | "challenge" | "connect" | "hello" => Err(LinkError::UnexpectedFrame),
        unknown => Ok(Frame::Unknown(unknown)),
    }
}

fn required<T>(field: Option<T>) -> Result<T, LinkError> {
    field.ok_or(LinkError::MissingField)
}

fn require(holds: bool) -> Result<(), LinkError> {
    if holds {
        Ok(())
    } else {
        Err(LinkError::BadField)
    }
}

fn opener(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        last: b"last" => read::version_number,
        first: b"first" => read::version_number,
    );
    let (last, first) = (required(last)?, required(first)?);
    require(first <= last)?;
    Ok(Frame::Opener(Opener { first, last }))
}

fn challenge(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        key: b"key" => read::bytes,
        mesh: b"mesh" => read::bytes,
        nonce: b"nonce" => read::bytes,
        profile: b"profile" => read::text,
        wall: b"wall_ms" => read::wall,
        max_frame: b"max_frame" => read::max_frame,
        capabilities: b"capabilities" => read::uint,
    );
    Ok(Frame::Challenge(Challenge {
        key: required(key)?,
        mesh: required(mesh)?,
        nonce: required(nonce)?,
        profile: required(profile)?,
        wall: required(wall)?,
        max_frame: required(max_frame)?,
        capabilities: required(capabilities)?,
    }))
}

fn connect(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        key: b"key" => read::bytes,
        role: b"role" => read::role,
        nonce: b"nonce" => read::bytes,
        proof: b"proof" => read::bytes,
        profile: b"profile" => read::text,
        max_frame: b"max_frame" => read::max_frame,
        capabilities: b"capabilities" => read::uint,
    );
    Ok(Frame::Connect(Connect {
        key: required(key)?,
        role: required(role)?,
        nonce: required(nonce)?,
        proof: required(proof)?,
        profile: required(profile)?,
        max_frame: required(max_frame)?,
        capabilities: required(capabilities)?,
    }))
}

fn hello(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        proof: b"proof" => read::bytes,
        refusal: b"refusal" => read::handshake_refusal,
    );
    match (proof, refusal) {
        (Some(proof), None) => Ok(Frame::Hello(Hello::Accepted(proof))),
        (None, Some(refusal)) => Ok(Frame::Hello(Hello::Refused(refusal))),
        _ => Err(LinkError::BadField),
    }
}

fn subscribe(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        realm: b"realm" => read::bytes,
        filter: b"filter" => read::text,
        resume: b"resume" => read::position,
        options: b"options" => read::empty_map,
    );
    let frame = Subscribe {
        id: required(id)?,
        realm: RealmId::new(*required(realm)?),
        filter: required(filter)?,
        resume,
    };
    required(options)?;
    Ok(Frame::Subscribe(frame))
}

fn subscribed(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        resume: b"resume" => read::resume,
        position: b"position" => read::position,
    );
    Ok(Frame::Subscribed(Subscribed {
        id: required(id)?,
        resume: required(resume)?,
        position: required(position)?,
    }))
}

fn refused(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        limit: b"limit" => read::uint,
        reason: b"reason" => read::subscribe_refusal,
    );
    Ok(Frame::Refused(Refused {
        id: required(id)?,
        limit,
        reason: required(reason)?,
    }))
}

fn publish(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        route: b"route" => read::route,
        publication: b"publication" => read::object,
    );
    Ok(Frame::Publish(Publish {
        id: required(id)?,
        route: required(route)?,
        publication: required(publication)?,
    }))
}

fn published(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        limit: b"limit" => read::uint,
        reason: b"reason" => read::publish_refusal,
        outcome: b"outcome" => read::outcome,
        subscribers: b"subscribers" => read::uint,
    );
    let frame = Published {
        id: required(id)?,
        limit,
        reason,
        outcome: required(outcome)?,
        subscribers: required(subscribers)?,
    };
    require(reason.is_some() == (frame.outcome == OutcomeCode::Refused))?;
    require(limit.is_none() || reason.is_some())?;
    require(frame.subscribers == 0 || frame.outcome == OutcomeCode::Routed)?;
    Ok(Frame::Published(frame))
}

fn event(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        via: b"via" => read::via,
        offset: b"offset" => read::uint,
        publication: b"publication" => read::object,
    );
    Ok(Frame::Event(Event {
        id: required(id)?,
        via: required(via)?,
        offset: required(offset)?,
        publication: required(publication)?,
    }))
}

fn progress(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        offset: b"offset" => read::uint,
        behind_ms: b"behind_ms" => read::uint,
    );
    Ok(Frame::Progress(Progress {
        id: required(id)?,
        offset: required(offset)?,
        behind_ms: required(behind_ms)?,
    }))
}

fn skipped(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        id: b"id" => read::id,
        to: b"to" => read::uint,
        from: b"from" => read::uint,
        peer: b"peer" => read::bytes,
        count: b"count" => read::uint,
        reason: b"reason" => read::skip_reason,
    );
    let frame = Skipped {
        id: required(id)?,
        to: required(to)?,
        from: required(from)?,
        peer: peer.map(|peer| NodeId::new(*peer)),
        count: required(count)?,
        reason: required(reason)?,
    };
    require(frame.from >= frame.to)?;
    require(peer.is_some() == (frame.reason == SkipReason::PeerInterrupted))?;
    Ok(Frame::Skipped(frame))
}

fn nonce(entries: Entries<'_>) -> Result<&[u8; 16], LinkError> {
    fields!(entries; nonce: b"nonce" => read::bytes);
    required(nonce)
}

fn goodbye(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        detail: b"detail" => read::detail,
        reason: b"reason" => read::close_reason,
    );
    Ok(Frame::Goodbye(Goodbye {
        detail: required(detail)?,
        reason: required(reason)?,
    }))
}

fn interest(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        add: b"add" => InterestEntries::read,
        remove: b"remove" => InterestEntries::read,
        to_version: b"to_version" => read::uint,
        from_version: b"from_version" => read::uint,
    );
    Ok(Frame::Interest(Interest {
        add: required(add)?,
        remove: required(remove)?,
        to_version: required(to_version)?,
        from_version: required(from_version)?,
    }))
}

fn interest_ack(entries: Entries<'_>) -> Result<Frame<'_>, LinkError> {
    fields!(entries;
        accepted: b"accepted" => read::bitmap,
        to_version: b"to_version" => read::uint,
    );
    Ok(Frame::InterestAck(InterestAck {
        accepted: required(accepted)?,
        to_version: required(to_version)?,
    }))
}
