//! Restarts of a publisher whose publications carry no epoch.

use super::*;

const MODES: [Mode; 3] = [Mode::Ordered, Mode::AsArrives, Mode::LatestOnly];

fn published(ms: u64, seq: u64) -> Offer {
    Offer {
        until: at(ms + 900_000).wall,
        ..fact(0, seq)
    }
}

/// Offers facts at `ms`, lets the order timeout pass, and returns the output.
fn receive(lane: &mut Growing, ms: u64, offers: impl IntoIterator<Item = Offer>) -> String {
    let mut out = Vec::new();
    for offer in offers {
        out.push(offered(lane, ms, offer).1);
        // A client keeps only the ledgers whenever it can.
        if lane.rest_at().is_some() && !lane.knows_more() {
            let last_seen = lane.last_seen();
            rewake(lane, Some(last_seen));
        }
    }
    out.push(tick(lane, ms + 250));
    out.retain(|items| !items.is_empty());
    out.join(" ")
}

/// Receives facts at the time of their publication.
fn live(lane: &mut Growing, ms: u64, seqs: impl IntoIterator<Item = u64>) -> String {
    receive(lane, ms, seqs.into_iter().map(|seq| published(ms, seq)))
}

#[test]
fn latest_only_does_not_alternate_between_old_and_new() {
    for restarted_at in [0, 500] {
        let mut lane = lane(Mode::LatestOnly);
        live(&mut lane, 0, 1..=149);
        let both = (0..4).flat_map(|n| {
            [
                published(restarted_at, 2_000_000 + n),
                published(0, 150 + n),
            ]
        });
        assert_eq!(
            receive(&mut lane, 1000, both),
            "RST(2) D(2:2000000) D(2:2000001) D(2:2000002) D(2:2000003)"
        );
        assert_eq!(lane.stats().superseded, 4);
    }
}

#[test]
fn old_fact_is_never_newest_after_any_number_of_restarts() {
    for mode in MODES {
        for runs in 1..=6 {
            // The lane has never seen run 0.
            for old in 0..runs {
                let mut lane = lane(mode);
                for run in 1..=runs {
                    live(&mut lane, run * 1000, [run * 1_000_000]);
                }
                let out = receive(
                    &mut lane,
                    7000,
                    [published(old * 1000, old * 1_000_000 + 1)],
                );
                assert!(!out.contains("D("), "{mode:?} {runs} {old}: {out}");
                assert_eq!(out.contains("D*("), mode != Mode::LatestOnly);
                let next = runs * 1_000_000 + 1;
                assert_eq!(live(&mut lane, 8000, [next]), format!("D({runs}:{next})"));
                let restart = live(&mut lane, 9000, [90_000_000]);
                assert!(restart.contains(") D("), "{restart}");
            }
        }
    }
}

#[test]
fn dropped_old_fact_does_not_make_later_facts_late_even_after_idling() {
    let mut first = lane(Mode::Ordered);
    live(&mut first, 0, [1]);
    assert!(first.close(at(1000), 0, 5_000_000));
    assert_eq!(live(&mut first, 1000, [2]), "RST(2 lower) D(1:2)");
    rewake(&mut first, None);
    assert_eq!(live(&mut first, 700_000, [3]), "D(1:3)");
}

#[test]
fn restart_with_a_clock_set_back_is_newest_once_the_clock_has_caught_up() {
    for mode in MODES {
        let mut lane = lane(mode);
        live(&mut lane, 5000, [5_000_000]);
        assert!(!receive(&mut lane, 6000, [published(4000, 1)]).contains("D("));
        assert!(receive(&mut lane, 7000, [published(5000, 2)]).ends_with("D(2:2)"));
    }
}

#[test]
fn three_fresh_numbers_below_the_edge_are_a_restart() {
    // The numbers are fresh because they were delivered before, or because the facts are newer.
    for (joined_at, restarted_at) in [(1, 0), (1, 500), (1, 1000), (400, 1000)] {
        for mode in MODES {
            let mut lane = lane(mode);
            live(&mut lane, 500, joined_at..=499);
            let out = receive(
                &mut lane,
                1000,
                (1..=4).map(|seq| published(restarted_at, seq)),
            );
            assert!(out.ends_with("RST(2) D(2:3) D(2:4)"), "{mode:?}: {out}");
            // A delayed fact stays in the old epoch, and the new one grows past the old edge.
            let late = if mode == Mode::LatestOnly {
                ""
            } else {
                "D*(1:500)"
            };
            assert_eq!(receive(&mut lane, 1300, [published(500, 500)]), late);
            assert_eq!(live(&mut lane, 1600, 5..=600).matches("D(2:").count(), 596);
        }
    }
}

#[test]
fn restart_is_detected_in_a_replay_and_after_early_eviction() {
    for (replayed, copy_possible) in [(true, false), (false, true)] {
        let mut lane = lane(Mode::Ordered);
        live(&mut lane, 0, 1..=499);
        let offers = (1..=4).map(|seq| Offer {
            replayed,
            copy_possible,
            ..published(1000, seq)
        });
        assert_eq!(receive(&mut lane, 1000, offers), "RST(2) D(2:3) D(2:4)");
        assert_eq!(tick(&mut lane, 2000), "CONF(1:1..2 x2)");
        let copy = Offer {
            copy_possible: true,
            ..published(0, 100)
        };
        assert_eq!(lane.offer(at(2000), copy, 0), OfferResult::Duplicate(0));
    }
}

#[test]
fn delayed_facts_copies_and_scattered_conflicts_are_no_restart() {
    for mode in MODES {
        let mut lane = lane(mode);
        live(&mut lane, 0, [1, 10, 11, 12]);
        receive(&mut lane, 1000, (2..10).map(|seq| published(0, seq)));
        let copies = (1..=12).map(|seq| Offer {
            copy_possible: true,
            ..published(0, seq)
        });
        assert_eq!(receive(&mut lane, 2000, copies), "");
        assert_eq!(live(&mut lane, 3000, [10, 11, 13, 12]), "D(1:13)");
        assert_eq!((lane.ledgers.leader, lane.edge_of(1)), (1, Some(13)));
    }
}
