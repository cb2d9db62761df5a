//! Conformance cases that check that a subscriber tells its application when it misses
//! publications. The cases play a server that skips publications, refuses the subscription, or
//! sends a publication that the subscriber cannot decrypt.
//!
//! The list here also has cases that play test vectors, whose code is in other files.

use serde_json::json;
use tidings::code::{SkipReason, SubscribeRefusal};
use tidings::wire::{Frame, Refused};

use crate::rig::Rig;
use crate::rules::Blame;
use crate::subscription::Subscription;
use crate::wait::{Case, Checked};
use crate::{node_vectors, sequence_vectors};

pub const ALL: &[Case<Rig>] = &[
    ("station_skipped", skipped),
    ("withdrawn", withdrawn),
    ("cut_replay", node_vectors::cut_replay),
    ("epochs", sequence_vectors::epochs),
    ("publishers", sequence_vectors::publishers),
    ("sealed", sealed),
];

/// The lost publications are another publisher's, so no sequence number reveals them.
fn skipped(rig: &mut Rig) -> Checked {
    use SkipReason::{Budget, Expired, Overrun, PeerInterrupted, TooLarge};
    let mut link = rig.begin()?;
    let losses = [
        (Overrun, 3),
        (Expired, 1),
        (Overrun, 0),
        (TooLarge, 1),
        (PeerInterrupted, 0),
        (Budget, 2),
    ];
    for (seq, (reason, count)) in (2..).zip(losses) {
        link.queue_skipped(reason, count);
        rig.expect(&mut link, &json!({ "notice": "gap" }))
            .context(format_args!(
                "after `skipped` with {} and the count {count}:",
                reason.text()
            ))?;
        rig.deliver(&mut link, seq)?;
    }
    Ok(())
}

fn withdrawn(rig: &mut Rig) -> Checked {
    rig.scene("`refused` after `subscribed`", |rig| {
        let link = rig.begin()?;
        refuse(rig, link, SubscribeRefusal::NotAllowed, None)
    })?;
    rig.scene("`refused` as the answer", |rig| {
        let link = rig.accept(None)?;
        refuse_request(rig, link, SubscribeRefusal::TooManySubscriptions, Some(8))
    })
}

/// A library may report this refusal as the error of its call, with which the program then fails.
pub(crate) fn refuse_request(
    rig: &mut Rig,
    link: Subscription,
    reason: SubscribeRefusal,
    limit: Option<u64>,
) -> Checked {
    match refuse(rig, link, reason, limit) {
        Err(_) if rig.program.has_exited_with_an_error() => Ok(()),
        reported => reported,
    }
}

/// The program may end after its notice, so the case no longer reads the link.
fn refuse(
    rig: &mut Rig,
    mut link: Subscription,
    reason: SubscribeRefusal,
    limit: Option<u64>,
) -> Checked {
    let id = link.id;
    link.connection
        .queue(&Frame::Refused(Refused { id, limit, reason }));
    link.connection.drain()?;
    rig.expect_line(&json!({ "notice": "subscription_refused" }), || Ok(()))
}

/// The notice takes the place of the fact, so the next number follows without a hole.
fn sealed(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.queue_event(&rig.facts.sealed(2)?);
    rig.send(&mut link, [3])?;
    rig.expect(&mut link, &json!({ "notice": "unopened" }))?;
    rig.expect_facts(&mut link, [3])
}
