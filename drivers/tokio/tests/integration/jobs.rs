//! A worker whose job blocks the thread of its runtime.

use std::sync::mpsc::channel;

use tidings::Outcome;
use tidings_tokio::StationServer;
use tokio::runtime::{Builder, Runtime};

use crate::common::{TIMEOUT, fact, key, node, number, numbered, open, station, subscribe, up};

const TOPIC: &str = "suite/jobs";

#[test]
fn a_job_that_blocks_its_runtime_is_confirmed_and_holds_up_no_job_at_another_station() {
    let remote = Runtime::new().unwrap();
    let second = StationServer::builder(key(2)).listen("tcp://127.0.0.1:0");
    let stations = [station(), second.unwrap()].map(|it| remote.block_on(it.start()).unwrap());
    let [near, far] = [0, 1].map(|n| remote.block_on(up(node(3 + n, &stations[usize::from(n)]))));
    let mut other = remote.block_on(subscribe(&far, open(TOPIC).worker()));
    let worker = node(5, &stations[0]).station(&stations[1].address());

    let own = Builder::new_current_thread().enable_all().build().unwrap();
    own.block_on(async {
        let worker = worker.unwrap().start().unwrap();
        let mut jobs = subscribe(&worker, open(TOPIC).worker()).await;
        jobs.wait_accepted(2, TIMEOUT).await.unwrap();
        let (results, result) = channel();
        remote.spawn(async move {
            let first = near.publish(numbered(TOPIC, 1).one()).await.unwrap();
            // The blocked worker has asked first, so it would get this job too.
            let second = far.enqueue(numbered(TOPIC, 2).one()).await.unwrap();
            let taken = number(&fact(&mut other).await);
            results.send((first, second.await, taken)).unwrap();
        });
        assert_eq!(number(&fact(&mut jobs).await), 1);
        let routed = Outcome::Routed { subscribers: 1 };
        assert_eq!(result.recv_timeout(TIMEOUT), Ok((routed, routed, 2)));
    });
}
