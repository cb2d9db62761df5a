//! What a driver gets when it polls for output.

use tidings::pump::LinkIo;
use tidings::wire::{Frame, FrameSplit, MAX_MAX_FRAME, Phase, next_frame};
use tidings::{Action, Intake, Publish, Ready, StationConfig};

use crate::common::{self, Far, Node, TOPIC, at, open, realm, signer, station};

/// The driver stops polling at `more: false` and relies on the next `Ready`.
#[test]
fn more_is_set_only_if_output_follows() {
    let mut node = Node::new(2, open());
    while node.client.poll_action().is_some() {}
    let link = node.links[0].id;
    let publish = |node: &mut Node, times: u64| {
        for n in 0..times {
            let request = Publish::new(realm(), TOPIC, &n).expect("a number");
            node.client.publish(at(1), request).expect("there is room");
        }
        let mut announced = 0;
        while let Some(action) = node.client.poll_action() {
            announced += u32::from(matches!(action, Action::Ready(Ready::Link(id)) if id == link));
        }
        announced
    };
    let next = |node: &mut Node| {
        let transmit = node.client.poll_transmit(link, &mut Vec::new());
        transmit.map(|transmit| transmit.more)
    };
    assert_eq!(publish(&mut node, 2), 1);
    assert_eq!(
        [next(&mut node), next(&mut node)],
        [Some(true), Some(false)]
    );
    assert_eq!(publish(&mut node, 1), 1);
    // An answer goes first.
    let far = &mut node.links[0];
    let taken = far.frame(&mut node.client, at(1), &Frame::Ping(&[1; 16]));
    assert_eq!(taken, Ok(Intake::Open));
    assert_eq!(
        [next(&mut node), next(&mut node)],
        [Some(true), Some(false)]
    );
    assert_eq!(next(&mut node), None);
    assert_eq!(publish(&mut node, 1), 1);
}

#[test]
fn what_the_transport_takes_in_pieces_of_any_size_is_what_was_written() {
    let long = "x".repeat(3000);
    for step in [1, 3, 1000, usize::MAX] {
        let mut one = station(StationConfig::new(signer(1)));
        let mut reader = Far::dial(&mut one, at(0), signer(2));
        assert_eq!(
            reader.subscribe(&mut one, at(0), 1, TOPIC),
            Ok(Intake::Open)
        );
        for text in [&long, "short"] {
            let request = Publish::new(realm(), TOPIC, text).expect("text");
            assert_eq!(one.publish(at(1), request).ok(), Some(1));
        }
        let mut io = LinkIo::new(reader.id);
        let mut written = Vec::new();
        while io.fill(&mut one) {
            let mut slices: [&[u8]; 1] = [&[]];
            assert_eq!(io.chunks(&mut slices), 1);
            let taken = slices[0].len().min(step);
            written.extend_from_slice(&slices[0][..taken]);
            io.wrote(&mut one, at(1), taken);
        }
        let mut kinds = Vec::new();
        let mut rest = &written[..];
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(rest, MAX_MAX_FRAME) {
            let frame = Frame::decode(body, Phase::Established).expect("a frame");
            kinds.push(common::kind(&frame));
            rest = &rest[taken..];
        }
        assert_eq!(kinds, ["subscribed 1", "event 1", "event 2"]);
        assert!(rest.is_empty());
    }
}
