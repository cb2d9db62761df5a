use tidings::code::PublishRefusal;
use tidings::internal::checker::{Entry, Fact, Run, Seen};
use tidings::testbed::Testbed;
use tidings::{NodeId, Outcome, Sources, Subscribe, SubscriptionId, Ticket};

use super::submissions::ticket;
use super::{Scene, TOPIC, assert_says, date, fact, id, realm};

const ROUTED: Outcome = Outcome::Routed { subscribers: 1 };
const BUSY: Outcome = Outcome::Refused(PublishRefusal::QueueFull);

fn job(seq: u64, seconds: u64) -> Fact {
    Fact {
        is_anycast: true,
        ..fact(seq, seconds)
    }
}

fn seen(fact: Fact) -> Seen {
    let is_late = false;
    Seen::Fact { fact, is_late }
}

/// The pump has sent one job, for which the desk and the guest are workers.
struct Pool {
    scene: Scene,
    ticket: Ticket,
    reader: SubscriptionId,
    workers: [Run; 2],
}

impl Pool {
    fn new() -> Self {
        Self::trusting(id("pump"))
    }

    fn trusting(source: NodeId) -> Self {
        let request = Subscribe::new(realm(), TOPIC, Sources::Nodes([source].into())).worker();
        // Only a client can make the id of a reader.
        let mut bed = Testbed::open();
        let node = bed.add_node();
        let reader = bed.with(node, |node, now| node.read_with(now, request.clone()));
        let mut scene = Scene::new();
        let mut pool = Self {
            workers: [scene.desk, scene.checker.start_run(id("guest"))],
            scene,
            ticket: ticket(),
            reader: reader.unwrap(),
        };
        for run in pool.workers {
            let subscribed = Entry::Subscribed(pool.reader, request.clone().into());
            pool.scene.write(run, 0, [subscribed]);
        }
        pool.sign(100);
        pool
    }

    fn sign(&mut self, seconds: u64) {
        let published = Entry::Published(Some(self.ticket), job(1, seconds));
        self.scene.write(self.scene.pump, seconds, [published]);
    }

    fn settle(&mut self, outcome: Outcome) {
        let settled = Entry::Settled(self.ticket, outcome);
        self.scene.write(self.scene.pump, 110, [settled]);
    }

    /// A worker's node returns a job to its driver.
    fn return_job(&mut self, worker: usize, job: Fact) {
        let returned = Entry::Returned(self.reader, seen(job));
        self.scene.write(self.workers[worker], 105, [returned]);
    }

    /// A worker's program gets the signature of this time.
    fn take(&mut self, worker: usize, signed_s: u64) {
        self.return_job(worker, job(1, signed_s));
        let (run, item, now) = (self.workers[worker], seen(job(1, signed_s)), date(105));
        self.scene.checker.consume(run, self.reader, item, now, now);
    }

    fn failures(&self) -> String {
        let found = self.scene.checker.check_failures(&[]).into_iter();
        found.map(|it| it.text).collect()
    }
}

fn verdict(takers: &[usize], outcome: Outcome) -> String {
    let mut pool = Pool::new();
    takers.iter().for_each(|worker| pool.take(*worker, 100));
    pool.settle(outcome);
    pool.scene.verdict(12)
}

#[test]
fn an_accepted_job_has_reached_a_worker() {
    assert_eq!(verdict(&[1], ROUTED), "");
    assert_says(&verdict(&[], ROUTED), "no worker has got it");
}

#[test]
fn a_refused_job_has_reached_no_worker() {
    assert_eq!(verdict(&[], BUSY), "");
    assert_says(&verdict(&[0], BUSY), "as queue_full, but desk has it");
}

#[test]
fn no_job_reaches_two_programs_whatever_its_outcome() {
    for outcome in [ROUTED, Outcome::Unknown, Outcome::Cancelled] {
        assert_eq!(verdict(&[0], outcome), "");
        assert_says(&verdict(&[0, 1], outcome), "desk, and also guest");
        assert_says(&verdict(&[0, 0], outcome), "desk, and also desk");
    }
}

#[test]
fn two_signatures_are_one_job() {
    let mut pool = Pool::new();
    pool.sign(103);
    pool.take(0, 103);
    pool.settle(ROUTED);
    assert_eq!(pool.scene.verdict(12), "");
    pool.take(1, 100);
    assert_says(&pool.scene.verdict(12), "and also");
}

#[test]
fn a_kill_excuses_only_the_last_job_that_the_node_has_returned() {
    let mut pool = Pool::new();
    pool.return_job(0, job(1, 100));
    pool.settle(ROUTED);
    assert_says(&pool.scene.verdict(12), "the application lost it");
    pool.scene.checker.stop_run(pool.workers[0]);
    assert_eq!(pool.scene.verdict(12), "");
    pool.return_job(0, job(2, 100));
    assert_says(&pool.scene.verdict(12), "no worker has got it");
}

#[test]
fn an_unknown_outcome_needs_an_accident_during_the_job() {
    let failures = |cause: fn(&mut Scene)| {
        let mut pool = Pool::new();
        cause(&mut pool.scene);
        pool.settle(Outcome::Unknown);
        pool.failures()
    };
    assert_eq!(failures(|scene| scene.outage(104, 105)), "");
    let causes: [fn(&mut Scene); 4] = [
        |_| {},
        |scene| scene.outage(70, 80),
        |scene| scene.outage(111, 120),
        |scene| {
            scene.outage(104, 105);
            scene.checker.world.mark_orderly();
        },
    ];
    for cause in causes {
        assert_says(&failures(cause), "has ended as `unknown`");
    }
}

#[test]
fn a_worker_needs_a_reason_to_refuse_a_job() {
    let failures = |source| {
        let mut pool = Pool::trusting(id(source));
        pool.settle(Outcome::Refused(PublishRefusal::WorkerRefused));
        pool.failures()
    };
    assert_eq!(failures("desk"), "");
    assert_says(&failures("pump"), "none had a reason");
}
