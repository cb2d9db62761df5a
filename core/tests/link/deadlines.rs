//! The client ends its link to a station that stalls in any state.

use tidings::code::CloseReason;
use tidings::{
    Action, Client, Duration, Intake, LinkEvent, Now, OnFull, RealmId, Sources, StationRef, Turn,
};

use crate::common::{self, Far, base_config, lagging};

/// A client whose station answers nothing by itself.
struct SilentStation {
    client: Client,
    now: Now,
    far: Far,
}

impl SilentStation {
    fn new() -> Self {
        let (now, station) = (common::at(0), StationRef(0));
        let mut client = common::probing_client(base_config(common::signer(1)).station(None));
        assert!(
            matches!(client.poll_action(), Some(Action::Dial { station: to }) if to == station)
        );
        let mut far = Far::answering(&mut client, now, common::signer(2), station);
        far.answers = false;
        Self { client, now, far }
    }

    fn wait(&mut self, time: Duration) {
        let mono = self.now.mono.saturating_add(time);
        let wall = self.now.wall.saturating_add(time.as_millis() as u64);
        self.now = Now::new(mono, wall);
        while self.client.handle_timeout(self.now) == Turn::More {}
        assert!(self.client.poll_timeout().is_none_or(|at| at > mono));
    }

    /// The reasons for which the client has closed its link.
    fn closed(&mut self) -> Vec<CloseReason> {
        let mut closed = common::closed(&mut self.client);
        closed.retain(|(link, _)| *link == self.far.id);
        closed.into_iter().map(|(_, reason)| reason).collect()
    }
}

#[test]
fn a_handshake_times_out_after_thirty_seconds() {
    let mut silent = SilentStation::new();
    silent.far.read(&mut silent.client, silent.now);
    silent.wait(Duration::from_millis(29_999));
    assert_eq!(silent.closed(), []);
    silent.wait(Duration::from_millis(1));
    assert_eq!(silent.closed(), [CloseReason::HandshakeTimeout]);
}

#[test]
fn a_subscription_that_is_not_answered_in_thirty_seconds_ends_the_link() {
    let mut silent = SilentStation::new();
    silent.far.shake_hands(&mut silent.client, silent.now);
    let realm = RealmId::of_name("weather");
    let request = lagging(realm, "weather/a", Sources::Open);
    silent
        .client
        .subscribe(silent.now, request)
        .expect("accepted here");
    silent.far.read(&mut silent.client, silent.now);
    silent.wait(Duration::from_millis(29_999));
    assert_eq!(silent.closed(), []);
    silent.wait(Duration::from_millis(1));
    assert_eq!(silent.closed(), [CloseReason::LivenessLost]);
}

/// Time in which the client does not read extends the deadline, even if the pause has ended.
#[test]
fn the_thirty_seconds_of_a_subscription_stand_still_while_its_link_is_not_read() {
    let (publisher, now) = (common::signer(1), common::at(0));
    let config = base_config(common::signer(2)).station(None);
    let mut client = common::probing_client(config);
    let far = &mut Far::answer(&mut client, now, common::signer(101), StationRef(0));
    let request = lagging(common::realm(), common::TOPIC, Sources::Open);
    let request = request.on_full(OnFull::Pause).queue_capacity(2);
    let stream = client.subscribe(now, request).expect("accepted here");
    far.accept(&mut client, now, 1);
    let fact = common::Fact::numbered(1).sign(&publisher);
    let taken = far.event(&mut client, now, 1, 1, &fact);
    assert_eq!(taken, Ok(Intake::Paused));
    let now = common::at(1000);
    let request = lagging(common::realm(), "weather/a", Sources::Open);
    client.subscribe(now, request).expect("accepted here");
    common::move_to(&mut client, common::at(21_000));
    let items = common::items(&mut client, stream);
    assert_eq!(common::words(&items), ["caught_up", "1"]);
    let taken = far.append(&mut client, common::at(21_000), &[]);
    assert_eq!(taken, Ok(Intake::Open));
    common::move_to(&mut client, common::at(50_999));
    assert_eq!(common::closed(&mut client), []);
    common::move_to(&mut client, common::at(51_000));
    let ended = (far.id, CloseReason::LivenessLost);
    assert_eq!(common::closed(&mut client), [ended]);
}

#[test]
fn a_station_that_went_is_dialled_again_with_growing_waits_up_to_thirty_seconds() {
    let mut silent = SilentStation::new();
    let down = LinkEvent::Down {
        link: silent.far.id,
        reason: CloseReason::Io,
    };
    silent
        .client
        .handle_link(silent.now, down)
        .expect("it lives");
    let mut waits = Vec::new();
    for _ in 0..40 {
        let began = silent.now.mono;
        let mut dials = 0;
        // The failure count is reported between dials.
        while dials == 0 {
            let at = silent.client.poll_timeout().expect("it will be dialled");
            silent.wait(at.saturating_since(silent.now.mono));
            dials = std::iter::from_fn(|| silent.client.poll_action())
                .filter(|action| matches!(action, Action::Dial { .. }))
                .count();
        }
        assert_eq!(dials, 1);
        waits.push(silent.now.mono.saturating_since(began));
        silent
            .client
            .handle_dial_failed(silent.now, StationRef(0), "refused")
            .expect("it was dialled");
    }
    let (shortest, longest) = (Duration::from_millis(250), Duration::from_secs(30));
    assert!(
        waits.iter().all(|wait| (shortest..=longest).contains(wait)),
        "{waits:?}"
    );
    assert!(
        waits.iter().any(|wait| *wait > Duration::from_secs(5)),
        "{waits:?}"
    );
}
