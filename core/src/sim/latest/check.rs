//! Compares each view with what its stations send to a new subscription.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::draw::{VIEWERS, WRITERS};
use super::{FILTER, Site};
use crate::latest::{Change, Status};
use crate::sim::generate::ms;
use crate::sim::keys::Keys;
use crate::{Delivery, Item, Sources, Start, Subscribe, WallMs};

/// Longer than the longest wait before a dial, and the catching up that follows it.
const SETTLE_MS: u64 = 45_000;
/// The time in which a checker connects and reads.
const READ_MS: u64 = 4000;

/// Each topic's payload, which names the act that has published it.
type Snapshot = BTreeMap<String, Option<u64>>;

impl Site<'_> {
    pub(super) fn settle_and_check(&mut self) {
        self.heal();
        self.wait(ms(5000));
        self.net.lookups.calm = true;
        self.wait(ms(SETTLE_MS));
        let fresh = self.read_last_values();
        self.net.lookups.calm = false;
        for viewer in 0..VIEWERS {
            self.take_changes(viewer, usize::MAX);
            self.check(viewer, &fresh);
        }
    }

    /// Asks each station, from a new node.
    fn read_last_values(&mut self) -> Vec<Snapshot> {
        let mut readers = Vec::new();
        for node in WRITERS + VIEWERS..self.scenario.nodes.len() {
            self.start_node(node);
            let request = Subscribe::new(Keys::realm(), FILTER, Sources::Open).history(Start::Last);
            let now = self.net.now_of(self.scenario.host(node));
            let id = self.net.at(node).subscribe(now, request);
            readers.push((node, id.expect("a valid filter")));
        }
        self.wait(ms(READ_MS));
        let read = |(node, id)| {
            let items = self.net.items(node, id);
            self.net.kill_client(node);
            let facts = items.iter().filter_map(|item| match item {
                Item::Fact(fact) => Some(fact),
                Item::Notice(_) => None,
            });
            let mut values = snapshot(self.net.now().wall, facts);
            values.retain(|_, payload| payload.is_some());
            values
        };
        readers.into_iter().map(read).collect()
    }

    pub(super) fn take_changes(&mut self, viewer: usize, most: usize) {
        let viewer = &mut self.viewers[viewer];
        let (client, view) = (self.net.at(viewer.node), viewer.view);
        for change in core::iter::from_fn(|| client.poll_change(view)).take(most) {
            match change {
                Change::Set(fact) => {
                    self.tally.delivered += 1;
                    viewer.values.insert(fact.topic().into(), fact);
                }
                Change::Removed(topic) => {
                    if viewer.values.remove(&topic).is_none() {
                        self.found
                            .add("changes", || format!("{topic} had no value to remove"));
                    }
                }
                Change::Loss(notice) => self.tally.notice(&notice),
                Change::Status(status) => viewer.status = status,
            }
        }
    }

    fn check(&mut self, index: usize, fresh: &[Snapshot]) {
        let (viewer, now) = (&self.viewers[index], self.net.now().wall);
        let view = self
            .net
            .at(viewer.node)
            .view(viewer.view)
            .expect("an open view");
        let (status, values) = (view.status(), snapshot(now, view.values()));
        let mut stations = self.scenario.nodes[viewer.node].stations.iter();
        self.tally.owed += values.len() as u64;
        if status != Status::Live {
            self.found
                .add("live", || format!("view {index} is {status}"));
        } else if !stations.any(|station| fresh[*station] == values) {
            let how = || format!("view {index} has {values:?}, and the stations have {fresh:?}");
            self.found.add("fresh", how);
        }
        let told = (viewer.status, snapshot(now, viewer.values.values()));
        if told != (status, values) {
            self.found
                .add("changes", || format!("view {index} differs from {told:?}"));
        }
    }
}

/// Leaves out a value that has expired while the checkers read, because either answer is right.
fn snapshot<'a>(now: WallMs, facts: impl Iterator<Item = &'a Delivery>) -> Snapshot {
    let reading = now.saturating_sub(READ_MS)..=now;
    facts
        .filter(|fact| !(fact.has_ttl && reading.contains(&fact.expires_at())))
        .map(|fact| (fact.topic().into(), fact.decode().ok()))
        .collect()
}
