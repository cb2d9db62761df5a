//! Decodes fuzz input into the frames of jobs. Most are valid, because they take their ids and
//! numbers from the models.

use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::wire::{Event, Frame, JobStep, Publish, Published, Route, Via};

use crate::harness::hostile::Harness;
use crate::harness::peer::key_of;
use crate::input::draft::PublicationSpec;
use crate::steps::common::{burst, link, signed_at, spec};

const STEPS: [JobStep; 4] = [
    JobStep::Wanted,
    JobStep::Taken,
    JobStep::Returned,
    JobStep::Refused,
];
const REFUSALS: [PublishRefusal; 4] = [
    PublishRefusal::QueueFull,
    PublishRefusal::Draining,
    PublishRefusal::Unconfirmed,
    PublishRefusal::WorkerRefused,
];

/// Runs a step of a station's worker, sender or peer. It does nothing if its id is missing.
pub fn to_station(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3]) -> Option<()> {
    let at = link(kind);
    match kind % 16 {
        9..=11 => {
            let (id, _) = harness.credits.pick_granted(at, b)?;
            let id = id + u64::from(c == 255);
            harness.frame(at, &Frame::Job(STEPS[usize::from(a % 4)], id));
        }
        12 | 13 => {
            for index in 0..burst(a) as u8 {
                let publish = Publish {
                    id: harness.next_id(at),
                    route: Route::One,
                    publication: &job(harness, key_of(at), b, c.wrapping_add(index)),
                };
                harness.frame(at, &Frame::Publish(publish));
            }
        }
        _ => answer(harness, at, a)?,
    }
    Some(())
}

/// Runs a step of a client's station. It does nothing if its id is missing.
pub fn to_client(harness: &mut Harness<'_>, kind: u8, [a, b, c]: [u8; 3]) -> Option<()> {
    let at = link(kind);
    if kind % 16 > 11 {
        return answer(harness, at, a);
    }
    let (id, _) = harness.credits.pick_stated(at, a % 8)?;
    let error = [0, 0, 0, 0, 0, 0, 1, -1][usize::from(a >> 5)];
    let ask = harness.jobs.requests(at, id).saturating_add_signed(error);
    let offer = Event {
        id,
        via: Via::Direct,
        offset: ask.max(1),
        publication: &job(harness, 10, b, c),
    };
    harness.frame(at, &Frame::JobOffer(offer));
    Some(())
}

fn job(harness: &mut Harness<'_>, key: u64, b: u8, c: u8) -> Vec<u8> {
    let spec = PublicationSpec {
        one: true,
        at: signed_at(harness, b >> 5),
        ..spec(harness, key, b, c)
    };
    harness.publication(&spec)
}

/// Answers the last job that the machine has sent on this link.
fn answer(harness: &mut Harness<'_>, at: usize, choice: u8) -> Option<()> {
    let reason = REFUSALS.get(usize::from(choice % 6)).copied();
    let outcome = match choice % 6 {
        4 => OutcomeCode::Routed,
        5 => OutcomeCode::NoSubscriber,
        _ => OutcomeCode::Refused,
    };
    let answer = Published {
        id: harness.jobs.last_sent(at)?,
        limit: None,
        reason,
        outcome,
        subscribers: u64::from(outcome == OutcomeCode::Routed),
    };
    harness.frame(at, &Frame::Published(answer));
    Some(())
}
