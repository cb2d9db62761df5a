//! How soon a client returns to a station after an outage, or after another key has answered there.

use tidings::code::{CloseReason, SubscribeRefusal};
use tidings::crypto::Signer;
use tidings::link::{Link, LinkSettings};
use tidings::wire::{self, Frame, Phase};
use tidings::{Action, Binding, Client, ClientConfig, LinkEvent, LinkId, NodeId, StationRef};

use crate::common::{Far, at, client, move_to, open, signer};

/// The longest time between two attempts during `millis` of failures, in milliseconds.
fn longest_wait(millis: u64, mut fails_attempt: impl FnMut(u64) -> bool) -> u64 {
    let times = (0..millis).step_by(100).filter(|ms| fails_attempt(*ms));
    let times: Vec<_> = times.chain([millis]).collect();
    let waits = times.windows(2).map(|pair| pair[1] - pair[0]);
    waits.max().unwrap()
}

fn config() -> ClientConfig {
    ClientConfig::new(signer(1)).station(None)
}

#[test]
fn a_client_dials_at_least_every_eight_seconds() {
    let mut client = client(config());
    let longest = longest_wait(600_000, |ms| {
        move_to(&mut client, at(ms));
        let mut actions = std::iter::from_fn(|| client.poll_action());
        let dials = actions.any(|action| matches!(action, Action::Dial { .. }));
        if dials {
            client
                .handle_dial_failed(at(ms), StationRef(0), "refused")
                .unwrap();
        }
        dials
    });
    assert_eq!(longest, 8000);
}

#[test]
fn a_client_asks_a_draining_station_at_least_every_eight_seconds() {
    let mut client = client(config());
    let mut far = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |_| ());
    client.subscribe(at(0), open()).unwrap();
    let longest = longest_wait(600_000, |ms| {
        move_to(&mut client, at(ms));
        let bodies = far.read(&mut client, at(ms));
        let mut frames = bodies
            .iter()
            .map(|body| Frame::decode(body, Phase::Established));
        let Some(Ok(Frame::Subscribe(request))) = frames.next() else {
            return false;
        };
        let refused = Frame::Refused(wire::Refused {
            id: request.id,
            reason: SubscribeRefusal::Draining,
            limit: None,
        });
        far.frame(&mut client, at(ms), &refused).is_ok()
    });
    assert_eq!(longest, 8000);
}

/// A client with a link to its first station, and a second station whose key it has pinned.
struct TwoHosts {
    client: Client,
    first: Far,
    ms: u64,
}

const SECOND: StationRef = StationRef(1);

impl TwoHosts {
    fn new() -> Self {
        let pinned = Some(NodeId::new([7; 32]));
        let mut client = client(config().station(pinned));
        let first = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |_| ());
        while client.poll_action().is_some() {}
        Self {
            client,
            first,
            ms: 0,
        }
    }

    /// Fails the dial of the second station, and returns the milliseconds until the next one.
    fn wait_after(&mut self, reason: &'static str) -> u64 {
        let failed = self.client.handle_dial_failed(at(self.ms), SECOND, reason);
        failed.unwrap();
        self.wait()
    }

    /// Like `wait_after`, for another key in the handshake of a plain link.
    fn wait_after_wrong_challenge(&mut self) -> u64 {
        let (client, now) = (&mut self.client, at(self.ms));
        let mut other = Far::connect(client, now, signer(101), Some(SECOND), |_| ());
        let opener = other.read(client, now).remove(0);
        let key = signer(101);
        let mut settings = LinkSettings::new(key.profile(), key.public_key(), wire::Role::Station);
        settings.allow_local = true;
        let mut link = Link::accept(now.mono, settings, Binding::Local, [8; 32]).unwrap();
        link.handle_frame(now, &opener, &key).unwrap();
        let mut challenge = Vec::new();
        while link.poll_transmit(&mut challenge) {}
        other.raw(client, now, &challenge).unwrap_err();
        self.disconnect(other.id);
        self.wait()
    }

    fn disconnect(&mut self, link: LinkId) {
        let reason = CloseReason::Io;
        let down = LinkEvent::Down { link, reason };
        self.client.handle_link(at(self.ms), down).unwrap();
    }

    fn wait(&mut self) -> u64 {
        let start = self.ms;
        loop {
            move_to(&mut self.client, at(self.ms));
            let mut actions = std::iter::from_fn(|| self.client.poll_action());
            if actions.any(|it| matches!(it, Action::Dial { station: SECOND })) {
                return self.ms - start;
            }
            self.ms += 100;
            // Any frame keeps the first link alive.
            if self.ms.is_multiple_of(10_000) && self.client.status().links[0].link.is_some() {
                let (client, now) = (&mut self.client, at(self.ms));
                move_to(client, now);
                let pinged = self.first.frame(client, now, &Frame::Ping(&[0; 16]));
                assert!(pinged.is_ok());
                self.first.read(client, now);
            }
        }
    }
}

#[test]
fn each_further_wrong_key_or_unknown_name_doubles_the_wait_while_another_link_works() {
    let in_tls = |hosts: &mut TwoHosts| hosts.wait_after("wrong_station");
    let in_lookup = |hosts: &mut TwoHosts| hosts.wait_after("unknown_host");
    for attempt in [in_tls, TwoHosts::wait_after_wrong_challenge, in_lookup] {
        let mut hosts = TwoHosts::new();
        let waits = Vec::from_iter((0..14).map(|_| attempt(&mut hosts)));
        assert!(waits[0] <= 800, "{waits:?}");
        for pair in waits.windows(2) {
            // The test rounds each wait up to 100 ms.
            let doubled = (2 * pair[0]).min(600_000);
            assert!((doubled - 100..=doubled).contains(&pair[1]), "{waits:?}");
        }
        assert_eq!(waits[12..], [600_000; 2]);
    }
}

#[test]
fn another_failure_ends_the_long_waits_for_a_wrong_key() {
    let mut hosts = TwoHosts::new();
    let longest = (0..14).map(|_| hosts.wait_after("wrong_station")).max();
    assert_eq!(longest, Some(600_000));
    for reason in ["connection_refused", "connection_refused", "wrong_station"] {
        assert!(hosts.wait_after(reason) <= 8000);
    }
}

#[test]
fn a_client_without_a_link_dials_a_wrong_key_or_an_unknown_name_at_once_and_then_as_usual() {
    for reason in ["wrong_station", "unknown_host"] {
        let mut hosts = TwoHosts::new();
        for _ in 0..14 {
            hosts.wait_after(reason);
        }
        let now = at(hosts.ms);
        let failed = hosts.client.handle_dial_failed(now, SECOND, reason);
        failed.unwrap();
        hosts.disconnect(hosts.first.id);
        assert_eq!(hosts.wait(), 0);
        for _ in 0..14 {
            assert!((250..=8000).contains(&hosts.wait_after(reason)));
        }
    }
}
