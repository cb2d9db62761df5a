//! Conformance cases that check how a station (server) replays stored publications to a subscriber,
//! and then continues with live ones (WIRE.md section 9.11). The cases play the clients. Most need
//! a *kept realm*, which is a namespace of topics that the station stores.
//!
//! Each case has topics of its own, so what earlier runs have stored does not match its filter.

use std::time::Duration;

use tidings::wire::{CreditLimits, Frame, History, Pace, SubscribePaced};

use crate::connection::{UNLIMITED, items};
use crate::facts::{self, Flaw};
use crate::reader::{Reader, is_not_kept};
use crate::station_rig::{FOR_HISTORY, Rig};
use crate::wait::{Case, Checked, NotApplicable};

pub const ALL: &[Case<Rig>] = &[
    ("history_start", history_start),
    ("history_since", history_since),
    ("last_values", last_values),
    ("history_to_live", history_to_live),
    ("not_kept", not_kept),
];

/// The time between a stored entry and the time that `history_since` asks for.
const MARGIN: Duration = Duration::from_millis(100);

fn history_start(rig: &mut Rig) -> Checked {
    require_kept(rig)?;
    rig.publish(1..=5)?;
    let mut reader = rig.subscribe_paced(request(rig, History::Since, UNLIMITED))?;
    rig.expect_events(&mut reader, 1..=5)?;
    reader.expect_end_of_history(5)?;
    expect_live(rig, &mut reader, 6)
}

/// All publications have the same `published_at`, so only their stored times tell them apart.
fn history_since(rig: &mut Rig) -> Checked {
    require_kept(rig)?;
    rig.publish(1..=2)?;
    std::thread::sleep(MARGIN);
    // The station's clock may differ from ours.
    let since = rig.dial(0)?.0.station_time;
    std::thread::sleep(MARGIN);
    rig.publish(3..=4)?;
    let mut reader = rig.subscribe_paced(SubscribePaced {
        since: since.ok_or("expected the station's time in its challenge")?,
        ..request(rig, History::Since, UNLIMITED)
    })?;
    rig.expect_events(&mut reader, 3..=4)?;
    reader.expect_end_of_history(2)?;
    expect_live(rig, &mut reader, 5)
}

/// On the second topic the newest entry has a lower number, so it is not the last value.
fn last_values(rig: &mut Rig) -> Checked {
    require_kept(rig)?;
    let base = rig.facts.topic.clone();
    let mut wanted = Vec::new();
    for (topic, numbers) in [("a", [1, 2, 3]), ("b", [1, 3, 2])] {
        rig.facts.topic = format!("{base}/{topic}");
        rig.publish(numbers)?;
        wanted.push(rig.facts.genuine(3)?);
    }
    let filter = format!("{base}/*");
    let mut request = request(rig, History::Last, UNLIMITED);
    request.subscribe.filter = &filter;
    let mut reader = rig.subscribe_paced(request)?;
    while !wanted.is_empty() {
        let index = reader.expect("fact 3 of each topic at offset 0", |frame| match frame {
            Frame::Event(event) if (event.id, event.offset) == (1, 0) => {
                wanted.iter().position(|one| one == event.publication)
            }
            _ => None,
        })?;
        wanted.remove(index);
    }
    reader.expect_end_of_history(2)?;
    expect_live(rig, &mut reader, 4)
}

/// Publications arrive while the history waits for credit.
fn history_to_live(rig: &mut Rig) -> Checked {
    require_kept(rig)?;
    rig.publish(1..=4)?;
    let mut reader = rig.subscribe_paced(request(rig, History::Since, items(2)))?;
    rig.expect_events(&mut reader, 1..=2)?;
    rig.publish(5..=6)?;
    reader.expect_no_event("beyond the credit")?;
    reader.grant(UNLIMITED);
    rig.expect_events(&mut reader, 3..=6)?;
    reader.expect_end_of_history(4)?;
    expect_live(rig, &mut reader, 7)
}

/// The answer `no_subscriber` proves that a realm is not kept.
fn not_kept(rig: &mut Rig) -> Checked {
    let (mut connection, _) = rig.dial_with(FOR_HISTORY)?;
    for (realm, publication) in [
        (facts::realm(), rig.facts.genuine(1)?),
        (facts::other_realm(), rig.facts.flawed(2, Flaw::OtherRealm)?),
    ] {
        rig.queue(&publication);
        // The last code stands for `not_allowed` on a link without `records`.
        let answers = [
            "no_subscriber",
            "routed",
            "not_allowed",
            "not_the_publisher",
        ];
        if rig.answer(&answers)? != "no_subscriber" {
            continue;
        }
        let mut request = request(rig, History::Since, UNLIMITED);
        request.subscribe.realm = realm;
        connection.queue(&Frame::SubscribePaced(request));
        return connection.expect("the refusal not_kept", |frame| {
            is_not_kept(frame).then_some(())
        });
    }
    Err(NotApplicable("the realm conformance-other is kept or closed").into())
}

/// The case does not apply unless the station accepts a request for history.
fn require_kept(rig: &Rig) -> Checked {
    // No case publishes here, so the station must store their topics without a subscriber.
    let filter = rig.facts.topic.replace("facts", "unused");
    let mut request = request(rig, History::Now, UNLIMITED);
    request.subscribe.filter = &filter;
    rig.subscribe_paced(request).map(drop)
}

fn request(rig: &Rig, history: History, limits: CreditLimits) -> SubscribePaced<'_> {
    SubscribePaced {
        history: Some(history),
        ..rig.paced(Pace::Replay, limits)
    }
}

/// Expects a new publication next, and only once.
fn expect_live(rig: &mut Rig, reader: &mut Reader, seq: u64) -> Checked {
    rig.publish([seq])?;
    rig.expect_events(reader, [seq])?;
    reader.expect_no_event("twice")
}
