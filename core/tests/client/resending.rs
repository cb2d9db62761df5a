//! What a resending client sends to scripted stations, and what it reports.

mod failover;
mod jobs;
mod network;

use tidings::code::{CloseReason, DiagnosticCode, OutcomeCode, PublishRefusal};
use tidings::wire::{Frame, Phase, Publication, Published};
use tidings::{
    Action, Batches, Client, ClientConfig, ClientLimits, Intake, LinkEvent, Outcome, Publish,
    Refusal, StationRef,
};

use crate::common::{Far, TOPIC, at, base_config, client, move_to, realm, secs, signer};

use PublishRefusal::{
    DedupFull, Draining, NotAllowed, NotStored, TooLarge, TopicsFull, WindowFull,
};

const OTHER_TOPIC: &str = "weather/other";
const ROUTED: Outcome = Outcome::Routed { subscribers: 1 };
const NONE: [u64; 0] = [];

/// A client that resends for 100 s, and the far ends of its three stations.
struct Publisher {
    client: Client,
    links: [Option<Far>; 3],
    /// The request id, the number and the `tbs` of each unanswered `publish`, by station.
    requests: [Vec<(u64, u64, Vec<u8>)>; 3],
    ms: u64,
}

impl Publisher {
    fn new(adjust: impl FnOnce(ClientConfig) -> ClientConfig) -> Self {
        let config = base_config(signer(1)).resend_for(secs(100));
        Self {
            client: client(adjust(config.station(None).station(None).station(None))),
            links: [None, None, None],
            requests: Default::default(),
            ms: 0,
        }
    }

    fn connected() -> Self {
        let mut publisher = Self::new(|config| config);
        publisher.connect(0);
        publisher
    }

    fn connect(&mut self, station: usize) {
        self.connect_reading(station, tidings::wire::DEFAULT_MAX_FRAME);
    }

    fn connect_reading(&mut self, station: usize, max_frame: u32) {
        let (key, station_ref) = (signer(100 + station as u64), StationRef(station as u16));
        let far = Far::answer_as(&mut self.client, at(self.ms), key, station_ref, |link| {
            link.max_frame = max_frame
        });
        self.links[station] = Some(far);
    }

    /// Ends a link, and waits until the client dials again.
    fn cut(&mut self, station: usize) {
        let (link, reason) = (self.links[station].take().unwrap().id, CloseReason::Io);
        let down = LinkEvent::Down { link, reason };
        self.client.handle_link(at(self.ms), down).unwrap();
        self.requests[station].clear();
        self.wait(3000);
    }

    fn wait(&mut self, ms: u64) {
        self.ms += ms;
        move_to(&mut self.client, at(self.ms));
    }

    fn request(&mut self, request: Publish) -> Result<(), Refusal> {
        let published = self.client.publish(at(self.ms), request);
        published.map(drop).map_err(|refused| refused.reason)
    }

    fn publish(&mut self, count: usize) {
        (0..count).for_each(|_| self.request(on(TOPIC)).unwrap());
    }

    /// The numbers that a station has received since the last call.
    fn sent(&mut self, station: usize) -> Vec<u64> {
        let far = self.links[station].as_mut().unwrap();
        let before = self.requests[station].len();
        for body in far.read(&mut self.client, at(self.ms)) {
            if let Ok(Frame::Publish(publish)) = Frame::decode(&body, Phase::Established) {
                let found = Publication::parse(publish.publication, profile()).unwrap();
                let age_ms = at(self.ms).wall.since(found.published_at);
                assert!(
                    age_ms < i64::from(tidings::wire::DEFAULT_TTL_MS),
                    "{age_ms}"
                );
                self.requests[station].push((publish.id, found.seq, found.tbs.to_vec()));
            }
        }
        let new = self.requests[station][before..].iter();
        new.map(|(_, seq, _)| *seq).collect()
    }

    /// Answers the oldest `count` requests.
    fn answer(&mut self, station: usize, count: usize, reason: Option<PublishRefusal>) {
        for (id, ..) in self.requests[station].drain(..count) {
            let answer = Frame::Published(Published {
                id,
                limit: None,
                reason,
                outcome: reason.map_or(OutcomeCode::Routed, |_| OutcomeCode::Refused),
                subscribers: reason.is_none().into(),
            });
            let far = self.links[station].as_mut().unwrap();
            let taken = far.frame(&mut self.client, at(self.ms), &answer);
            assert_eq!(taken, Ok(Intake::Open));
        }
    }

    fn outcomes(&mut self) -> Vec<Outcome> {
        let outcome = |action| match action {
            Action::Settle { outcome, .. } => Some(outcome),
            _ => None,
        };
        let actions = std::iter::from_fn(|| self.client.poll_action());
        actions.filter_map(outcome).collect()
    }
}

fn on(topic: &str) -> Publish {
    Publish::raw(realm(), topic, vec![0])
}

fn profile() -> tidings::crypto::Profile {
    tidings::crypto::Signer::profile(&signer(1))
}

fn window(size: usize) -> ClientLimits {
    let mut limits = ClientLimits::default();
    limits.publish_window = size;
    limits
}

#[test]
fn a_wait_has_the_last_refusal_of_the_oldest_publication() {
    let mut publisher = Publisher::connected();
    publisher.publish(1);
    publisher.request(on(OTHER_TOPIC)).unwrap();
    let mut reports = Vec::new();
    for refusal in [Some(Draining), Some(NotStored), Some(NotStored), None] {
        assert_eq!(publisher.sent(0), [1, 1]);
        publisher.answer(0, 1, refusal);
        publisher.answer(0, 1, Some(TopicsFull));
        let oldest = refusal.unwrap_or(TopicsFull);
        assert_eq!(publisher.client.status().last_refusal, Some(oldest));
        let actions = std::iter::from_fn(|| publisher.client.poll_action());
        reports.push(Vec::from_iter(actions.filter_map(|action| match action {
            Action::Report(report) => Some(report.to_string()),
            _ => None,
        })));
        publisher.wait(500);
    }
    // One refusal is routine, and a series gets one report in ten seconds.
    let delayed = ["publication_delayed: not_stored"];
    assert_eq!(reports, [&[][..], &delayed, &[], &[]]);
    assert_eq!(publisher.sent(0), [1]);
    publisher.answer(0, 1, None);
    assert_eq!(publisher.client.last_refusal(), None);
}

#[test]
fn a_refusal_is_no_delay_if_another_station_has_accepted() {
    let mut publisher = Publisher::new(|config| config.replication_factor(2));
    (0..2).for_each(|station| publisher.connect(station));
    publisher.publish(1);
    assert_eq!([publisher.sent(0), publisher.sent(1)], [[1], [1]]);
    publisher.answer(0, 1, Some(NotStored));
    publisher.answer(1, 1, None);
    assert_eq!(publisher.client.last_refusal(), None);
    assert_eq!(publisher.sent(0), [1]);
    publisher.answer(0, 1, Some(NotStored));
    let delays = publisher
        .client
        .reported(DiagnosticCode::PublicationDelayed);
    assert_eq!((publisher.outcomes(), delays), (vec![ROUTED], 0));
}

#[test]
fn a_lost_link_is_not_final_and_the_same_bytes_go_first() {
    let mut publisher = Publisher::connected();
    publisher.publish(2);
    assert_eq!(publisher.sent(0), [1, 2]);
    let first = publisher.requests[0][0].2.clone();
    publisher.cut(0);
    publisher.publish(1);
    publisher.wait(60_000);
    publisher.connect(0);
    publisher.publish(1);
    assert_eq!(publisher.sent(0), [1, 2, 3, 4]);
    assert_eq!(publisher.requests[0][0].2, first);
    publisher.answer(0, 4, None);
    assert_eq!(publisher.outcomes(), [ROUTED; 4]);
}

#[test]
fn a_second_lost_link_keeps_the_oldest_first() {
    let mut publisher = Publisher::new(|config| config.limits(window(2)).replication_factor(1));
    publisher.connect(0);
    publisher.connect(1);
    publisher.publish(2);
    assert_eq!(publisher.sent(0), [1, 2]);
    publisher.cut(0);
    assert_eq!(publisher.sent(1), [1, 2]);
    publisher.cut(1);
    publisher.connect(0);
    assert_eq!(publisher.request(on(TOPIC)), Err(Refusal::WouldBlock));
    assert_eq!(publisher.sent(0), [1, 2]);
    publisher.answer(0, 2, None);
    publisher.publish(2);
    assert_eq!(publisher.sent(0), [3, 4]);
}

#[test]
fn a_missing_answer_is_not_final() {
    let mut publisher = Publisher::connected();
    publisher.publish(1);
    assert_eq!(publisher.sent(0), [1]);
    publisher.wait(29_000);
    assert_eq!((publisher.outcomes(), publisher.sent(0)), (vec![], vec![]));
    publisher.answer(0, 1, None);
    assert_eq!(publisher.outcomes(), [ROUTED]);
}

#[test]
fn a_station_that_may_hold_publications_back_must_answer_probes() {
    let mut publisher = Publisher::new(|config| config);
    let config = base_config(signer(1)).resend_for(secs(100));
    publisher.client = crate::common::probing_client(config.station(None));
    let far = Far::answer_as(
        &mut publisher.client,
        at(0),
        signer(100),
        StationRef(0),
        |link| {
            link.capabilities = tidings::wire::capability::CREDIT;
        },
    );
    publisher.links[0] = Some(far);
    publisher.publish(1);
    assert_eq!(publisher.sent(0), [1]);
    for (wait, end) in [(39_999, None), (1, Some(CloseReason::LivenessLost))] {
        publisher.wait(wait);
        assert_eq!(publisher.client.status().links[0].last_end, end);
    }
}

#[test]
fn without_a_link_a_window_is_queued_and_then_publishing_blocks() {
    let adjust = |config: ClientConfig| config.limits(window(3)).batches(Batches::Sign);
    let mut publisher = Publisher::new(adjust);
    publisher.publish(3);
    assert_eq!(publisher.request(on(TOPIC)), Err(Refusal::WouldBlock));
    publisher.connect(0);
    assert_eq!(publisher.sent(0), [1, 2, 3]);
}

#[test]
fn resending_ends_with_its_duration_or_with_the_time_to_live() {
    for (ttl, end) in [(600, 100_000), (12, 12_000), (1, 1000)] {
        let mut publisher = Publisher::new(|config| config);
        publisher.request(on(TOPIC).ttl(secs(ttl))).unwrap();
        publisher.wait(end - 1);
        assert_eq!(publisher.outcomes(), []);
        publisher.wait(1);
        assert_eq!(publisher.outcomes(), [Outcome::Unknown]);
        publisher.connect(0);
        assert_eq!(publisher.sent(0), NONE);
    }
}

#[test]
fn a_short_duration_does_not_shorten_the_wait_for_an_answer() {
    let mut publisher = Publisher::new(|config| config.resend_for(secs(1)));
    publisher.connect(0);
    publisher.publish(1);
    publisher.wait(4999);
    assert_eq!(publisher.outcomes(), []);
    publisher.wait(1);
    assert_eq!(publisher.outcomes(), [Outcome::Unknown]);
}

#[test]
fn a_passing_refusal_is_retried_after_a_pause_and_ahead_of_its_topic() {
    for reason in [Draining, DedupFull, TopicsFull, WindowFull] {
        let mut publisher = Publisher::connected();
        publisher.publish(2);
        assert_eq!(publisher.sent(0), [1, 2]);
        publisher.answer(0, 2, Some(reason));
        publisher.publish(1);
        publisher.request(on(OTHER_TOPIC)).unwrap();
        publisher.wait(499);
        assert_eq!(publisher.sent(0), [1], "only the other topic continues");
        publisher.wait(1);
        assert_eq!(publisher.sent(0), [1, 2, 3]);
        publisher.answer(0, 4, None);
        assert_eq!(publisher.outcomes(), [ROUTED; 4]);
    }
}

#[test]
fn a_retry_waits_for_the_answers_to_the_rest_of_its_topic() {
    let mut publisher = Publisher::connected();
    publisher.publish(2);
    assert_eq!(publisher.sent(0), [1, 2]);
    publisher.answer(0, 1, Some(Draining));
    publisher.wait(2000);
    publisher.publish(1);
    assert_eq!(publisher.sent(0), NONE);
    publisher.answer(0, 1, Some(Draining));
    publisher.wait(500);
    assert_eq!(publisher.sent(0), [1, 2, 3]);
}

#[test]
fn a_refusal_that_never_passes_is_the_outcome() {
    let mut publisher = Publisher::connected();
    publisher.request(on(TOPIC).ttl(secs(2))).unwrap();
    publisher.wait(100);
    for _ in 0..4 {
        assert_eq!(publisher.sent(0), [1]);
        publisher.answer(0, 1, Some(Draining));
        publisher.wait(500);
    }
    assert_eq!(publisher.outcomes(), [Outcome::Refused(Draining)]);
}

#[test]
fn a_final_refusal_is_not_resent() {
    let mut publisher = Publisher::new(|config| config);
    publisher.publish(1);
    publisher.connect(0);
    assert_eq!(publisher.sent(0), [1]);
    publisher.answer(0, 1, Some(NotAllowed));
    assert_eq!(publisher.outcomes(), [Outcome::Refused(NotAllowed)]);
    publisher.wait(1000);
    assert_eq!(publisher.sent(0), NONE);
}

#[test]
fn a_refused_copy_is_unknown_if_the_first_may_have_arrived() {
    for reason in [DedupFull, PublishRefusal::Expired] {
        let mut publisher = Publisher::connected();
        publisher.publish(1);
        assert_eq!(publisher.sent(0), [1]);
        // The second publication is still queued when the link ends.
        publisher.publish(1);
        publisher.cut(0);
        publisher.connect(0);
        assert_eq!(publisher.sent(0), [1, 2]);
        publisher.answer(0, 1, Some(reason));
        publisher.answer(0, 1, Some(NotAllowed));
        let outcomes = [Outcome::Unknown, Outcome::Refused(NotAllowed)];
        assert_eq!(publisher.outcomes(), outcomes);
    }
}

#[test]
fn a_station_that_is_not_draining_is_preferred() {
    let mut publisher = Publisher::new(|config| config.replication_factor(1));
    publisher.connect(0);
    publisher.connect(1);
    publisher.publish(1);
    assert_eq!(publisher.sent(0), [1]);
    publisher.answer(0, 1, Some(Draining));
    assert_eq!(publisher.sent(1), [1]);
    publisher.wait(1000);
    publisher.publish(2);
    assert_eq!((publisher.sent(0), publisher.sent(1)), (vec![], vec![2, 3]));
}

#[test]
fn a_refusing_station_gets_one_return_after_another_has_accepted() {
    for order in [[0, 1], [1, 0]] {
        let mut publisher = Publisher::connected();
        publisher.connect(1);
        publisher.publish(1);
        for station in order {
            assert_eq!(publisher.sent(station), [1]);
            publisher.answer(station, 1, (station == 0).then_some(Draining));
        }
        assert_eq!(publisher.sent(0), [1]);
        publisher.answer(0, 1, Some(Draining));
        assert_eq!(publisher.outcomes(), [ROUTED]);
        publisher.wait(1000);
        assert_eq!(publisher.sent(0), NONE);
    }
}

#[test]
fn a_refusing_link_that_has_ended_does_not_delay_the_outcome() {
    let mut publisher = Publisher::connected();
    publisher.connect(1);
    publisher.publish(1);
    assert_eq!([publisher.sent(0), publisher.sent(1)], [[1], [1]]);
    publisher.answer(0, 1, Some(Draining));
    publisher.cut(0);
    publisher.answer(1, 1, None);
    assert_eq!(publisher.outcomes(), [ROUTED]);
}

#[test]
fn a_silent_station_does_not_prolong_an_accepted_publication() {
    let mut publisher = Publisher::connected();
    publisher.connect(1);
    publisher.publish(1);
    assert_eq!(publisher.sent(0), [1]);
    publisher.answer(0, 1, None);
    publisher.wait(5000);
    assert_eq!(publisher.outcomes(), [ROUTED]);
}

#[test]
fn an_anycast_is_not_resent_once_it_was_written() {
    let mut publisher = Publisher::new(|config| config);
    publisher.request(on(TOPIC).one()).unwrap();
    publisher.connect(0);
    assert_eq!(publisher.sent(0), [1]);
    publisher.request(on(TOPIC).one()).unwrap();
    publisher.cut(0);
    assert_eq!(publisher.outcomes(), [Outcome::Unknown]);
    publisher.connect(0);
    publisher.connect(1);
    assert_eq!((publisher.sent(0), publisher.sent(1)), (vec![2], vec![]));
    publisher.answer(0, 1, Some(Draining));
    assert_eq!(publisher.outcomes(), [Outcome::Refused(Draining)]);
}

#[test]
fn a_queued_publication_that_no_station_can_read_does_not_block_its_topic() {
    let mut publisher = Publisher::new(|config| config);
    let long = Publish::new(realm(), TOPIC, &"x".repeat(2000)).unwrap();
    publisher.request(long).unwrap();
    publisher.publish(1);
    publisher.connect_reading(0, 1024);
    publisher.wait(0);
    assert_eq!(publisher.outcomes(), [Outcome::Refused(TooLarge)]);
    assert_eq!(publisher.sent(0), [2]);
}

#[test]
fn cancelling_and_closing_end_resending() {
    let mut publisher = Publisher::new(|config| config);
    let ticket = publisher.client.publish(at(0), on(TOPIC)).unwrap();
    publisher.publish(1);
    publisher.client.cancel(at(0), ticket).unwrap();
    publisher.client.close(at(0));
    assert_eq!(publisher.outcomes(), [Outcome::Cancelled, Outcome::Unknown]);
}
