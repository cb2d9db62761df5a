//! Starts processes and publishes, as the applications on the nodes and their drivers do.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use tidings::internal::sim::continue_after;
use tidings::{Duration, Publish};

use super::World;
use super::history::Publication;
use super::scenario::SignAgain;
use crate::frame_log::payload_of;
use crate::keys::Keys;

/// The default life of a publication, and the tolerated clock skew.
pub(crate) const EXPIRY: Duration = Duration::from_secs(15 * 60);

#[derive(Clone, Copy, Debug)]
struct Process {
    key: usize,
    reserves: Duration,
    /// Counts the processes of its node. It gives each of them new entropy.
    run: u8,
}

/// The processes that were launched, and the epoch files that they share.
#[derive(Debug, Default)]
pub(super) struct Processes {
    by_node: BTreeMap<usize, Process>,
    /// The greatest epoch that each key may have used.
    epoch_files: BTreeMap<usize, u64>,
}

impl Processes {
    pub(super) fn key_of(&self, node: usize) -> usize {
        self.by_node.get(&node).map_or(node, |process| process.key)
    }
}

impl World<'_> {
    pub(super) fn launch(&mut self, node: usize, key: usize, reserves: Duration) {
        self.stop(self.scenario.host(node), false);
        let processes = &mut self.processes.by_node;
        let run = processes.get(&node).map_or(0, |of| of.run.wrapping_add(1));
        processes.insert(node, Process { key, reserves, run });
        self.net.start_client(node, self.client_config(node), run);
    }

    pub(super) fn advance_epoch(&mut self, key: usize, time: Duration) {
        let ahead = self.net.now().wall.as_millis() * 1000 + time.as_micros() as u64;
        let file = self.processes.epoch_files.entry(key).or_default();
        *file = ahead.max(*file);
    }

    /// Publishes the next number of a topic, unless the node is down.
    pub(super) fn publish(&mut self, node: usize, topic: u8, one: bool) {
        if !self.is_running(node) {
            return;
        }
        let payload = self.history.publications.len();
        let Some(process) = self.processes.by_node.get(&node).copied() else {
            return self.send(node, (topic, one), payload, None);
        };
        let stored = *self.processes.epoch_files.entry(process.key).or_default();
        self.net.at(node).skip_epochs(stored);
        self.send(node, (topic, one), payload, None);
        let used = self.net.at(node).last_epoch();
        if used > stored {
            let reserved = used + process.reserves.as_micros() as u64;
            self.processes.epoch_files.insert(process.key, reserved);
        }
    }

    pub(super) fn sign_again(&mut self, plan: SignAgain) {
        let (key, now) = (self.processes.key_of(plan.node), self.now());
        let all = self.history.publications.iter();
        let own: Vec<_> = all.filter(|made| made.key == key).collect();
        let first = own.get(plan.pick % own.len().max(1));
        let first = first.and_then(|made| Some((made.topic, made.place?)));
        let Some((topic, (epoch, first))) = first.filter(|_| self.is_running(plan.node)) else {
            return;
        };
        let latest = |seq| {
            let place = Some((epoch, seq));
            let made = own
                .iter()
                .rfind(|of| (of.topic, of.place) == (topic, place))?;
            let has_expired = now.saturating_since(made.at) > EXPIRY;
            (has_expired || !plan.is_twin).then_some((seq, made.payload))
        };
        let used: Vec<_> = (first..first + plan.count).map_while(latest).collect();
        for (seq, payload) in used {
            let new = self.history.publications.len();
            let payload = if plan.is_twin { payload } else { new };
            self.send(plan.node, (topic, false), payload, Some((epoch, seq)));
        }
    }

    fn is_running(&self, node: usize) -> bool {
        self.net.hosts[self.scenario.host(node)].kind.is_some()
    }

    /// `place` is the epoch and the number to sign, if they are not the client's choice.
    fn send(
        &mut self,
        node: usize,
        (topic, one): (u8, bool),
        payload: usize,
        place: Option<(u64, u64)>,
    ) {
        let name = self.scenario.topics.name(topic);
        let mut request = Publish::raw(Keys::realm(), name, payload_of(payload as u32, 8));
        if let Some(ttl) = self.scenario.ttl {
            request = request.ttl(ttl);
        }
        let request = if one { request.one() } else { request };
        let (at, now) = (self.now(), self.net.now_of(self.scenario.host(node)));
        let client = self.net.at(node);
        if let Some((epoch, seq)) = place {
            continue_after(client, &request, (epoch, seq - 1));
        }
        match client.publish(now, request) {
            Ok(ticket) => {
                let mut made = Publication::new(at, node, topic, payload, ticket);
                (made.key, made.one, made.place) = (self.processes.key_of(node), one, place);
                self.history.published(made);
            }
            Err(_) => self.history.tally.refused += 1,
        }
    }
}
