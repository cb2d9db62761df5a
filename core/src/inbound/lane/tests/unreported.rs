//! A lane on fixed storage never gives up a number silently that has had no notice.

use super::*;

type Fixed = Lane<u32, [Option<OrderSlot<u32>>; 2]>;

fn copy(epoch: u64, seq: u64) -> Offer {
    Offer {
        copy_possible: true,
        ..fact(epoch, seq)
    }
}

fn fixed() -> Fixed {
    Lane::new(Default::default(), lane(Mode::Ordered).config)
}

/// A lane that has seen `epochs` epochs, and joined the first at `first`.
fn after(epochs: u64, first: u64) -> Fixed {
    let mut lane = fixed();
    taken(&mut lane, 0, E1, first);
    assert_eq!(tick(&mut lane, 250), format!("D(e1:{first})"));
    for n in 1..epochs {
        taken(&mut lane, 1000 * n, E1 + n, 1);
    }
    lane
}

#[test]
fn a_third_epoch_keeps_its_open_numbers() {
    let mut lane = after(3, 7);
    let late = (OfferResult::Taken, String::from("D*(e1:3)"));
    assert_eq!(offered(&mut lane, 4000, copy(E1, 3)), late);
    for seq in [3, 7] {
        let repeat = offered(&mut lane, 4001, copy(E1, seq)).0;
        assert_eq!(repeat, OfferResult::Duplicate(0));
    }
}

#[test]
fn a_fourth_epoch_starts_again_with_resynced() {
    let mut lane = after(4, 7);
    assert_eq!(taken(&mut lane, 5000, E1, 8), "RESYNC(e1)");
    assert_eq!(tick(&mut lane, 5250), "D*(e1:8)");
    assert_eq!(taken(&mut lane, 5253, E1, 4), "D*(e1:4)");
    // An epoch above all forgotten ones is certainly new.
    assert_eq!(taken(&mut lane, 6000, E3, 1), "RST(e3) D(e3:1)");
}

#[test]
fn giving_up_numbers_from_before_the_join_causes_resynced() {
    let mut lane = after(1, 101);
    let mut reported = Vec::new();
    for seq in (2..=60).step_by(2) {
        let out = taken(&mut lane, 300, E1, seq);
        reported.extend(out.contains("RESYNC").then_some(seq));
        assert!(out.ends_with(&format!("D*(e1:{seq})")), "{out}");
    }
    // 15 of them split one range into 16. Each notice then leaves 8.
    assert_eq!(reported, [32, 50]);
    for seq in [4, 31, 60] {
        let known = offered(&mut lane, 301, copy(E1, seq)).0;
        assert_eq!(known, OfferResult::Duplicate(0), "{seq}");
    }
    assert_eq!(taken(&mut lane, 302, E1, 99), "D*(e1:99)");
}

#[test]
fn a_hole_that_was_given_up_causes_no_conflict() {
    let mut lane = after(1, 3);
    for hole in 0..20 {
        taken(&mut lane, 300 * (hole + 1), E1, 5 + 2 * hole);
        tick(&mut lane, 300 * (hole + 1) + 250);
    }
    let nothing = (OfferResult::Duplicate(0), String::new());
    assert_eq!(offered(&mut lane, 9000, fact(E1, 12)), nothing);
    assert_eq!(taken(&mut lane, 9000, E1, 14), "D*(e1:14)");
    assert_eq!(taken(&mut lane, 9000, E1, 2), "D*(e1:2)");
}

#[test]
fn giving_up_waits_for_room_for_its_notice() {
    let mut lane = after(1, 101);
    for seq in (2..=30).step_by(2) {
        taken(&mut lane, 300, E1, seq);
    }
    let mut ms = 301;
    loop {
        let repeat = lane.offer(at(ms), fact(E1, 101), 0);
        assert_eq!(repeat, OfferResult::Conflict(0));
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
fn only_a_repeat_from_this_run_can_be_a_conflict() {
    let mut lane = fixed();
    assert!(lane.resume(E1, 7, &[]));
    taken(&mut lane, 1000, E1, 8);
    let earlier = offered(&mut lane, 1001, fact(E1, 7)).0;
    let own = offered(&mut lane, 1001, fact(E1, 8)).0;
    assert_eq!(
        (earlier, own),
        (OfferResult::Duplicate(0), OfferResult::Conflict(0))
    );
}

#[test]
fn a_dropped_number_from_before_the_join_stays_open() {
    let mut lane = after(1, 7);
    assert!(lane.close(at(300), E1, 3));
    assert_eq!(taken(&mut lane, 301, E1, 3), "D*(e1:3)");
}

#[test]
fn unreported_numbers_survive_a_resume() {
    let mut first = after(1, 7);
    taken(&mut first, 300, E1, 4);
    taken(&mut first, 300, E1, 9);
    tick(&mut first, 550);
    let untold = Vec::from_iter(first.ledgers.get(E1).unwrap().open(false));
    assert_eq!(untold, [(1, 3), (5, 6)]);
    let mut next = fixed();
    assert!(next.resume(E1, 9, &untold));
    for seq in [4, 7, 8] {
        let known = offered(&mut next, 0, fact(E1, seq)).0;
        assert_eq!(known, OfferResult::Duplicate(0), "{seq}");
    }
    assert_eq!(taken(&mut next, 1, E1, 10), "D(e1:10)");
    assert_eq!(taken(&mut next, 2, E1, 5), "D*(e1:5)");
}
