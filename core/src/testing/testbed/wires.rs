//! The connections between the hosts, which behave like TCP.
//!
//! A connection has two sockets. Each holds the bytes that are on their way to it, with the time of
//! their write, so a change of the delay also applies to them. A socket has *news* when bytes or
//! the end of the stream arrive, or when it has room again after a partial write. The wires queue
//! that news by its time, so the bed never searches the idle connections.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use super::host::{Host, Links};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::{Duration, Instant};

/// The most bytes that a connection holds in each direction.
const CAPACITY: usize = 256 * 1024;
/// A throttled connection delivers a write in pieces of this many bytes.
const SEGMENT: usize = 1400;

/// One end of a connection in memory, from [`Testbed::connect`](super::Testbed::connect).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Socket(u64);

impl Socket {
    fn far_end(self) -> Self {
        Self(self.0 ^ 1)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Cut,
    Delay(Duration),
    Restore,
}

/// The time, the writer and the length of a write.
type MeteredWrite = (Instant, Host, usize);

#[derive(Debug, Default)]
pub(super) struct Wires {
    /// The bed's true time.
    pub(super) time: Instant,
    /// The stations that accept connections.
    pub(super) listeners: BTreeSet<Host>,
    /// A host whose links are never delayed, and have no random faults.
    pub(super) nearby: Option<Host>,
    /// The test's changes in order. A later one overrides an earlier one.
    changes: Vec<(Links, Change)>,
    /// The random faults in progress, by their numbers. Each is a delay, or else a cut.
    random: Vec<(u64, Links, Option<Duration>)>,
    ends: BTreeMap<Socket, End>,
    opened: u64,
    news: BTreeSet<(Instant, Socket)>,
    /// A host, and the writes to and from it.
    pub(super) metered: Option<(Host, Vec<MeteredWrite>)>,
    /// The hosts whose connections carry only this many bits a second in each direction.
    pub(super) rates: BTreeMap<Host, NonZeroU32>,
}

/// The state of an open socket.
#[derive(Debug)]
struct End {
    owner: Host,
    remote: Host,
    delay: Duration,
    /// Each write of the far end, and its time.
    incoming: VecDeque<(Instant, Vec<u8>)>,
    incoming_bytes: usize,
    /// What a short read has left.
    unread: Vec<u8>,
    /// When the far end was closed.
    closed_at: Option<Instant>,
    /// Whether the far end waits for room.
    is_full: bool,
}

impl End {
    /// Takes a write of the far end. Returns when its first bytes leave there.
    fn queue(&mut self, now: Instant, bytes: &[u8], rate: Option<NonZeroU32>) -> Instant {
        self.incoming_bytes += bytes.len();
        let Some(rate) = rate else {
            self.incoming.push_back((now, bytes.to_vec()));
            return now;
        };
        let first = self.incoming.len();
        let mut sent_at = self.incoming.back().map_or(now, |(at, _)| now.max(*at));
        for segment in bytes.chunks(SEGMENT) {
            let time = Duration::from_secs(8 * segment.len() as u64) / rate.get();
            sent_at = sent_at.saturating_add(time);
            self.incoming.push_back((sent_at, segment.to_vec()));
        }
        self.incoming.get(first).map_or(now, |(at, _)| *at)
    }

    /// When the next bytes arrive, or else the end of the stream.
    fn next_arrival(&self) -> Option<Instant> {
        let sent = self.incoming.front().map(|(at, _)| *at).or(self.closed_at);
        sent.map(|at| at.saturating_add(self.delay))
    }
}

impl Wires {
    /// Returns the dialler's socket. The station learns of its own from the news.
    pub(super) fn connect(&mut self, from: Host, port: u16) -> Result<Socket, &'static str> {
        const REFUSED: &str = "connection_refused";
        let to = Host::at_port(port).ok_or(REFUSED)?;
        let delay = self.delay_between(from, to).ok_or("unreachable")?;
        if !self.listeners.contains(&to) {
            return Err(REFUSED);
        }
        let socket = Socket(self.opened * 2);
        self.opened += 1;
        for (socket, owner, remote) in [(socket, from, to), (socket.far_end(), to, from)] {
            let end = End {
                owner,
                remote,
                delay,
                incoming: VecDeque::new(),
                incoming_bytes: 0,
                unread: Vec::new(),
                closed_at: None,
                is_full: false,
            };
            self.ends.insert(socket, end);
        }
        let arrival = self.time.saturating_add(delay);
        self.news.insert((arrival, socket.far_end()));
        Ok(socket)
    }

    /// Returns how many bytes the socket has taken. A connection that has ended discards them all,
    /// and the writer learns of that end when it reads.
    pub(super) fn write(&mut self, socket: Socket, bytes: &[u8]) -> usize {
        let far = self.ends.get_mut(&socket.far_end());
        let Some(far) = far.filter(|far| far.closed_at.is_none()) else {
            return bytes.len();
        };
        let count = bytes.len().min(CAPACITY - far.incoming_bytes);
        far.is_full |= count < bytes.len();
        if count > 0 {
            let rate = self
                .rates
                .get(&far.owner)
                .or_else(|| self.rates.get(&far.remote));
            let first_sent = far.queue(self.time, &bytes[..count], rate.copied());
            let arrival = first_sent.saturating_add(far.delay);
            self.news.insert((arrival, socket.far_end()));
            if let Some((host, writes)) = &mut self.metered
                && [far.owner, far.remote].contains(host)
            {
                writes.push((self.time, far.remote, count));
            }
        }
        count
    }

    /// Takes the bytes that have arrived. Returns `None` at the end of the stream.
    pub(super) fn read(&mut self, socket: Socket) -> Option<Vec<u8>> {
        let end = self.ends.get_mut(&socket)?;
        let mut bytes = core::mem::take(&mut end.unread);
        while end.next_arrival().is_some_and(|at| at <= self.time) {
            match end.incoming.pop_front() {
                Some((_, written)) => {
                    end.incoming_bytes -= written.len();
                    bytes.extend(written);
                }
                None if bytes.is_empty() => return None,
                None => break,
            }
        }
        if !bytes.is_empty() && core::mem::take(&mut end.is_full) {
            self.news.insert((self.time, socket.far_end()));
        }
        self.news.extend(end.next_arrival().map(|at| (at, socket)));
        Some(bytes)
    }

    /// Returns the last bytes of a read to their socket, so that the next read gets them.
    pub(super) fn unread(&mut self, socket: Socket, bytes: Vec<u8>) {
        if let Some(end) = self.ends.get_mut(&socket).filter(|_| !bytes.is_empty()) {
            end.unread = bytes;
            self.news.insert((self.time, socket));
        }
    }

    /// Wakes the writer of a socket that has only seemed full, a millisecond from now.
    pub(super) fn announce_room(&mut self, socket: Socket) {
        let soon = self.time.saturating_add_millis(1);
        self.news.insert((soon, socket));
    }

    /// The host of an open socket.
    pub(super) fn owner(&self, socket: Socket) -> Option<Host> {
        self.ends.get(&socket).map(|end| end.owner)
    }

    pub(super) fn close(&mut self, socket: Socket) {
        self.ends.remove(&socket);
        self.shut_down(socket);
    }

    /// Ends the stream that a socket sends.
    pub(super) fn shut_down(&mut self, socket: Socket) {
        if let Some(far) = self.ends.get_mut(&socket.far_end()) {
            let closed_at = *far.closed_at.get_or_insert(self.time);
            let arrival = closed_at.saturating_add(far.delay);
            self.news.insert((arrival, socket.far_end()));
        }
    }

    /// Closes the sockets of a host that has stopped.
    pub(super) fn close_all(&mut self, host: Host) {
        self.listeners.remove(&host);
        let own = self.ends.iter().filter(|(_, end)| end.owner == host);
        for socket in Vec::from_iter(own.map(|(socket, _)| *socket)) {
            self.close(socket);
        }
    }

    pub(super) fn change(&mut self, links: Links, change: Change) {
        self.changes.retain(|earlier| *earlier != (links, change));
        self.changes.push((links, change));
        self.apply(links, Self::delay_between);
    }

    pub(super) fn begin_random(&mut self, number: u64, links: Links, delay: Option<Duration>) {
        self.random.push((number, links, delay));
        self.apply(links, Self::delay_between);
    }

    pub(super) fn end_random(&mut self, has_ended: &dyn Fn(u64) -> bool) {
        while let Some(index) = self.random.iter().position(|it| has_ended(it.0)) {
            let (_, links, _) = self.random.remove(index);
            self.apply(links, Self::delay_between);
        }
    }

    /// Ends the present connections of these links, but allows new ones.
    pub(super) fn reset(&mut self, links: Links) {
        self.apply(links, |_, _, _| None);
    }

    /// Gives each connection of these links a new delay. Without one, both ends are reset.
    fn apply(&mut self, links: Links, delay_of: fn(&Self, Host, Host) -> Option<Duration>) {
        let mut ends = core::mem::take(&mut self.ends);
        for (socket, end) in &mut ends {
            if !links.contains(end.owner, end.remote) {
                continue;
            }
            match delay_of(self, end.owner, end.remote) {
                Some(delay) => end.delay = delay,
                None => {
                    end.incoming.clear();
                    end.unread.clear();
                    (end.incoming_bytes, end.delay) = (0, Duration::ZERO);
                    end.closed_at = Some(self.time);
                }
            }
            self.news.extend(end.next_arrival().map(|at| (at, *socket)));
        }
        self.ends = ends;
    }

    /// Returns `None` if the link is cut.
    fn delay_between(&self, a: Host, b: Host) -> Option<Duration> {
        let (mut is_cut, mut delay) = (false, Duration::ZERO);
        let is_nearby = self.nearby == Some(a) || self.nearby == Some(b);
        for (_, change) in self.changes.iter().filter(|it| it.0.contains(a, b)) {
            match *change {
                Change::Cut => is_cut = true,
                Change::Delay(_) if is_nearby => {}
                Change::Delay(new) => delay = new,
                Change::Restore => (is_cut, delay) = (false, Duration::ZERO),
            }
        }
        for (_, _, more) in self
            .random
            .iter()
            .filter(|it| !is_nearby && it.1.contains(a, b))
        {
            delay = delay.saturating_add((*more)?);
        }
        (!is_cut).then_some(delay)
    }

    /// Returns an open socket whose news is due, and its owner.
    pub(super) fn poll_news(&mut self) -> Option<(Host, Socket)> {
        while self.next_news()? <= self.time {
            let (_, socket) = self.news.pop_first()?;
            if let Some(end) = self.ends.get(&socket) {
                return Some((end.owner, socket));
            }
        }
        None
    }

    pub(super) fn next_news(&self) -> Option<Instant> {
        self.news.first().map(|(at, _)| *at)
    }
}
