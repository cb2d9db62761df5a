//! Links that take too long.

use tidings::code::CloseReason;
use tidings::{Intake, LinkError, StationConfig};

use super::{Honest, HonestClient, HonestStation, goodbye};
use crate::common::{Far, at, base_config, closed, move_to, signer};

/// Runs `check` on a new link of a client and of a station.
fn both(check: impl Fn(&mut dyn Honest, Far)) {
    let mut station = HonestStation::new(StationConfig::new(signer(1)));
    let far = station.stranger(at(0));
    check(&mut station, far);
    let mut client = HonestClient::new(base_config(signer(1)));
    let far = client.stranger(at(0));
    check(&mut client, far);
}

#[test]
fn a_handshake_of_thirty_seconds_ends_the_link() {
    both(|honest, far| {
        drop(closed(honest.machine()));
        move_to(honest.machine(), at(29_999));
        honest.keep_alive(at(29_999));
        assert!(closed(honest.machine()).is_empty());
        move_to(honest.machine(), at(30_000));
        let ended = closed(honest.machine());
        assert_eq!(ended, [(far.id, CloseReason::HandshakeTimeout)]);
        assert_eq!(honest.links_failed(), 1);
        honest.still_delivers(at(30_000));
    });
}

#[test]
fn a_handshake_that_goes_on_byte_by_byte_gains_no_time() {
    both(|honest, mut far| {
        drop(closed(honest.machine()));
        for second in 0..30 {
            move_to(honest.machine(), at(second * 1000));
            honest.keep_alive(at(second * 1000));
            // The first bytes of a frame that will not end.
            let bytes: &[u8] = if second == 0 { &[0, 0, 15, 0] } else { b"x" };
            assert_eq!(
                far.append(honest.machine(), at(second * 1000), bytes),
                Ok(Intake::Open)
            );
        }
        move_to(honest.machine(), at(30_000));
        let ended = closed(honest.machine());
        assert_eq!(ended, [(far.id, CloseReason::HandshakeTimeout)]);
    });
}

#[test]
fn a_frame_not_whole_in_thirty_seconds_ends_the_link_however_it_trickles() {
    both(|honest, mut far| {
        far.shake_hands(honest.machine(), at(0));
        honest.welcome(&mut far);
        drop(far.read(honest.machine(), at(0)));
        drop(closed(honest.machine()));
        far.keep_alive(honest.machine(), at(1000));
        // Send the length over three seconds, then 27 of the 200 announced bytes.
        let trickle = [0, 0, 0, 200].into_iter().chain(core::iter::repeat(b'x'));
        for (second, byte) in (1..=30).zip(trickle) {
            let now = at(second * 1000);
            move_to(honest.machine(), now);
            honest.keep_alive(now);
            let taken = far.append(honest.machine(), now, &[byte]);
            assert_eq!(taken, Ok(Intake::Open));
        }
        move_to(honest.machine(), at(30_999));
        assert_eq!(closed(honest.machine()), []);
        move_to(honest.machine(), at(31_000));
        let ended = closed(honest.machine());
        assert_eq!(ended, [(far.id, CloseReason::LivenessLost)]);
        let mut wrote = far.types(honest.machine(), at(31_000));
        wrote.retain(|word| word != "progress");
        assert_eq!(wrote, [goodbye(LinkError::FrameTimeout)]);
        honest.still_delivers(at(31_000));
    });
}
