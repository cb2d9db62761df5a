//! Replayed and reflected proofs.

use tidings::wire::{Frame, Hello};

use super::interceptor::{End, Interceptor, channel, key_of};
use super::relay::{body, connect, proof};

/// Replays the node's frames from an earlier handshake on the same channel.
#[test]
fn an_old_connect_proves_nothing_to_a_new_nonce() {
    let [opener, _, connect, _] =
        Interceptor::record(&mut End::node(channel(1)), &mut End::station(channel(1)));
    let mut interceptor = Interceptor::new();
    let mut station = End::answerer("station", channel(1), 0xa6, 0);
    interceptor.say(&mut station, &opener);
    interceptor.hear(&mut station);
    interceptor.say(&mut station, &connect);
    interceptor.hear(&mut station);
    interceptor.shows(
        &[&station],
        "
        attacker > station: opener 1..1
        station > attacker: challenge of station
        attacker > station: connect of node
        station ends it: proof_invalid
        station > attacker: hello not_accepted
        cost of station: signed 0, verified 1, 266 out, 283 in
        cost of attacker: signed 0, 283 out, 266 in
        ",
    );
}

/// Replays the station's frames to a node with a new nonce.
#[test]
fn an_old_hello_proves_nothing_to_a_new_nonce() {
    let mut other = End::dialler("other", channel(1), None, 0);
    let [_, challenge, _, hello] = Interceptor::record(&mut other, &mut End::station(channel(1)));
    let mut interceptor = Interceptor::new();
    let mut node = End::node(channel(1));
    interceptor.hear(&mut node);
    interceptor.say(&mut node, &challenge);
    interceptor.hear(&mut node);
    interceptor.say(&mut node, &hello);
    interceptor.shows(
        &[&node],
        "
        node > attacker: opener 1..1
        attacker > node: challenge of station
        node > attacker: connect of node
        attacker > node: hello with a proof
        node ends it: proof_invalid
        cost of node: signed 1, verified 1, 283 out, 317 in
        cost of attacker: signed 0, 317 out, 283 in
        ",
    );
}

/// A connect that was made for the station, at another station.
#[test]
fn a_connect_for_one_station_is_none_at_another() {
    let mut interceptor = Interceptor::new();
    let (mut node, mut station) = (End::node(channel(1)), End::station(channel(1)));
    let mut other = End::answerer("other", channel(1), 0xa5, 0);
    let opener = interceptor.hear_one(&mut node);
    interceptor.say(&mut station, &opener);
    interceptor.say(&mut other, &opener);
    let challenge = interceptor.hear_one(&mut station);
    interceptor.hear_one(&mut other);
    interceptor.say(&mut node, &challenge);
    let connect = interceptor.hear_one(&mut node);
    interceptor.say(&mut other, &connect);
    interceptor.hear(&mut other);
    interceptor.shows(
        &[&other],
        "
        node > attacker: opener 1..1
        attacker > station: opener 1..1
        attacker > other: opener 1..1
        station > attacker: challenge of station
        other > attacker: challenge of other
        attacker > node: challenge of station
        node > attacker: connect of node
        attacker > other: connect of node
        other ends it: proof_invalid
        other > attacker: hello not_accepted
        cost of other: signed 0, verified 1, 266 out, 283 in
        cost of attacker: signed 0, 542 out, 763 in
        ",
    );
}

/// Reflects the node's frames back to it.
#[test]
fn a_node_does_not_talk_to_its_echo() {
    let mut interceptor = Interceptor::new();
    let mut node = End::node(channel(1));
    let opener = interceptor.hear_one(&mut node);
    interceptor.say(&mut node, &opener);
    interceptor.hear(&mut node);
    interceptor.shows(
        &[&node],
        "
        node > attacker: opener 1..1
        attacker > node: opener 1..1
        node ends it: unexpected_frame
        cost of node: signed 0, verified 0, 45 out, 45 in
        cost of attacker: signed 0, 45 out, 45 in
        ",
    );
}

/// The node's own proof comes back to it as the station's.
#[test]
fn a_connect_proof_sent_back_is_no_hello_proof() {
    let mut interceptor = Interceptor::new();
    let (mut node, mut station) = (End::node(channel(1)), End::station(channel(1)));
    let opener = interceptor.hear_one(&mut node);
    interceptor.say(&mut station, &opener);
    let challenge = interceptor.hear_one(&mut station);
    interceptor.say(&mut node, &challenge);
    let connect = interceptor.hear_one(&mut node);
    let proof = proof(&connect);
    interceptor.say(&mut node, &body(Frame::Hello(Hello::Accepted(&proof))));
    interceptor.shows(
        &[&node, &station],
        "
        node > attacker: opener 1..1
        attacker > station: opener 1..1
        station > attacker: challenge of station
        attacker > node: challenge of station
        node > attacker: connect of node
        attacker > node: hello with a proof
        node ends it: proof_invalid
        cost of node: signed 1, verified 1, 283 out, 317 in
        cost of station: signed 0, verified 0, 214 out, 45 in
        cost of attacker: signed 0, 362 out, 497 in
        ",
    );
}

/// Presents a station's `hello` proof to another station as a `connect` proof.
#[test]
fn a_hello_proof_is_no_connect_proof_elsewhere() {
    let mut own = End::dialler("attacker", channel(1), None, 0);
    let [opener, _, sent, hello] = Interceptor::record(&mut own, &mut End::station(channel(1)));
    let proof = proof(&hello);
    let key = tidings::crypto::Signer::public_key(&key_of("station"));
    let mut interceptor = Interceptor::new();
    let mut other = End::answerer("other", channel(1), 0xa5, 0);
    interceptor.say(&mut other, &opener);
    interceptor.hear(&mut other);
    let swapped = connect(&sent, |connect| {
        connect.key = &key;
        connect.proof = &proof;
    });
    interceptor.say(&mut other, &swapped);
    interceptor.hear(&mut other);
    interceptor.shows(
        &[&other],
        "
        attacker > other: opener 1..1
        other > attacker: challenge of other
        attacker > other: connect of station
        other ends it: proof_invalid
        other > attacker: hello not_accepted
        cost of other: signed 0, verified 1, 266 out, 283 in
        cost of attacker: signed 0, 283 out, 266 in
        ",
    );
}

/// Presents that proof to the same station, which refuses its own key.
#[test]
fn a_station_does_not_talk_to_its_own_proof() {
    let mut own = End::dialler("attacker", channel(1), None, 0);
    let [opener, _, sent, hello] = Interceptor::record(&mut own, &mut End::station(channel(1)));
    let proof = proof(&hello);
    let key = tidings::crypto::Signer::public_key(&key_of("station"));
    let mut interceptor = Interceptor::new();
    let mut station = End::station(channel(1));
    interceptor.say(&mut station, &opener);
    interceptor.hear(&mut station);
    let back = connect(&sent, |connect| {
        connect.key = &key;
        connect.proof = &proof;
    });
    interceptor.say(&mut station, &back);
    interceptor.hear(&mut station);
    interceptor.shows(
        &[&station],
        "
        attacker > station: opener 1..1
        station > attacker: challenge of station
        attacker > station: connect of station
        station ends it: own_link
        station > attacker: hello not_accepted
        cost of station: signed 0, verified 0, 266 out, 283 in
        cost of attacker: signed 0, 283 out, 266 in
        ",
    );
}
