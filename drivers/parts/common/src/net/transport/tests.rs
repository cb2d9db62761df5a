use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use super::*;
use tidings::crypto::SecretKey;
use tidings::tls::{NodeKey, Tls};

/// One direction.
#[derive(Debug, Default)]
struct Way {
    bytes: VecDeque<u8>,
    ended: bool,
}

/// One end of an in-memory connection that can block or be interrupted.
#[derive(Debug)]
pub(crate) struct Pipe {
    incoming: Rc<RefCell<Way>>,
    outgoing: Rc<RefCell<Way>>,
    pub(crate) connected: bool,
    /// Bytes it takes before it would block.
    pub(crate) read_size: usize,
    /// Whether every other call fails with `Interrupted`.
    pub(crate) signals: bool,
    calls: u32,
    /// Reads that reached the socket.
    pub(crate) reads: u32,
    pub(crate) is_abandoned: bool,
}

pub(crate) fn ends() -> (Pipe, Pipe) {
    let ways = [Rc::default(), Rc::default()];
    let end = |incoming: &Rc<RefCell<Way>>, outgoing: &Rc<RefCell<Way>>| Pipe {
        incoming: Rc::clone(incoming),
        outgoing: Rc::clone(outgoing),
        connected: true,
        read_size: usize::MAX,
        signals: false,
        calls: 0,
        reads: 0,
        is_abandoned: false,
    };
    (end(&ways[0], &ways[1]), end(&ways[1], &ways[0]))
}

/// The two sides of a channel between two keys.
pub(crate) fn sessions() -> (Session, Session) {
    let tls = |part| Tls::new(&NodeKey::new(SecretKey::from_seed([part; 32]))).unwrap();
    let (node, station) = (tls(2), tls(1));
    (node.dial(station.id()).unwrap(), station.accept().unwrap())
}

impl Pipe {
    /// Sends raw bytes.
    pub(crate) fn say(&mut self, bytes: &[u8]) {
        self.outgoing.borrow_mut().bytes.extend(bytes);
    }

    /// Takes all received bytes.
    pub(crate) fn hear(&mut self) -> Vec<u8> {
        self.incoming.borrow_mut().bytes.drain(..).collect()
    }

    /// Whether the other side sends nothing more.
    pub(crate) fn has_ended(&self) -> bool {
        self.incoming.borrow().ended
    }

    fn broken_off(&mut self) -> io::Result<()> {
        self.calls += 1;
        match self.signals && self.calls % 2 == 1 {
            true => Err(ErrorKind::Interrupted.into()),
            false => Ok(()),
        }
    }
}

impl Socket for Pipe {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.broken_off()?;
        self.reads += 1;
        let mut way = self.incoming.borrow_mut();
        let count = way.bytes.len().min(into.len());
        if count == 0 && !way.ended {
            return Err(ErrorKind::WouldBlock.into());
        }
        for (place, byte) in into.iter_mut().zip(way.bytes.drain(..count)) {
            *place = byte;
        }
        Ok(count)
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.broken_off()?;
        let offered: Vec<u8> = slices.iter().flat_map(|slice| slice.to_vec()).collect();
        let count = offered.len().min(self.read_size);
        if count == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.read_size -= count;
        self.outgoing.borrow_mut().bytes.extend(&offered[..count]);
        Ok(count)
    }

    fn abandon(&mut self) {
        self.is_abandoned = true;
    }

    fn shut(&mut self) -> io::Result<()> {
        self.outgoing.borrow_mut().ended = true;
        Ok(())
    }

    fn is_connected(&mut self) -> io::Result<bool> {
        Ok(self.connected)
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        self.outgoing.borrow_mut().ended = true;
    }
}

/// Two transports, each with its early link data.
fn wires() -> [(Transport<Pipe>, BytesMut); 2] {
    let ((near, far), (dialling, answering)) = (ends(), sessions());
    [(near, dialling), (far, answering)].map(|(pipe, session)| {
        let transport = Transport::new(pipe, Some(session), None);
        (transport, BytesMut::new())
    })
}

#[test]
fn a_handshake_retries_interrupted_calls() {
    let [(mut near, mut early), (mut far, mut later)] = wires();
    (near.socket.signals, far.socket.signals) = (true, true);
    let mut opened = [None; 2];
    for _ in 0..4 {
        opened = [
            near.handshake(&mut early).unwrap(),
            far.handshake(&mut later).unwrap(),
        ];
    }
    // Both sides retried after interruptions and stopped only at `WouldBlock`.
    assert!(matches!(opened[0], Some(Binding::Proved { .. })));
    assert!(matches!(opened[1], Some(Binding::Proved { .. })));
}

#[test]
fn a_blocked_handshake_stops_reading() {
    let [(mut near, mut early), (mut far, mut later)] = wires();
    assert_eq!(near.handshake(&mut early), Ok(None));
    far.socket.read_size = 100;
    assert_eq!(far.handshake(&mut later), Ok(None));
    assert!(far.wants_write());
    let reads = far.socket.reads;
    near.socket.say(&[0; 100_000]);
    for _ in 0..100 {
        assert_eq!(far.handshake(&mut later), Ok(None));
    }
    assert_eq!((far.socket.reads, later.len()), (reads, 0));
    // The client also waits until its last flight is written.
    let [(mut near, mut early), (mut far, mut later)] = wires();
    near.handshake(&mut early).unwrap();
    far.handshake(&mut later).unwrap();
    near.socket.read_size = 0;
    assert_eq!(near.handshake(&mut early), Ok(None));
    let reads = near.socket.reads;
    far.socket.say(&[0; 100_000]);
    assert_eq!(near.handshake(&mut early), Ok(None));
    assert_eq!((near.socket.reads, early.len()), (reads, 0));
    near.socket.read_size = usize::MAX;
    assert!(matches!(near.handshake(&mut early), Ok(Some(_))));
}

#[test]
fn a_close_before_any_data_has_its_own_fault() {
    let [(mut near, mut early), (far, _)] = wires();
    assert_eq!(near.handshake(&mut early), Ok(None));
    drop(far);
    assert_eq!(near.handshake(&mut early), Err(TlsFault::Closed));
    let [(mut near, mut early), (mut far, mut later)] = wires();
    assert_eq!(near.handshake(&mut early), Ok(None));
    far.socket.read_size = 100;
    assert_eq!(far.handshake(&mut later), Ok(None));
    assert_eq!(near.handshake(&mut early), Ok(None));
    drop(far);
    assert_eq!(near.handshake(&mut early), Err(TlsFault::Io));
    // A station never reports `Closed`, which indicates a full peer.
    let limiter = crate::ConnectionLimiter::new(crate::ConnectionLimits::default(), 1);
    let permit = limiter.acquire([192, 0, 2, 1].into(), true, tidings::Instant::ORIGIN);
    let ((near, far), (_, answering)) = (ends(), sessions());
    let mut answers = Transport::new(near, Some(answering), permit.ok());
    drop(far);
    assert_eq!(answers.handshake(&mut BytesMut::new()), Err(TlsFault::Io));
}

#[test]
fn discarding_a_rejected_peers_input_is_bounded() {
    let (near, mut far) = ends();
    let mut transport = Transport::new(near, None, None);
    let mut calls = 0;
    let end = loop {
        far.say(b"and another thing");
        calls += 1;
        match transport.send_alert() {
            Err(error) if would_block(&error) => {}
            end => break end.unwrap_err().kind(),
        }
    };
    assert_eq!(end, ErrorKind::ConnectionAborted);
    assert!(far.has_ended());
    assert!(calls <= 64 && transport.socket.reads == 64, "{calls}");
    // A peer that closes causes no error.
    let (near, mut far) = ends();
    let mut transport = Transport::new(near, None, None);
    far.say(b"well then");
    far.shut().unwrap();
    assert!(transport.send_alert().is_ok());
}

#[test]
fn the_plain_read_size_adapts() {
    let (near, mut far) = ends();
    let (mut transport, mut into) = (Transport::new(near, None, None), BytesMut::new());
    far.say(&vec![7; 1_000_000]);
    let mut sizes = Vec::new();
    loop {
        match transport.read(&mut into) {
            Ok(read) => sizes.push(read.bytes),
            Err(error) => {
                assert!(would_block(&error));
                break;
            }
        }
        assert!(into.iter().all(|byte| *byte == 7));
        assert_eq!(into.len(), *sizes.last().unwrap());
        into.clear();
    }
    assert_eq!(sizes[..5], [4096, 8192, 16_384, 32_768, MAX_READ]);
    assert_eq!(sizes.iter().sum::<usize>(), 1_000_000);
    assert!(into.is_empty(), "nothing of a read that would block");
    for _ in 0..5 {
        far.say(b"a word");
        transport.read(&mut into).unwrap();
    }
    assert_eq!((transport.read_size, into.len()), (MIN_READ, 30));
    // A partial frame shares the buffer with the next read. Longer frames still get full reads.
    far.say(&[7; 3 * MAX_READ]);
    let [begun, longer, more] = [50_000, MAX_READ - 1, 5 * MAX_READ];
    for (begun, read_size) in [
        (begun, MAX_READ - begun),
        (longer, MAX_READ),
        (more, MAX_READ),
    ] {
        into.resize(begun, 0);
        transport.read_size = MAX_READ;
        assert_eq!(transport.read(&mut into).unwrap().bytes, read_size);
    }
    far.shut().unwrap();
    drop(far);
    let last = std::iter::from_fn(|| transport.read(&mut into).ok()).find(|read| read.ended);
    assert_eq!(last.unwrap().bytes, 0);
}
