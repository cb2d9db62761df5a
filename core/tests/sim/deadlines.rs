//! Every answer that a station owes a client has a deadline.

use tidings::inbound::queue::OnFull;
use tidings::{Duration, LinkState, Outcome, Refusal, SubscriptionId};
use tidings_sim::{FrameKind, Script};

use crate::rig::{Rig, publication, subscription};

const NOTHING: [&str; 0] = [];

fn withhold(kind: FrameKind) -> Script {
    Script::default().withhold(kind)
}

impl Rig {
    fn state(&mut self) -> LinkState {
        self.net.at(0).status().links[0].state
    }

    /// Asserts that the first link stays up for exactly `millis`.
    fn assert_closes_after(&mut self, millis: u64) {
        self.run_ms(millis - 1);
        assert_eq!(self.state(), LinkState::Up);
        self.run_ms(1);
        assert_ne!(self.state(), LinkState::Up);
    }

    fn assert_blocked(&mut self) {
        let now = self.net.now();
        let refused = self
            .net
            .at(0)
            .publish(now, publication())
            .expect_err("the window is full");
        assert_eq!(refused.reason, Refusal::WouldBlock);
    }

    fn publish_at_station(&mut self, count: usize) {
        for _ in 0..count {
            let now = self.net.now();
            self.net
                .at_station(0)
                .publish(now, publication())
                .expect("accepted");
        }
        self.run_ms(0);
    }

    /// Misses three facts in an outage, and resumes from a station that follows `script`.
    fn resume_with(&mut self, script: Script) -> SubscriptionId {
        let id = self.subscribe(subscription());
        self.net.cut(0, 0);
        self.script(script);
        self.publish_at_station(3);
        self.run_ms(3000);
        assert_eq!(self.read(id), ["interrupted io", "resumed"]);
        id
    }

    /// Publishes `count` facts at once. The station answers one every `every` seconds.
    fn publish_to_slow_station(&mut self, count: u64, every: u64) {
        for n in 1..=count {
            let delay = Duration::from_secs(n * every);
            self.script(Script::default().delay(FrameKind::Published, delay));
            self.publish();
        }
    }
}

#[test]
fn a_silent_subscription_closes_its_link_and_is_replayed() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    rig.script(withhold(FrameKind::Event).withhold(FrameKind::Progress));
    rig.publish_at_station(1);
    rig.assert_closes_after(30_000);
    rig.script(Script::default());
    rig.run_ms(5000);
    assert_eq!(
        rig.read(id),
        ["interrupted liveness_lost", "resumed", "fact 1"]
    );
}

#[test]
fn either_progress_or_events_keep_a_subscription_alive() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    rig.run_ms(300_000);
    rig.script(withhold(FrameKind::Progress));
    for _ in 0..3 {
        rig.run_ms(19_000);
        rig.publish_at_station(1);
    }
    assert_eq!(rig.read(id), ["fact 1", "fact 2", "fact 3"]);
    rig.assert_closes_after(30_000);
}

#[test]
fn an_ended_subscription_is_owed_nothing() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    let now = rig.net.now();
    rig.net.at(0).unsubscribe(now, id).expect("subscribed");
    rig.script(withhold(FrameKind::Handshake));
    rig.run_ms(100_000);
    assert_eq!(rig.state(), LinkState::Up);
}

#[test]
fn deadlines_stop_while_the_client_is_not_reading() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription().on_full(OnFull::Pause).queue_capacity(1));
    rig.publish_at_station(1);
    rig.run_ms(1000);
    rig.publish_at_station(1);
    rig.publish();
    rig.subscribe(tidings::Subscribe::new(
        tidings::RealmId::of_name("test"),
        "other",
        tidings::Sources::Open,
    ));
    rig.script(withhold(FrameKind::Handshake));
    rig.run_ms(50_000);
    let mut items = Vec::new();
    for _ in 0..5 {
        items.extend(rig.read(id));
        rig.run_ms(10_000);
    }
    assert_eq!(items, ["caught_up", "fact 1", "fact 2", "fact 1"]);
    assert_eq!(rig.state(), LinkState::Up);
}

#[test]
fn a_replay_that_progress_passes_is_a_gap() {
    let mut rig = Rig::new(1);
    let id = rig.resume_with(withhold(FrameKind::Event).withhold(FrameKind::Progress));
    rig.script(withhold(FrameKind::Event));
    rig.run_ms(60_000);
    assert_eq!(rig.read(id), ["gap station_skipped 3"]);
}

#[test]
fn a_replay_that_a_live_event_passes_is_a_gap() {
    let mut rig = Rig::new(1);
    let id = rig.resume_with(withhold(FrameKind::Event).withhold(FrameKind::Progress));
    rig.script(Script::default());
    rig.publish_at_station(1);
    rig.run_ms(60_000);
    assert_eq!(rig.read(id), ["gap station_skipped 3", "fact 4"]);
}

#[test]
fn a_replay_that_never_starts_is_requested_again() {
    let mut rig = Rig::new(1);
    let id = rig.resume_with(withhold(FrameKind::Event).withhold(FrameKind::Progress));
    rig.run_ms(26_000);
    assert_eq!(rig.read(id), NOTHING);
    rig.script(withhold(FrameKind::Progress));
    rig.run_ms(15_000);
    assert_eq!(
        rig.read(id),
        [
            "interrupted liveness_lost",
            "resumed",
            "fact 1",
            "fact 2",
            "fact 3"
        ]
    );
}

#[test]
fn an_unanswered_subscribe_closes_its_link() {
    let mut rig = Rig::new(1);
    rig.script(withhold(FrameKind::Subscribed).withhold(FrameKind::Progress));
    rig.subscribe(subscription());
    rig.assert_closes_after(30_000);
}

#[test]
fn unanswered_pings_close_the_link() {
    let mut rig = Rig::new(1);
    rig.script(withhold(FrameKind::Pong));
    rig.assert_closes_after(89_000);
}

#[test]
fn one_unanswered_publication_closes_its_link_despite_later_answers() {
    let mut rig = Rig::new(1);
    rig.script(withhold(FrameKind::Published));
    rig.publish();
    rig.script(Script::default());
    rig.run_ms(20_000);
    rig.publish();
    rig.assert_closes_after(10_000);
    assert_eq!(rig.outcomes(), [Outcome::Unknown, Outcome::NoSubscriber]);
}

#[test]
fn a_station_that_answers_no_publication_stops_blocking_the_other() {
    let mut rig = Rig::new(2);
    rig.script(withhold(FrameKind::Published));
    (0..256).for_each(|_| rig.publish());
    rig.assert_blocked();
    rig.run_ms(10_000);
    // The link closes and reconnects several times, and never blocks again.
    for _ in 0..4000 {
        rig.publish();
        rig.run_ms(25);
    }
    rig.script(Script::default());
    rig.run_ms(120_000);
    assert_eq!(rig.outcomes(), vec![Outcome::NoSubscriber; 4256]);

    // After one answer, the station's window applies back-pressure again.
    rig.publish();
    rig.script(withhold(FrameKind::Published));
    (0..256).for_each(|_| rig.publish());
    rig.assert_blocked();
}

#[test]
fn the_only_station_blocks_until_its_link_is_replaced() {
    let mut rig = Rig::new(1);
    rig.script(withhold(FrameKind::Published));
    (0..256).for_each(|_| rig.publish());
    rig.run_ms(20_000);
    rig.assert_blocked();
    assert_eq!(rig.outcomes(), [Outcome::Unknown; 256]);
    rig.script(Script::default());
    // The station has confirmed the bytes within 10 s, and has 30 s from then.
    rig.run_ms(15_000);
    rig.assert_blocked();
    rig.run_ms(10_000);
    rig.publish();
    assert_eq!(rig.outcomes(), [Outcome::NoSubscriber]);
}

#[test]
fn a_backlog_waits_while_the_station_keeps_answering() {
    let mut rig = Rig::new(1);
    rig.publish_to_slow_station(12, 4);
    rig.run_ms(48_000);
    assert_eq!(rig.outcomes(), [Outcome::NoSubscriber; 12]);
}

#[test]
fn a_backlog_times_out_ten_seconds_after_the_last_answer() {
    let mut rig = Rig::new(1);
    rig.publish_to_slow_station(2, 4);
    rig.script(withhold(FrameKind::Published));
    (0..5).for_each(|_| rig.publish());
    rig.run_ms(17_999);
    assert_eq!(rig.outcomes(), [Outcome::NoSubscriber; 2]);
    rig.run_ms(1);
    assert_eq!(rig.outcomes(), [Outcome::Unknown; 5]);
}

#[test]
fn a_backlog_that_advances_may_take_longer_than_a_minute() {
    let mut rig = Rig::new(1);
    rig.publish_to_slow_station(20, 4);
    rig.run_ms(80_000);
    assert_eq!(rig.outcomes(), [Outcome::NoSubscriber; 20]);
}

#[test]
fn only_an_accepted_subscription_may_be_silent_for_a_probe_interval_above_30_seconds() {
    for (probe, once_accepted) in [(5, 30_000), (100, 100_000)] {
        for (kind, deadline) in [
            (FrameKind::Subscribed, 30_000),
            (FrameKind::Progress, once_accepted),
        ] {
            let mut rig = Rig::with(1, |config| config.probe_every(Duration::from_secs(probe)));
            rig.script(withhold(FrameKind::Progress).withhold(kind));
            rig.subscribe(subscription());
            rig.assert_closes_after(deadline);
        }
    }
}

#[test]
fn a_publication_may_be_unanswered_for_30_seconds_whatever_the_probe_interval() {
    for probe in [5, 100, 600] {
        let mut rig = Rig::with(1, |config| config.probe_every(Duration::from_secs(probe)));
        rig.script(withhold(FrameKind::Published));
        rig.publish();
        rig.assert_closes_after(30_000);
    }
}
