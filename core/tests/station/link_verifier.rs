//! Signatures that a driver verifies before it passes the input to the station.

use bytes::BytesMut;
use tidings::Intake;
use tidings::wire::{Frame, Publish, Route};

use crate::common::{Fact, at, signer};
use crate::scripted_nodes::ScriptedNodes;

const VALID: &str = "no_subscriber 0";
const INVALID: &str = "signature_invalid None";

/// Three `publish` frames. The one numbered `damaged` has a wrong signature.
fn frames(damaged: Option<u64>) -> BytesMut {
    let mut bytes = Vec::new();
    for id in 1..=3 {
        let mut object = Fact::numbered(id).sign(&signer(1));
        *object.last_mut().expect("a signature") ^= u8::from(damaged == Some(id));
        let (route, publication) = (Route::All, &object[..]);
        Frame::Publish(Publish {
            id,
            route,
            publication,
        })
        .encode_framed(&mut bytes);
    }
    bytes[..].into()
}

/// Returns the answers, and whether the station verified a valid signature itself.
fn run(verified: &[u8], mut input: BytesMut) -> (Vec<String>, bool) {
    let mut nodes = ScriptedNodes::new(|_| {});
    assert_eq!(nodes.send(1, None), Intake::Open);
    let link = nodes.links[&1].id;
    let mut verifier = nodes.station.link_verifier(link).expect("a node's link");
    verifier.verify(verified);
    let intake = nodes
        .station
        .handle_verified_input(at(0), link, &mut input, &mut verifier);
    assert_eq!(intake, Ok(Intake::Open));
    let keys = nodes
        .station
        .memory()
        .line("publishers")
        .expect("a line")
        .used;
    (nodes.read(1), keys > 0)
}

#[test]
fn the_station_checks_only_what_the_verifier_has_not() {
    let input = frames(None);
    for (length, checks) in [(input.len(), false), (input.len() - 1, true), (0, true)] {
        let (answers, checked) = run(&input[..length], input.clone());
        assert_eq!(answers, [VALID; 3]);
        assert_eq!(checked, checks);
    }
}

#[test]
fn a_wrong_signature_is_refused_in_its_place_whatever_the_verifier_has_seen() {
    for verified in [frames(Some(2)), frames(None)] {
        assert_eq!(run(&verified, frames(Some(2))).0, [VALID, INVALID, VALID]);
    }
}
