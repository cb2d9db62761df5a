//! Has the core's checker judge the streams of the client under test.
//!
//! The stations are hostile, so only the rules that need no honest station apply. `accounts.rs`
//! checks that what has reached the client is not lost.

use tidings::internal::checker::{
    Checker, Fact, Fault, Run, Seen, World, keep_journal, take_journal,
};
use tidings::internal::fakes::START;
use tidings::{Client, ClientConfig, Item, NodeId, Now, SequenceId, SubscriptionId, WallMs};

use crate::draft::{Sent, realm};

#[derive(Debug)]
pub struct Promise {
    checker: Checker,
    node: NodeId,
    run: Run,
}

/// The time of a wall clock that never jumps.
fn true_date(now: Now) -> WallMs {
    START.saturating_add(now.mono.as_micros() / 1000)
}

impl Promise {
    /// Also returns the settings, with which the client of `node` keeps a journal.
    pub fn new(node: NodeId, config: ClientConfig) -> (Self, ClientConfig) {
        let mut checker = Checker::new(World::new(START));
        let run = checker.start_run(node);
        (Self { checker, node, run }, keep_journal(config, run))
    }

    /// Records a genuine publication. `may_need_seal` says that a group may refuse it as unsealed.
    pub fn signed(&mut self, now: Now, sent: &Sent, may_need_seal: bool) {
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
        self.checker.publish(true_date(now), fact, false);
    }

    pub fn handle_clock_jump(&mut self, before: Now, to: WallMs) {
        let (host, from) = (self.node, before.wall);
        let jump = Fault::Clock { host, from, to };
        let world = &mut self.checker.world;
        world.add_fault(true_date(before), jump, String::new());
    }

    pub fn consume(&mut self, now: Now, reader: SubscriptionId, item: &Item) {
        if let Some(item) = Seen::of(item) {
            (self.checker).consume(self.run, reader, item, true_date(now), now.wall);
        }
    }

    /// Panics if a stream has broken a rule. The script may end before a reader has taken its last
    /// notices, as a crash does.
    pub fn check(&mut self, client: &mut Client) {
        self.checker.read_journal(take_journal(client), &true_date);
        self.checker.stop_run(self.run);
        // A fact that waits in its lane can outlive its time to live, which is a known defect
        // (`core/tests/endpoint/random/known.rs`). `expiry.rs` checks that it was live on arrival.
        let found = self.checker.check_streams();
        if let Some(violation) = found.iter().find(|it| it.rule != 5) {
            panic!("{violation}");
        }
    }
}
