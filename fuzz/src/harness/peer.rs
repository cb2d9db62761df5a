//! A peer that completes the handshake, decodes the machine's frames and can answer them.

use tidings::code::OutcomeCode;
use tidings::crypto::Signer;
use tidings::internal::fakes::{FAKE_PROFILE, fake_signer};
use tidings::link::{HandshakeStep, Link, LinkSettings};
use tidings::pump::{LinkIo, Machine};
use tidings::wire::capability::MESH;
use tidings::wire::{
    Event, Frame, FrameSplit, MAX_MAX_FRAME, Position, Published, Refused, ResumeOutcome, Role,
    Run, Skipped, SubscribePaced, Subscribed, next_frame,
};
use tidings::{Binding, Intake, LinkId, Now};

/// The maximum number of links. The last peer is honest.
pub const LINKS: usize = 3;

/// Tag bits that give anycast events and publish answers their own stream ids.
pub const ONES: u64 = 1 << 61;
const ANSWERS: u64 = 1 << 60;

/// One link: the driver's half, and the peer.
#[derive(Debug)]
pub struct PeerLink {
    pub io: LinkIo,
    /// The connection's number within the run.
    pub connection: u32,
    pub peer: Box<Link>,
    /// An incomplete frame from the machine.
    written: Vec<u8>,
    /// An incomplete frame to the machine.
    fed: Vec<u8>,
    /// The greatest request id that the peer has used.
    pub last_id: u64,
    pub intake: Intake,
    /// Frames that the honest peer sends at the next wait.
    pub replies: Vec<u8>,
    /// Whether all input so far was whole frames and was consumed.
    pub clean: bool,
}

impl PeerLink {
    /// `dialled` says whether the machine dialled, and `at` selects the peer's key.
    pub fn new(
        id: LinkId,
        connection: u32,
        at: usize,
        role: Role,
        capabilities: u64,
        dialled: bool,
        now: Now,
    ) -> Self {
        let mut settings = LinkSettings {
            allow_local: true,
            capabilities,
            ..LinkSettings::new(FAKE_PROFILE, fake_signer(key_of(at)).public_key(), role)
        };
        if role == Role::Station && !dialled {
            settings.capabilities |= MESH;
        }
        let peer = if dialled {
            Link::accept(now.mono, settings, Binding::Local, [7; 32])
        } else {
            Link::dial(now.mono, settings, None, Binding::Local, [7; 32])
        };
        Self {
            io: LinkIo::new(id),
            connection,
            peer: Box::new(peer.expect("settings of this file")),
            written: Vec::new(),
            fed: Vec::new(),
            last_id: 0,
            intake: Intake::Open,
            replies: Vec::new(),
            clean: true,
        }
    }

    /// Drains the machine's output.
    pub fn take_written(&mut self, machine: &mut dyn Machine, now: Now) -> Vec<u8> {
        let mut bytes = Vec::new();
        while self.io.fill(machine) {
            let mut slices: [&[u8]; 8] = [&[]; 8];
            let count = self.io.chunks(&mut slices);
            let taken = slices[..count].concat();
            self.io.wrote(machine, now, taken.len());
            bytes.extend_from_slice(&taken);
        }
        self.written.extend_from_slice(&bytes);
        bytes
    }

    /// Passes on each valid frame that these bytes from the peer complete, even a raw one.
    pub fn read_fed(&mut self, bytes: &[u8], mut shown: impl FnMut(&Frame<'_>)) {
        self.fed.extend_from_slice(bytes);
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(&self.fed, MAX_MAX_FRAME) {
            if let Ok(frame) = Frame::decode_with(body, self.peer.capabilities()) {
                // No script publishes a tally, so the models need not tell these two apart.
                let frame = match frame {
                    Frame::SubscribeTallied(request) => Frame::SubscribePaced(request),
                    other => other,
                };
                self.last_id = self.last_id.max(match frame {
                    Frame::Publish(publish) => publish.id,
                    Frame::Subscribe(request) => request.id,
                    Frame::SubscribePaced(request) => request.subscribe.id,
                    _ => 0,
                });
                shown(&frame);
            }
            self.fed.drain(..taken);
        }
    }

    /// Advances the handshake and passes on every later frame.
    pub fn read_written(
        &mut self,
        now: Now,
        at: usize,
        mut shown: impl FnMut(&Frame<'_>, &mut Vec<u8>),
    ) {
        let written = core::mem::take(&mut self.written);
        let mut rest = &written[..];
        while let Ok(FrameSplit::Frame { body, taken }) = next_frame(rest, MAX_MAX_FRAME) {
            if self.peer.is_up() {
                let frame = Frame::decode_with(body, self.peer.capabilities())
                    .expect("a machine writes frames");
                let mut run = Run::default();
                match run.expand(&frame, MAX_MAX_FRAME).expect("a valid run") {
                    true => run.frames().for_each(|one| shown(&one, &mut self.replies)),
                    false => shown(&frame, &mut self.replies),
                }
            } else {
                let signer = fake_signer(key_of(at));
                match self.peer.handle_frame(now, body, &signer) {
                    Ok(HandshakeStep::Verified(_)) => {
                        self.peer.admit(&signer).expect("it waits for this")
                    }
                    Ok(_) => {}
                    Err(_) => return,
                }
            }
            rest = &rest[taken..];
        }
        self.written = rest.to_vec();
    }
}

/// The id of the ordered stream that a station's frame belongs to.
pub fn stream_of(frame: &Frame<'_>) -> Option<u64> {
    match frame {
        // Anycast overtakes retained publications.
        Frame::Event(Event { id, offset: 0, .. }) => Some(id | ONES),
        Frame::Event(Event { id, .. })
        | Frame::Skipped(Skipped { id, .. })
        | Frame::Subscribed(Subscribed { id, .. })
        | Frame::Refused(Refused { id, .. }) => Some(*id),
        // Publish answers form separate streams.
        Frame::Published(Published { id, .. }) => Some(id | ANSWERS),
        _ => None,
    }
}

/// The seed of the key of this link's peer.
pub fn key_of(at: usize) -> u64 {
    1 + at as u64
}

/// Appends a well-behaved peer's reply.
pub fn honest(frame: &Frame<'_>, is_station: bool, replies: &mut Vec<u8>) {
    let reply = match frame {
        Frame::Ping(nonce) => Frame::Pong(nonce),
        Frame::Subscribe(subscribe) | Frame::SubscribePaced(SubscribePaced { subscribe, .. })
            if is_station =>
        {
            Frame::Subscribed(Subscribed {
                id: subscribe.id,
                resume: subscribe.resume.map_or(ResumeOutcome::None, |position| {
                    ResumeOutcome::Expired {
                        oldest: position.offset,
                    }
                }),
                position: Position {
                    run: tidings::RunId::new([9; 8]),
                    offset: 0,
                },
            })
        }
        Frame::Publish(publish) if is_station => Frame::Published(Published {
            id: publish.id,
            limit: None,
            reason: None,
            outcome: OutcomeCode::Routed,
            subscribers: 1,
        }),
        _ => return,
    };
    reply.encode_framed(replies);
}
