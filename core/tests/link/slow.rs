//! How long each side waits on a link with `slow_links`. The vectors of that name have the exact
//! deadlines, and the simulator has whole transfers.

use tidings::code::CloseReason;
use tidings::internal::Progress;
use tidings::record::{Query, RecordError};
use tidings::wire::capability::{MESH, RECORDS, SLOW_LINKS};
use tidings::wire::{self, Frame, Role};
use tidings::{Action, Client, KeyId, LinkEvent, Publish, StationConfig, StationRef};

use crate::common::{self, Far, TOPIC, at, base_config, id_of, move_to, realm, secs, signer};

/// A client and its scripted station, which move in steps of a second.
struct Pair {
    client: Client,
    far: Far,
    seconds: u64,
    settled_at: Option<u64>,
}

impl Pair {
    fn new() -> Self {
        let config = base_config(signer(1)).station(None);
        let mut client = common::probing_client(config.trust(realm(), KeyId::new([5; 32])));
        Self {
            far: Self::answer(&mut client, 0),
            client,
            seconds: 0,
            settled_at: None,
        }
    }

    fn answer(client: &mut Client, seconds: u64) -> Far {
        Far::answer_as(
            client,
            at(seconds * 1000),
            signer(100),
            StationRef(0),
            |link| {
                link.capabilities = RECORDS | SLOW_LINKS;
            },
        )
    }

    fn break_transport(&mut self) {
        let (link, reason) = (self.far.id, CloseReason::Io);
        let down = LinkEvent::Down { link, reason };
        self.client
            .handle_link(at(self.seconds * 1000), down)
            .unwrap();
    }

    /// Replaces the link, after the longest backoff.
    fn reconnect(&mut self) {
        self.break_transport();
        self.run(self.seconds + 30, |_| {});
        self.far = Self::answer(&mut self.client, self.seconds);
    }

    fn publish(&mut self, bytes: usize) {
        let payload = wire::to_payload(&"x".repeat(bytes)).unwrap();
        let request = Publish::raw(realm(), TOPIC, payload);
        self.client
            .publish(at(self.seconds * 1000), request)
            .unwrap();
        self.read();
    }

    fn read(&mut self) {
        self.far.read(&mut self.client, at(self.seconds * 1000));
    }

    fn send(&mut self, frame: &Frame<'_>) {
        let now = at(self.seconds * 1000);
        assert!(self.far.frame(&mut self.client, now, frame).is_ok());
    }

    /// Sends about 2,000 bytes that answer nothing.
    fn send_backlog(&mut self) {
        self.send(&Frame::Unknown(&"x".repeat(2000)));
    }

    /// Reports every 10 s that 2,000 bytes have arrived in each second.
    fn report(&mut self) {
        if self.seconds.is_multiple_of(10) {
            self.send(&Frame::Received(self.seconds * 2000));
        }
    }

    /// Calls `each` once a second. Returns the second in which the client has ended the link.
    fn run(&mut self, until: u64, mut each: impl FnMut(&mut Self)) -> Option<u64> {
        while self.seconds < until {
            self.seconds += 1;
            move_to(&mut self.client, at(self.seconds * 1000));
            let mut has_ended = false;
            while let Some(action) = self.client.poll_action() {
                has_ended |= matches!(action, Action::Close { .. });
                if matches!(action, Action::Settle { .. }) {
                    self.settled_at.get_or_insert(self.seconds);
                }
            }
            if has_ended {
                return Some(self.seconds);
            }
            each(self);
        }
        None
    }
}

#[test]
fn a_silent_station_leaves_a_short_publication_unknown_after_five_seconds() {
    let mut pair = Pair::new();
    pair.publish(100);
    assert_eq!(pair.run(100, Pair::read), Some(30));
    assert_eq!(pair.settled_at, Some(5));
}

#[test]
fn a_silent_station_loses_its_link_as_soon_after_a_long_publication() {
    let mut pair = Pair::new();
    pair.publish(500_000);
    assert_eq!(pair.run(100, Pair::read), Some(30));
}

#[test]
fn a_ticket_a_lookup_and_a_subscription_wait_behind_a_long_publication() {
    let mut pair = Pair::new();
    pair.publish(500_000);
    let query = Query::Member(realm(), id_of(&signer(7)));
    let lookup = pair.client.find_records(at(0), query).unwrap();
    pair.client.subscribe(at(0), common::open()).unwrap();
    // The transport accepts nothing more, so this also covers the timeout of a write.
    assert_eq!(pair.run(200, Pair::report), None);
    assert_eq!(pair.settled_at, None);
    assert_eq!(pair.client.poll_found(lookup), None);
    assert_eq!(pair.run(300, |_| {}), Some(230));
    let found = pair.client.poll_found(lookup);
    assert_eq!(found, Some(Err(RecordError::Unanswered)));
}

#[test]
fn reports_of_later_bytes_do_not_excuse_a_request_that_has_been_read() {
    let mut pair = Pair::new();
    pair.client.subscribe(at(0), common::open()).unwrap();
    pair.publish(500_000);
    // The report of the 20th second is the first that the wait sees, and the last that counts.
    assert_eq!(pair.run(200, Pair::report), Some(50));
}

#[test]
fn a_count_beyond_the_bytes_that_were_sent_keeps_no_link_for_ever() {
    let mut pair = Pair::new();
    pair.publish(100);
    let ended = pair.run(2000, Pair::report).unwrap();
    assert!(ended <= 30 + 1049 + 30, "{ended}");
}

#[test]
fn arriving_bytes_excuse_an_answer_for_the_time_of_the_largest_frame() {
    let mut pair = Pair::new();
    pair.far.answers = false;
    pair.publish(100);
    let ended = pair.run(2000, |pair| {
        pair.send_backlog();
        pair.read();
    });
    assert!(
        (30 + 1048..=30 + 1049 + 30).contains(&ended.unwrap()),
        "{ended:?}"
    );
}

#[test]
fn arriving_bytes_excuse_no_answer_once_a_probe_has_returned_promptly() {
    let mut pair = Pair::new();
    pair.publish(100);
    let ended = pair.run(2000, |pair| {
        pair.send_backlog();
        pair.read();
    });
    assert_eq!(ended, Some(59));
}

#[test]
fn a_subscription_waits_two_round_trips_for_a_distant_peer_to_learn_its_filter() {
    let config = StationConfig::new(signer(100)).peer(id_of(&signer(101)));
    let mut station = common::station(config);
    let mut peer = Far::connect(&mut station, at(0), signer(101), None, |link| {
        (link.role, link.capabilities) = (Role::Station, 1 | MESH | SLOW_LINKS);
    });
    peer.shake_hands(&mut station, at(2000));
    let mut node = Far::dial(&mut station, at(2000), signer(1));
    assert!(node.subscribe(&mut station, at(2000), 1, TOPIC).is_ok());
    move_to(&mut station, at(5999));
    assert_eq!(node.types(&mut station, at(5999)), common::NOTHING);
    move_to(&mut station, at(6000));
    assert_eq!(node.types(&mut station, at(6000))[0], "subscribed 1");
}

#[test]
fn a_station_that_only_repeats_its_count_loses_its_link_within_the_stated_bounds() {
    for (publishes, minutes) in [(true, 20), (false, 40)] {
        let mut pair = Pair::new();
        pair.far.answers = false;
        if publishes {
            pair.publish(100);
        }
        let ended = pair.run(minutes * 60, |pair| {
            pair.send(&Frame::Received(1));
            pair.read();
        });
        assert!(ended.is_some());
    }
}

#[test]
fn a_frame_that_an_outage_has_cut_is_reported_as_a_loss_of_liveness() {
    let reason = |pair: &Pair| pair.client.status().links[0].last_end;
    let mut pair = Pair::new();
    let cut = pair.far.raw(&mut pair.client, at(0), &[0, 0, 9, 0, 0xA1]);
    assert!(cut.is_ok());
    assert_eq!(pair.run(100, |_| {}), Some(30));
    assert_eq!(reason(&pair), Some(CloseReason::LivenessLost));

    let mut pair = Pair::new();
    pair.send(&Frame::Goodbye(wire::Goodbye {
        reason: CloseReason::ProtocolError,
        detail: "frame_timeout",
    }));
    assert_eq!(reason(&pair), Some(CloseReason::LivenessLost));
}

/// Lets the link fall silent, with or without a transfer. Returns how long it has lasted.
fn silence(pair: &mut Pair, is_busy: bool) -> u64 {
    pair.publish(if is_busy { 500_000 } else { 100 });
    if is_busy {
        assert_eq!(pair.run(pair.seconds + 2, Pair::read), None);
        pair.send(&Frame::Received(100_000));
    }
    let since = pair.seconds;
    let ended = pair.run(since + 1000, |_| {}).unwrap();
    pair.reconnect();
    ended - since
}

#[test]
fn only_a_link_that_has_stalled_in_a_transfer_makes_the_next_wait_longer() {
    let mut pair = Pair::new();
    let lasted = [false, false, true, true, true].map(|is_busy| silence(&mut pair, is_busy));
    assert_eq!(lasted, [30, 30, 30, 90, 90]);
    assert!((90..=120).contains(&silence(&mut pair, false)));
}

#[test]
fn a_grown_timeout_returns_to_its_default_on_a_link_that_works() {
    let mut pair = Pair::new();
    silence(&mut pair, true);
    assert_eq!(pair.run(pair.seconds + 500, Pair::read), None);
    assert_eq!(silence(&mut pair, false), 30);
    assert_eq!(silence(&mut pair, false), 30);
}

/// A client whose upload has stood still for this many seconds, while probes still reach it.
fn with_stalled_upload(seconds: u64) -> Pair {
    let mut pair = Pair::new();
    pair.publish(500_000);
    assert_eq!(pair.run(2, Pair::read), None);
    pair.send(&Frame::Received(100_000));
    assert_eq!(pair.run(2 + seconds, |_| {}), None);
    pair.send(&Frame::Ping(&[0; 16]));
    pair
}

fn with_stalled_download(seconds: u64) -> Pair {
    let mut pair = Pair::new();
    let mut start = [0; 2000];
    start[..4].copy_from_slice(&50_000_u32.to_be_bytes());
    assert!(pair.far.raw(&mut pair.client, at(0), &start).is_ok());
    assert_eq!(pair.run(seconds, |_| {}), None);
    pair
}

#[test]
fn a_broken_transport_makes_the_next_wait_longer_only_if_its_transfer_had_stalled() {
    let next_wait = |mut pair: Pair| {
        pair.reconnect();
        silence(&mut pair, true)
    };
    for stalled in [with_stalled_upload, with_stalled_download] {
        assert_eq!([19, 20].map(stalled).map(next_wait), [30, 90]);
    }
    let mut idle = Pair::new();
    assert_eq!(idle.run(25, |_| {}), None);
    assert_eq!(next_wait(idle), 30);
}

#[test]
fn a_drain_awaits_the_next_link_if_a_transport_breaks_after_its_transfer_has_stalled() {
    let time_left = |mut pair: Pair| {
        let mut progress = Progress::new(&pair.client, at(0).mono);
        pair.break_transport();
        let now = at(pair.seconds * 1000).mono;
        progress.update(&pair.client, now);
        let allowed = progress.allowance(&pair.client, secs(5));
        allowed.saturating_sub(progress.stalled_for(now)).as_secs()
    };
    assert_eq!([19, 20].map(with_stalled_upload).map(time_left), [0, 90]);
}

#[test]
fn arriving_bytes_excuse_a_blocked_write_until_unsent_reports_pause_the_link() {
    // The station never reads, and the client queues a report every 10 s.
    let paused_at = 10 * tidings::ClientLimits::default().answers as u64;
    let ended = Pair::new().run(2000, Pair::send_backlog);
    assert_eq!(ended, Some(paused_at + 90));
}
