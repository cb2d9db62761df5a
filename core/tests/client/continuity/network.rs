//! With real stations, every loss is reported.

use tidings::{Item, Notice, SubscriptionId};
use tidings_sim::START;

use super::word;
use crate::common::pubsub::PubSub;
use crate::common::{TOPIC, ms, open, secs};

/// One station, and a reader that has subscribed.
fn subscribed(seed: u8, ring_items: usize) -> (PubSub, SubscriptionId) {
    let mut pubsub = PubSub::new(seed, 1, |limits| limits.ring_items = ring_items);
    let stream = pubsub.subscribe(open());
    (pubsub, stream)
}

fn read(pubsub: &mut PubSub, stream: SubscriptionId) -> Vec<String> {
    pubsub.items(stream).iter().map(word).collect()
}

#[test]
fn a_cut_link_is_resumed_and_nothing_is_missing() {
    let (mut pubsub, stream) = subscribed(1, 1000);
    pubsub.publish_paced(TOPIC, 3);
    pubsub.cut(0);
    pubsub.publish_paced(TOPIC, 4);
    pubsub.net.run_for(secs(40));
    pubsub.publish_paced(TOPIC, 2);
    let words = read(&mut pubsub, stream);
    let notices: Vec<&String> = words
        .iter()
        .filter(|word| word.parse::<u64>().is_err())
        .collect();
    assert_eq!(notices.len(), 2, "{words:?}");
    assert!(notices[0].starts_with("interrupted"));
    assert_eq!(notices[1], "resumed 4");
    let facts: Vec<u64> = words.iter().filter_map(|word| word.parse().ok()).collect();
    assert_eq!(facts, (1..=9).collect::<Vec<u64>>());
}

#[test]
fn too_old_a_position_gives_one_gap_and_then_what_is_retained() {
    for (missed, replayed) in [(0, true), (2, true), (3, true), (4, false), (9, false)] {
        let (mut pubsub, stream) = subscribed(2, 3);
        pubsub.publish_paced(TOPIC, 5);
        let _before = read(&mut pubsub, stream);
        pubsub.cut(0);
        pubsub.publish_paced(TOPIC, missed);
        pubsub.net.run_for(secs(40));
        let words = read(&mut pubsub, stream);
        assert!(words[0].starts_with("interrupted"), "{words:?}");
        if replayed {
            assert_eq!(words[1], format!("resumed {missed}"));
            assert_eq!(words.len() as u64, 2 + missed, "{words:?}");
        } else {
            assert!(words[1].ends_with("expired"), "{missed}: {words:?}");
            let lost = format!("skipped 6..{}", 2 + missed);
            let retained = (3 + missed..=5 + missed).map(|seq| seq.to_string());
            assert!(
                words[2..]
                    .iter()
                    .cloned()
                    .eq([lost].into_iter().chain(retained)),
                "{words:?}"
            );
        }
        // The position that came with the gap causes no second gap.
        pubsub.cut(0);
        pubsub.net.run_for(secs(40));
        let words = read(&mut pubsub, stream);
        assert_eq!(words.len(), 2, "{words:?}");
        assert_eq!(words[1], "resumed 0");
    }
}

#[test]
fn an_interruption_begins_no_later_than_the_death_of_the_station() {
    let (mut pubsub, stream) = subscribed(3, 100);
    pubsub.publish_paced(TOPIC, 5);
    let killed = pubsub.net.now().wall;
    pubsub.net.kill(0);
    pubsub.net.run_for(secs(1));
    let items = pubsub.items(stream);
    let Some(Item::Notice(notice)) = items.last() else {
        panic!("{items:?}");
    };
    let Notice::Interrupted { from, .. } = **notice else {
        panic!("{notice:?}");
    };
    assert!(from >= START && from <= killed);
}

#[test]
fn a_quiet_topic_resumes_after_other_rings_have_wrapped() {
    let (mut pubsub, stream) = subscribed(4, 3);
    pubsub.publish_paced(TOPIC, 1);
    for _ in 0..3 {
        pubsub.publish_paced("weather/acme/app/days/other_v1", 30);
        pubsub.net.run_for(secs(11));
        pubsub.cut(0);
        pubsub.publish_paced("weather/acme/app/days/other_v1", 30);
        pubsub.net.run_for(secs(40));
    }
    let words = read(&mut pubsub, stream);
    assert_eq!(words[0], "1");
    assert_eq!(words.len(), 7, "{words:?}");
    assert!(
        words
            .iter()
            .skip(2)
            .step_by(2)
            .all(|word| word == "resumed 0"),
        "{words:?}"
    );
}

#[test]
fn a_replay_that_is_cut_again_and_again_delivers_each_once() {
    let (mut pubsub, stream) = subscribed(5, 1000);
    pubsub.publish_paced(TOPIC, 2);
    pubsub.net.delay(pubsub.reader, 0, ms(40));
    pubsub.net.socket_bytes(2000);
    pubsub.cut(0);
    pubsub.publish_paced(TOPIC, 200);
    for _ in 0..6 {
        pubsub.net.run_for(ms(900));
        pubsub.cut(0);
    }
    pubsub.net.socket_bytes(usize::MAX);
    pubsub.net.run_for(secs(60));
    pubsub.publish_paced(TOPIC, 3);
    pubsub.net.run_for(secs(2));
    let words = read(&mut pubsub, stream);
    let facts: Vec<u64> = words.iter().filter_map(|word| word.parse().ok()).collect();
    assert_eq!(facts, (1..=205).collect::<Vec<u64>>(), "{words:?}");
    let gaps = words
        .iter()
        .filter(|word| word.starts_with("gap") || word.starts_with("skipped"));
    assert_eq!(gaps.count(), 0, "{words:?}");
}

#[test]
fn a_window_covers_a_fact_in_transit_although_the_delay_has_risen_since_the_last_probe() {
    // In one of these runs, the second fact is routed just after a `progress`.
    for routed_after in (1000..13_000).step_by(200) {
        let (mut pubsub, stream) = subscribed(5, 100);
        pubsub.net.run_for(secs(3));
        pubsub.net.delay(pubsub.reader, 0, secs(3));
        pubsub.publish(1);
        pubsub.net.run_for(ms(routed_after));
        let routed = pubsub.net.now().wall;
        pubsub.publish(2);
        pubsub.net.run_for(ms(2950));
        pubsub.cut(0);
        pubsub.net.run_for(ms(10));
        let items = pubsub.items(stream);
        let [Item::Fact(_), Item::Notice(notice)] = &items[..] else {
            panic!("{items:?}");
        };
        let Notice::Interrupted { from, .. } = **notice else {
            panic!("{notice:?}");
        };
        assert!(from <= routed, "{} ms too late", from.since(routed));
    }
}
