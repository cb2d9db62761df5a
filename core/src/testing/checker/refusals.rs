//! Rule 10: readers refuse the publishers that their sources exclude, and a station that admits
//! only members serves none whose tombstone it has stored.
//!
//! Both rest on "How soon a revocation takes effect" in `membership.md`. A revocation counts from
//! the time at which a station has stored it, because a station that is cut off cannot know of it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::facts::{Item, Number, number};
use super::{Checker, Moment, SKEW_MS, Violation};
use crate::collections::btree::BTreeMap;
use crate::journal::{Fact, Label, Run, ServiceEntry};
use crate::{NodeId, RealmId, Sources, Subscribe, WallMs};

#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The times during which a station has had a tombstone, by the revoked node.
    tombstones: BTreeMap<NodeId, Vec<Tombstone>>,
    /// When each publication has reached the client of a run.
    arrivals: BTreeMap<(Run, Number), Vec<Arrival>>,
    /// What the stations have granted to the nodes that they should have refused.
    granted: Vec<Grant>,
}

#[derive(Debug)]
struct Tombstone {
    station: NodeId,
    realm: RealmId,
    /// Whether the station admits only members.
    is_enforced: bool,
    from: WallMs,
    to: Option<WallMs>,
}

impl Tombstone {
    fn lasts_until(&self, date: WallMs) -> bool {
        self.to.is_none_or(|end| date < end)
    }
}

#[derive(Debug)]
struct Arrival {
    at: Moment,
    from: Option<NodeId>,
    cache_ttl_ms: u64,
}

#[derive(Debug)]
struct Grant {
    date: WallMs,
    station: NodeId,
    node: NodeId,
    what: &'static str,
}

impl Refusals {
    /// Learns the nodes whose tombstones a station has stored now.
    pub(super) fn set_tombstones(
        &mut self,
        date: WallMs,
        (station, realm): (NodeId, RealmId),
        (revoked, is_enforced): (&[NodeId], bool),
    ) {
        let is_open = |it: &Tombstone| it.station == station && it.to.is_none();
        for (node, all) in self.tombstones.iter_mut() {
            for open in all.iter_mut().filter(|it| is_open(it)) {
                if !revoked.contains(node) || open.is_enforced != is_enforced {
                    open.to = Some(date);
                }
            }
        }
        for node in revoked {
            let all = self.tombstones.entry(*node).or_default();
            if !all.iter().any(is_open) {
                all.push(Tombstone {
                    station,
                    realm,
                    is_enforced,
                    from: date,
                    to: None,
                });
            }
        }
    }

    /// Reads an entry from the journal of `host`.
    pub(super) fn read(&mut self, (run, host): (Run, NodeId), at: Moment, entry: ServiceEntry) {
        let (realm, node, what) = match entry {
            ServiceEntry::Decided(Label { realm, of, .. }, Ok(())) => {
                (realm, of.publisher, "has accepted a publication of")
            }
            ServiceEntry::Decided(_, Err(_)) => return,
            ServiceEntry::Subscribed(realm, node) => {
                (realm, node, "has accepted a subscription of")
            }
            ServiceEntry::Arrived {
                label,
                from,
                cache_ttl_ms,
            } => {
                let key = (run, number(&label.of, label.seq));
                return self.arrivals.entry(key).or_default().push(Arrival {
                    at,
                    from,
                    cache_ttl_ms,
                });
            }
        };
        if self.must_refuse((host, realm), node, (at.date, at.date)) {
            self.granted.push(Grant {
                date: at.date,
                station: host,
                node,
                what,
            });
        }
    }

    fn tombstones(&self, at: (NodeId, RealmId), node: NodeId) -> impl Iterator<Item = &Tombstone> {
        let all = self.tombstones.get(&node).into_iter().flatten();
        all.filter(move |it| (it.station, it.realm) == at)
    }

    /// Whether a station had to refuse a node for the whole time from `from` to `to`.
    fn must_refuse(
        &self,
        station: (NodeId, RealmId),
        node: NodeId,
        (from, to): (WallMs, WallMs),
    ) -> bool {
        let mut tombstones = self.tombstones(station, node);
        tombstones.any(|it| it.is_enforced && it.from < from && it.lasts_until(to))
    }
}

pub(super) fn check(checker: &Checker) -> Vec<Violation> {
    let mut found = check_stations(checker);
    for reader in checker.readers.iter() {
        let Some(request) = &reader.request else {
            continue;
        };
        for (at, item) in &reader.consumed {
            if let Item::Fact { id, .. } = item
                && let fact = &checker.facts[*id].fact
                && let Some(text) =
                    check_source(checker, (reader.run, request), reader.subscribed, fact)
            {
                found.push(reader.violation(checker, (10, *at), Some(fact), &text));
            }
        }
    }
    found
}

fn check_stations(checker: &Checker) -> Vec<Violation> {
    let (refusals, world) = (&checker.refusals, &checker.world);
    let violation = |date, (station, node), what: &str| {
        let (time, station, name) = (world.time(date), world.name(station), world.name(node));
        Violation {
            rule: 10,
            node,
            date,
            fact: None,
            text: format!("at {time}, {station} {what} {name}, whose tombstone it has stored"),
        }
    };
    let granted = refusals.granted.iter();
    let mut found =
        Vec::from_iter(granted.map(|it| violation(it.date, (it.station, it.node), it.what)));
    for (published, known) in checker.facts.published() {
        for (index, run) in checker.runs.iter().enumerate() {
            if !refusals.tombstones.contains_key(&run.node) {
                continue;
            }
            // An earlier fact may have been on its way already.
            let arrivals = refusals.arrivals.get(&(Run(index), known.fact.number()));
            for Arrival { at, from, .. } in arrivals.into_iter().flatten() {
                if let Some(station) = *from
                    && let times = (published.date, at.date)
                    && refusals.must_refuse((station, known.fact.realm), run.node, times)
                {
                    let what = format!("has sent {} to", checker.describe(&known.fact));
                    found.push(violation(at.date, (station, run.node), &what));
                }
            }
        }
    }
    found
}

/// Says why the sources of a reader or a view had to refuse a fact that it has got, if they had to.
/// It has read since `since`, if that is known.
pub(super) fn check_source(
    checker: &Checker,
    (run, request): (Run, &Subscribe),
    since: Option<Moment>,
    fact: &Fact,
) -> Option<String> {
    let (world, publisher) = (&checker.world, fact.of.publisher);
    let has_left = match request.sources {
        Sources::Members => world.revoked(publisher).is_some(),
        // membership.md: a fact may be dated within the term, give or take five minutes.
        Sources::Invited | Sources::Name(_) => world
            .revoked(publisher)
            .is_some_and(|end| end.saturating_add(SKEW_MS) < fact.date),
        // Rule 1 covers a list of publishers, and a test answers the lookups of `Org` itself.
        _ => return None,
    };
    let reason = match has_left {
        _ if world.is_stranger(fact.realm, publisher) => "was never a member",
        true if has_known_for_long(checker, run, since, fact) => "was revoked long before",
        _ => return None,
    };
    let fact = checker.describe(fact);
    Some(format!("got {fact}, although its publisher {reason}"))
}

/// Whether every verdict that admits a fact's publisher had expired when the fact reached a node.
///
/// "Facts that wait": a fact that has waited keeps its admission. So its first copy counts.
fn has_known_for_long(checker: &Checker, run: Run, since: Option<Moment>, fact: &Fact) -> bool {
    let (refusals, world) = (&checker.refusals, &checker.world);
    let arrivals = refusals.arrivals.get(&(run, fact.number()));
    let is_for_reader = |it: &&Arrival| since.is_none_or(|since| !it.at.precedes(since));
    let Some(arrival) = arrivals.into_iter().flatten().find(is_for_reader) else {
        return false;
    };
    // A station that lacks the tombstone answers with the membership.
    let mut everywhere = WallMs::new(0);
    for station in world.stations_and(&[]) {
        let mut tombstones = refusals.tombstones((station, fact.realm), fact.of.publisher);
        match tombstones.find(|it| it.lasts_until(arrival.at.date)) {
            Some(tombstone) => everywhere = everywhere.max(tombstone.from),
            None => return false,
        }
    }
    // An outage can delay an earlier answer, and the node's cache counts from its arrival.
    let last_answer = arrival.at.date.saturating_sub(arrival.cache_ttl_ms);
    world.was_calm_for(1, everywhere, last_answer)
}
