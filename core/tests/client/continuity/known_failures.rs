//! Failures known from other systems. Each test's comment describes the failure.

use tidings::code::{CloseReason, SubscribeRefusal};
use tidings::wire::{Frame, Phase, Progress};
use tidings::{Instant, LinkEvent, Now};

use super::NodeWithStations;
use crate::common::{NOTHING, at};

/// A transparent reconnect hid a gap.
#[test]
fn an_outage_of_any_length_is_reported() {
    for outage in [6, 21_600_000] {
        let mut node = NodeWithStations::new(1);
        let stream = node.subscribed();
        node.time(10);
        node.event(0, 1);
        node.time(20);
        node.down(0, CloseReason::Io);
        node.time(20 + outage);
        node.up(0);
        node.expired(0);
        let to = node.now;
        node.event(0, 3);
        node.time(to + 1000);
        let words = node.words(stream);
        let gap = format!("gap 0..{to} expired");
        assert_eq!(words[..3], ["1", "interrupted 0 io", gap.as_str()]);
        assert_eq!(words[3..], ["skipped 2..2", "3"]);
    }
}

/// The same outage, with a replay.
#[test]
fn a_replay_leaves_no_gap() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.event(0, 1);
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 1);
    node.event_at(0, 2, 2);
    node.event(0, 3);
    let words = node.words(stream);
    assert_eq!(words, ["1", "interrupted 0 io", "resumed 1", "2", "3"]);
}

/// Only a listener with a registered hook was notified.
#[test]
fn every_affected_reader_is_notified() {
    let mut node = NodeWithStations::new(1);
    let s1 = node.subscribed();
    let s2 = node.subscribe();
    node.time(100);
    node.down(0, CloseReason::Io);
    let s3 = node.subscribe();
    node.up(0);
    node.time(2000);
    node.expired(0);
    node.time(3000);
    let s4 = node.subscribe();
    for stream in [s1, s2] {
        let words = node.words(stream);
        assert_eq!(words, ["interrupted 0 io", "gap 0..2000 expired"]);
    }
    assert_eq!(node.words(s3), ["gap 0..2000 expired"]);
    assert_eq!(node.words(s4), NOTHING);
}

/// A redundant link masked an outage, or failed to.
#[test]
fn carrying_is_a_property_of_all_links() {
    // (a) Another link still serves the subscription.
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), NOTHING);
    node.up(0);
    node.expired(0);
    assert_eq!(node.words(stream), NOTHING);
    // (b) Both end: one interruption, one gap.
    node.time(10_000);
    node.progress(0, 0);
    node.time(11_000);
    node.progress(1, 0);
    node.down(0, CloseReason::Io);
    node.down(1, CloseReason::LivenessLost);
    node.up(0);
    node.time(20_000);
    node.expired(0);
    node.up(1);
    node.expired(1);
    let words = node.words(stream);
    let wanted = [
        "interrupted 11000 liveness_lost",
        "gap 11000..20000 expired",
    ];
    assert_eq!(words, wanted);
    // (c) A link ends that never served it.
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribe();
    node.accept(0);
    node.down(1, CloseReason::Io);
    assert_eq!(node.words(stream), NOTHING);
}

/// The second subscribe was swallowed because the first unsubscribe was under way.
#[test]
fn unsubscribe_and_subscribe_at_once_ends_subscribed() {
    let mut node = NodeWithStations::new(1);
    let first = node.subscribed();
    assert_eq!(node.read(0), ["subscribe 1"]);
    node.time(10);
    node.client.unsubscribe(node.now(), first).unwrap();
    let second = node.subscribe();
    assert_eq!(node.read(0), ["unsubscribe 1", "subscribe 2"]);
    node.accept(0);
    node.event(0, 1);
    assert_eq!(node.words(second), ["1"]);
    assert_eq!(node.words(first), ["ended unsubscribed"]);
}

/// A subscription that was ended offline returned after the reconnect.
#[test]
fn an_offline_unsubscribe_is_permanent() {
    let mut node = NodeWithStations::new(1);
    let first = node.subscribed();
    assert_eq!(node.read(0), ["subscribe 1"]);
    node.down(0, CloseReason::Io);
    node.client.unsubscribe(node.now(), first).unwrap();
    node.up(0);
    assert_eq!(node.read(0), NOTHING);
    let second = node.subscribe();
    assert_eq!(node.read(0), ["subscribe 1"]);
    node.client.unsubscribe(node.now(), second).unwrap();
    node.down(0, CloseReason::Io);
    let third = node.subscribe();
    node.up(0);
    assert_eq!(node.read(0), ["subscribe 1"]);
    node.accept(0);
    assert_eq!(node.words(third), NOTHING);
}

/// Recovered messages were delivered again after the next reconnect.
#[test]
fn each_fact_is_delivered_once_across_reconnects() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    for seq in 1..=4 {
        node.event(0, seq);
    }
    node.down(0, CloseReason::Io);
    node.up(0);
    node.resumed(0, 3);
    node.event_at(0, 5, 5);
    node.event_at(0, 6, 6);
    let old = node.stations[0].far.take().expect("a link");
    let down = LinkEvent::Down {
        link: old.id,
        reason: CloseReason::Io,
    };
    node.client.handle_link(node.now(), down).unwrap();
    node.up(0);
    assert_eq!(node.resumes_from(0).map(|from| from.offset), Some(6));
    node.resumed(0, 1);
    // Late events from the old link are ignored.
    let mut late = old;
    let object = super::Fact::numbered(9).sign(&super::signer(7));
    let taken = late.event(&mut node.client, at(node.now), 1, 9, &object);
    assert_eq!(taken, Ok(tidings::Intake::Open));
    node.event_at(0, 6, 6);
    node.event_at(0, 7, 7);
    let words = node.words(stream);
    let wanted = [
        "1",
        "2",
        "3",
        "4",
        "interrupted 0 io",
        "resumed 3",
        "5",
        "6",
        "interrupted 0 io",
        "resumed 1",
        "7",
    ];
    assert_eq!(words, wanted);
    assert_eq!(node.client.subscription(stream).unwrap().delivered, 7);
}

/// A laptop was suspended, and its monotonic clock either stopped or kept running.
#[test]
fn a_sleep_is_noticed_by_either_clock() {
    const SLEEP: u64 = 3 * 3600 * 1000;
    for mono_runs in [false, true] {
        let mut node = NodeWithStations::new(1);
        let stream = node.subscribed();
        node.time(10_000);
        node.progress(0, 0);
        node.time(11_000);
        let mono = if mono_runs { SLEEP } else { 0 };
        let awake = |after: u64| {
            let moment = at(11_000 + after + SLEEP);
            Now::new(Instant::from_millis(11_000 + after + mono), moment.wall)
        };
        while node.client.handle_timeout(awake(1)) == tidings::Turn::More {}
        // The client probes at once. Buffered data may date from the start of the suspend.
        let far = node.stations[0].far.as_mut().expect("a link");
        let mut wrote = Vec::new();
        let transmit = node.client.poll_transmit(far.id, &mut wrote);
        let frame = Frame::decode(&wrote[4..], Phase::Established);
        assert!(matches!(frame, Ok(Frame::Ping(_))), "{frame:?}");
        let bytes = transmit.expect("a probe").len();
        node.client.handle_written(awake(1), far.id, bytes);
        let progress = Progress {
            id: 1,
            offset: 0,
            behind_ms: 0,
        };
        let taken = far.frame(&mut node.client, awake(2), &Frame::Progress(progress));
        assert_eq!(taken, Ok(tidings::Intake::Open));
        // No answer within 5 s.
        while node.client.handle_timeout(awake(5100)) == tidings::Turn::More {}
        assert_eq!(node.ended(), [CloseReason::LivenessLost]);
        let words = node.words(stream);
        assert_eq!(
            words,
            ["interrupted 11000 liveness_lost"],
            "mono runs: {mono_runs}"
        );
    }
}

/// A subscription that was withdrawn looked like a quiet one.
#[test]
fn a_withdrawn_subscription_is_a_state_that_can_be_read() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.refuse(0, SubscribeRefusal::Purged);
    let status = node.client.subscription(stream).unwrap();
    assert_eq!(status.refused, Some(SubscribeRefusal::Purged));
    assert_eq!(status.interrupted_since, Some(at(0).wall));
}
