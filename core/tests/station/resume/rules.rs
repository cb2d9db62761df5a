//! The edge cases of resuming.

use tidings::pump::Machine;
use tidings::wire::{self, Frame, Phase, Position, ResumeOutcome};
use tidings::{Intake, Now, RunId, Station, StationConfig, StationLimits};
use tidings_sim::START;

use super::{Got, after, events, got, with_ring};
use crate::common::{self, Fact, Far, TOPIC, at, realm, signer, station};
use crate::scripted_nodes::ScriptedNodes;

#[test]
fn a_lag_of_exactly_the_ring_replays_in_full_and_one_more_expires() {
    for ring in [1, 2, 3, 5, 8u64] {
        let mut nodes = with_ring(ring as usize);
        let reader = nodes.connect(2);
        let (_, position, outcome, _) = nodes.subscribe_from(reader, TOPIC, None);
        assert_eq!((position.offset, outcome), (0, ResumeOutcome::None));
        let last = ring + 7;
        nodes.publish_many(last);
        nodes.stream(reader);
        let oldest = last - ring + 1;
        for offset in 0..last + 3 {
            let asked = after(position, offset);
            let (id, live, outcome, read) = nodes.subscribe_from(reader, TOPIC, asked);
            assert_eq!(
                live,
                Position {
                    offset: last,
                    ..position
                }
            );
            if (oldest - 1..=last).contains(&offset) {
                let count = last - offset;
                assert_eq!(outcome, ResumeOutcome::Resumed { count }, "after {offset}");
                assert_eq!(read, events(offset + 1..=last), "after {offset}");
            } else {
                assert_eq!(outcome, ResumeOutcome::Expired { oldest }, "after {offset}");
                assert_eq!(read, [], "after {offset}");
            }
            nodes.unsubscribe(reader, id);
        }
        // The position in an `expired` answer can always be resumed from.
        let (_, live, outcome, _) =
            nodes.subscribe_from(reader, TOPIC, after(position, u64::MAX >> 11));
        assert_eq!(outcome, ResumeOutcome::Expired { oldest });
        let (_, _, outcome, _) = nodes.subscribe_from(reader, TOPIC, Some(live));
        assert_eq!(outcome, ResumeOutcome::Resumed { count: 0 });
    }
}

#[test]
fn a_position_of_another_run_is_expired_whatever_its_offset() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (_, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    nodes.publish_many(3);
    nodes.stream(reader);
    for offset in 0..5 {
        let other = Position {
            run: RunId::new([9; 8]),
            offset,
        };
        let (_, live, outcome, read) = nodes.subscribe_from(reader, TOPIC, Some(other));
        assert_eq!(outcome, ResumeOutcome::Expired { oldest: 1 });
        assert_eq!((live.run, live.offset, read), (position.run, 3, vec![]));
    }
    assert_eq!(
        (nodes.counter("resumed"), nodes.counter("resumes_expired")),
        (0, 5)
    );
}

#[test]
fn each_station_and_each_realm_has_a_run_of_its_own_and_a_realm_that_ended_another() {
    let mut runs = Vec::new();
    for key in [11, 12u8] {
        let config = StationConfig::new(signer(key.into())).allow_local(true);
        let config = config.probe_every(tidings::link::PROBE_EVERY_MAX);
        let entropy = tidings_sim::entropy(key);
        let config = config.build().expect("valid");
        let mut nodes = ScriptedNodes::at(Station::new(config, common::seed(), entropy, at(0)));
        let reader = nodes.connect(2);
        let (id, first, ..) = nodes.subscribe_from(reader, TOPIC, None);
        nodes.unsubscribe(reader, id);
        nodes.wait(119_999);
        let (id, again, outcome, _) = nodes.subscribe_from(reader, TOPIC, Some(first));
        assert_eq!(
            (again, outcome),
            (first, ResumeOutcome::Resumed { count: 0 })
        );
        nodes.unsubscribe(reader, id);
        nodes.wait(120_000);
        let (_, later, outcome, _) = nodes.subscribe_from(reader, TOPIC, Some(first));
        assert_eq!(outcome, ResumeOutcome::Expired { oldest: 1 });
        runs.extend([first.run, later.run]);
    }
    runs.sort();
    runs.dedup();
    assert_eq!(runs.len(), 4);
}

#[test]
fn a_replay_of_several_topics_comes_oldest_first_and_goes_over_into_live_reading() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, "weather/**", None);
    nodes.unsubscribe(reader, id);
    let topics = [
        "weather/c",
        "weather/a",
        "weather/b",
        "weather/a",
        "weather/c",
    ];
    for topic in topics {
        nodes.publish_on(topic, None);
    }
    nodes.send_subscribe(reader, "weather/**", after(position, 1));
    let count = 4;
    let live = Position {
        offset: 5,
        ..position
    };
    let told = Got::Subscribed(live, ResumeOutcome::Resumed { count });
    assert_eq!(nodes.frame(reader), Some(told));
    assert_eq!(nodes.frame(reader), Some(Got::Event(2)));
    assert_eq!(nodes.frame(reader), Some(Got::Event(3)));
    // During the replay, publications arrive on existing topics and on a new one.
    nodes.publish_on("weather/b", None);
    nodes.publish_on("weather/d", None);
    nodes.publish_on("weather/a", None);
    assert_eq!(nodes.stream(reader), events(4..=8));
    nodes.publish_on("weather/d", None);
    assert_eq!(nodes.stream(reader), events(9..=9));
}

#[test]
fn a_replay_has_the_publications_themselves() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (_, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    nodes.publish_many(5);
    let live = nodes.bodies(reader, at(0));
    let other = nodes.connect(3);
    let subscribe = Frame::Subscribe(wire::Subscribe {
        id: 1,
        realm: realm(),
        filter: TOPIC,
        resume: Some(position),
        worker: false,
    });
    assert_eq!(nodes.send(other, Some(subscribe)), Intake::Open);
    assert_eq!(nodes.bodies(other, at(0))[1..], live[..]);
}

#[test]
fn an_interest_records_for_two_minutes_after_its_last_holder_and_lets_a_topic_start_its_ring() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, "weather/*", None);
    nodes.unsubscribe(reader, id);
    nodes.wait(60_000);
    nodes.publish_on("weather/a", None);
    assert_eq!(nodes.station.status().topics, 1);
    nodes.wait(59_999);
    nodes.publish_on("weather/b", None);
    let (id, _, outcome, read) = nodes.subscribe_from(reader, "weather/*", Some(position));
    assert_eq!(outcome, ResumeOutcome::Resumed { count: 2 });
    assert_eq!(read, events(1..=2));
    // The linger time restarts, and all state is gone after it.
    nodes.unsubscribe(reader, id);
    nodes.wait(119_999);
    assert_eq!(nodes.station.status().topics, 2);
    nodes.wait(1);
    let status = nodes.station.status();
    assert_eq!((status.topics, status.interests, status.realms), (0, 0, 0));
    nodes.publish_on("weather/a", None);
    assert_eq!(nodes.station.status().topics, 0);
}

#[test]
fn a_position_from_before_the_end_of_a_recording_is_expired_though_nothing_was_admitted_since() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    // Another interest keeps the realm and its run.
    nodes.subscribe_from(reader, "weather/other", None);
    nodes.unsubscribe(reader, id);
    nodes.wait(120_000);
    nodes.stream(reader);
    nodes.publish_many(1);
    assert_eq!(nodes.counter("admitted"), 1);
    assert_eq!(nodes.station.status().topics, 0, "nobody wants it");
    let (_, live, outcome, read) = nodes.subscribe_from(reader, TOPIC, Some(position));
    assert_eq!(live.run, position.run);
    let oldest = live.offset + 1;
    assert_eq!((outcome, read), (ResumeOutcome::Expired { oldest }, vec![]));
    let (_, _, outcome, _) = nodes.subscribe_from(reader, TOPIC, Some(live));
    assert_eq!(outcome, ResumeOutcome::Resumed { count: 0 });
}

#[test]
fn a_position_from_before_the_recording_of_this_interest_is_expired_though_a_ring_is_older() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (_, position, ..) = nodes.subscribe_from(reader, "weather/a", None);
    nodes.publish_on("weather/a", None);
    nodes.publish_on("weather/a", None);
    let (_, begun, ..) = nodes.subscribe_from(reader, "weather/*", None);
    nodes.publish_on("weather/a", None);
    nodes.stream(reader);
    for (offset, outcome) in [
        (1, ResumeOutcome::Expired { oldest: 3 }),
        (2, ResumeOutcome::Resumed { count: 1 }),
        (3, ResumeOutcome::Resumed { count: 0 }),
        (4, ResumeOutcome::Expired { oldest: 3 }),
    ] {
        let told = nodes.subscribe_from(reader, "weather/*", after(begun, offset));
        assert_eq!(told.2, outcome, "after {offset}");
    }
    let told = nodes.subscribe_from(reader, "weather/a", Some(position));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 3 });
}

#[test]
fn what_has_expired_counts_as_given_up_at_the_old_end_and_in_the_middle() {
    let mut nodes = with_ring(8);
    let reader = nodes.connect(2);
    let (_, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    for ttl in [3_600_000, 1000, 3_600_000, 3_600_000] {
        nodes.publish_on(TOPIC, Some(ttl));
    }
    nodes.stream(reader);
    let skew = 300_000;
    for (ms, covered) in [(1000 + skew, 0), (1, 2)] {
        nodes.wait(ms);
        nodes.stream(reader);
        for offset in 0..=4 {
            let told = nodes.subscribe_from(reader, TOPIC, after(position, offset));
            let outcome = match offset >= covered {
                true => ResumeOutcome::Resumed { count: 4 - offset },
                false => ResumeOutcome::Expired {
                    oldest: covered + 1,
                },
            };
            assert_eq!(told.2, outcome, "after {offset}");
            let count = if offset >= covered { 4 - offset } else { 0 };
            assert_eq!(told.3.len() as u64, count);
        }
    }
    nodes.wait(3_600_000 + skew);
    nodes.stream(reader);
    let told = nodes.subscribe_from(reader, TOPIC, after(position, 3));
    assert_eq!(told.2, ResumeOutcome::Expired { oldest: 5 });
    let told = nodes.subscribe_from(reader, TOPIC, after(position, 4));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 0 });
    assert_eq!(nodes.counter("rings_gave_up_expired"), 4);
}

#[test]
fn a_budget_eviction_affects_only_matching_filters() {
    let length = Fact::numbered(1).sign(&signer(7)).len() + 16;
    let mut nodes = ScriptedNodes::new(|limits| {
        limits.publication_bytes = length;
        limits.ring_bytes = 6 * length;
    });
    let reader = nodes.connect(2);
    let (_, wide, ..) = nodes.subscribe_from(reader, "weather/**", None);
    let (_, small, ..) = nodes.subscribe_from(reader, "weather/small", None);
    nodes.publish_on("weather/small", None);
    for _ in 0..20 {
        nodes.publish_on("weather/large", None);
    }
    nodes.stream(reader);
    let gone = nodes.counter("rings_gave_up_budget");
    assert!(gone > 10, "{gone}");
    let told = nodes.subscribe_from(reader, "weather/small", Some(small));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 1 });
    for (offset, outcome) in [
        (gone, ResumeOutcome::Expired { oldest: gone + 2 }),
        (gone + 1, ResumeOutcome::Resumed { count: 20 - gone }),
    ] {
        let told = nodes.subscribe_from(reader, "weather/**", after(wide, offset));
        assert_eq!(told.2, outcome);
    }
}

#[test]
fn a_live_reader_that_was_overwritten_is_told_once_and_its_position_is_behind_the_loss() {
    let mut nodes = with_ring(4);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    for _ in 0..10 {
        nodes.publish_many(1);
        nodes.wait(100);
    }
    let read = nodes.stream(reader);
    let mut expected = vec![
        // The first of them was admitted when it subscribed, the sixth 500 ms later.
        Got::Skipped {
            count: 6,
            from: 1000,
            to: 500,
        },
    ];
    expected.extend(events(7..=10));
    assert_eq!(read, expected);
    // A resume from after the loss does not report it again.
    nodes.unsubscribe(reader, id);
    let (id, _, outcome, _) = nodes.subscribe_from(reader, TOPIC, after(position, 6));
    assert_eq!(outcome, ResumeOutcome::Resumed { count: 4 });
    assert_eq!((nodes.counter("skips"), nodes.counter("skipped")), (1, 6));
    // The expiry of publications that were already read is no loss.
    nodes.wait(901_000);
    nodes.stream(reader);
    nodes.unsubscribe(reader, id);
    let told = nodes.subscribe_from(reader, TOPIC, after(position, 10));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 0 });
}

#[test]
fn ages_allow_for_suspensions_and_clock_steps() {
    let suspended = (Now::new(at(100).mono, at(60_100).wall), (60_100, 100));
    let stepped = (
        Now::new(at(9000).mono, START.saturating_sub(500)),
        (9000, 0),
    );
    for (now, (from, to)) in [suspended, stepped] {
        let mut nodes = with_ring(4);
        let reader = nodes.connect(2);
        nodes.subscribe_from(reader, TOPIC, None);
        nodes.publish_many(10);
        // The last four are read, and the first six were evicted.
        let _done = nodes.station.handle_timeout(now);
        let read = got(&nodes.bodies(reader, now));
        let count = 6;
        assert_eq!(read[0], Got::Skipped { count, from, to });
    }
}

#[test]
fn an_empty_write_updates_the_time_for_ages() {
    let mut nodes = with_ring(4);
    let reader = nodes.connect(2);
    nodes.subscribe_from(reader, TOPIC, None);
    nodes.publish_many(10);
    nodes.now_ms = 700;
    let before = nodes.counter("flushes");
    nodes
        .station
        .handle_written(at(700), nodes.links[&reader].id, 0);
    let skipped = Got::Skipped {
        count: 6,
        from: 700,
        to: 700,
    };
    assert_eq!(
        nodes.counter("flushes"),
        before,
        "nothing was written by then"
    );
    assert_eq!(nodes.frame(reader), Some(skipped));
}

#[test]
fn a_loss_behind_which_nothing_waits_moves_the_position_as_well() {
    let mut nodes = with_ring(4);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    nodes.publish_on(TOPIC, Some(0));
    nodes.wait(300_001);
    let read = nodes.stream(reader);
    let level = Got::Progress {
        offset: 1,
        behind_ms: 0,
    };
    assert!(
        matches!(read[..], [Got::Progress { offset: 0, .. }, Got::Skipped { count: 1, .. }, progress] if progress == level),
        "{read:?}"
    );
    nodes.unsubscribe(reader, id);
    let told = nodes.subscribe_from(reader, TOPIC, after(position, 1));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 0 });
}

#[test]
fn a_replay_tells_where_it_is_every_ten_seconds_and_shares_its_link_turn_by_turn() {
    let mut nodes = with_ring(100);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, "weather/a", None);
    nodes.subscribe_from(reader, "weather/b", None);
    nodes.unsubscribe(reader, id);
    for _ in 0..50 {
        nodes.publish_on("weather/a", None);
    }
    nodes.send_subscribe(reader, "weather/a", Some(position));
    let told = nodes.frame(reader).expect("an answer");
    assert!(matches!(
        told,
        Got::Subscribed(_, ResumeOutcome::Resumed { count: 50 })
    ));
    for offset in 1..=10 {
        assert_eq!(nodes.frame(reader), Some(Got::Event(offset)));
    }
    // The other subscription of the link has its turn at once.
    nodes.publish_on("weather/b", None);
    let two = [nodes.frame(reader), nodes.frame(reader)];
    assert!(two.contains(&Some(Got::Event(51))), "{two:?}");
    assert!(two.contains(&Some(Got::Event(11))), "{two:?}");
    for period in 1..=2 {
        nodes.wait(10_000);
        let mut read: Vec<Got> = (0..4).map_while(|_| nodes.frame(reader)).collect();
        let reached = 11 + (period - 1) * 2;
        let behind_ms = period * 10_000;
        let here = Got::Progress {
            offset: reached,
            behind_ms,
        };
        assert!(read.contains(&here), "{read:?}");
        let level = Got::Progress {
            offset: 51,
            behind_ms: 0,
        };
        assert!(read.contains(&level), "{read:?}");
        read.retain(|got| matches!(got, Got::Event(_)));
        assert_eq!(read, events(reached + 1..=reached + 2));
    }
}

#[test]
fn a_replay_causes_no_backpressure() {
    let mut nodes = with_ring(10);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, TOPIC, None);
    nodes.publish_many(10);
    nodes.stream(reader);
    nodes.unsubscribe(reader, id);
    let replaying = nodes.connect(3);
    nodes.send_subscribe(replaying, TOPIC, Some(position));
    let answered = |nodes: &mut ScriptedNodes, seq: u64| {
        assert_eq!(nodes.send_publish(8, Fact::numbered(seq)), Intake::Open);
        nodes.bodies(8, at(0)).len()
    };
    for seq in 1..=20 {
        assert_eq!(answered(&mut nodes, seq), 1, "{seq}");
    }
    nodes.stream(replaying);
    for seq in 21..=25 {
        assert_eq!(answered(&mut nodes, seq), 1, "{seq}");
    }
    assert_eq!(answered(&mut nodes, 26), 0, "now it counts");
}

#[test]
fn a_slow_subscriber_raises_one_warning_per_minute() {
    let mut nodes = with_ring(10);
    let reader = nodes.connect(2);
    nodes.subscribe_from(reader, TOPIC, None);
    let told = |nodes: &ScriptedNodes| -> Vec<(u64, u64)> {
        let warnings = nodes.station.status().warnings;
        warnings
            .iter()
            .map(|told| (told.behind, told.capacity))
            .collect()
    };
    nodes.publish_many(3);
    assert_eq!(told(&nodes), []);
    nodes.publish_many(1);
    assert_eq!(told(&nodes), [(4, 10)]);
    nodes.publish_many(1);
    nodes.stream(reader);
    nodes.wait(59_999);
    nodes.stream(reader);
    nodes.publish_many(5);
    assert_eq!(told(&nodes), [(4, 10)]);
    nodes.wait(1);
    nodes.publish_many(1);
    assert_eq!(told(&nodes), [(4, 10), (6, 10)]);
    assert_eq!(nodes.counter("ring_warnings"), 2);
    assert_eq!(nodes.station.status().warnings[0].topic, TOPIC);
}

#[test]
fn one_node_opens_a_quarter_of_the_realms_whatever_links_it_has_and_others_have_the_rest() {
    let mut limits = StationLimits::default();
    limits.subscribed_realms = 8;
    let pinned = tidings::RealmId::of_name("pinned");
    let config = StationConfig::new(signer(1)).limits(limits).pin(pinned);
    let mut station = station(config);
    let mut open = |key: u64, name: &str, id: u64| {
        let mut far = Far::dial(&mut station, at(0), signer(key));
        let subscribe = wire::Subscribe {
            id,
            realm: tidings::RealmId::of_name(name),
            filter: TOPIC,
            resume: None,
            worker: false,
        };
        let taken = far.frame(&mut station, at(0), &Frame::Subscribe(subscribe));
        assert!(taken.is_ok());
        let body = far.read(&mut station as &mut dyn Machine, at(0)).remove(0);
        match Frame::decode(&body, Phase::Established) {
            Ok(Frame::Refused(refused)) => Some((refused.reason.text(), refused.limit)),
            _ => None,
        }
    };
    let full = |limit| Some(("too_many_realms", Some(limit)));
    assert_eq!(open(2, "a", 1), None);
    assert_eq!(open(2, "b", 1), None);
    assert_eq!(open(2, "c", 1), full(2));
    assert_eq!(open(2, "pinned", 1), None);
    assert_eq!(open(3, "c", 1), None);
    // Any node may subscribe in a realm that is already open.
    assert_eq!(open(2, "c", 1), None);
    for (key, name) in [(3, "d"), (4, "e"), (4, "f"), (5, "g"), (5, "h")] {
        assert_eq!(open(key, name, 1), None);
    }
    assert_eq!(open(6, "i", 1), full(8));
}

#[test]
fn a_quiet_topic_stays_covered_while_others_turn_the_rings_over() {
    let mut nodes = with_ring(4);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, "weather/quiet", None);
    let busy = nodes.connect(3);
    nodes.subscribe_from(busy, "weather/busy", None);
    for _ in 0..40 {
        nodes.publish_on("weather/busy", None);
    }
    // Its position moves while it is idle, and would be covered if it had not.
    nodes.wait(10_000);
    assert_eq!(
        nodes.stream(reader),
        [Got::Progress {
            offset: 40,
            behind_ms: 0
        }]
    );
    nodes.unsubscribe(reader, id);
    for offset in [0, 17, 40] {
        let told = nodes.subscribe_from(reader, "weather/quiet", after(position, offset));
        assert_eq!(told.2, ResumeOutcome::Resumed { count: 0 });
        nodes.unsubscribe(reader, told.0);
    }
    nodes.publish_on("weather/quiet", None);
    let told = nodes.subscribe_from(reader, "weather/quiet", after(position, 40));
    assert_eq!(
        (told.2, told.3),
        (ResumeOutcome::Resumed { count: 1 }, events([41]))
    );
}

#[test]
fn a_replay_of_a_link_that_ended_says_nothing_and_the_next_has_all_of_it() {
    let mut nodes = with_ring(8);
    let first = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(first, TOPIC, None);
    nodes.unsubscribe(first, id);
    nodes.publish_many(7);
    nodes.send_subscribe(first, TOPIC, after(position, 4));
    assert!(matches!(nodes.frame(first), Some(Got::Subscribed(..))));
    assert_eq!(nodes.frame(first), Some(Got::Event(5)));
    let down = tidings::LinkEvent::Down {
        link: nodes.links[&first].id,
        reason: tidings::code::CloseReason::Io,
    };
    assert!(nodes.station.handle_link(at(0), down).is_ok());
    assert_eq!(nodes.frame(first), None);
    assert_eq!(nodes.counter("readers_cut_off"), 1);
    let second = nodes.connect(2);
    let told = nodes.subscribe_from(second, TOPIC, after(position, 4));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 3 });
    assert_eq!(told.3, events(5..=7));
}
