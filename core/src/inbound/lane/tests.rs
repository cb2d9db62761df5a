use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::*;

mod latest;
mod model;
mod property;
mod restart;
mod unreported;

type Growing = Lane<u32, Vec<Option<OrderSlot<u32>>>>;

const E1: u64 = 1_700_000_000_000_000;
const E2: u64 = E1 + 1_000_000;
const E3: u64 = E2 + 1_000_000;

fn at(ms: u64) -> Now {
    Now::new(
        Instant::from_millis(ms),
        WallMs::new(1_700_000_000_000 + ms),
    )
}

fn fact(epoch: u64, seq: u64) -> Offer {
    Offer {
        epoch,
        seq,
        until: WallMs::new(1_700_000_900_000),
        replayed: false,
        anycast: false,
        copy_possible: false,
    }
}

fn lane(mode: Mode) -> Growing {
    // Accepted long after E1, E2 and E3 began, so that they are joined in the middle.
    let accepted_wall = WallMs::new(1_800_000_000_000);
    Lane::growing(LaneConfig {
        mode,
        accepted_wall,
        ..LaneConfig::default()
    })
}

/// Formats an item briefly. `D` is a delivery and `D*` a late one.
fn show(item: LaneItem<u32>) -> String {
    let e = |epoch: u64| match epoch {
        E1 => String::from("e1"),
        E2 => String::from("e2"),
        E3 => String::from("e3"),
        other => format!("{other}"),
    };
    match item {
        LaneItem::Conflict {
            epoch,
            first,
            last,
            count,
        } => {
            format!("CONF({}:{first}..{last} x{count})", e(epoch))
        }
        LaneItem::Fact {
            epoch, seq, late, ..
        } => {
            format!("D{}({}:{seq})", if late { "*" } else { "" }, e(epoch))
        }
        LaneItem::Restarted { epoch, greater } => {
            format!("RST({}{})", e(epoch), if greater { "" } else { " lower" })
        }
        LaneItem::Resynced { epoch } => format!("RESYNC({})", e(epoch)),
        LaneItem::Skipped { epoch, first, last } => format!("SKIP({}:{first}..{last})", e(epoch)),
        LaneItem::TwoCounters { epoch } => format!("TWO({})", e(epoch)),
    }
}

fn drain(lane: &mut Lane<u32, impl Slots<u32>>) -> String {
    let mut out = Vec::new();
    while let Some(item) = lane.poll() {
        out.push(show(item));
    }
    out.join(" ")
}

fn taken(lane: &mut Lane<u32, impl Slots<u32>>, ms: u64, epoch: u64, seq: u64) -> String {
    assert_eq!(
        lane.offer(at(ms), fact(epoch, seq), 0),
        OfferResult::Taken,
        "{epoch}:{seq} at {ms}"
    );
    drain(lane)
}

fn tick(lane: &mut Lane<u32, impl Slots<u32>>, ms: u64) -> String {
    lane.handle_timeout(at(ms));
    drain(lane)
}

/// Reduces a lane to its ledgers, and activates it again.
fn rewake(lane: &mut Growing, last_seen: Option<Instant>) {
    let (ledgers, now) = (core::mem::take(&mut lane.ledgers), lane.clock);
    lane.renew(lane.config);
    lane.wake(now, ledgers, last_seen);
}

fn due(lane: &Growing) -> Option<u64> {
    lane.poll_timeout().map(|due| due.as_micros() / 1000)
}

#[test]
fn order_does_not_follow_the_faster_link() {
    let mut ordered = lane(Mode::Ordered);
    assert_eq!(taken(&mut ordered, 0, E1, 1), "D(e1:1)");
    assert_eq!(taken(&mut ordered, 1, E1, 3), "");
    assert_eq!(taken(&mut ordered, 3, E1, 2), "D(e1:2) D(e1:3)");

    let mut latest = lane(Mode::LatestOnly);
    assert_eq!(taken(&mut latest, 0, E1, 1), "D(e1:1)");
    assert_eq!(taken(&mut latest, 1, E1, 3), "D(e1:3)");
    assert_eq!(
        latest.offer(at(3), fact(E1, 2), 0),
        OfferResult::Superseded(0)
    );
    assert_eq!(
        (drain(&mut latest).as_str(), latest.stats().superseded),
        ("", 1)
    );

    let mut arrives = lane(Mode::AsArrives);
    assert_eq!(taken(&mut arrives, 0, E1, 1), "D(e1:1)");
    assert_eq!(taken(&mut arrives, 1, E1, 3), "D(e1:3)");
    assert_eq!(taken(&mut arrives, 3, E1, 2), "D(e1:2)");
    assert_eq!(due(&arrives), None);
}

#[test]
fn a_skipped_fact_that_comes_is_late_once() {
    let mut lane = lane(Mode::Ordered);
    assert_eq!(taken(&mut lane, 0, E1, 1), "D(e1:1)");
    assert_eq!(taken(&mut lane, 1, E1, 3), "");
    assert_eq!(due(&lane), Some(251));
    assert_eq!(tick(&mut lane, 250), "");
    assert_eq!(tick(&mut lane, 251), "SKIP(e1:2..2) D(e1:3)");
    assert_eq!(taken(&mut lane, 300, E1, 2), "D*(e1:2)");
    let copy = Offer {
        copy_possible: true,
        ..fact(E1, 2)
    };
    assert_eq!(lane.offer(at(301), copy, 0), OfferResult::Duplicate(0));
    assert_eq!(drain(&mut lane), "");
    let stats = lane.stats();
    assert_eq!((stats.late, stats.skips, stats.duplicates), (1, 1, 1));
}

#[test]
fn restart_at_one_is_reported_in_every_mode() {
    for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
        let mut lane = lane(mode);
        taken(&mut lane, 0, E1, 5_000_000);
        tick(&mut lane, 250);
        assert_eq!(taken(&mut lane, 300, E2, 1), "RST(e2) D(e2:1)", "{mode:?}");
        assert_eq!(taken(&mut lane, 301, E2, 2), "D(e2:2)");
        assert_eq!(lane.stats().restarts, 1);
    }
}

fn joined_at(wall_ms: u64) -> Growing {
    Lane::growing(LaneConfig {
        accepted_wall: WallMs::new(wall_ms),
        ..LaneConfig::default()
    })
}

fn offered(
    lane: &mut Lane<u32, impl Slots<u32>>,
    ms: u64,
    offer: Offer,
) -> (OfferResult<u32>, String) {
    let result = lane.offer(at(ms), offer, 0);
    (result, drain(lane))
}

#[test]
fn an_epoch_that_began_more_than_5_minutes_after_the_acceptance_starts_at_1() {
    let began_ms = E1 / 1000;
    let mut lane = joined_at(began_ms - 300_000 - 1);
    assert_eq!(taken(&mut lane, 0, E1, 3), "");
    assert_eq!(tick(&mut lane, 250), "SKIP(e1:1..2) D(e1:3)");
    let mut lane = joined_at(began_ms - 300_000);
    assert_eq!(taken(&mut lane, 0, E1, 3), "");
    assert_eq!(tick(&mut lane, 250), "D(e1:3)");
}

#[test]
fn a_greater_epoch_starts_while_the_older_runs_out_by_its_own_timeouts() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 1);
    taken(&mut lane, 10, E1, 3);
    assert_eq!(taken(&mut lane, 20, E2, 1), "RST(e2) D(e2:1)");
    assert_eq!(taken(&mut lane, 30, E2, 3), "");
    assert_eq!(due(&lane), Some(260));
    assert_eq!(tick(&mut lane, 260), "SKIP(e1:2..2) D*(e1:3)");
    assert_eq!(tick(&mut lane, 280), "SKIP(e2:2..2) D(e2:3)");
}

#[test]
fn facts_of_the_lower_epoch_are_late_in_order_among_themselves_and_nothing_flips() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 1);
    taken(&mut lane, 1, E2, 1);
    assert_eq!(taken(&mut lane, 2, E1, 3), "");
    assert_eq!(taken(&mut lane, 3, E1, 2), "D*(e1:2) D*(e1:3)");
    assert_eq!(taken(&mut lane, 4, E2, 2), "D(e2:2)");
    assert_eq!(taken(&mut lane, 5, E1, 4), "D*(e1:4)");
    assert_eq!(lane.stats().restarts, 1);
}

#[test]
fn an_unknown_lower_epoch_gives_one_restarted_too() {
    let mut lane = lane(Mode::Ordered);
    assert_eq!(
        taken(&mut lane, 0, E2, 1),
        "D(e2:1)",
        "the first epoch is no restart"
    );
    assert_eq!(taken(&mut lane, 1, E1, 1), "RST(e1 lower) D*(e1:1)");
    assert_eq!(taken(&mut lane, 2, E1, 2), "D*(e1:2)");
}

#[test]
fn third_epoch_replaces_the_least_recent_and_skips_its_gaps() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 1);
    taken(&mut lane, 1, E1, 3);
    taken(&mut lane, 2, E2, 1);
    assert_eq!(
        taken(&mut lane, 3, E3, 1),
        "SKIP(e1:2..2) D*(e1:3) RST(e3) D(e3:1)"
    );
    // A replaced epoch keeps its ledger, so its facts are not delivered twice.
    assert_eq!(lane.offer(at(4), fact(E1, 3), 0), OfferResult::Conflict(0));
    assert_eq!(taken(&mut lane, 5, E1, 2), "D*(e1:2)");
    assert_eq!(taken(&mut lane, 6, E1, 4), "D*(e1:4)");
}

#[test]
fn two_active_counters_are_reported_once() {
    for mode in [Mode::Ordered, Mode::AsArrives, Mode::LatestOnly] {
        let mut lane = lane(mode);
        let mut reported = 0;
        for second in 0..200 {
            for epoch in [E1, E2] {
                let (_, out) = offered(&mut lane, second * 1000, fact(epoch, second + 1));
                reported += out.matches("TWO(e2)").count();
            }
            assert_eq!(reported, usize::from(second >= 60), "{mode:?} {second}");
        }
    }
}

#[test]
fn a_restart_and_its_stragglers_are_not_two_counters() {
    let mut lane = lane(Mode::Ordered);
    for seq in 1..10 {
        taken(&mut lane, seq, E1, seq);
    }
    for second in 1..200 {
        let out = taken(&mut lane, second * 1000, E2, second);
        assert!(!out.contains("TWO"));
        let replayed = Offer {
            replayed: true,
            ..fact(E1, 9 + second)
        };
        assert!(
            !offered(&mut lane, second * 1000, replayed)
                .1
                .contains("TWO")
        );
    }
}

#[test]
fn conflicts_are_merged_until_a_quiet_second() {
    let mut lane = lane(Mode::Ordered);
    for seq in 1..=5 {
        taken(&mut lane, 0, E1, seq);
    }
    for (ms, seq) in [(100, 4), (900, 2), (1800, 4)] {
        assert_eq!(
            offered(&mut lane, ms, fact(E1, seq)),
            (OfferResult::Conflict(0), String::new())
        );
    }
    assert_eq!(due(&lane), Some(2800));
    assert_eq!(tick(&mut lane, 2799), "");
    assert_eq!(tick(&mut lane, 2800), "CONF(e1:2..4 x3)");
    assert_eq!(due(&lane), None);
    // Continuous conflicts are reported after 10 s.
    let mut reported = String::new();
    for tenth in 0..101 {
        reported += &offered(&mut lane, 3000 + tenth * 100, fact(E1, 5)).1;
    }
    assert_eq!(reported, "CONF(e1:5..5 x100)");
    assert_eq!(lane.stats().conflicts, 104);
}

#[test]
fn a_held_seq_conflicts_and_so_does_the_newest_of_latest_only() {
    let mut ordered = lane(Mode::Ordered);
    taken(&mut ordered, 0, E1, 7);
    assert_eq!(
        ordered.offer(at(1), fact(E1, 7), 4),
        OfferResult::Conflict(4)
    );
    let mut latest = lane(Mode::LatestOnly);
    taken(&mut latest, 0, E1, 7);
    assert_eq!(
        latest.offer(at(1), fact(E1, 7), 4),
        OfferResult::Conflict(4)
    );
    let copy = Offer {
        copy_possible: true,
        ..fact(E1, 7)
    };
    assert_eq!(latest.offer(at(1), copy, 4), OfferResult::Duplicate(4));
    assert_eq!(tick(&mut latest, 1001), "CONF(e1:7..7 x1)");
}

#[test]
fn anycast_facts_pass_at_once_without_numbering_in_any_mode() {
    for mode in [Mode::Ordered, Mode::AsArrives, Mode::LatestOnly] {
        let mut lane = lane(mode);
        let one = |seq| Offer {
            anycast: true,
            ..fact(E1, seq)
        };
        assert_eq!(offered(&mut lane, 0, one(9)).1, "D(e1:9)");
        assert_eq!(offered(&mut lane, 1, one(4)).1, "D(e1:4)");
        assert_eq!(offered(&mut lane, 2, one(4)).1, "D(e1:4)");
        assert_eq!((due(&lane), lane.edges()), (None, [None; 2]));
        assert_eq!(taken(&mut lane, 3, E1, 1), "D(e1:1)");
    }
}

#[test]
fn while_a_replay_makes_progress_a_missing_seq_is_not_timed() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 1);
    taken(&mut lane, 100, E1, 3);
    lane.replay_progress(at(200));
    // The gap has waited 100 ms. The other 150 ms follow a pause of at most 10 s.
    assert_eq!(due(&lane), Some(10_350));
    lane.replay_progress(at(5_000));
    assert_eq!(due(&lane), Some(15_150));
    assert_eq!(tick(&mut lane, 9_000), "");
    lane.replay_end(at(9_000));
    assert_eq!(due(&lane), Some(9_150));
    assert_eq!(tick(&mut lane, 9_149), "");
    assert_eq!(tick(&mut lane, 9_150), "SKIP(e1:2..2) D(e1:3)");

    taken(&mut lane, 10_000, E1, 5);
    lane.replay_progress(at(10_100));
    assert_eq!(
        tick(&mut lane, 20_100),
        "",
        "a replay without progress is given up here"
    );
    assert_eq!(due(&lane), Some(20_250));
    assert_eq!(tick(&mut lane, 20_250), "SKIP(e1:4..4) D(e1:5)");
}

#[test]
fn publications_without_epoch_get_a_synthetic_one() {
    let mut lane = lane(Mode::Ordered);
    assert_eq!(taken(&mut lane, 0, 0, 5_000_000), "");
    assert_eq!(tick(&mut lane, 250), "D(1:5000000)");
    assert_eq!(taken(&mut lane, 251, 0, 1), "RST(2) D(2:1)");
    // A delayed fact of the previous sequence does not make that sequence current again.
    assert_eq!(taken(&mut lane, 252, 0, 5_000_001), "D*(1:5000001)");
    assert_eq!(taken(&mut lane, 253, 0, 2), "D(2:2)");
    // Exactly 10,000 from the next one is a gap, one more a restart.
    assert_eq!(taken(&mut lane, 254, 0, 10_003), "");
    assert_eq!(taken(&mut lane, 255, 0, 10_004), "RST(3)");
    assert_eq!(lane.edges()[1], Some((2, 2)), "the older one made room");
}

#[test]
fn hostile_numbers_without_epoch_are_bounded() {
    let mut lane = lane(Mode::Ordered);
    let mut out = String::new();
    for (ms, seq) in [(0, 0), (1, u64::MAX), (2, u64::MAX - 1), (3, 1), (4, 0)] {
        out += &format!("{:?} ", lane.offer(at(ms), fact(0, seq), 0));
        out += &drain(&mut lane);
        out += "; ";
    }
    out += &tick(&mut lane, 2000);
    let (top, next) = (u64::MAX, u64::MAX - 1);
    assert_eq!(
        out,
        format!(
            "Taken D(1:0); Taken RST(2); Taken ; Taken D*(1:1); Conflict(0) ; \
             D(2:{next}) D(2:{top}) CONF(1:0..0 x1)"
        )
    );
}

#[test]
fn a_sparse_source_is_reordered_within_the_timeout_and_never_skipped() {
    let mut lane = Lane::growing(LaneConfig {
        sparse: true,
        ..LaneConfig::default()
    });
    let mut out = String::new();
    for (ms, seq) in [(0, 1000), (5, 21_000), (20, 6000)] {
        out += &taken(&mut lane, ms, 0, seq);
    }
    assert_eq!(out, "");
    assert_eq!(tick(&mut lane, 250), "D(1:1000)");
    assert_eq!(tick(&mut lane, 270), "D(1:6000) D(1:21000)");
    assert_eq!((lane.stats().skips, lane.stats().restarts), (0, 0));
}

#[test]
fn closed_number_can_begin_an_epoch() {
    let mut lane = lane(Mode::Ordered);
    assert!(lane.close(at(0), E1, 1));
    assert_eq!(taken(&mut lane, 1, E1, 2), "D(e1:2)");
    assert!(lane.close(at(2), E2, 1));
    assert_eq!(drain(&mut lane), "RST(e2)");
    assert_eq!(taken(&mut lane, 3, E2, 2), "D(e2:2)");
    assert!(lane.covers(E2, 1) && !lane.covers(E2, 3) && !lane.covers(E3, 1));
}

#[test]
fn the_ledgers_alone_keep_every_epoch_and_every_hole() {
    let mut lane = lane(Mode::Ordered);
    taken(&mut lane, 0, E1, 7);
    taken(&mut lane, 1, E2, 1);
    taken(&mut lane, 2, E2, 4);
    assert_eq!(lane.rest_at(), None, "something is held");
    tick(&mut lane, 600);
    assert_eq!(lane.rest_at(), Some(at(600_002).mono));
    rewake(&mut lane, None);
    for (epoch, seq) in [(E2, 4), (E1, 7)] {
        let repeat = offered(&mut lane, 700_001, fact(epoch, seq)).0;
        assert_eq!(repeat, OfferResult::Conflict(0));
    }
    assert_eq!(taken(&mut lane, 700_001, E2, 5), "D(e2:5)");
    assert_eq!(taken(&mut lane, 700_002, E2, 3), "D*(e2:3)");
    assert_eq!(taken(&mut lane, 700_003, E1, 8), "D*(e1:8)");
    assert_eq!(taken(&mut lane, 700_004, E1, 2), "D*(e1:2)");
    assert_eq!(taken(&mut lane, 700_005, E2, 7), "");
    assert_eq!(tick(&mut lane, 700_255), "SKIP(e2:6..6) D(e2:7)");
}

#[test]
fn a_lane_expires_with_its_silence_and_its_latest_expiry() {
    let mut lane = lane(Mode::LatestOnly);
    let short = Offer {
        until: at(2).wall,
        ..fact(E1, 8)
    };
    assert_eq!(offered(&mut lane, 0, fact(E1, 7)).0, OfferResult::Taken);
    assert_eq!(offered(&mut lane, 1, short).0, OfferResult::Taken);
    assert!(!lane.is_expired(at(900_000)), "a copy of 7 is accepted");
    assert!(lane.is_expired(at(900_001)));
    assert!(!lane.is_expired(Now::new(at(600_000).mono, at(900_001).wall)));
}

#[test]
fn resume_continues_after_an_earlier_run() {
    let mut lane = lane(Mode::Ordered);
    assert!(lane.resume(E1, 5, &[]) && lane.resume(E2, 2, &[]) && !lane.resume(E3, 1, &[]));
    assert_eq!(
        offered(&mut lane, 0, fact(E1, 5)),
        (OfferResult::Duplicate(0), String::new())
    );
    assert_eq!(taken(&mut lane, 1, E2, 3), "D(e2:3)");
    assert_eq!(taken(&mut lane, 2, E2, 5), "");
    assert_eq!(tick(&mut lane, 252), "SKIP(e2:4..4) D(e2:5)");
    assert_eq!(taken(&mut lane, 253, E2, 4), "D*(e2:4)");
    assert_eq!(lane.edges(), [Some((E1, 5)), Some((E2, 5))]);
}

#[test]
fn full_lane_is_busy_and_give_up_skips_in_order() {
    let config = LaneConfig {
        accepted_wall: WallMs::new(1_800_000_000_000),
        ..LaneConfig::default()
    };
    let mut lane = Lane::new([const { [const { [const { None }; 1] }; 2] }; 2], config);
    assert_eq!(lane.offer(at(0), fact(E1, 1), 1), OfferResult::Taken);
    assert_eq!(lane.offer(at(0), fact(E1, 2), 2), OfferResult::Taken);
    assert_eq!(lane.offer(at(0), fact(E1, 3), 3), OfferResult::Busy(3));
    assert!(!lane.has_room(E1, 3) && lane.has_room(E2, 1));
    assert!(lane.give_up(at(0), E1, 3));
    assert_eq!(lane.offer(at(0), fact(E2, 1), 4), OfferResult::Taken);
    let items: Vec<String> = core::iter::from_fn(|| lane.poll()).map(show).collect();
    assert_eq!(
        items.join(" "),
        "D(e1:1) D(e1:2) SKIP(e1:3..3) RST(e2) D(e2:1)"
    );
}

#[test]
fn give_up_reports_a_number_that_cannot_be_closed() {
    let config = LaneConfig {
        accepted_wall: WallMs::new(1_800_000_000_000),
        ..LaneConfig::default()
    };
    let mut lane = Lane::new([const { [const { [const { None }; 1] }; 2] }; 2], config);
    for seq in 1..=2 {
        assert_eq!(lane.offer(at(0), fact(E1, seq), 0), OfferResult::Taken);
    }
    let before = format!("{lane:?}");
    assert!(!lane.close(at(0), E1, 4));
    assert_eq!(format!("{lane:?}"), before, "a refusal changes nothing");
    assert!(lane.give_up(at(0), E1, 4));
    assert!(lane.close(at(0), E1, 4), "the number is decided");
    let items: Vec<String> = core::iter::from_fn(|| lane.poll()).map(show).collect();
    assert_eq!(items.join(" "), "D(e1:1) D(e1:2) SKIP(e1:3..4)");
}

#[test]
fn has_room_accounts_for_conflicts() {
    let mut lane = lane(Mode::Ordered);
    assert_eq!(lane.offer(at(0), fact(E1, 1), 0), OfferResult::Taken);
    let mut ms = 1;
    // Each report adds one notice to the queue.
    while lane.has_room(E1, 1) {
        assert_eq!(lane.offer(at(ms), fact(E1, 1), 0), OfferResult::Conflict(0));
        ms += 1000;
        lane.handle_timeout(at(ms));
    }
    assert_eq!(lane.offer(at(ms), fact(E1, 1), 0), OfferResult::Busy(0));
    assert_eq!(drain(&mut lane).matches("CONF").count(), 6);
    assert!(lane.has_room(E1, 1));
}

#[test]
fn held_counts_only_undelivered_facts() {
    for (mode, held) in [(Mode::Ordered, 2), (Mode::AsArrives, 0)] {
        let mut lane = lane(mode);
        for seq in [1, 3, 4] {
            taken(&mut lane, 0, E1, seq);
        }
        assert!(lane.close(at(0), E1, 5));
        assert_eq!(lane.held(), held);
    }
}

/// A repeat waits for as long as its first fact is behind a gap, so it would otherwise never leave.
#[test]
fn no_fact_of_a_forgotten_epoch_is_behind_a_gap() {
    let mut lane = lane(Mode::Ordered);
    assert_eq!(taken(&mut lane, 0, E1, 1), "D(e1:1)");
    assert_eq!(taken(&mut lane, 0, E1, 3), "");
    assert!(lane.is_behind_gap(E1, 3));
    lane.skip_gaps();
    assert_eq!(drain(&mut lane), "SKIP(e1:2..2) D(e1:3)");
    for epoch in [E2, E3] {
        taken(&mut lane, 0, epoch, 1);
    }
    assert!(!lane.needs(E1), "a client may evict its ledger");
    lane.ledgers.remove(E1);
    assert!(!lane.is_behind_gap(E1, 3));
}
