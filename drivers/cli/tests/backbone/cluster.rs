//! Three stations on three servers, which are killed while a publisher keeps sending.
//!
//! `TIDINGS_CLUSTER_PUBLICATIONS=200000` gives the full size.

use std::ops::Range;
use std::time::Duration;

use tidings::{Item, Notice, Outcome};
use tidings_faults::pipeline::reserve_port;
use tidings_tokio::{Node, Subscription, generate_key};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::backbone::nats::{Nats, log_stream};
use crate::backbone::nodes::{fact, request};
use crate::common::{Station, TIMEOUT, setting};

/// The payload that ends the run.
const END: u64 = u32::MAX as u64;
/// Each station is killed, then all of them, and then the leader.
const FAULTS: u64 = 5;

fn node(addresses: &[String]) -> Node {
    let builder = Node::builder(generate_key().unwrap()).resend_for(Duration::ZERO);
    let builder = addresses
        .iter()
        .fold(builder, |builder, at| builder.station(at).unwrap());
    builder.start().unwrap()
}

/// Returns the numbers that were acknowledged.
async fn publish(node: Node, numbers: Range<u64>, sent: watch::Sender<u64>) -> Vec<u64> {
    let mut pending = Vec::new();
    for number in numbers.clone() {
        pending.push(loop {
            match node.try_publish(fact(number)) {
                Ok(outcome) => break outcome,
                Err(_) => sleep(Duration::from_millis(1)).await,
            }
        });
        sent.send_replace(number);
    }
    let mut acknowledged = Vec::new();
    for (number, outcome) in numbers.zip(pending) {
        acknowledged.extend(matches!(outcome.await, Outcome::Routed { .. }).then_some(number));
    }
    acknowledged
}

async fn read(mut subscription: Subscription) -> Vec<u64> {
    let mut numbers = Vec::new();
    while numbers.last() != Some(&END) {
        match timeout(TIMEOUT, subscription.next())
            .await
            .unwrap()
            .unwrap()
        {
            Item::Fact(fact) => numbers.push(fact.decode().unwrap()),
            Item::Notice(notice) => assert!(!matches!(*notice, Notice::Gap { .. }), "{notice:?}"),
            other => panic!("{other:?}"),
        }
    }
    numbers
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn every_acknowledged_publication_arrives_once_and_in_order() {
    let Some(mut servers) = Nats::cluster() else {
        return;
    };
    let total = setting("TIDINGS_CLUSTER_PUBLICATIONS", 3000);
    let urls: Vec<_> = servers.iter().map(Nats::url).collect();
    let start = |index: usize, listen: &str| {
        let flags = [
            "--backbone",
            &urls[index],
            "--backbone-realm=demo",
            "--backbone-batch-signatures",
        ];
        Station::start_at(listen, &flags)
    };
    let ports = [(); 3].map(|()| reserve_port());
    // A restarted station has a new identity, so each resume is one at another station.
    let addresses = ports
        .each_ref()
        .map(|port| format!("tcp://{}", port.local_addr().unwrap()));
    let mut stations = [0, 1, 2].map(|index| start(index, &addresses[index]));

    let (mut readers, mut beginning) = (Vec::new(), Vec::new());
    for at in [&addresses[..], &addresses[..1]] {
        let mut subscription = node(at).subscribe(request("demo/a")).unwrap();
        subscription.wait_accepted(at.len(), TIMEOUT).await.unwrap();
        beginning = subscription.checkpoint().unwrap();
        readers.push(tokio::spawn(read(subscription)));
    }
    let (publisher, mut acknowledged) = (node(&addresses), Vec::new());
    for fault in 0..FAULTS {
        let stream = servers[0]
            .jetstream()
            .await
            .get_stream(log_stream())
            .await
            .unwrap();
        let leader = stream
            .cached_info()
            .cluster
            .clone()
            .unwrap()
            .leader
            .unwrap();
        publisher.connected(3, TIMEOUT).await.unwrap();
        let [first, end] = [fault, fault + 1].map(|share| total * share / FAULTS);
        let (sent, mut progress) = watch::channel(0);
        let round = tokio::spawn(publish(publisher.clone(), first..end, sent));
        let halfway = progress.wait_for(|sent| *sent >= first.midpoint(end));
        timeout(TIMEOUT, halfway).await.unwrap().unwrap();
        let victims = match fault as usize {
            index @ 0..3 => index..index + 1,
            3 => 0..3,
            _ => {
                servers[leader.parse::<usize>().unwrap()].kill();
                0..0
            }
        };
        for station in &mut stations[victims.clone()] {
            station.process.0.kill().unwrap();
        }
        for index in victims {
            stations[index].process.0.wait().unwrap();
            stations[index] = start(index, &addresses[index]);
        }
        acknowledged.extend(timeout(TIMEOUT, round).await.unwrap().unwrap());
    }

    let finish = async {
        while !matches!(
            publisher.publish(fact(END)).await,
            Ok(Outcome::Routed { .. })
        ) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(TIMEOUT, finish).await.unwrap();
    assert!(
        acknowledged.len() as u64 > total / 2,
        "{}",
        acknowledged.len()
    );
    let replay = request("demo/a").resume_from(&beginning).unwrap();
    readers.push(tokio::spawn(read(
        node(&addresses[2..]).subscribe(replay).unwrap(),
    )));
    for (index, reader) in readers.into_iter().enumerate() {
        let numbers = reader.await.unwrap();
        println!(
            "reader {index}: {} delivered, {} acknowledged",
            numbers.len() - 1,
            acknowledged.len()
        );
        assert_eq!(numbers.windows(2).find(|pair| pair[0] >= pair[1]), None);
        assert_eq!(
            acknowledged
                .iter()
                .find(|number| numbers.binary_search(number).is_err()),
            None
        );
    }
}
