//! One socket of a `StationEndpoint`, with the hostile node or peer at its other end.

use tidings::crypto::Signer;
use tidings::internal::fakes::{FAKE_PROFILE, fake_signer};
use tidings::link::{HandshakeStep, Link, LinkSettings};
use tidings::station_endpoint::Interest;
use tidings::wire::capability::MESH;
use tidings::wire::{Frame, FrameSplit, MAX_MAX_FRAME, Role, next_frame};
use tidings::{Binding, Instant, Now};

/// The seed of the peer's key. Hostile nodes have this key or a later one.
pub(crate) const PEER_KEY: u64 = 10;

#[derive(Debug)]
pub(crate) struct Socket {
    pub(crate) key: u64,
    pub(crate) opened_at: Instant,
    /// The bytes that have yet to arrive at the station.
    pub(crate) outgoing: Vec<u8>,
    /// The bytes from the station that the other end has not consumed.
    pub(crate) incoming: Vec<u8>,
    /// The most bytes that a write takes. With 0, the socket is full.
    pub(crate) window: usize,
    /// The number of writes that it refuses first, without an event afterwards.
    pub(crate) refusals: u8,
    pub(crate) interest: Interest,
    pub(crate) is_shut: bool,
    /// The time by which the endpoint must have closed it.
    pub(crate) ends_by: Option<Instant>,
    /// Whether the other end has answered the station, so that the handshake may be over.
    pub(crate) has_answered: bool,
    /// `None` for the member, which has its own, and for a dial in progress.
    link: Option<Box<Link>>,
    last_id: u64,
}

fn settings(key: u64, role: Role, capabilities: u64) -> LinkSettings {
    LinkSettings {
        allow_local: true,
        capabilities: capabilities | if role == Role::Station { MESH } else { 0 },
        ..LinkSettings::new(FAKE_PROFILE, fake_signer(key).public_key(), role)
    }
}

impl Socket {
    /// A socket without a hostile end.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            key: PEER_KEY,
            opened_at: now,
            outgoing: Vec::new(),
            incoming: Vec::new(),
            window: usize::MAX,
            refusals: 0,
            interest: Interest::READ,
            is_shut: false,
            ends_by: None,
            has_answered: false,
            link: None,
            last_id: 0,
        }
    }

    /// A socket whose other end has dialled, and has queued its first frame.
    pub(crate) fn accepted(now: Instant, key: u64, role: Role, capabilities: u64) -> Self {
        let settings = settings(key, role, capabilities);
        let link = Link::dial(now, settings, None, Binding::Local, [7; 32]);
        let mut link = Box::new(link.expect("settings of this file"));
        let mut socket = Self::new(now);
        while link.poll_transmit(&mut socket.outgoing) {}
        (socket.key, socket.link) = (key, Some(link));
        socket
    }

    /// Lets the peer answer the station's dial.
    pub(crate) fn connect(&mut self, now: Instant, capabilities: u64) {
        let settings = settings(PEER_KEY, Role::Station, capabilities);
        let link = Link::accept(now, settings, Binding::Local, [7; 32]);
        self.link = Some(Box::new(link.expect("settings of this file")));
        self.opened_at = now;
    }

    pub(crate) fn is_hostile(&self) -> bool {
        self.link.is_some()
    }

    /// Requires its `Close` by this time.
    pub(crate) fn end_by(&mut self, time: Instant) {
        self.ends_by = Some(self.ends_by.map_or(time, |earlier| earlier.min(time)));
    }

    pub(crate) fn queue(&mut self, bytes: &[u8]) {
        self.outgoing.extend_from_slice(bytes);
    }

    /// Queues the frame that `build` makes from the next request id.
    pub(crate) fn request<'a>(&mut self, build: impl FnOnce(u64) -> Frame<'a>) {
        self.last_id += 1;
        build(self.last_id).encode_framed(&mut self.outgoing);
    }

    /// Inverts bits of a queued byte.
    pub(crate) fn damage(&mut self, place: usize, bits: u8) {
        if let Some(index) = place.checked_rem(self.outgoing.len()) {
            self.outgoing[index] ^= bits;
        }
    }

    /// Takes what fits of a write, and returns its length.
    pub(crate) fn write(&mut self, now: Now, bytes: &[u8]) -> usize {
        assert!(!self.is_shut, "a write follows the shutdown");
        assert!(!bytes.is_empty(), "an empty write");
        if self.refusals > 0 {
            self.refusals -= 1;
            return 0;
        }
        let count = bytes.len().min(self.window);
        self.incoming.extend_from_slice(&bytes[..count]);
        self.read_frames(now);
        count
    }

    /// Checks that the writes add up to frames, and queues the answers of the handshake.
    fn read_frames(&mut self, now: Now) {
        let Some(link) = &mut self.link else {
            return;
        };
        while let FrameSplit::Frame { body, taken } =
            next_frame(&self.incoming, MAX_MAX_FRAME).expect("a station writes frames")
        {
            let signer = fake_signer(self.key);
            if link.is_up() {
                Frame::decode_with(body, u64::MAX).expect("a station writes valid frames");
            } else if let Ok(HandshakeStep::Verified(_)) = link.handle_frame(now, body, &signer) {
                link.admit(&signer).expect("it waits for this");
            }
            while link.poll_transmit(&mut self.outgoing) {
                self.has_answered = true;
            }
            self.incoming.drain(..taken);
        }
    }
}
