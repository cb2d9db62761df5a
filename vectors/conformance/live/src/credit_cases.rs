//! Conformance cases that check the flow control of a station (server): it must send a subscriber
//! no more than that subscriber has allowed, which is called its *credit* (WIRE.md section 9.10).
//! The cases play the clients.

use tidings::wire::{CreditLimits, Frame, Pace, ResumeOutcome, Subscribe, Subscribed};

use crate::connection::{UNLIMITED, items};
use crate::station_rig::Rig;
use crate::wait::{Case, Checked};

pub const ALL: &[Case<Rig>] = &[
    ("credit_items", credit_items),
    ("credit_bytes", credit_bytes),
    ("shared_link", shared_link),
    ("paced_replay", paced_replay),
];

const BEYOND: &str = "beyond the credit";

/// The limit is cumulative, and it never falls.
fn credit_items(rig: &mut Rig) -> Checked {
    let mut reader = rig.subscribe_paced(rig.paced(Pace::Always, items(2)))?;
    rig.publish(1..=6)?;
    rig.expect_events(&mut reader, 1..=2)?;
    reader.expect_no_event(BEYOND)?;
    reader.grant(items(4));
    rig.expect_events(&mut reader, 3..=4)?;
    reader.expect_no_event(BEYOND)?;
    reader.grant(items(7));
    rig.expect_events(&mut reader, 5..=6)?;
    reader.grant(items(1));
    reader.expect_no_event("twice")?;
    rig.publish([7])?;
    rig.expect_events(&mut reader, [7])
}

/// One byte of credit admits a whole event, and an exhausted limit admits none.
fn credit_bytes(rig: &mut Rig) -> Checked {
    let bytes = |bytes| CreditLimits { bytes, ..UNLIMITED };
    // The first nine publications have the same length.
    let length = rig.facts.genuine(1)?.len() as u64;
    let mut reader = rig.subscribe_paced(rig.paced(Pace::Always, bytes(length + 1)))?;
    rig.publish(1..=5)?;
    rig.expect_events(&mut reader, 1..=2)?;
    reader.expect_no_event(BEYOND)?;
    reader.grant(bytes(3 * length));
    rig.expect_events(&mut reader, [3])?;
    reader.expect_no_event(BEYOND)?;
    reader.grant(UNLIMITED);
    rig.expect_events(&mut reader, 4..=5)
}

/// A subscription without credit does not hold back another one on its link.
fn shared_link(rig: &mut Rig) -> Checked {
    let request = rig.paced(Pace::Always, items(0));
    let mut reader = rig.subscribe_paced(request)?;
    reader.connection.queue(&Frame::Subscribe(Subscribe {
        id: 2,
        ..request.subscribe
    }));
    reader.expect("a second subscribed", |frame| {
        matches!(frame, Frame::Subscribed(Subscribed { id: 2, .. })).then_some(())
    })?;
    rig.publish(1..=3)?;
    for seq in 1..=3 {
        let wanted = rig.facts.genuine(seq)?;
        let expected = format!("fact {seq} for the second subscription");
        reader.expect(&expected, |frame| match frame {
            Frame::Event(event) => (event.id == 2 && event.publication == wanted).then_some(()),
            _ => None,
        })?;
    }
    reader.grant(UNLIMITED);
    rig.expect_events(&mut reader, 1..=3)
}

/// The limits apply to a replay until it has caught up, and not afterwards.
fn paced_replay(rig: &mut Rig) -> Checked {
    let mut first = rig.subscribe_paced(rig.paced(Pace::Replay, UNLIMITED))?;
    rig.publish(1..=5)?;
    rig.expect_events(&mut first, [1])?;
    drop(first.connection);
    let mut request = rig.paced(Pace::Replay, items(2));
    request.subscribe.resume = Some(first.position);
    let mut reader = rig.subscribe_paced(request)?;
    if !matches!(reader.outcome, ResumeOutcome::Resumed { .. }) {
        return Err(format!("expected a replay, but received {:?}", reader.outcome).into());
    }
    reader.position = first.position;
    rig.expect_events(&mut reader, 2..=3)?;
    reader.expect_no_event(BEYOND)?;
    // One item is spare, because a station may not look further into its log without credit.
    reader.grant(items(5));
    rig.expect_events(&mut reader, 4..=5)?;
    reader.expect_caught_up()?;
    rig.publish(6..=7)?;
    rig.expect_events(&mut reader, 6..=7)
}
