//! Has the core's checker judge the streams of the client under test.
//!
//! The stations are hostile, so only the rules that need no honest station apply. `accounts.rs`
//! checks that what has reached the client is not lost.

use std::collections::BTreeMap;

use tidings::internal::checker::{
    Checker, Fact, Fault, Run, Seen, World, keep_journal, take_journal,
};
use tidings::internal::fakes::START;
use tidings::{
    Client, ClientConfig, ClientLimits, Item, NodeId, Now, PublicationHash, SequenceId,
    SubscriptionId, WallMs,
};

use crate::draft::{Sent, realm};

#[derive(Debug)]
pub struct Promise {
    checker: Checker,
    node: NodeId,
    /// `None` until the client has started.
    run: Option<Run>,
    /// Every publication so far.
    signed: BTreeMap<PublicationHash, Fact>,
}

/// The time of a wall clock that never jumps.
fn true_date(now: Now) -> WallMs {
    START.saturating_add(now.mono.as_micros() / 1000)
}

impl Promise {
    pub fn new(node: NodeId, limits: &ClientLimits) -> Self {
        let mut world = World::new(START);
        world.limit_memory(limits.resting_lanes, limits.dedup_entries);
        let (checker, run) = (Checker::new(world), None);
        Self {
            checker,
            node,
            run,
            signed: BTreeMap::new(),
        }
    }

    /// Returns the settings with which the next run of the client keeps a journal.
    pub fn start_run(&mut self, config: ClientConfig) -> ClientConfig {
        let run = self.checker.start_run(self.node);
        self.run = Some(run);
        keep_journal(config, run)
    }

    pub fn stop_run(&mut self, client: &mut Client) {
        self.checker.read_journal(take_journal(client), &true_date);
        if let Some(run) = self.run {
            self.checker.stop_run(run);
        }
    }

    /// Records a genuine publication. `may_need_seal` says that a group may refuse it as unsealed.
    pub fn signed(&mut self, now: Now, sent: &Sent, may_need_seal: bool) {
        if self.signed.contains_key(&sent.hash) {
            return;
        }
        let fact = Fact {
            realm: realm(),
            of: SequenceId {
                publisher: sent.publisher,
                topic: sent.topic.into(),
                epoch: sent.epoch.unwrap_or(0),
            },
            seq: sent.seq,
            date: sent.date,
            ttl_ms: sent.ttl_ms.map(u64::from),
            is_anycast: sent.one,
            payload: Fact::digest(&[sent.payload]),
        };
        if may_need_seal {
            self.checker.mark_unsealed(fact.clone());
        }
        // The checker does not see seals. It would take a publication that differs from another
        // only in its seal for a copy, and their conflict for a false one.
        if sent.epoch.is_some() && self.signed.values().any(|other| *other == fact) {
            let payload = Fact::digest(sent.hash.as_bytes());
            let rival = Fact {
                payload,
                ..fact.clone()
            };
            self.checker.publish(true_date(now), rival, false);
        }
        self.signed.insert(sent.hash, fact.clone());
        self.checker.publish(true_date(now), fact, false);
    }

    pub fn handle_clock_jump(&mut self, before: Now, to: WallMs) {
        let (host, from) = (self.node, before.wall);
        let jump = Fault::Clock { host, from, to };
        let world = &mut self.checker.world;
        world.add_fault(true_date(before), jump, String::new());
    }

    pub fn consume(&mut self, now: Now, reader: SubscriptionId, item: &Item) {
        if let Some((run, item)) = self.run.zip(Seen::of(item)) {
            (self.checker).consume(run, reader, item, true_date(now), now.wall);
        }
    }

    /// Panics if a stream has broken a rule. The script may end before a reader has taken its last
    /// notices, as a crash does.
    pub fn check(&mut self, client: &mut Client) {
        self.stop_run(client);
        // A fact that waits in its lane can outlive its time to live, which is a known defect
        // (`core/tests/endpoint/random/known.rs`). `expiry.rs` checks that it was live on arrival.
        let found = self.checker.check_streams();
        if let Some(violation) = found.iter().find(|it| it.rule != 5) {
            panic!("{violation}");
        }
    }
}
