//! What only the test knows: the stations, the members of the realm, and the faults.

mod clocks;
mod paths;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Write;

use self::clocks::Errors;
use self::paths::Reach;
use super::facts::Known;
use crate::journal::Fact;
use crate::{
    ClientLimits, Duration, NodeId, RealmId, Sources, StationLimits, Subscribe, WallMs, topic,
};

/// How long the effects of an outage can outlast it, through backoffs and timeouts.
pub(super) const RECOVERY_MS: u64 = 60_000;
/// How long a station distrusts its clock after a jump.
const DISTRUST_MS: u64 = 3_600_000;
/// A message lists this many faults at most.
const LISTED_FAULTS: usize = 20;

/// Something that a test has done to the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The wall clock of a node or a station has jumped.
    Clock {
        /// The node or the station.
        host: NodeId,
        /// What the clock showed before.
        from: WallMs,
        /// What it shows now.
        to: WallMs,
    },
    /// A link is cut or slow, or a host is stopped or suspended.
    Outage,
    /// A station has lost what it stored since this true time.
    Restore(WallMs),
    /// The issuer has revoked a member.
    Revocation(NodeId),
}

/// Names a fault that has not ended.
#[derive(Clone, Copy, Debug)]
pub struct FaultId(usize);

#[derive(Debug)]
struct FaultRecord {
    fault: Fault,
    text: String,
    from: WallMs,
    to: Option<WallMs>,
    /// `None` if the fault may affect any host.
    reach: Option<Reach>,
    /// Whether it only stops or starts a host that has ended its links in order.
    is_orderly: bool,
}

impl FaultRecord {
    /// Whether the fault, or the recovery from it, has overlapped the time from `from` to `to`.
    fn overlaps(&self, from: WallMs, to: WallMs) -> bool {
        let lasts = |end: WallMs| from <= end.saturating_add(RECOVERY_MS);
        self.from <= to && self.to.is_none_or(lasts)
    }
}

#[derive(Debug)]
struct Node {
    id: NodeId,
    name: String,
    invited: Option<WallMs>,
    /// Whether it is a member without an invitation, as the distributor is.
    is_endorsed: bool,
}

/// The setting of a test, and its faults. All times are true ones.
#[derive(Debug)]
pub struct World {
    start: WallMs,
    stations: Vec<NodeId>,
    kept: Vec<(RealmId, Duration)>,
    private_realm: Option<RealmId>,
    /// The limits of a node whose journal does not show its own.
    node_limits: ClientLimits,
    station_limits: StationLimits,
    nodes: Vec<Node>,
    faults: Vec<FaultRecord>,
    last_change: Option<WallMs>,
}

/// Recording.
impl World {
    /// A test that begins at `start`.
    pub fn new(start: WallMs) -> Self {
        Self {
            start,
            stations: Vec::new(),
            kept: Vec::new(),
            private_realm: None,
            node_limits: ClientLimits::default(),
            station_limits: StationLimits::default(),
            nodes: Vec::new(),
            faults: Vec::new(),
            last_change: None,
        }
    }

    /// Adds a station to the mesh.
    pub fn add_station(&mut self, id: NodeId) {
        self.stations.push(id);
    }

    /// Says for how long the stations keep a realm.
    pub fn keep(&mut self, realm: RealmId, age: Duration) {
        self.kept.push((realm, age));
    }

    /// Says how many silent sequences and how many publications a node remembers, unless its
    /// journal shows its limits.
    pub fn limit_memory(&mut self, sequences: usize, publications: usize) {
        self.node_limits.resting_lanes = sequences;
        self.node_limits.dedup_entries = publications;
    }

    /// Records the limits with which a station starts. The lowest so far count for all stations.
    pub fn limit_stations(&mut self, limits: &StationLimits) {
        let own = &mut self.station_limits;
        own.claims_per_peer = own.claims_per_peer.min(limits.claims_per_peer);
        own.peer_ring_bytes = own.peer_ring_bytes.min(limits.peer_ring_bytes);
        own.peer_ring_items = own.peer_ring_items.min(limits.peer_ring_items);
        own.ring_bytes = own.ring_bytes.min(limits.ring_bytes);
        own.ring_items = own.ring_items.min(limits.ring_items);
        own.topics = own.topics.min(limits.topics);
    }

    /// Names a node or a station in messages.
    pub fn set_name(&mut self, id: NodeId, name: &str) {
        self.nodes.push(Node {
            id,
            name: name.into(),
            invited: None,
            is_endorsed: false,
        });
    }

    /// Records that a named node is a member of the private realm without an invitation.
    pub fn endorse(&mut self, realm: RealmId, id: NodeId) {
        self.private_realm = Some(realm);
        for node in self.nodes.iter_mut().filter(|node| node.id == id) {
            node.is_endorsed = true;
        }
    }

    /// Records that a named node has become a member of the private realm.
    pub fn invite(&mut self, date: WallMs, realm: RealmId, id: NodeId) {
        self.private_realm = Some(realm);
        for node in self.nodes.iter_mut().filter(|node| node.id == id) {
            node.invited = Some(date);
        }
    }

    /// Records a fault that lasts until [`end_fault`](Self::end_fault).
    pub fn begin_fault(&mut self, date: WallMs, fault: Fault, text: String) -> FaultId {
        self.last_change = Some(date);
        self.faults.push(FaultRecord {
            fault,
            text,
            from: date,
            to: None,
            reach: None,
            is_orderly: false,
        });
        FaultId(self.faults.len() - 1)
    }

    /// Ends a fault.
    pub fn end_fault(&mut self, date: WallMs, id: FaultId) {
        self.last_change = Some(date);
        self.faults[id.0].to = Some(date);
    }

    /// Records a fault that takes no time.
    pub fn add_fault(&mut self, date: WallMs, fault: Fault, text: String) {
        let id = self.begin_fault(date, fault, text);
        self.end_fault(date, id);
    }

    /// When a fault has last begun or ended.
    pub fn last_change(&self) -> Option<WallMs> {
        self.last_change
    }
}

/// Messages.
impl World {
    /// The name of a node or a station, or else its id.
    pub fn name(&self, id: NodeId) -> String {
        self.node(id)
            .map_or_else(|| id.to_string(), |node| node.name.clone())
    }

    /// Shows a time as the seconds since the start.
    pub(crate) fn time(&self, date: WallMs) -> String {
        let millis = date.since(self.start).max(0);
        format!("{}.{:03} s", millis / 1000, millis % 1000)
    }

    /// Lists the last faults that began by `date`, one on each line.
    pub fn list_faults(&self, date: WallMs) -> String {
        let count = self.faults.iter().take_while(|it| it.from <= date).count();
        let omitted = count.saturating_sub(LISTED_FAULTS);
        let mut list = String::from(match (count, omitted) {
            (0, _) => "No fault came before it.",
            (_, 0) => "The faults before it:",
            _ => "The last faults before it:",
        });
        for record in &self.faults[omitted..count] {
            let (from, text) = (self.time(record.from), &record.text);
            _ = match record.to {
                Some(to) if to == record.from => write!(list, "\n  at {from}: {text}"),
                Some(to) => write!(list, "\n  from {from} to {}: {text}", self.time(to)),
                None => write!(list, "\n  since {from}: {text}"),
            };
        }
        list
    }
}

/// Questions of the rules.
impl World {
    fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id == id)
    }

    pub(super) fn node_limits(&self) -> &ClientLimits {
        &self.node_limits
    }

    pub(super) fn station_limits(&self) -> &StationLimits {
        &self.station_limits
    }

    pub(super) fn count_stations(&self) -> usize {
        self.stations.len()
    }

    pub(super) fn is_mesh(&self) -> bool {
        self.stations.len() > 1
    }

    /// A station keeps no journal, so the checker does not know what it publishes itself.
    pub(super) fn is_station(&self, id: NodeId) -> bool {
        self.stations.contains(&id)
    }

    pub(super) fn is_kept(&self, realm: RealmId) -> bool {
        self.kept.iter().any(|(kept, _)| *kept == realm)
    }

    /// Whether the stations surely still have at `date` what they have stored since `since`.
    ///
    /// history.md, "Wrong clocks": entries can expire early by a station's wrong clock.
    pub(super) fn still_keeps(&self, realm: RealmId, since: WallMs, date: WallMs) -> bool {
        let Errors { behind, ahead } = self.station_errors(date);
        let age = date.saturating_add(behind + ahead).since(since);
        let age = Duration::from_millis(age.max(0).unsigned_abs());
        self.kept.iter().any(|it| it.0 == realm && age < it.1)
    }

    pub(super) fn invited(&self, id: NodeId) -> Option<WallMs> {
        self.node(id)?.invited
    }

    pub(crate) fn private_realm(&self) -> Option<RealmId> {
        self.private_realm
    }

    /// Whether a realm is the private one, and a node has never been its member.
    pub(super) fn is_stranger(&self, realm: RealmId, id: NodeId) -> bool {
        let is_outside = |node: &Node| node.invited.is_none() && !node.is_endorsed;
        self.private_realm == Some(realm)
            && !self.is_station(id)
            && self.node(id).is_some_and(is_outside)
    }

    /// Whether a node is still a member at `date`, or needs no membership.
    pub(super) fn has_access(&self, id: NodeId, date: WallMs) -> bool {
        !(self.private_realm).is_some_and(|realm| self.is_stranger(realm, id))
            && self.revoked(id).is_none_or(|end| date < end)
    }

    /// When a member was revoked, if it was.
    pub fn revoked(&self, id: NodeId) -> Option<WallMs> {
        let mut faults = self.faults.iter();
        Some(faults.find(|it| it.fault == Fault::Revocation(id))?.from)
    }

    /// Whether the filter and the list of publishers allow a fact.
    pub(super) fn may_want(request: &Subscribe, fact: &Fact) -> bool {
        let is_listed = match &request.sources {
            Sources::Nodes(nodes) => nodes.contains(&fact.of.publisher),
            _ => true,
        };
        is_listed
            && request.realm == fact.realm
            && request.until.is_none_or(|end| fact.date < end)
            && topic::matches(&request.filter, &fact.of.topic)
    }

    /// Whether the sources must admit a fact at `date`.
    ///
    /// "What the promise leaves out": the source is `members`, and its publisher is no longer one.
    /// Or the source is `invited`, and the publication is dated outside its publisher's membership.
    pub(super) fn must_admit(&self, request: &Subscribe, fact: &Fact, date: WallMs) -> bool {
        let publisher = fact.of.publisher;
        let invited =
            || (self.invited(publisher)).filter(|_| self.private_realm == Some(fact.realm));
        let is_before_end = |time| self.revoked(publisher).is_none_or(|end| time < end);
        match &request.sources {
            Sources::Open => true,
            Sources::Nodes(nodes) => nodes.contains(&publisher),
            Sources::Members => invited().is_some() && is_before_end(date),
            Sources::Name(name) if self.name(publisher) != *name => false,
            Sources::Invited | Sources::Name(_) => {
                invited().is_some_and(|start| start <= fact.date) && is_before_end(fact.date)
            }
            // A test answers these lookups itself.
            Sources::Org(_) => false,
        }
    }

    /// Whether an outage, or the recovery from one, has overlapped the time from `from` to `to`.
    pub(super) fn had_outage(&self, from: WallMs, to: WallMs) -> bool {
        (self.faults.iter()).any(|it| it.fault == Fault::Outage && it.overlaps(from, to))
    }

    /// Like [`had_outage`](Self::had_outage), for any fault and any wrong clock.
    pub(super) fn had_fault(&self, from: WallMs, to: WallMs) -> bool {
        self.faults.iter().any(|it| match it.fault {
            Fault::Clock { host, .. } => it.from <= to && self.had_wrong_clock(&[host], from, to),
            _ => it.overlaps(from, to),
        })
    }

    /// Whether the time from `from` to `to` has a stretch of this length without any fault.
    pub(super) fn was_calm_for(&self, millis: u64, from: WallMs, to: WallMs) -> bool {
        let ends = self.faults.iter().filter_map(|it| it.to);
        let recoveries = ends.map(|end| end.saturating_add(RECOVERY_MS + 1));
        recoveries.chain([from]).any(|start| {
            let end = start.saturating_add(millis);
            from <= start && end <= to && !self.had_fault(start, end)
        })
    }

    /// The errors that the stations' clocks have had by `date`. Their logs keep the wrong times.
    pub(super) fn station_errors(&self, date: WallMs) -> Errors {
        self.errors_between(&self.stations, WallMs::new(0), date)
    }

    /// Whether a station may have accepted a fact within the window of a gap, which the reader on
    /// `node` has got at `date`. The window is in the time of the clocks on the fact's way.
    pub(super) fn is_in_window(
        &self,
        known: &Known,
        node: NodeId,
        (from, to): (WallMs, WallMs),
        date: WallMs,
    ) -> bool {
        let Some(published) = known.published else {
            return false;
        };
        let accepted = known.accepted.map_or(date, |at| at.date);
        let hosts = self.stations_and(&[node, known.fact.of.publisher]);
        let Errors { behind, ahead } = self.errors_between(&hosts, published.date, date);
        let from = (self.earliest_date(&hosts, from, date)).min(from.saturating_sub(ahead));
        from <= accepted && published.date.saturating_sub(behind) <= to
    }

    /// Whether an outage may have delayed a fact, or the copies of it, as of `date`.
    pub(super) fn had_outage_on_way(&self, known: &Known, date: WallMs) -> bool {
        let from = known.published.map_or(known.fact.date, |at| at.date);
        self.had_outage(from, known.accepted.map_or(date, |at| at.date))
    }

    /// Whether each station of a mesh has surely copied a fact by `date`.
    ///
    /// mesh.md, "Kept realms": a station stores a gap in place of what its peer has removed, and
    /// of what a wrong clock makes it refuse.
    pub(super) fn is_everywhere(&self, known: &Known, date: WallMs) -> bool {
        let from = known.published.map_or(known.fact.date, |at| at.date);
        let to = known.accepted.map_or(date, |at| at.date);
        let was_delayed = self.had_outage_on_way(known, date);
        let to = if was_delayed { date } else { to };
        !self.is_mesh()
            || (!was_delayed || self.still_keeps(known.fact.realm, from, date))
                && !(self.stations.iter()).any(|id| self.may_refuse_by_date(*id, from, to))
    }

    /// history.md, "Wrong clocks": a station allows for a jump of its clock, but only for an hour,
    /// and not always across an outage.
    fn may_refuse_by_date(&self, station: NodeId, from: WallMs, to: WallMs) -> bool {
        let mut jumps = self.jumps(Some(station), to);
        self.had_wrong_clock(&[station], from, to)
            && jumps.next().is_some_and(|(first, ..)| {
                first.saturating_add(DISTRUST_MS) <= to || self.had_outage(first.min(from), to)
            })
    }

    /// The time of the backup, and that of the restore, for each restore of a station.
    pub(super) fn restores(&self) -> impl Iterator<Item = (WallMs, WallMs)> {
        self.faults.iter().filter_map(|it| match it.fault {
            Fault::Restore(backup) => Some((backup, it.from)),
            _ => None,
        })
    }

    /// Whether a restore, or the recovery from one, has overlapped the time from `from` to `to`.
    pub(super) fn had_restore(&self, from: WallMs, to: WallMs) -> bool {
        (self.faults.iter())
            .any(|it| matches!(it.fault, Fault::Restore(_)) && it.overlaps(from, to))
    }

    /// Whether a restore may have removed a fact by `date`.
    ///
    /// That explains a notice or a view's older value. A reader is still owed the fact or a gap.
    pub(super) fn may_have_undone(&self, known: &Known, date: WallMs) -> bool {
        self.restores().any(|(backup, restored)| {
            restored <= date
                && known.published.is_some_and(|at| at.date <= restored)
                && known.accepted.is_none_or(|at| backup <= at.date)
        })
    }
}
