//! A listener and its connections, on mio's poller. Nothing here knows the protocol.
//!
//! mio reports a socket only when its state changes. So a socket that has had bytes stays in
//! `readable` until a read finds none, and gets one read in each turn.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use mio::net::{TcpListener, TcpStream};
use mio::{Events, Poll, Token, Waker};
use tidings::station_endpoint::{ConnectionId, Interest};

/// The tokens of the connections are their ids, which start at 1.
const LISTENER: Token = Token(0);
const WAKER: Token = Token(usize::MAX);
const ACCEPTS_PER_TURN: usize = 16;
/// The pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) enum Event {
    Accepted(TcpStream, SocketAddr),
    Dialled(ConnectionId, io::Result<TcpStream>),
    Readable(ConnectionId),
    Writable(ConnectionId),
    #[cfg_attr(not(unix), expect(dead_code, reason = "only SIGHUP asks for it"))]
    Reload,
    Stop,
}

/// Lets another thread end a `wait`.
#[derive(Clone)]
pub(crate) struct Remote {
    sender: Sender<Event>,
    waker: Arc<Waker>,
}

impl Remote {
    pub(crate) fn send(&self, event: Event) {
        self.sender.send(event).ok();
        self.wake();
    }

    pub(crate) fn wake(&self) {
        self.waker.wake().ok();
    }
}

pub(crate) struct Sockets {
    poll: Poll,
    events: Events,
    listener: TcpListener,
    /// How soon to accept again without an event.
    accept_in: Option<Duration>,
    streams: BTreeMap<ConnectionId, (TcpStream, Interest)>,
    readable: BTreeSet<ConnectionId>,
    /// The dials whose result is still wanted.
    dials: BTreeSet<ConnectionId>,
    remote: Remote,
    /// The events from other threads.
    inbox: Receiver<Event>,
}

impl Sockets {
    pub(crate) fn new(mut listener: TcpListener) -> io::Result<Self> {
        let poll = Poll::new()?;
        (poll.registry()).register(&mut listener, LISTENER, mio::Interest::READABLE)?;
        let waker = Arc::new(Waker::new(poll.registry(), WAKER)?);
        let (sender, inbox) = mpsc::channel();
        Ok(Self {
            poll,
            events: Events::with_capacity(256),
            listener,
            accept_in: None,
            streams: BTreeMap::new(),
            readable: BTreeSet::new(),
            dials: BTreeSet::new(),
            remote: Remote { sender, waker },
            inbox,
        })
    }

    pub(crate) fn remote(&self) -> Remote {
        self.remote.clone()
    }

    /// Looks the host up and connects on a thread, because both block.
    pub(crate) fn dial(&mut self, id: ConnectionId, host: String, port: u16) {
        self.dials.insert(id);
        let remote = self.remote();
        std::thread::spawn(move || remote.send(Event::Dialled(id, connect(&host, port))));
    }

    pub(crate) fn wait(&mut self, timeout: Duration) -> io::Result<Vec<Event>> {
        let timeout = match self.readable.is_empty() {
            true => self.accept_in.map_or(timeout, |it| it.min(timeout)),
            false => Duration::ZERO,
        };
        match self.poll.poll(&mut self.events, Some(timeout)) {
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
        let mut found = Vec::new();
        for event in &self.events {
            let id = ConnectionId(event.token().0 as u64);
            match (event.token(), self.streams.get(&id)) {
                (LISTENER, _) => self.accept_in = Some(Duration::ZERO),
                (WAKER, _) => found.extend(self.inbox.try_iter().filter(|event| match event {
                    Event::Dialled(id, _) => self.dials.remove(id),
                    _ => true,
                })),
                (_, Some((_, interest))) => {
                    self.readable.extend(interest.read.then_some(id));
                    found.extend(interest.write.then_some(Event::Writable(id)));
                }
                _ => {}
            }
        }
        found.extend(self.readable.iter().copied().map(Event::Readable));
        if self.accept_in.is_some() {
            self.accept_in = self.accept(&mut found);
        }
        Ok(found)
    }

    fn accept(&self, found: &mut Vec<Event>) -> Option<Duration> {
        for _ in 0..ACCEPTS_PER_TURN {
            match self.listener.accept() {
                Ok((stream, from)) => found.push(Event::Accepted(stream, from)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
                Err(_) => return Some(ACCEPT_PAUSE),
            }
        }
        Some(Duration::ZERO)
    }

    pub(crate) fn add(&mut self, id: ConnectionId, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let both = mio::Interest::READABLE | mio::Interest::WRITABLE;
        (self.poll.registry()).register(&mut stream, Token(id.0 as usize), both)?;
        self.streams.insert(id, (stream, Interest::READ));
        Ok(())
    }

    pub(crate) fn watch(&mut self, id: ConnectionId, interest: Interest) {
        if let Some((_, own)) = self.streams.get_mut(&id) {
            *own = interest;
            // Bytes may have arrived during a pause.
            match interest.read {
                true => self.readable.insert(id),
                false => self.readable.remove(&id),
            };
        }
    }

    /// Returns no bytes if the socket has none now, and an error at the end of the stream.
    pub(crate) fn read<'a>(
        &mut self,
        id: ConnectionId,
        buffer: &'a mut [u8],
    ) -> io::Result<&'a [u8]> {
        match self.stream(id)?.read(buffer) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                self.readable.remove(&id);
                Ok(&[])
            }
            read => Ok(&buffer[..read?]),
        }
    }

    /// Returns 0 if the socket is full.
    pub(crate) fn write(&self, id: ConnectionId, bytes: &[u8]) -> io::Result<usize> {
        match self.stream(id)?.write(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
            written => written,
        }
    }

    /// If this fails, so does the next read.
    pub(crate) fn shut_down(&self, id: ConnectionId) {
        self.stream(id)
            .and_then(|it| it.shutdown(Shutdown::Write))
            .ok();
    }

    pub(crate) fn close(&mut self, id: ConnectionId) {
        self.dials.remove(&id);
        self.readable.remove(&id);
        self.streams.remove(&id);
    }

    fn stream(&self, id: ConnectionId) -> io::Result<&TcpStream> {
        Ok(&self.streams.get(&id).ok_or(ErrorKind::NotConnected)?.0)
    }
}

/// Tries each address of the host.
fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut result = Err(ErrorKind::HostUnreachable.into());
    for address in (host, port).to_socket_addrs()? {
        result = result.or_else(|_| std::net::TcpStream::connect_timeout(&address, DIAL_TIMEOUT));
    }
    let stream = result?;
    stream.set_nonblocking(true)?;
    Ok(TcpStream::from_std(stream))
}
