//! The limits on topics and on lingering filters.

use tidings::wire::ResumeOutcome;

use super::{after, events};
use crate::scripted_nodes::ScriptedNodes;

fn with_topics(topics: usize) -> ScriptedNodes {
    ScriptedNodes::new(|limits| limits.topics = topics)
}

#[test]
fn topics_whose_publications_have_all_expired_make_room_and_raise_the_floor_of_what_matched_them() {
    let mut nodes = with_topics(4);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, "days/*", None);
    nodes.subscribe_from(reader, "other/x", None);
    for day in 0..5 {
        for hour in 0..4 {
            nodes.publish_on(&format!("days/{day}-{hour}"), Some(0));
        }
        let read = nodes.stream(reader);
        assert!(
            read.ends_with(&events(day * 4 + 1..=day * 4 + 4)),
            "{read:?}"
        );
        assert!(nodes.station.status().topics <= 4);
        nodes.wait(340_000);
        nodes.stream(reader);
    }
    // The last expired topics make room for a new one.
    nodes.publish_on("other/x", Some(3_600_000));
    assert_eq!(nodes.station.status().topics, 1);
    assert_eq!(nodes.counter("topics_refused"), 0);
    nodes.stream(reader);
    nodes.unsubscribe(reader, id);
    // The floor outlives the closed topics.
    for (offset, outcome) in [
        (15, ResumeOutcome::Expired { oldest: 21 }),
        (19, ResumeOutcome::Expired { oldest: 21 }),
        (20, ResumeOutcome::Resumed { count: 0 }),
    ] {
        let told = nodes.subscribe_from(reader, "days/*", after(position, offset));
        assert_eq!(told.2, outcome, "after {offset}");
        nodes.unsubscribe(reader, told.0);
    }
    // Closing a topic does not affect filters that do not match it.
    let told = nodes.subscribe_from(reader, "other/x", after(position, 0));
    assert_eq!(told.2, ResumeOutcome::Resumed { count: 1 });
}

#[test]
fn a_lingering_filter_gives_way_to_a_subscribed_topic() {
    let mut nodes = with_topics(3);
    let guest = nodes.connect(3);
    let mut left = Vec::new();
    for n in 0..3 {
        let topic = format!("guest/{n}");
        let (id, ..) = nodes.subscribe_from(guest, &topic, None);
        nodes.publish_on(&topic, None);
        left.push(id);
    }
    for id in left {
        nodes.unsubscribe(guest, id);
    }
    let reader = nodes.connect(2);
    nodes.subscribe_from(reader, "weather/a", None);
    nodes.publish_on("weather/a", None);
    assert_eq!(nodes.stream(reader).last(), events([4 + 1]).last());
    assert_eq!(nodes.counter("lingers_cut"), 1);
    assert_eq!(nodes.station.status().topics, 3);
}

#[test]
fn unread_topics_are_never_evicted() {
    let mut nodes = with_topics(2);
    let reader = nodes.connect(2);
    nodes.subscribe_from(reader, "weather/*", None);
    for topic in ["weather/a", "weather/b", "weather/c"] {
        nodes.publish_on(topic, None);
    }
    assert_eq!(nodes.stream(reader), events(1..=2));
    assert_eq!(nodes.counter("topics_refused"), 1);
}

#[test]
fn lingering_filters_beyond_the_limit_end_early() {
    let mut nodes = with_topics(10);
    let guest = nodes.connect(3);
    for n in 0..50 {
        let (id, ..) = nodes.subscribe_from(guest, &format!("guest/{n}"), None);
        nodes.unsubscribe(guest, id);
        assert!(nodes.station.status().interests <= 11);
    }
    assert_eq!(nodes.counter("lingers_cut"), 40);
    let reader = nodes.connect(2);
    let (id, position, ..) = nodes.subscribe_from(reader, "weather/a", None);
    nodes.unsubscribe(reader, id);
    let told = nodes.subscribe_from(reader, "weather/a", Some(position));
    // The evictions advanced the offset, but this filter is still recorded.
    assert!(
        matches!(told.2, ResumeOutcome::Resumed { count: 0 }),
        "{told:?}"
    );
}
