//! A naive model of the limits on the connections of a plain `StationEndpoint`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use tidings::station_endpoint::{
    ConnectionCounts, ConnectionId, ConnectionLimits, LimitReached, RejectedConnections,
};
use tidings::{Duration, Instant};

/// The shortest time between two reports for one limit.
const REPORT_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct Rejections {
    total: u64,
    reported: u64,
    reported_at: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct Gate {
    links: usize,
    limits: ConnectionLimits,
    /// The accepted connections that were let in, and have not had their `Close`.
    open: BTreeMap<ConnectionId, IpAddr>,
    /// The connections to the peer. Each takes a link, but the limiter does not count it.
    pub(crate) dialled: BTreeSet<ConnectionId>,
    rejections: BTreeMap<LimitReached, Rejections>,
}

impl Gate {
    pub(crate) fn new(links: usize, limits: ConnectionLimits) -> Self {
        Self {
            links,
            limits,
            open: BTreeMap::new(),
            dialled: BTreeSet::new(),
            rejections: BTreeMap::new(),
        }
    }

    /// Checks the verdict on a new connection, which `counts` shows. Returns whether it was let in.
    pub(crate) fn accepted(
        &mut self,
        id: ConnectionId,
        from: IpAddr,
        is_finishing: bool,
        counts: ConnectionCounts,
    ) -> bool {
        let (from, is_in) = (from.to_canonical(), counts.open > self.open.len());
        let own = self.open.values().filter(|it| **it == from).count();
        let limit = if self.limits.bound_loopback && own >= self.limits.links_per_address {
            Some(LimitReached::AddressLinks)
        } else {
            (self.open.len() >= self.links).then_some(LimitReached::Links)
        };
        if is_finishing || !from.is_loopback() {
            assert!(!is_in, "{from} is let in");
        } else if let Some(limit) = limit {
            assert!(!is_in, "{from} is let in beyond {limit:?}");
            self.rejections.entry(limit).or_default().total += 1;
        } else {
            let is_full = self.open.len() + self.dialled.len() >= self.links;
            assert!(is_in || is_full, "{from} is rejected below the limits");
        }
        if is_in {
            self.open.insert(id, from);
        }
        is_in
    }

    pub(crate) fn closed(&mut self, id: ConnectionId) {
        self.open.remove(&id);
        self.dialled.remove(&id);
    }

    pub(crate) fn reported(&mut self, now: Instant, report: RejectedConnections) {
        let rejections = self.rejections.entry(report.limit).or_default();
        let last = rejections.reported_at.replace(now);
        assert!(
            last.is_none_or(|last| now.saturating_since(last) >= REPORT_EVERY),
            "{report:?} comes early"
        );
        rejections.reported += report.count;
        assert_eq!(rejections.reported, rejections.total, "{report:?}");
    }

    /// Checks the counts of an endpoint that waits, and that it has made the reports that are due.
    pub(crate) fn check(&self, now: Instant, counts: ConnectionCounts) {
        let addresses = BTreeSet::from_iter(self.open.values()).len();
        assert_eq!(
            (counts.open, counts.addresses),
            (self.open.len(), addresses)
        );
        for limit in LimitReached::ALL {
            let none = Rejections::default();
            let own = self.rejections.get(limit).unwrap_or(&none);
            assert_eq!(counts.refused(*limit), own.total, "{limit:?}");
            let is_recent = |last| now.saturating_since(last) < REPORT_EVERY;
            assert!(
                own.reported == own.total || own.reported_at.is_some_and(is_recent),
                "{limit:?} rejects in silence"
            );
        }
    }
}
