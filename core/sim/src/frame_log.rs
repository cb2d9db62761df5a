//! Summarises the frames on a connection for the oracle and the trace.

use tidings::code::{CloseReason, OutcomeCode, PublishRefusal, SkipReason, SubscribeRefusal};
use tidings::crypto::Profile;
use tidings::wire::{
    Body, CreditLimits, DEFAULT_TTL_MS, Frame, JobStep, MAX_MAX_FRAME, Pace, Publication,
    ResumeOutcome, Run, SKEW_MS, Subscribe,
};
use tidings::{Instant, SubscriptionId, WallMs};

use super::group_keys::plain_of;
use super::plan::Topics;

/// The fields of a frame that the checkers need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameSummary {
    CaughtUp {
        id: u64,
    },
    Credit {
        id: u64,
        limits: CreditLimits,
    },
    Event {
        id: u64,
        fact: Fact,
        offset: u64,
        /// The length of the publication.
        bytes: u64,
    },
    /// A copy of the next event with a corrupted path.
    Forged,
    Goodbye(CloseReason),
    Handshake,
    Job {
        id: u64,
        step: JobStep,
    },
    Offer {
        id: u64,
        /// The number of the request that it answers.
        ask: u64,
        fact: Fact,
    },
    /// A frame of which only the type is recorded.
    Other(&'static str),
    Ping([u8; 16]),
    Pong([u8; 16]),
    Progress {
        id: u64,
        offset: u64,
        behind_ms: u64,
    },
    Publish {
        id: u64,
        fact: Fact,
        /// Whether the station refused the publication or turned it back.
        refused: bool,
    },
    Published {
        id: u64,
        outcome: OutcomeCode,
        subscribers: u64,
        reason: Option<PublishRefusal>,
    },
    Refused {
        id: u64,
        reason: SubscribeRefusal,
    },
    SignSingly {
        id: u64,
    },
    Skipped {
        id: u64,
        from: u64,
        to: u64,
        count: u64,
        reason: SkipReason,
    },
    Subscribe {
        id: u64,
        filter: u8,
        resume: bool,
        /// The terms of a `subscribe_paced`.
        paced: Option<(Pace, CreditLimits)>,
        /// A stream that the request feeds. `None` if all have ended before the frame was written.
        reader: Option<SubscriptionId>,
    },
    Subscribed {
        id: u64,
        resume: ResumeOutcome,
        offset: u64,
    },
    Unsubscribe {
        id: u64,
    },
}

/// A publication as it is seen on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fact {
    /// The publication's index in the run, read from its payload.
    pub(super) number: u32,
    pub(super) epoch: u64,
    pub(super) seq: u64,
    pub(super) published_at: WallMs,
    pub(super) expires_at: WallMs,
}

impl Fact {
    /// Whether its publisher has chosen a time to live. No plan chooses the default one.
    pub(super) fn has_ttl(&self) -> bool {
        let life = u64::from(DEFAULT_TTL_MS) + SKEW_MS;
        self.expires_at != self.published_at.saturating_add(life)
    }
}

/// A frame in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Record {
    /// The pipe's byte offset at the end of the frame.
    pub(super) end: u64,
    /// The position in its run, or 0.
    pub(super) member: u8,
    pub(super) written: Instant,
    pub(super) note: FrameSummary,
}

/// Reads the publication number from the start of a CBOR byte string.
pub(super) fn number_of(payload: &[u8]) -> Option<u32> {
    let skip = match payload.first()? {
        0x40..=0x57 => 1,
        0x58 => 2,
        _ => 3,
    };
    let bytes = payload.get(skip..skip + 4)?;
    Some(u32::from_be_bytes(bytes.try_into().ok()?))
}

/// Builds a payload of `size` bytes (at least 4) that starts with `number`.
pub(super) fn payload_of(number: u32, size: usize) -> alloc::vec::Vec<u8> {
    let size = size.clamp(4, 60_000);
    let mut payload = alloc::vec::Vec::with_capacity(size + 3);
    match size {
        0..=23 => payload.push(0x40 | size as u8),
        24..=255 => payload.extend_from_slice(&[0x58, size as u8]),
        _ => {
            payload.push(0x59);
            payload.extend_from_slice(&(size as u16).to_be_bytes());
        }
    }
    payload.extend_from_slice(&number.to_be_bytes());
    payload.resize(payload.len() + size - 4, 0xa5);
    payload
}

/// Decodes a body into its frame, or into those for which it stands. A handshake frame has none.
pub(super) fn frames<'a>(body: &'a [u8], run: &'a mut Run) -> alloc::vec::Vec<Frame<'a>> {
    match Frame::decode_with(body, u64::MAX) {
        Ok(frame) if run.expand(&frame, MAX_MAX_FRAME) == Ok(true) => run.frames().collect(),
        frame => frame.into_iter().collect(),
    }
}

/// Summarises a frame that is not a run.
pub(super) fn summarize(frame: Frame<'_>, profile: Profile, topics: &Topics) -> FrameSummary {
    let subscribe = |s: &Subscribe<'_>, paced| FrameSummary::Subscribe {
        id: s.id,
        filter: topics.filter_number(s.filter),
        resume: s.resume.is_some(),
        paced,
        reader: None,
    };
    match frame {
        Frame::CaughtUp(id) => FrameSummary::CaughtUp { id },
        Frame::Credit(credit) => FrameSummary::Credit {
            id: credit.id,
            limits: credit.limits,
        },
        Frame::Event(event) => match fact_of(event.publication, profile) {
            Some(fact) => FrameSummary::Event {
                id: event.id,
                fact,
                offset: event.offset,
                bytes: event.publication.len() as u64,
            },
            None => FrameSummary::Other("event"),
        },
        Frame::Goodbye(goodbye) => FrameSummary::Goodbye(goodbye.reason),
        Frame::Job(step, id) => FrameSummary::Job { id, step },
        Frame::JobOffer(offer) => match fact_of(offer.publication, profile) {
            Some(fact) => FrameSummary::Offer {
                id: offer.id,
                ask: offer.offset,
                fact,
            },
            None => FrameSummary::Other("job_offer"),
        },
        Frame::Ping(nonce) => FrameSummary::Ping(*nonce),
        Frame::Pong(nonce) => FrameSummary::Pong(*nonce),
        Frame::Progress(p) => FrameSummary::Progress {
            id: p.id,
            offset: p.offset,
            behind_ms: p.behind_ms,
        },
        Frame::Publish(publish) => match fact_of(publish.publication, profile) {
            Some(fact) => FrameSummary::Publish {
                id: publish.id,
                fact,
                refused: false,
            },
            None => FrameSummary::Other("publish"),
        },
        Frame::Published(p) => FrameSummary::Published {
            id: p.id,
            outcome: p.outcome,
            subscribers: p.subscribers,
            reason: p.reason,
        },
        Frame::Refused(r) => FrameSummary::Refused {
            id: r.id,
            reason: r.reason,
        },
        Frame::SignSingly(id) => FrameSummary::SignSingly { id },
        Frame::Skipped(s) => FrameSummary::Skipped {
            id: s.id,
            from: s.from,
            to: s.to,
            count: s.count,
            reason: s.reason,
        },
        Frame::Subscribe(s) => subscribe(&s, None),
        Frame::SubscribePaced(s) | Frame::SubscribeTallied(s) => {
            subscribe(&s.subscribe, Some((s.paced, s.limits)))
        }
        Frame::Subscribed(s) => FrameSummary::Subscribed {
            id: s.id,
            resume: s.resume,
            offset: s.position.offset,
        },
        Frame::Unsubscribe(id) => FrameSummary::Unsubscribe { id },
        Frame::Checkpoint(_) => FrameSummary::Other("checkpoint"),
        Frame::Replayed(_) => FrameSummary::Other("replayed"),
        Frame::Outstanding(list) if list.peers.is_empty() => FrameSummary::Other("outstanding 0"),
        Frame::Outstanding(_) => FrameSummary::Other("outstanding"),
        Frame::LogSync(_) => FrameSummary::Other("log_sync"),
        Frame::Pass(_) => FrameSummary::Other("pass"),
        Frame::Received(_) => FrameSummary::Other("received"),
        Frame::Keepalive { .. } => FrameSummary::Other("keepalive"),
        Frame::LogEnd(_) => FrameSummary::Other("log_end"),
        Frame::FeedOpen(_) => FrameSummary::Other("feed_open"),
        Frame::FeedSync(_) => FrameSummary::Other("feed_sync"),
        Frame::Interest(_) => FrameSummary::Other("interest"),
        Frame::InterestAck(_) => FrameSummary::Other("interest_ack"),
        Frame::InterestIdle(_) => FrameSummary::Other("interest_idle"),
        _ => FrameSummary::Other("other"),
    }
}

pub(super) fn fact_of(object: &[u8], profile: Profile) -> Option<Fact> {
    let publication = Publication::parse(object, profile).ok()?;
    // Publisher announcements use other topics and are not tracked.
    if !publication.topic.starts_with("sim/") {
        return None;
    }
    let number = match publication.body {
        Body::Payload(payload) => number_of(payload)?,
        _ => number_of(&plain_of(&publication)?)?,
    };
    Some(Fact {
        number,
        epoch: publication.epoch?,
        seq: publication.seq,
        published_at: publication.published_at,
        expires_at: publication.expires_at(),
    })
}
