//! Unreported numbers from before a lane joined are never silently treated as duplicates.

use super::*;

fn copy(epoch: u64, seq: u64) -> Offer {
    Offer {
        copy_possible: true,
        ..fact(epoch, seq)
    }
}

/// A lane that joined E1 at 7.
fn joined() -> Growing {
    let mut joined = lane(Mode::Ordered);
    taken(&mut joined, 0, E1, 7);
    assert_eq!(tick(&mut joined, 250), "D(e1:7)");
    joined
}

/// A lane that has seen `epochs` epochs and joined the first at 7.
fn after(epochs: u64) -> Growing {
    let mut lane = joined();
    for n in 1..epochs {
        taken(&mut lane, 1000 * n, E1 + n, 1);
    }
    lane
}

#[test]
fn replaced_epoch_keeps_its_unreported_numbers() {
    let mut lane = after(3);
    assert!(!lane.is_accounted_for(E1, 7), "the epoch was replaced");
    // Dedup evicted 7 early, so it flags every lower number as a possible copy.
    assert_eq!(
        offered(&mut lane, 4000, copy(E1, 3)),
        (OfferResult::Taken, String::from("RST(e1 lower) D*(e1:3)"))
    );
    for seq in [3, 7] {
        assert_eq!(
            offered(&mut lane, 4001, copy(E1, seq)).0,
            OfferResult::Duplicate(0)
        );
    }
    assert!(lane.is_accounted_for(E1, 3) && !lane.is_accounted_for(E1, 4));
}

#[test]
fn replaced_epoch_keeps_the_edge_of_an_earlier_run() {
    let mut lane = lane(Mode::Ordered);
    assert!(lane.resume(E1, 7, &[(1, 2)]));
    for n in 1..3 {
        taken(&mut lane, 1000 * n, E1 + n, 1);
    }
    assert_eq!(taken(&mut lane, 4000, E1, 2), "RST(e1 lower) D*(e1:2)");
    let known = offered(&mut lane, 4001, fact(E1, 3)).0;
    assert_eq!(known, OfferResult::Duplicate(0));
}

#[test]
fn forgotten_epoch_resyncs_and_drops_possible_copies() {
    let mut lane = after(4);
    assert_eq!(
        offered(&mut lane, 5000, copy(E1, 5)),
        (OfferResult::Duplicate(0), String::from("RESYNC(e1)"))
    );
    assert_eq!(taken(&mut lane, 5001, E1, 8), "");
    // The lane joins at the copy's number. The numbers between it and 8 are missing.
    assert_eq!(tick(&mut lane, 5251), "SKIP(e1:6..7) D*(e1:8)");
    assert_eq!(
        offered(&mut lane, 5252, copy(E1, 7)).0,
        OfferResult::Duplicate(0)
    );
    assert_eq!(taken(&mut lane, 5253, E1, 4), "D*(e1:4)", "it was unseen");
    assert!(lane.is_accounted_for(E1, 1), "by the notice");
    // An epoch above all forgotten ones is certainly new.
    assert_eq!(taken(&mut lane, 6000, E3, 1), "RST(e3) D(e3:1)");
}

#[test]
fn lost_history_stays_lost_after_replacement() {
    let mut lane = after(4);
    taken(&mut lane, 5000, E1, 8);
    assert_eq!(tick(&mut lane, 5250), "D*(e1:8)");
    for (ms, n) in [(6000, 1), (6001, 2)] {
        taken(&mut lane, ms, E1 + n, 1);
    }
    assert_eq!(
        offered(&mut lane, 7000, copy(E1, 9)),
        (OfferResult::Duplicate(0), String::from("RST(e1 lower)"))
    );
}

#[test]
fn overflow_of_unreported_ranges_resyncs_once() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 101);
    tick(&mut lane, 250);
    let mut reported = Vec::new();
    for seq in (2..=60).step_by(2) {
        let out = taken(&mut lane, 300, E1, seq);
        reported.extend(out.contains("RESYNC").then_some(seq));
        assert!(out.ends_with(&format!("D*(e1:{seq})")), "{out}");
    }
    // 15 of them split one range into 16.
    assert_eq!(reported, [32]);
    for seq in [4, 31, 60, 99] {
        let known = offered(&mut lane, 301, copy(E1, seq)).0;
        assert_eq!(known, OfferResult::Duplicate(0), "{seq}");
    }
    assert_eq!(taken(&mut lane, 302, E1, 99), "D*(e1:99)", "it was unseen");
}

#[test]
fn overflow_waits_for_room_for_its_notice() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 101);
    tick(&mut lane, 250);
    for seq in (2..=30).step_by(2) {
        taken(&mut lane, 300, E1, seq);
    }
    let mut ms = 301;
    loop {
        assert_eq!(
            lane.offer(at(ms), fact(E1, 101), 0),
            OfferResult::Conflict(0)
        );
        if !lane.has_notice_room(1) {
            break;
        }
        ms += 1000;
        lane.handle_timeout(at(ms));
    }
    assert!(lane.has_room(E1, 102) && !lane.has_room(E1, 50));
    assert_eq!(lane.offer(at(ms), fact(E1, 50), 0), OfferResult::Busy(0));
    assert_eq!(drain(&mut lane).matches("CONF").count(), 5);
    assert_eq!(taken(&mut lane, ms, E1, 50), "RESYNC(e1) D*(e1:50)");
}

#[test]
fn idle_record_keeps_unreported_numbers() {
    let mut first = joined();
    taken(&mut first, 1000, E2, 4);
    tick(&mut first, 1250);
    let resting = first.rest(at(601_000)).unwrap();
    let mut woken = lane(Mode::Ordered);
    woken.wake(at(601_001), resting);
    assert!(woken.is_accounted_for(E1, 7) && !woken.is_accounted_for(E1, 6));
    assert!(woken.is_accounted_for(E2, 4) && !woken.is_accounted_for(E2, 3));
    let unreported = |of: Option<Coverage>| of.map(|of| of.unreported.as_slice().to_vec());
    assert_eq!(
        woken.coverage().map(unreported),
        [Some([(1, 3)].to_vec()), Some([(1, 6)].to_vec())]
    );
    for (epoch, seq) in [(E1, 6), (E2, 1)] {
        assert_eq!(
            offered(&mut woken, 601_002, copy(epoch, seq)).0,
            OfferResult::Taken
        );
        assert_eq!(
            offered(&mut woken, 601_003, copy(epoch, seq)).0,
            OfferResult::Duplicate(0)
        );
    }
}

#[test]
fn a_record_keeps_which_epoch_an_earlier_run_delivered() {
    let mut first = lane(Mode::Ordered);
    assert!(first.resume(E1, 7, &[]));
    taken(&mut first, 1000, E2, 1);
    let resting = first.rest(at(601_000)).unwrap();
    let mut woken = lane(Mode::Ordered);
    woken.wake(at(601_001), resting);
    let known = offered(&mut woken, 601_002, fact(E1, 6)).0;
    assert_eq!(known, OfferResult::Duplicate(0), "the earlier run's");
    let two = offered(&mut woken, 601_002, fact(E2, 1)).0;
    assert_eq!(two, OfferResult::Conflict(0), "this run's");
}

#[test]
fn lane_with_too_much_state_stays_active_until_expiry() {
    let mut split = joined();
    taken(&mut split, 300, E1, 4);
    for mut lane in [split, after(3)] {
        let last_seen = lane.last_seen;
        assert_eq!(lane.rest(at(700_000)), None);
        // The last publication expires at 900,000.
        assert_eq!(lane.rest_at(), Some(at(900_001).mono));
        let resting = lane.rest(at(900_001)).expect("everything has expired");
        assert!(resting.is_expired(at(900_001)));
        assert!(
            resting.is_expired(Now::new(at(900_001).mono, at(1).wall)),
            "for good"
        );
        assert_eq!(lane.last_seen, last_seen);
    }
}

#[test]
fn drop_below_the_join_is_reported_once() {
    let mut lane = joined();
    assert!(!lane.is_accounted_for(E1, 3));
    assert!(lane.close(at(300), E1, 3));
    assert!(lane.is_accounted_for(E1, 3) && !lane.is_accounted_for(E1, 2));
    assert_eq!(taken(&mut lane, 301, E1, 3), "D*(e1:3)");
}

#[test]
fn unreported_numbers_survive_a_resume() {
    let mut first = joined();
    taken(&mut first, 300, E1, 4);
    let coverage = first.coverage()[0].expect("the epoch is tracked");
    assert_eq!(coverage.unreported.as_slice(), [(1, 3), (5, 6)]);
    let mut next = lane(Mode::Ordered);
    assert!(next.resume(E1, coverage.edge, coverage.unreported.as_slice()));
    for (seq, reported) in [(3, false), (4, true), (5, false), (7, true), (8, false)] {
        assert_eq!(next.is_accounted_for(E1, seq), reported, "{seq}");
    }
    for seq in [4, 7] {
        let known = offered(&mut next, 0, fact(E1, seq)).0;
        assert_eq!(known, OfferResult::Duplicate(0), "{seq}");
    }
    assert_eq!(taken(&mut next, 1, E1, 8), "D(e1:8)");
    assert_eq!(taken(&mut next, 2, E1, 5), "D*(e1:5)");
    // A single unreported range from 1 survives compaction.
    assert!(next.compact().is_none());
    assert_eq!(taken(&mut next, 3, E1, 6), "D*(e1:6)");
    let compact = next.compact().expect("one range");
    assert!(!compact.is_accounted_for(E1, 3) && compact.is_accounted_for(E1, 4));
    assert_eq!(compact.resting_epoch().1.unreported(), [(1, 3)]);
    next.renew(next.config);
    next.expand(&compact);
    let known = offered(&mut next, 4, fact(E1, 4)).0;
    assert_eq!(known, OfferResult::Duplicate(0));
    assert_eq!(taken(&mut next, 5, E1, 3), "D*(e1:3)");
}
