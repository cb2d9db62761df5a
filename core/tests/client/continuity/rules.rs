//! One test for each rule about outage notices.

use tidings::code::{CloseReason, SubscribeRefusal};
use tidings::wire::{Frame, ResumeOutcome};

use super::NodeWithStations;
use crate::common::{NOTHING, at, base_config, open, signer};

#[test]
fn a_carrier_is_a_link_whose_station_accepted() {
    let mut node = NodeWithStations::new(3);
    let stream = node.subscribe();
    node.accept(0);
    node.refuse(1, SubscribeRefusal::TooManyRealms);
    assert_eq!(
        node.client.subscription(stream).map(|of| of.carriers),
        Some(1)
    );
    assert_eq!(node.words(stream), ["refused too_many_realms"]);
    // A station that refused or has not answered is no carrier.
    node.down(1, CloseReason::Io);
    node.down(2, CloseReason::Io);
    assert_eq!(node.words(stream), NOTHING);
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
}

#[test]
fn a_subscription_is_carried_then_interrupted_then_carried_again() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    let since =
        |node: &NodeWithStations| node.client.subscription(stream).unwrap().interrupted_since;
    assert_eq!(since(&node), None);
    for round in 1..4u64 {
        node.down(0, CloseReason::Io);
        assert!(since(&node).is_some());
        node.up(0);
        assert!(since(&node).is_some(), "a link alone carries nothing");
        node.resumed(0, 0);
        assert_eq!(since(&node), None);
        let words = node.words(stream);
        assert_eq!(words.len(), 2, "round {round}: {words:?}");
        assert_eq!(words[1], "resumed 0");
    }
}

#[test]
fn a_position_does_not_go_back_and_an_anycast_has_none() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.event(0, 1);
    node.event(0, 2);
    for offset in [0, 1] {
        node.event_by(0, offset, 1, 8 + offset);
    }
    assert_eq!(node.words(stream), ["1", "2", "1", "1"]);
    node.down(0, CloseReason::Io);
    node.up(0);
    assert_eq!(node.resumes_from(0).map(|from| from.offset), Some(2));
}

#[test]
fn every_stream_learns_of_the_loss_of_the_last_carrier() {
    let mut node = NodeWithStations::new(2);
    let first = node.subscribed();
    let second = node.subscribe();
    node.time(5000);
    node.down(1, CloseReason::Io);
    assert_eq!(node.words(first), NOTHING);
    node.down(0, CloseReason::Draining);
    assert_eq!(node.words(first), ["interrupted 0 draining"]);
    assert_eq!(node.words(second), ["interrupted 0 draining"]);
}

#[test]
fn an_interruption_begins_at_the_furthest_progress_of_any_carrier_in_the_mesh() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.time(10_000);
    node.progress(0, 0);
    node.time(10_500);
    node.progress(1, 4000);
    node.time(11_000);
    node.down(0, CloseReason::Io);
    node.time(12_000);
    node.down(1, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 10000 io"]);
}

#[test]
fn an_interruption_without_progress_begins_at_the_request() {
    let mut node = NodeWithStations::new(1);
    node.time(700);
    let stream = node.subscribe();
    node.time(900);
    node.accept(0);
    node.time(5000);
    node.event(0, 1);
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["1", "interrupted 700 io"]);
}

#[test]
fn an_interruption_has_the_close_reason_of_the_last_link() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.down(1, CloseReason::SlowReader);
    node.down(0, CloseReason::LivenessLost);
    assert_eq!(node.words(stream), ["interrupted 0 liveness_lost"]);
}

#[test]
fn recovery_is_reported_once() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.time(100);
    node.down(0, CloseReason::Io);
    node.down(1, CloseReason::Io);
    node.up(0);
    node.time(5000);
    node.expired(0);
    node.up(1);
    node.expired(1);
    let words = node.words(stream);
    assert_eq!(words, ["interrupted 0 io", "gap 0..5000 expired"]);
}

#[test]
fn recovery_needs_acceptance_and_refusals_are_retried() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    node.up(0);
    node.refuse(0, SubscribeRefusal::TooManyRealms);
    let words = node.words(stream);
    assert_eq!(words, ["interrupted 0 io", "refused too_many_realms"]);
    let status = node.client.subscription(stream).unwrap();
    assert_eq!(status.refused, Some(SubscribeRefusal::TooManyRealms));
    // A timer retries on the same link. A repeated refusal gives no notice.
    let began = node.now;
    for _ in 0..3 {
        while !node
            .read(0)
            .iter()
            .any(|word| word.starts_with("subscribe "))
        {
            let due = node.client.poll_timeout().expect("it is asked again");
            node.time(due.as_micros().div_ceil(1000));
            assert!(node.now < began + 90_000, "at most 30 s later");
        }
        node.refuse(0, SubscribeRefusal::TooManyRealms);
        assert_eq!(node.words(stream), NOTHING);
    }
    node.asked_again();
    node.expired(0);
    let words = node.words(stream);
    assert_eq!(words, [format!("gap 0..{} expired", node.now)]);
    assert_eq!(node.client.subscription(stream).unwrap().refused, None);
}

impl NodeWithStations {
    /// Waits until the first station is asked for a subscription.
    fn asked_again(&mut self) {
        self.stations[0].told.clear();
        for _ in 0..400 {
            self.time(self.now + 100);
            if self
                .read(0)
                .iter()
                .any(|word| word.starts_with("subscribe "))
            {
                return;
            }
        }
        panic!("it is not asked again");
    }
}

#[test]
fn no_notice_comes_at_the_first_acceptance_or_while_a_carrier_remains_or_after_the_end() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribe();
    node.time(40_000 / 2);
    node.accept(0);
    node.time(25_000);
    node.accept(1);
    node.down(0, CloseReason::Io);
    node.up(0);
    node.expired(0);
    assert_eq!(node.words(stream), NOTHING);
    node.client.unsubscribe(node.now(), stream).unwrap();
    node.down(0, CloseReason::Io);
    node.down(1, CloseReason::Io);
    assert_eq!(node.words(stream), ["ended unsubscribed"]);
}

#[test]
fn a_link_that_dies_before_its_station_answered_carried_nothing() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribe();
    node.accept(0);
    node.down(1, CloseReason::Io);
    assert_eq!(node.words(stream), NOTHING);
    node.down(0, CloseReason::LivenessLost);
    assert_eq!(node.words(stream), ["interrupted 0 liveness_lost"]);
    // A running interruption is unaffected too.
    node.up(1);
    node.down(1, CloseReason::Draining);
    node.up(1);
    node.time(9000);
    node.accept(1);
    assert_eq!(node.words(stream), ["gap 0..9000 lost"]);
}

#[test]
fn a_reader_that_joins_during_an_outage_gets_the_whole_gap() {
    let mut node = NodeWithStations::new(1);
    let first = node.subscribed();
    node.time(1000);
    let second = node.subscribe();
    assert_eq!(node.words(second), NOTHING);
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(second), ["interrupted 0 io"]);
    node.up(0);
    let third = node.subscribe();
    assert_eq!(node.words(third), NOTHING);
    node.time(7000);
    node.expired(0);
    for stream in [second, third] {
        assert_eq!(node.words(stream), ["gap 0..7000 expired"]);
    }
    assert_eq!(
        node.words(first),
        ["interrupted 0 io", "gap 0..7000 expired"]
    );
}

#[test]
fn the_last_one_that_leaves_forgets_the_interruption() {
    let mut node = NodeWithStations::new(1);
    let first = node.subscribed();
    let second = node.subscribe();
    node.down(0, CloseReason::Io);
    node.client.unsubscribe(node.now(), first).unwrap();
    assert_eq!(
        node.words(first),
        ["interrupted 0 io", "ended unsubscribed"]
    );
    node.client.unsubscribe(node.now(), second).unwrap();
    let third = node.subscribe();
    node.up(0);
    assert_eq!(
        node.resumes_from(0),
        None,
        "a new subscription is the first"
    );
    node.accept(0);
    assert_eq!(node.words(third), NOTHING);
}

#[test]
fn closing_reports_no_interruption() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
    node.client.close(node.now());
    assert_eq!(node.words(stream), ["ended closed"]);
    let mut carried = NodeWithStations::new(1);
    let stream = carried.subscribed();
    carried.client.close(carried.now());
    assert_eq!(carried.words(stream), ["ended closed"]);
}

#[test]
fn a_station_that_withdraws_has_ended_its_part() {
    let mut node = NodeWithStations::new(2);
    let stream = node.subscribed();
    node.refuse(1, SubscribeRefusal::Purged);
    assert_eq!(node.words(stream), ["refused purged"]);
    node.time(300);
    node.refuse(0, SubscribeRefusal::Draining);
    let words = node.words(stream);
    assert_eq!(words, ["interrupted 0 refused", "refused draining"]);
    assert_eq!(node.client.subscription(stream).unwrap().carriers, 0);
    // The retry includes the station's position.
    node.asked_again();
    assert!(node.resumes_from(0).is_some());
    node.resumed(0, 2);
    assert_eq!(node.words(stream), ["resumed 2"]);
}

#[test]
fn notices_precede_later_facts_and_may_precede_held_ones() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    node.event(0, 1);
    node.event(0, 3);
    node.down(0, CloseReason::Io);
    node.up(0);
    node.expired(0);
    node.event(0, 4);
    let words = node.words(stream);
    let place = |word: &str| words.iter().position(|found| found.starts_with(word));
    assert_eq!(words[0], "1");
    assert!(
        place("interrupted") < place("gap") && place("gap") < place("4"),
        "{words:?}"
    );
    assert!(place("skipped 2..2") < place("3"), "{words:?}");
}

#[test]
fn a_reader_that_ignores_notices_still_receives_facts() {
    let mut node = NodeWithStations::new(1);
    let stream = node.subscribed();
    for seq in 1..20 {
        node.event(0, seq);
        node.down(0, CloseReason::Io);
        node.up(0);
        node.resumed(0, 0);
    }
    let words = node.words(stream);
    let facts = words.iter().filter(|word| word.parse::<u64>().is_ok());
    assert_eq!(facts.count(), 19);
    assert_eq!(words.len(), 19 * 3);
}

#[test]
fn a_step_of_the_wall_clock_shortens_no_window() {
    for step in [-3_600_000i64, 3_600_000] {
        let mut node = NodeWithStations::new(1);
        let stream = node.subscribed();
        node.time(10_000);
        node.progress(0, 0);
        node.time(12_000);
        let shifted = |now: u64| {
            let mut shifted = at(now);
            shifted.wall =
                tidings::WallMs::new(shifted.wall.as_millis().saturating_add_signed(step));
            shifted
        };
        let far = node.stations[0].far.take().unwrap();
        let down = tidings::LinkEvent::Down {
            link: far.id,
            reason: CloseReason::Io,
        };
        node.client.handle_link(shifted(12_000), down).unwrap();
        let words = node.words(stream);
        let wanted = [format!("interrupted {} io", 10_000 + step.min(0))];
        assert_eq!(words, wanted, "the earlier of what the clocks say");
    }
}

#[test]
fn the_end_of_a_link_ends_no_stream() {
    let mut node = NodeWithStations::with(base_config(signer(1)), &[super::MESH]);
    let stream = node.subscribed();
    for _ in 0..3 {
        node.down(0, CloseReason::Io);
        node.up(0);
        node.answer(0, ResumeOutcome::Expired { oldest: 1 });
    }
    let words = node.words(stream);
    assert!(
        !words.iter().any(|word| word.starts_with("ended")),
        "{words:?}"
    );
    assert!(node.client.subscription(stream).is_some());
    // The same holds for the node's own goodbye.
    let goodbye = tidings::wire::Goodbye {
        reason: CloseReason::Draining,
        detail: "",
    };
    node.send(0, &Frame::Goodbye(goodbye));
    assert_eq!(node.ended(), [CloseReason::Draining]);
    assert_eq!(node.words(stream).len(), 1);
    assert!(node.client.subscribe(node.now(), open()).is_ok());
}
