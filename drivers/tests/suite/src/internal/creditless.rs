//! A fake station (server) without flow control, with which a test makes a node (client) stop
//! reading its socket.
//!
//! A real station sends a subscriber only as much as that subscriber has allowed, which is called
//! *credit*. This one does not offer credit, so a node that must wait for room in a full queue can
//! only pause the whole connection. A test sees the pause because a ping goes unanswered.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::sync::mpsc::{self, Receiver, Sender};

use tidings::RunId;
use tidings::crypto::{Profile, Signer};
use tidings::link::{Binding, HandshakeStep, Link, LinkSettings};
use tidings::wire::{
    Body, Draft, Event, Frame, Phase, Position, ResumeOutcome, Role, Subscribed, Via, to_payload,
};
use tidings_common::Clock;

use crate::kit::{TIMEOUT, id, key, realm};

/// Serves one link with one subscription.
#[derive(Debug)]
pub struct CreditlessStation {
    address: SocketAddr,
    accepted: Receiver<(TcpStream, u64)>,
    /// The link's socket and the subscription's id.
    subscriber: Option<(TcpStream, u64)>,
    pongs: Receiver<()>,
}

impl CreditlessStation {
    /// Listens on a free port.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let ((accept, accepted), (pong, pongs)) = (mpsc::channel(), mpsc::channel());
        std::thread::spawn(move || serve(listener.accept()?.0, &accept, &pong));
        Self {
            address,
            accepted,
            subscriber: None,
            pongs,
        }
    }

    /// The address that a node dials.
    pub fn address(&self) -> String {
        format!("tcp://{}", self.address)
    }

    /// Sends one event for each number, with that number as its payload. The first must be 0.
    pub fn send(&mut self, topic: &str, numbers: Range<u64>) {
        let (stream, subscription) = self.subscriber();
        for number in numbers {
            let draft = Draft {
                realm: realm(),
                topic,
                publisher: id(3),
                epoch: Some(1),
                seq: number + 1,
                published_at: Clock::start().now().wall,
                ttl_ms: None,
                one: false,
                body: Body::Payload(&to_payload(&number).unwrap()),
            };
            let mut publication = Vec::new();
            draft.sign(&key(3), &mut publication).unwrap();
            let event = Event {
                id: *subscription,
                via: Via::Direct,
                offset: number + 1,
                publication: &publication,
            };
            write(stream, &Frame::Event(event)).unwrap();
        }
    }

    /// A node does not answer while its link is paused.
    pub fn ping(&mut self) {
        write(&mut self.subscriber().0, &Frame::Ping(&[0; 16])).unwrap();
    }

    /// Whether a pong has arrived since the last call.
    pub fn has_pong(&self) -> bool {
        self.pongs.try_recv().is_ok()
    }

    fn subscriber(&mut self) -> &mut (TcpStream, u64) {
        let accepted = || self.accepted.recv_timeout(TIMEOUT).unwrap();
        self.subscriber.get_or_insert_with(accepted)
    }
}

/// Reads the link until it ends.
fn serve(
    mut stream: TcpStream,
    accept: &Sender<(TcpStream, u64)>,
    pong: &Sender<()>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    shake_hands(&mut stream)?;
    loop {
        match Frame::decode(&read(&mut stream)?, Phase::Established).unwrap() {
            Frame::Subscribe(request) => {
                let run = RunId::new([1; 8]);
                let answer = Subscribed {
                    id: request.id,
                    resume: ResumeOutcome::None,
                    position: Position { run, offset: 0 },
                };
                write(&mut stream, &Frame::Subscribed(answer))?;
                accept.send((stream.try_clone()?, request.id)).ok();
            }
            Frame::Ping(nonce) => write(&mut stream, &Frame::Pong(nonce))?,
            Frame::Pong(_) => _ = pong.send(()),
            _ => {}
        }
    }
}

fn shake_hands(stream: &mut TcpStream) -> io::Result<()> {
    let (key, now) = (key(1), Clock::start().now());
    let mut settings = LinkSettings::new(Profile::ED25519, key.public_key(), Role::Station);
    settings.allow_local = true;
    let mut link = Link::accept(now.mono, settings, Binding::Local, [7; 32]).unwrap();
    while !link.is_up() {
        if let HandshakeStep::Verified(_) = link.handle_frame(now, &read(stream)?, &key).unwrap() {
            link.admit(&key).unwrap();
        }
        let mut frames = Vec::new();
        while link.poll_transmit(&mut frames) {}
        stream.write_all(&frames)?;
    }
    Ok(())
}

fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut body)?;
    Ok(body)
}

fn write(stream: &mut TcpStream, frame: &Frame<'_>) -> io::Result<()> {
    let mut bytes = Vec::new();
    frame.encode_framed(&mut bytes);
    stream.write_all(&bytes)
}
