//! Limits incoming connections per address and in total, before any data is read.
//!
//! An address is an IPv4 address or an IPv6 /64 prefix. A failed handshake counts for at least a
//! second, which limits the signatures that a replayed ClientHello can cause.
//!
//! Each accepted connection needs a `Permit`, which its owner releases however the connection ends.
//! At a limit, the new connection is rejected and the open ones stay. Rejections are counted, and
//! reported at most once per `WINDOW` for each limit. An address that nears its limit of links is
//! reported as often. A station's endpoint has a limiter, and so have the tokio and mio drivers.

use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

use crate::code::HandshakeRefusal;
use crate::collections::btree::BTreeMap;
use crate::link::growth::LONGEST;
use crate::wire::{Frame, Hello};
use crate::{ConfigError, Duration, Instant};

/// The shortest interval between two reports for one limit.
const WINDOW: Duration = Duration::from_secs(10);
/// The minimum time that a failed handshake counts, from its start.
const LINGER: Duration = Duration::from_secs(1);
/// How often an overdue handshake checks that its station still has room.
const ROOM_CHECK: Duration = Duration::from_millis(250);

/// Limits on a station's concurrent connections. [`crate::StationLimits::links`] also limits
/// their total, including handshakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionLimits {
    /// TLS handshakes in progress, including failed ones that began in the last second. Default
    /// 1024.
    pub handshakes: usize,
    /// The same limit for one address. Default 64, at most `handshakes`.
    pub handshakes_per_address: usize,
    /// Connections from one address, including handshakes. Raise it for many nodes behind a NAT.
    /// Default 1024, at least `handshakes_per_address`.
    pub links_per_address: usize,
    /// Whether per-address limits apply to `127.0.0.0/8` and `::1`. Off by default, because a local
    /// peer is trusted or is a proxy for many nodes.
    pub bound_loopback: bool,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            handshakes: 1024,
            handshakes_per_address: 64,
            links_per_address: 1024,
            bound_loopback: false,
        }
    }
}

impl ConnectionLimits {
    /// Validates the limits.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn check(&self) -> Result<(), ConfigError> {
        let refuse = |setting, must| Err(ConfigError { setting, must });
        if self.handshakes == 0 {
            return refuse("connection_limits.handshakes", "at least 1");
        }
        if !(1..=self.handshakes).contains(&self.handshakes_per_address) {
            return refuse(
                "connection_limits.handshakes_per_address",
                "1 to `connection_limits.handshakes`",
            );
        }
        if self.links_per_address < self.handshakes_per_address {
            let must = "at least `connection_limits.handshakes_per_address`";
            return refuse("connection_limits.links_per_address", must);
        }
        Ok(())
    }
}

/// The limit that caused a connection to be rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum LimitReached {
    /// [`ConnectionLimits::handshakes_per_address`].
    AddressHandshakes,
    /// [`ConnectionLimits::links_per_address`].
    AddressLinks,
    /// [`ConnectionLimits::handshakes`].
    Handshakes,
    /// [`crate::StationLimits::links`].
    Links,
}

impl LimitReached {
    /// All limits, in alphabetical order.
    pub const ALL: &'static [Self] = &[
        Self::AddressHandshakes,
        Self::AddressLinks,
        Self::Handshakes,
        Self::Links,
    ];

    /// A stable code for programs and logs.
    pub const fn text(self) -> &'static str {
        match self {
            Self::AddressHandshakes => "address_handshakes",
            Self::AddressLinks => "address_links",
            Self::Handshakes => "handshakes",
            Self::Links => "links",
        }
    }
}

impl fmt::Display for LimitReached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AddressHandshakes => "one address has too many handshakes under way",
            Self::AddressLinks => "one address has too many connections",
            Self::Handshakes => "too many handshakes are under way",
            Self::Links => "there are too many connections",
        })
    }
}

/// A report of rejected connections. For each limit, the first comes at once and later ones every
/// 10 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RejectedConnections {
    /// The limit that was reached.
    pub limit: LimitReached,
    /// Rejections since the previous report for this limit.
    pub count: u64,
    /// The address of the last rejected peer.
    pub last: IpAddr,
}

impl fmt::Display for RejectedConnections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { limit, count, last } = self;
        write!(f, "turned away {count}, the last from {last}: {limit}")
    }
}

/// Counts of open and rejected connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionCounts {
    /// Open connections, including handshakes.
    pub open: usize,
    /// TLS handshakes in progress.
    pub handshakes: usize,
    /// Distinct addresses with open connections.
    pub addresses: usize,
    refused: [u64; LimitReached::ALL.len()],
}

impl ConnectionCounts {
    /// The total of connections that this limit has rejected.
    pub fn refused(&self, limit: LimitReached) -> u64 {
        self.refused.get(limit as usize).copied().unwrap_or(0)
    }
}

/// Counts one connection against the limits, until [`Limiter::release`].
#[derive(Debug)]
#[must_use = "the connection counts until its permit is released"]
pub struct Permit {
    host: Host,
    handshaking: bool,
    /// Until when the handshake counts if it fails.
    lingers: Instant,
}

/// The key of per-address limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Loopback(IpAddr),
    /// Any trusted proxy, before it has named its client.
    Proxy,
    V4(u32),
    /// The first 64 bits.
    V6(u64),
}

impl Host {
    fn of(address: IpAddr) -> Self {
        match address.to_canonical() {
            here if here.is_loopback() => Self::Loopback(here),
            IpAddr::V4(v4) => Self::V4(v4.to_bits()),
            IpAddr::V6(v6) => Self::V6((v6.to_bits() >> 64) as u64),
        }
    }
}

/// The counts for one address.
#[derive(Clone, Copy, Debug, Default)]
struct Open {
    all: usize,
    handshaking: usize,
}

/// The pending report for one limit.
#[derive(Clone, Copy, Debug)]
struct PendingReport {
    next: RejectedConnections,
    until: Option<Instant>,
}

impl PendingReport {
    fn report(&mut self, now: Instant) -> Option<RejectedConnections> {
        if self.next.count == 0 || self.until.is_some_and(|until| now < until) {
            return None;
        }
        self.until = Some(now.saturating_add(WINDOW));
        let report = self.next;
        self.next.count = 0;
        Some(report)
    }
}

/// Enforces a station's connection limits.
#[derive(Debug)]
pub struct Limiter {
    limits: ConnectionLimits,
    links: usize,
    reserve: usize,
    status: ConnectionCounts,
    hosts: BTreeMap<Host, Open>,
    /// Failed handshakes by expiry, with a serial number to break ties.
    lingering: BTreeMap<(Instant, u64), Host>,
    failed: u64,
    /// The address that has last neared its limit of links, until it is reported.
    crowded: Option<IpAddr>,
    warn_at: Option<Instant>,
    reports: [Option<PendingReport>; LimitReached::ALL.len()],
}

impl Limiter {
    /// Creates a limiter from validated limits and the maximum total of `links`.
    ///
    /// `reserve` further connections may reach the station, which admits only a realm's services on
    /// them. A quarter stays free for this host, because refused nodes keep trying.
    pub fn new(limits: ConnectionLimits, links: usize, reserve: usize) -> Self {
        Self {
            limits,
            links,
            reserve,
            status: ConnectionCounts::default(),
            hosts: BTreeMap::new(),
            lingering: BTreeMap::new(),
            failed: 0,
            crowded: None,
            warn_at: None,
            reports: [None; LimitReached::ALL.len()],
        }
    }

    /// The `full` refusal for a rejected plain connection. The send buffer of a newly accepted
    /// socket always has room for it.
    pub fn refusal() -> Vec<u8> {
        let mut refusal = Vec::new();
        Frame::Hello(Hello::Refused(HandshakeRefusal::Full)).encode_framed(&mut refusal);
        refusal
    }

    /// Requests a permit for a new connection. `handshaking` is whether it starts with TLS.
    ///
    /// # Errors
    /// The limit that was reached. The caller closes the connection at once.
    pub fn acquire(
        &mut self,
        from: IpAddr,
        handshaking: bool,
        now: Instant,
    ) -> Result<Permit, LimitReached> {
        self.enter(Host::of(from), from, handshaking, now)
    }

    /// Like [`acquire`](Self::acquire), for a proxy that names its client later. Until
    /// [`transfer`](Self::transfer), only the totals limit the connection.
    pub fn acquire_for_proxy(
        &mut self,
        from: IpAddr,
        now: Instant,
    ) -> Result<Permit, LimitReached> {
        self.enter(Host::Proxy, from, true, now)
    }

    /// Counts a connection against the address of a proxy's client.
    ///
    /// # Errors
    /// The limit that the client has reached. The permit is unchanged.
    pub fn transfer(
        &mut self,
        permit: &mut Permit,
        client: IpAddr,
        now: Instant,
    ) -> Result<(), LimitReached> {
        let host = Host::of(client);
        self.free(now);
        if let Some(limit) = self.reached_address_limit(host, permit.handshaking) {
            self.count(limit, client);
            return Err(limit);
        }
        self.add(host, client, permit.handshaking);
        if permit.handshaking {
            self.end_handshake(permit.host);
        }
        self.leave(core::mem::replace(&mut permit.host, host));
        permit.lingers = now.saturating_add(LINGER);
        Ok(())
    }

    /// Records that a TLS handshake has succeeded.
    pub fn finish_handshake(&mut self, permit: &mut Permit) {
        if core::mem::take(&mut permit.handshaking) {
            self.end_handshake(permit.host);
        }
    }

    /// The next deadline of an overdue handshake that began at `since`, if it may go on.
    ///
    /// It may for 90 s, while it keeps no other connection out. That is so while at most half of
    /// the handshakes and nine tenths of the connections are in use, in total and for its address.
    pub fn extend_handshake(
        &mut self,
        permit: &Permit,
        since: Instant,
        now: Instant,
    ) -> Option<Instant> {
        self.free(now);
        let fits = |open: Open, handshakes: usize, links: usize| {
            open.handshaking <= handshakes / 2 && open.all <= links / 10 * 9
        };
        let (limits, own) = (self.limits, self.hosts.get(&permit.host));
        let total = Open {
            all: self.status.open,
            handshaking: self.status.handshakes,
        };
        let own_fits = |own: &Open| {
            fits(
                *own,
                limits.handshakes_per_address,
                limits.links_per_address,
            )
        };
        let has_room = fits(total, limits.handshakes, self.links)
            && (!self.is_bounded(permit.host) || own.is_none_or(own_fits));
        (has_room && now.saturating_since(since) < LONGEST).then(|| now.saturating_add(ROOM_CHECK))
    }

    /// Records that a connection has ended.
    pub fn release(&mut self, permit: Permit) {
        if permit.handshaking {
            self.failed(permit.host, permit.lingers);
        }
        self.leave(permit.host);
    }

    /// Counts open and rejected connections.
    pub fn status(&self) -> ConnectionCounts {
        let mut status = self.status;
        status.handshakes -= self.lingering.len();
        status.addresses = self.hosts.values().filter(|open| open.all > 0).count();
        status
    }

    /// Returns the next report that is due. Call until it returns `None`.
    pub fn report(&mut self, now: Instant) -> Option<RejectedConnections> {
        let mut reports = self.reports.iter_mut().flatten();
        reports.find_map(|pending| pending.report(now))
    }

    /// Returns an address that has neared its limit of links, if a warning is due.
    pub fn crowded_address(&mut self, now: Instant) -> Option<IpAddr> {
        let address = self.crowded.take().filter(|_| self.warn_at <= Some(now))?;
        self.warn_at = Some(now.saturating_add(WINDOW));
        Some(address)
    }

    fn enter(
        &mut self,
        host: Host,
        from: IpAddr,
        handshaking: bool,
        now: Instant,
    ) -> Result<Permit, LimitReached> {
        self.free(now);
        if let Some(limit) = self.reached_limit(host, handshaking) {
            self.count(limit, from);
            return Err(limit);
        }
        self.add(host, from, handshaking);
        Ok(Permit {
            host,
            handshaking,
            lingers: now.saturating_add(LINGER),
        })
    }

    fn add(&mut self, host: Host, from: IpAddr, handshaking: bool) {
        let open = self.hosts.entry(host).or_default();
        open.all += 1;
        let all = open.all;
        open.handshaking += usize::from(handshaking);
        self.status.open += 1;
        self.status.handshakes += usize::from(handshaking);
        let limit = self.limits.links_per_address;
        if all < limit && all == limit - limit / 10 && self.is_bounded(host) {
            self.crowded = Some(from);
        }
    }

    /// The limit that one more connection would exceed. Per-address limits come first, because they
    /// are more specific.
    fn reached_limit(&self, host: Host, handshaking: bool) -> Option<LimitReached> {
        if let Some(limit) = self.reached_address_limit(host, handshaking) {
            Some(limit)
        } else if self.status.open >= self.max_open(host) {
            Some(LimitReached::Links)
        } else if handshaking && self.status.handshakes >= self.limits.handshakes {
            Some(LimitReached::Handshakes)
        } else {
            None
        }
    }

    fn max_open(&self, host: Host) -> usize {
        match host {
            Host::Loopback(_) => self.links + self.reserve,
            _ => self.links + self.reserve - self.reserve / 4,
        }
    }

    fn reached_address_limit(&self, host: Host, handshaking: bool) -> Option<LimitReached> {
        let open = self.hosts.get(&host).filter(|_| self.is_bounded(host))?;
        if open.all >= self.limits.links_per_address {
            Some(LimitReached::AddressLinks)
        } else if handshaking && open.handshaking >= self.limits.handshakes_per_address {
            Some(LimitReached::AddressHandshakes)
        } else {
            None
        }
    }

    fn count(&mut self, limit: LimitReached, last: IpAddr) {
        let at = limit as usize;
        if let Some(refused) = self.status.refused.get_mut(at) {
            *refused = refused.saturating_add(1);
        }
        if let Some(pending) = self.reports.get_mut(at) {
            let first = RejectedConnections {
                limit,
                count: 0,
                last,
            };
            let pending = pending.get_or_insert(PendingReport {
                next: first,
                until: None,
            });
            pending.next.last = last;
            pending.next.count = pending.next.count.saturating_add(1);
        }
    }

    /// Whether per-address limits apply.
    fn is_bounded(&self, host: Host) -> bool {
        match host {
            Host::Loopback(_) => self.limits.bound_loopback,
            Host::Proxy => false,
            Host::V4(_) | Host::V6(_) => true,
        }
    }

    fn end_handshake(&mut self, host: Host) {
        self.status.handshakes -= 1;
        self.decrement(host, |open| open.handshaking -= 1);
    }

    /// Records a failed handshake.
    fn failed(&mut self, host: Host, lingers: Instant) {
        if self.is_bounded(host) {
            self.failed = self.failed.wrapping_add(1);
            self.lingering.insert((lingers, self.failed), host);
        } else {
            self.end_handshake(host);
        }
    }

    /// Releases failed handshakes that have expired.
    fn free(&mut self, now: Instant) {
        while let Some(first) = self.lingering.first_entry()
            && first.key().0 <= now
        {
            let host = first.remove();
            self.end_handshake(host);
        }
    }

    fn leave(&mut self, host: Host) {
        self.status.open -= 1;
        self.decrement(host, |open| open.all -= 1);
    }

    fn decrement(&mut self, host: Host, decrement: impl FnOnce(&mut Open)) {
        if let Some(open) = self.hosts.get_mut(&host) {
            decrement(open);
            if (open.all, open.handshaking) == (0, 0) {
                self.hosts.remove(&host);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_forgotten_once_its_failed_handshakes_have_expired() {
        let mut limiter = Limiter::new(ConnectionLimits::default(), 100, 0);
        for (host, second) in [(1, 0), (2, 0), (3, 9)] {
            let now = Instant::from_millis(second * 1000);
            let permit = limiter.acquire([192, 0, 2, host].into(), true, now);
            limiter.release(permit.unwrap());
        }
        assert_eq!((limiter.hosts.len(), limiter.lingering.len()), (1, 1));
    }
}
