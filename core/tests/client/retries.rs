//! How soon a client returns to a station after an outage.

use tidings::code::SubscribeRefusal;
use tidings::wire::{self, Frame, Phase};
use tidings::{Action, ClientConfig, StationRef};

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
fn a_prompt_client_dials_at_least_every_eight_seconds() {
    let [prompt, default] = [config().retry_promptly(), config()].map(|config| {
        let mut client = client(config);
        longest_wait(600_000, |ms| {
            move_to(&mut client, at(ms));
            let mut actions = std::iter::from_fn(|| client.poll_action());
            let dials = actions.any(|action| matches!(action, Action::Dial { .. }));
            if dials {
                client
                    .handle_dial_failed(at(ms), StationRef(0), "refused")
                    .unwrap();
            }
            dials
        })
    });
    assert_eq!((prompt, default), (8000, 30_000));
}

#[test]
fn a_prompt_client_asks_a_draining_station_at_least_every_eight_seconds() {
    let [prompt, default] = [config().retry_promptly(), config()].map(|config| {
        let mut client = client(config);
        let mut far = Far::answer_as(&mut client, at(0), signer(100), StationRef(0), |_| ());
        client.subscribe(at(0), open()).unwrap();
        longest_wait(600_000, |ms| {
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
        })
    });
    assert_eq!((prompt, default), (8000, 30_000));
}
