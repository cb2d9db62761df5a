//! What becomes of requests and replies when a service finishes, loses its link or sleeps.

mod crowded;
mod finishing;
mod outages;
mod sleeping;
mod stopping;

use tidings::call::{Call, CallError, CallId, Request, ServiceId};
use tidings::endpoint::Step;
use tidings::testbed::{Host, Testbed};
use tidings::{Duration, RealmId};

const PROCEDURE: &str = "echo";
const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(30);

/// A desk that calls the service of a pump.
struct Site {
    bed: Testbed,
    pump: Host,
    desk: Host,
    service: ServiceId,
    /// The calls whose results have not been taken.
    calls: Vec<CallId>,
    /// Each call has its own body, so that the checker judges each.
    bodies: u32,
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

impl Site {
    fn new() -> Self {
        let mut bed = Testbed::open();
        let nodes = [bed.add_node(), bed.add_node()];
        Self::on(bed, nodes)
    }

    /// Makes a first call, so that the desk has the pump's key.
    fn on(mut bed: Testbed, [pump, desk]: [Host; 2]) -> Self {
        let service = bed.with(pump, |node, now| node.serve(now, realm(), PROCEDURE));
        let mut site = Self {
            bed,
            pump,
            desk,
            service: service.unwrap(),
            calls: Vec::new(),
            bodies: 0,
        };
        site.bed.run_for(SECOND);
        site.call(1, TIMEOUT);
        site.answer_all();
        assert_eq!(site.results(), [Ok(())]);
        site
    }

    fn call(&mut self, count: usize, timeout: Duration) {
        for _ in 0..count {
            self.bodies += 1;
            let call = Call::new(
                realm(),
                self.bed.id(self.pump),
                PROCEDURE,
                self.bodies.to_string(),
            );
            let id = self.bed.with(self.desk, |node, now| {
                node.call(now, &call.timeout(timeout))
            });
            self.calls.push(id.unwrap());
        }
    }

    fn take_requests(&mut self) -> Vec<Request> {
        let take = || {
            self.bed
                .with(self.pump, |node, _| node.poll_request(self.service))
        };
        std::iter::from_fn(take).collect()
    }

    fn reply(&mut self, request: &Request, body: &[u8]) -> Result<(), CallError> {
        self.bed
            .with(self.pump, |node, now| node.reply(now, request.id, Ok(body)))
    }

    /// The callers' results show whether the node has taken the replies.
    fn answer_all(&mut self) {
        for request in self.take_requests() {
            _ = self.reply(&request, &request.body);
        }
    }

    fn finish(&mut self) {
        self.bed.with(self.pump, |node, now| node.finish(now));
    }

    fn has_finished_within(&mut self, limit: Duration) -> bool {
        let is_last = |step: &Step<'_>| matches!(step, Step::Finished);
        self.bed
            .run_until(limit, |bed| bed.steps(self.pump).iter().any(is_last))
    }

    /// Waits for the result of each call.
    fn results(&mut self) -> Vec<Result<(), CallError>> {
        let wait = |call| {
            let mut result = None;
            self.bed.run_until(20 * TIMEOUT, |bed| {
                result = bed.with(self.desk, |node, _| node.poll_reply(call));
                result.is_some()
            });
            result.unwrap().map(drop)
        };
        self.calls.drain(..).map(wait).collect()
    }

    /// Also checks the promise.
    fn last_results(mut self) -> Vec<Result<(), CallError>> {
        let results = self.results();
        self.bed.run_until(20 * TIMEOUT, |bed| bed.is_settled());
        self.bed.check().unwrap();
        results
    }

    fn answers_lost(&mut self) -> u64 {
        let status = self.bed.with(self.pump, |node, _| node.client().status());
        let mut counters = status.counters.iter();
        counters
            .find(|it| it.0 == "call_answers_lost")
            .map_or(0, |it| it.1)
    }
}
