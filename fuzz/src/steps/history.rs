//! Decodes fuzz input into the frames of a station that ignores credit and misplaces history.

use tidings::code::{SkipReason, SubscribeRefusal};
use tidings::wire::{
    Checkpoint, Event, Frame, Outstanding, Progress, Refused, ResumeOutcome, Skipped, Subscribed,
    Via,
};

use crate::harness::hostile::Harness;
use crate::harness::peer::key_of;
use crate::input::draft::{PublicationSpec, node};
use crate::steps::common::{burst, link, position, signed_at, spec};

const BEHIND_MS: [u64; 4] = [0, 1, 1_000_000, 1 << 52];

/// Sends frames for one of the machine's subscriptions, or nothing if the link has none.
pub fn step(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3]) -> Option<()> {
    let at = link(kind);
    let (id, events) = harness.credits.pick_stated(at, a >> 5 & 3)?;
    let peers = [*node(key_of(usize::from(c % 4))).as_bytes(), [c; 32]];
    let frame = match (kind % 16, a % 8) {
        (13, choice) if harness.setup.peer_logs => match choice % 4 {
            0 => Frame::LogEnd(id),
            // This one concerns a subscription of the peer.
            1 => Frame::LogSync(harness.credits.pick_granted(at, b).map_or(id, |(id, _)| id)),
            _ => Frame::Outstanding(Outstanding {
                id,
                peers: &peers[..usize::from(b % 3)],
            }),
        },
        (9 | 10, _) => {
            let first = spec(harness, 10 + u64::from(b / 64), b, c);
            for (seq, offset) in (first.seq..).zip(events + 1..).take(burst(a)) {
                let spec = PublicationSpec {
                    seq,
                    at: signed_at(harness, a >> 2),
                    ..first
                };
                let event = Event {
                    id,
                    via: Via::Direct,
                    // A last value has the offset 0.
                    offset: if a >= 128 { 0 } else { offset },
                    publication: &harness.publication(&spec),
                };
                harness.frame(at, &Frame::Event(event));
            }
            return Some(());
        }
        (11, choice) => Frame::Subscribed(Subscribed {
            id,
            resume: match choice % 4 {
                1 => ResumeOutcome::Resumed { count: b.into() },
                2 => ResumeOutcome::Expired { oldest: b.into() },
                _ => ResumeOutcome::None,
            },
            position: position(c),
        }),
        (_, 0 | 1) => Frame::Replayed(id),
        (_, 2) => Frame::CaughtUp(id),
        (_, 3) => Frame::Checkpoint(Checkpoint {
            id,
            position: position(c),
        }),
        (_, 4 | 5) => Frame::Progress(Progress {
            id,
            offset: events + u64::from(c),
            behind_ms: BEHIND_MS[usize::from(b % 4)],
        }),
        (_, 6) => Frame::Skipped(Skipped {
            id,
            to: 0,
            from: BEHIND_MS[usize::from(b % 4)],
            peer: None,
            count: c.into(),
            reason: SkipReason::Expired,
        }),
        _ => Frame::Refused(Refused {
            id,
            limit: None,
            reason: SubscribeRefusal::NotKept,
        }),
    };
    harness.frame(at, &frame);
    Some(())
}
