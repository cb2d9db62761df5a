//! Conformance cases that check how a subscriber orders publications, where that depends on time or
//! on its memory, or where the test vectors in `sequences.json` cannot express the rule.
//!
//! A subscriber *holds* the publications behind a missing sequence number, which is a *hole*. The
//! cases play the server, and check that such a hold ends. They also cover very large numbers,
//! publishers that restart, and more publishers than the subscriber may have room for.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings::WallMs;
use tidings::wire::{NUMBER_LIMIT, SKEW_MS};

use crate::facts::{self, Facts};
use crate::rig::Rig;
use crate::rules::Blame;
use crate::subscription::Subscription;
use crate::wait::{Case, Checked};
use crate::{raw, sequence_vectors, system};

pub(crate) const ALL: &[Case<Rig>] = &[
    ("conflicts", sequence_vectors::conflicts),
    ("sequences", sequence_vectors::sequences),
    ("steady_hold", steady_hold),
    ("full_hold", full_hold),
    ("large_numbers", large_numbers),
    ("owed", owed),
    ("anycast", anycast),
    ("no_epoch", no_epoch),
    ("workers", workers),
    ("crowd", crowd),
    ("sealed_order", sealed_order),
];

/// Less than any useful order timeout.
const STEADY_PAUSE: Duration = Duration::from_millis(40);
/// More facts than tidings holds.
const FLOOD: u64 = 1_100;
const WORKERS: u64 = 6;
const CROWD: usize = 300;

/// Facts keep arriving behind a hole. They must not prolong the hold.
fn steady_hold(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    let (facts, mut last, mut sent_at) = (rig.facts.clone(), 2, Instant::now());
    rig.expect_line(
        &json!({ "notice": "skipped", "first": 2, "last": 2 }),
        || {
            if sent_at.elapsed() >= STEADY_PAUSE {
                (last, sent_at) = (last + 1, Instant::now());
                link.queue_event(&facts.genuine(last)?);
            }
            link.poll()
        },
    )?;
    rig.expect_facts(&mut link, 3..=last)
}

fn full_hold(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, 3..=FLOOD)?;
    rig.expect_skipped(&mut link, 2..=2)?;
    rig.expect_facts(&mut link, 3..=FLOOD)?;
    // A subscriber that has no digest of an old fact may take its copy for a conflict.
    rig.alarms.retain(|notice| *notice != "conflict");
    rig.send(&mut link, [1, 3])?;
    rig.deliver(&mut link, FLOOD + 1).under("copies")?;
    rig.send(&mut link, [2])?;
    rig.expect(&mut link, &json!({ "seq": 2, "late": true }))
        .under("late")
}

/// A subscriber must neither truncate a number nor count up to it.
fn large_numbers(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    let numbers = [(1 << 32) + 2, NUMBER_LIMIT - 1];
    rig.send(&mut link, numbers)?;
    let mut next = 2;
    for seq in numbers {
        rig.expect_skipped(&mut link, next..=seq - 1)?;
        rig.expect_facts(&mut link, [seq])?;
        next = seq + 1;
    }
    Ok(())
}

/// A publisher whose clock is almost five minutes ahead begins a numbering whose numbers are owed.
fn owed(rig: &mut Rig) -> Checked {
    // The program's start does not count. `begin` reports one that never dials.
    rig.dials_within(rig.timeout.limit);
    let start = Instant::now();
    let mut link = rig.begin()?;
    let began = system::now() + SKEW_MS + 1;
    // A clock that the handshake has set is behind by at most the time so far. Another may count
    // whole seconds.
    std::thread::sleep(start.elapsed() + Duration::from_millis(1_010));
    link.queue_event(&rig.facts.of_another_publisher()?.changed(3, |draft| {
        (draft.epoch, draft.published_at) = (Some(began * 1000), WallMs::new(began));
    })?);
    rig.expect_skipped(&mut link, 1..=2)?;
    rig.expect_facts(&mut link, [3])
}

/// Other subscribers get the numbers in between, so a hole is no loss and nothing waits for it.
fn anycast(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    for seq in [1, 1, 2, 6, 4] {
        link.queue_anycast(&rig.facts.anycast(seq)?);
    }
    rig.expect_facts(&mut link, [1, 2, 6, 4])?;
    rig.deliver(&mut link, 2)
}

/// The subscriber infers each kind of restart that WIRE.md section 6.3 shows without a silence.
fn no_epoch(rig: &mut Rig) -> Checked {
    let send = |rig: &Rig, link: &mut Subscription, numbers: &[u64], later_ms| -> Checked {
        for seq in numbers {
            link.queue_event(&rig.facts.changed(*seq, |draft| {
                draft.epoch = None;
                draft.published_at = draft.published_at.saturating_add(later_ms);
            })?);
        }
        Ok(())
    };
    let restarted = json!({ "notice": "restarted" });
    rig.scene("a distant number", |rig| {
        let mut link = rig.subscribe(0)?;
        send(rig, &mut link, &[1, 20_000], 0)?;
        rig.expect_facts(&mut link, [1])?;
        rig.expect(&mut link, &restarted)?;
        rig.expect_facts(&mut link, [20_000])
    })?;
    rig.scene("three fresh numbers below the next one", |rig| {
        let mut link = rig.subscribe(0)?;
        send(rig, &mut link, &[1, 2, 3, 4, 5], 0)?;
        rig.expect_facts(&mut link, 1..=5)?;
        rig.alarms.retain(|notice| *notice != "conflict");
        send(rig, &mut link, &[1, 2, 3, 4], 1_000)?;
        rig.expect_facts(&mut link, 3..=4)
    })
}

/// Processes that share a key publish in turn, each in its own epoch.
fn workers(rig: &mut Rig) -> Checked {
    let worker = |index| {
        let mut facts = rig.facts.clone();
        facts.epoch += index;
        facts
    };
    let sequences = Vec::from_iter((0..WORKERS).map(worker));
    remembers(rig, &sequences, "epochs")
}

fn crowd(rig: &mut Rig) -> Checked {
    let sequences = (0..CROWD).map(|_| rig.facts.of_another_publisher());
    remembers(rig, &sequences.collect::<Checked<Vec<_>>>()?, "lanes")
}

/// Begins all sequences, and then continues the first two. A subscriber chooses its room, so it may
/// drop a fact or forget a sequence. It may do neither in silence.
fn remembers(rig: &mut Rig, sequences: &[Facts], rule: &str) -> Checked {
    let Some(mut link) = begin_sequences(rig, sequences)? else {
        return Ok(());
    };
    let reported = expect_hole(rig, &mut link, sequences);
    if reported.is_err() {
        // A program that also fails with one or two sequences has not run out of room. It breaks
        // the rule for a hole, or the one that keeps these sequences apart.
        rig.needs_restart = true;
        for (scene, count, rule) in [("one sequence", 1, "skipped"), ("two sequences", 2, rule)] {
            rig.scene(scene, |rig| {
                match begin_sequences(rig, &sequences[..count])? {
                    Some(mut link) => expect_hole(rig, &mut link, sequences).under(rule),
                    None => Ok(()),
                }
            })?;
        }
    }
    reported.under("resynced")
}

/// Returns `None` after a `dropped`, because one notice may stand for all further drops.
fn begin_sequences(rig: &mut Rig, sequences: &[Facts]) -> Checked<Option<Subscription>> {
    let mut link = rig.subscribe(0)?;
    let beginnings = (0..sequences.len()).map(|index| (index, 1));
    for (index, seq) in beginnings.chain((sequences.len() > 1).then_some((1, 2))) {
        let lines = send_in_sequence(&mut link, sequences, index, seq)?;
        if rig.expect_one_of(&lines, || link.poll())? == 1 {
            return Ok(None);
        }
    }
    Ok(Some(link))
}

/// The first sequence continues with number 3.
fn expect_hole(rig: &mut Rig, link: &mut Subscription, sequences: &[Facts]) -> Checked {
    let lines = send_in_sequence(link, sequences, 0, 3)?;
    let notices = ["dropped", "skipped", "resynced"].map(|name| json!({ "notice": name }));
    if rig.expect_one_of(&notices, || link.poll())? > 0 {
        rig.expect_one_of(&lines, || link.poll())?;
    }
    Ok(())
}

/// Returns the line of the fact, and that of its drop.
fn send_in_sequence(
    link: &mut Subscription,
    sequences: &[Facts],
    index: usize,
    seq: u64,
) -> Checked<[Value; 2]> {
    let payload = format!("{} of sequence {index}", facts::text(seq));
    link.queue_event(&sequences[index].with_payload(seq, &raw::text(&payload), |_| {})?);
    Ok([
        json!({ "seq": seq, "payload": payload }),
        json!({ "notice": "dropped" }),
    ])
}

/// A sealed fact is verified, held and taken for a copy like any other, under either scheme.
fn sealed_order(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.alarms.push("unopened");
    let sealed = rig.facts.sealed_with(3, 1, 16)?;
    link.queue_event(&facts::with_signature_of(&rig.facts.sealed(2)?, &sealed));
    link.queue_event(&sealed);
    rig.deliver(&mut link, 2)?;
    rig.expect(&mut link, &json!({ "notice": "unopened" }))?;
    link.queue_event(&sealed);
    rig.deliver(&mut link, 4)
}
