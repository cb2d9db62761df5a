//! Conformance cases that check that a client program refuses a station (server) whose handshake is
//! invalid, or whose key is not the one that the program was told to expect (WIRE.md section 8).

use serde_json::Value;
use tidings::WallMs;
use tidings::crypto::Signer;
use tidings::tls::NodeKey;
use tidings::wire::{Challenge, DEFAULT_MAX_FRAME, Frame, HANDSHAKE_CAP};

use crate::connection::Connection;
use crate::establish::establish;
use crate::rig::Rig;
use crate::rules::Blame;
use crate::wait::{Case, Checked, NotApplicable};
use crate::{raw, system, vectors};

pub(crate) const ALL: &[Case<Rig>] = &[("challenges", challenges), ("wrong_pin", wrong_pin)];

/// One entry of `handshake.json` for each check of a challenge that needs no pin.
const INVALID: &[&str] = &[
    "dialler_refused_not_accepted_at_once",
    "dialler_hello_with_a_proof_in_place_of_a_challenge",
    "dialler_profile",
    "dialler_key_small_order_1",
    "dialler_challenge_unknown_field",
    "dialler_challenge_version_2",
    "dialler_challenge_without_mesh",
    "dialler_challenge_wrong_nonce",
];

fn challenges(rig: &mut Rig) -> Checked {
    let valid = challenge(&rig.key, DEFAULT_MAX_FRAME);
    let unknown = raw::framed(&raw::frame("from_the_future").encode());
    for (scene, rule, bytes) in [
        (
            "an unknown frame before the challenge",
            "phase",
            [unknown, valid].concat(),
        ),
        (
            "a `max_frame` of 511",
            "max_frame_range",
            challenge(&rig.key, 511),
        ),
        (
            "a length of 4097",
            "handshake_cap",
            (HANDSHAKE_CAP + 1).to_be_bytes().to_vec(),
        ),
    ] {
        rig.scene(scene, |rig| expect_refusal(rig.await_opener()?, &bytes))
            .under(rule)?;
    }
    let is_chosen = |entry: &Value| INVALID.contains(&vectors::name(entry));
    vectors::play_each(rig, "handshake", is_chosen, |rig, entry| {
        let bytes = raw::framed(&vectors::bytes(&entry["challenge"])?);
        expect_refusal(rig.await_opener()?, &bytes)
    })
}

/// Another key than the pinned one appears in TLS, in the challenge, or in both.
fn wrong_pin(rig: &mut Rig) -> Checked {
    if !rig.uses_tls() {
        return Err(NotApplicable("the arguments have no {tls_address}").into());
    }
    // A program that cannot connect at all would pass the other scenes.
    rig.scene("the pinned key", |rig| establish(rig).map(drop))
        .under("tls")?;
    let (pinned, other) = (rig.key.clone(), NodeKey::new(system::key()?));
    for (scene, in_tls, in_challenge) in [
        ("another station", &other, &other),
        ("another key in TLS", &other, &pinned),
        ("another key in the challenge", &pinned, &other),
    ] {
        rig.scene(scene, |rig| {
            rig.offer_lines();
            let mut connection = rig.next_connection(in_tls)?;
            match connection.expect_opener() {
                // The program may refuse the key during the TLS handshake, or after it.
                Err(_) if connection.has_ended() => Ok(()),
                Err(error) => Err(error),
                Ok(()) => expect_refusal(connection, &challenge(in_challenge, DEFAULT_MAX_FRAME)),
            }
        })?;
    }
    Ok(())
}

fn expect_refusal(mut connection: Connection, bytes: &[u8]) -> Checked {
    connection.queue_bytes(bytes);
    connection.expect_close()
}

pub(crate) fn challenge(key: &NodeKey, max_frame: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    Frame::Challenge(Challenge {
        key: &key.public_key(),
        mesh: &[1; 32],
        nonce: &[2; 32],
        profile: "ed25519",
        wall: WallMs::new(system::now()),
        max_frame,
        capabilities: 0,
    })
    .encode_framed(&mut bytes);
    bytes
}
