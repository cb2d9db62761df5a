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

use crate::input::draft::{Sent, realm};

#[derive(Debug)]
pub struct Promise {
    checker: Checker,
    node: NodeId,
    /// `None` until the client has started.
    run: Option<Run>,
    /// Every publication so far, and whether it is the rival of an earlier one.
    signed: BTreeMap<PublicationHash, (Fact, bool)>,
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
        let is_rival = self.signed.values().any(|(other, _)| *other == fact);
        self.signed.insert(sent.hash, (fact.clone(), is_rival));
        let fact = self.distinguish(sent.hash, fact);
        if may_need_seal {
            self.checker.mark_unsealed(fact.clone());
        }
        self.checker.publish(true_date(now), fact, false);
    }

    /// The checker does not see seals. It would take a publication that differs from an earlier one
    /// only in its seal for a copy, so such a rival gets its hash in place of its payload.
    fn distinguish(&self, hash: PublicationHash, mut fact: Fact) -> Fact {
        if matches!(self.signed.get(&hash), Some((signed, true)) if *signed == fact) {
            fact.payload = Fact::digest(hash.as_bytes());
        }
        fact
    }

    pub fn handle_clock_jump(&mut self, before: Now, to: WallMs) {
        let (host, from) = (self.node, before.wall);
        let jump = Fault::Clock { host, from, to };
        let world = &mut self.checker.world;
        world.add_fault(true_date(before), jump, String::new());
    }

    pub fn consume(&mut self, now: Now, reader: SubscriptionId, item: &Item) {
        let seen = match (Seen::of(item), item) {
            (Some(Seen::Fact { fact, is_late }), Item::Fact(delivery)) => {
                let fact = self.distinguish(delivery.hash(), fact);
                Some(Seen::Fact { fact, is_late })
            }
            (seen, _) => seen,
        };
        if let Some((run, seen)) = self.run.zip(seen) {
            (self.checker).consume(run, reader, seen, true_date(now), now.wall);
        }
    }

    /// Panics if a stream has broken a rule. The script may end before a reader has taken its last
    /// notices, as a crash does.
    pub fn check(&mut self, client: &mut Client) {
        self.stop_run(client);
        if let Some(violation) = self.checker.check_streams().first() {
            panic!("{violation}");
        }
    }
}
