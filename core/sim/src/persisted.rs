//! Simulates the application's side of commits, persisted epochs and publisher handles.
//!
//! A *slot* is a subscription of the run's plan, which outlives the restarts of its node. `kept`
//! stands for the disk, and has each slot's last committed position. After a crash, the slot's next
//! subscription resumes from there. A *burst* is a planned series of publications, for which a node
//! may open a publisher handle.

use alloc::vec::Vec;

use tidings::Notice;
use tidings::{Now, Publish, PublisherId, Subscribe, Ticket};
use tidings::{Refusal, Refused};

use super::commit::Commit;
use super::net::Kind;
use super::plan::Fault;
use super::run::{Run, StreamItem};

/// How far beyond the requested epoch the driver reserves, in microseconds.
const AHEAD: u64 = 50_000;

impl Run {
    /// Whether that subscription commits.
    pub(super) fn commits(&self, sub: usize) -> bool {
        let mut slots = self.extra.commits.iter();
        slots.any(|slot| self.slots[*slot] == Some(sub))
    }

    /// Commits a stream's position and stores the result.
    pub(super) fn commit(&mut self, slot: usize) {
        let Some(sub) = self.slots[slot].filter(|sub| self.subs[*sub].ended.is_none()) else {
            return;
        };
        self.read_now(sub);
        let place = self.subs[sub].items.len();
        let mut kept = self.commit_now(sub);
        if kept.is_none() && self.net.saboteur.commits_untold() {
            self.read_now(sub);
            let mut late = self.subs[sub].items[place..].iter();
            if late.all(|(_, told)| matches!(told, StreamItem::Notice(Notice::Dropped { .. }))) {
                kept = self.commit_now(sub);
            }
        }
        let Some(bytes) = kept else {
            return;
        };
        self.count(Fault::Commit);
        let at = self.net.true_time();
        let here = Commit { sub, place, at };
        let before = self.kept[slot].take();
        self.kept[slot] = Some(self.net.saboteur.committed(before, (here, bytes)));
    }

    /// Returns a stream's encoded position, if it can commit now.
    fn commit_now(&mut self, sub: usize) -> Option<Vec<u8>> {
        let (client_run, id) = (self.subs[sub].client_run, self.subs[sub].id);
        let host = self.oracle.client_runs[client_run].host;
        if self.net.hosts[host].clock.is_asleep() || self.oracle.current[host] != client_run {
            return None;
        }
        let (Some(Kind::Client(client)), Some(last)) =
            (&mut self.net.hosts[host].kind, &self.subs[sub].last)
        else {
            return None;
        };
        client.commit(id, last).ok()
    }

    /// Makes a request resume from its slot's last commit, if there is one.
    pub(super) fn resume_request(
        &mut self,
        slot: usize,
        request: Subscribe,
    ) -> (Subscribe, Option<Commit>) {
        if !self.extra.commits.contains(&slot) {
            return (request, None);
        }
        let request = request.committing();
        let crashed = |earlier: &Commit| {
            matches!(
                self.subs[earlier.sub].ended,
                Some((_, super::run::End::Crash))
            )
        };
        let Some((earlier, bytes)) = self.kept[slot].take_if(|(earlier, _)| crashed(earlier))
        else {
            self.kept[slot] = None;
            return (request, None);
        };
        self.kept[slot] = Some((earlier, bytes.clone()));
        match request.clone().resume_from(&bytes) {
            Ok(request) => {
                self.count(Fault::Import);
                (request, Some(earlier))
            }
            Err(fault) => {
                self.violation(
                    "commits",
                    alloc::format!("cannot decode the commit: {fault:?}"),
                );
                (request, None)
            }
        }
    }

    /// Publishes, persisting the epoch first if the client requires it.
    pub(super) fn publish_kept(
        &mut self,
        node: usize,
        now: Now,
        request: Publish,
    ) -> Result<Ticket, Refused<Publish>> {
        let client = self.nodes[node].client;
        let refused = match self.net.at(client).publish(now, request) {
            Err(refused) => refused,
            taken => return taken,
        };
        let Refusal::EpochNotKept { epoch } = refused.reason else {
            return Err(refused);
        };
        self.count(Fault::EpochKept);
        let upto = epoch + AHEAD;
        let state = &mut self.nodes[node];
        state.last_epoch = state.last_epoch.max(upto);
        let client = self.net.at(client);
        client.epochs_kept(upto);
        client.publish(now, refused.request)
    }

    /// Returns the publisher handle for a burst, opening it if needed.
    pub(super) fn publisher_of(
        &mut self,
        burst: usize,
        node: usize,
        one: bool,
    ) -> Option<PublisherId> {
        if !self.extra.publishers || one {
            return None;
        }
        let (client, client_run) = (self.nodes[node].client, self.nodes[node].client_run);
        if let Some((of, by, _)) = self.publishers.get(&(burst, node))
            && *of == client_run
        {
            return Some(*by);
        }
        let by = self.net.at(client).open_publisher(true).ok()?;
        self.count(Fault::Announced);
        let made = alloc::vec::Vec::new();
        self.publishers
            .insert((burst, node), (client_run, by, made));
        Some(by)
    }

    /// Closes a burst's publisher. Every third one cancels its unsettled publications.
    pub(super) fn end_publisher(&mut self, burst: usize, node: usize) {
        let Some((client_run, by, made)) = self.publishers.remove(&(burst, node)) else {
            return;
        };
        let state = &self.nodes[node];
        let host = self.net.client_host(state.client);
        if !state.up || state.client_run != client_run || self.net.hosts[host].clock.is_asleep() {
            return;
        }
        let (client, now) = (state.client, self.net.now_of(host));
        let client = self.net.at(client);
        let done = match burst % 3 {
            0 => client.cancel_publisher(now, by),
            _ => client.end_publisher(now, by),
        };
        if done.is_err() {
            return self.violation("tickets", "a publisher handle closed early".into());
        }
        if burst.is_multiple_of(3) {
            self.count(Fault::CancelPublisher);
            for number in made {
                self.oracle.publications[number].cancelled = true;
            }
        }
    }
}
