//! A worker whose jobs block the loop that drives its endpoint.

use std::collections::BTreeMap;

use tidings::endpoint::Step;
use tidings::testbed::{Host, Socket};
use tidings::{Duration, Endpoint, Entropy, Instant, Item, StationRef};

use super::pool::{Pool, SECOND, in_each_layout, request};

const JOB_TIME: Duration = Duration::from_secs(10);

struct Loop {
    host: Host,
    node: Endpoint,
    sockets: BTreeMap<StationRef, Socket>,
}

impl Loop {
    fn start(pool: &mut Pool) -> Self {
        let host = pool.invite("worker");
        let (settings, now) = (pool.bed.take_over(host), pool.bed.now(host));
        let mut node = Endpoint::new(settings, None, now, Entropy::from_os([1; 32])).unwrap();
        node.read_with(now, request()).unwrap();
        let sockets = BTreeMap::new();
        Self {
            host,
            node,
            sockets,
        }
    }

    /// Runs each job where `poll` returns it, as the loop of the README does.
    fn run_until(&mut self, pool: &mut Pool, end: Instant) {
        let (host, node) = (self.host, &mut self.node);
        loop {
            let (now, bed) = (pool.bed.now(host), &mut pool.bed);
            match node.poll(now) {
                Step::Close(station) => {
                    (self.sockets.remove(&station).into_iter()).for_each(|it| bed.close_socket(it));
                }
                Step::Dial(station, _, port) => {
                    (self.sockets).insert(station, bed.connect(host, port).unwrap());
                    node.connected(now, station).unwrap();
                }
                Step::Item(reader, item) => {
                    bed.consume(host, reader, &item);
                    if let Item::Fact(job) = item {
                        pool.taken.push((job.decode().unwrap(), 0));
                        pool.run_for(JOB_TIME);
                    }
                }
                Step::Store(request) => node.stored(request),
                Step::Wait(wait) => {
                    let (deadline, may_read) = (wait.deadline, wait.may_read.to_vec());
                    bed.take_journal(host, node);
                    if now.mono >= end {
                        return;
                    }
                    bed.wait(host, deadline.min(end));
                    for station in may_read {
                        match bed.read_socket(self.sockets[&station]) {
                            Some(bytes) => node.received(bed.now(host), station, &bytes),
                            None => node.disconnected(bed.now(host), station),
                        }
                    }
                }
                Step::Write(station, bytes) => {
                    let count = bed.write_socket(self.sockets[&station], bytes);
                    node.wrote(now, station, count);
                }
                _ => {}
            }
        }
    }
}

/// Jobs come in a burst, and then one by one.
#[test]
fn a_job_that_blocks_the_loop_makes_no_job_unknown() {
    in_each_layout(|layout| {
        for one_way_ms in [0, 20] {
            let mut pool = Pool::new(layout, 0, Duration::ZERO);
            let mut worker = Loop::start(&mut pool);
            (pool.bed).delay(worker.host, Duration::from_millis(one_way_ms));
            for (count, seconds) in [(0, 12), (4, 60), (1, 1), (1, 1), (1, 90)] {
                pool.submit(count);
                let end = pool.bed.now(worker.host).mono;
                worker.run_until(&mut pool, end.saturating_add(seconds * SECOND));
            }
            pool.assert_each_job_runs_once(SECOND);
        }
    });
}
