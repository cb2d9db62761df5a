//! The far end of an embedded node's link. It completes the handshake, and notes the node's frames.

use tidings::crypto::Signer;
use tidings::link::{HandshakeStep, Link, LinkSettings};
use tidings::wire::{Frame, FrameSplit, MAX_MAX_FRAME, Role, next_frame};
use tidings::{Binding, Instant, Now};

pub struct Station {
    link: Link,
    signer: Box<dyn Signer>,
    input: Vec<u8>,
    pub since: Instant,
    /// The ids of the node's last requests.
    pub subscription: u64,
    pub publication: u64,
    pub pongs: Vec<[u8; 16]>,
}

impl Station {
    pub fn new(now: Now, binding: Binding, signer: impl Signer + 'static) -> Self {
        let settings = LinkSettings {
            allow_local: true,
            ..LinkSettings::new(signer.profile(), signer.public_key(), Role::Station)
        };
        Self {
            link: Link::accept(now.mono, settings, binding, [7; 32]).expect("valid settings"),
            signer: Box::new(signer),
            input: Vec::new(),
            since: now.mono,
            subscription: 0,
            publication: 0,
            pongs: Vec::new(),
        }
    }

    /// Takes the node's output, and returns the next frames of the handshake.
    pub fn handle_input(&mut self, now: Now, bytes: &[u8]) -> Vec<u8> {
        self.input.extend_from_slice(bytes);
        let mut answers = Vec::new();
        while let FrameSplit::Frame { body, taken } =
            next_frame(&self.input, MAX_MAX_FRAME).unwrap()
        {
            if self.link.is_up() {
                match Frame::decode_with(body, 0).expect("a node writes frames") {
                    Frame::Pong(nonce) => self.pongs.push(*nonce),
                    Frame::Publish(request) => self.publication = request.id,
                    Frame::Subscribe(request) => self.subscription = request.id,
                    _ => {}
                }
            } else {
                let step = self.link.handle_frame(now, body, &*self.signer);
                if let HandshakeStep::Verified(_) = step.expect("the node's handshake is valid") {
                    self.link.admit(&*self.signer).expect("it waits for this");
                }
                while self.link.poll_transmit(&mut answers) {}
            }
            self.input.drain(..taken);
        }
        answers
    }
}
