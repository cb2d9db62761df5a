//! Anycast, calls and records between nodes at different stations.

use std::time::{Duration, UNIX_EPOCH};

use tidings::call::{Call, CallError};
use tidings::code::PublishRefusal;
use tidings::record::{Query, RecordDraft, Statement, Subject};
use tidings::{Item, Outcome, WallMs};
use tidings_tokio::generate_key;
use tokio::time::{sleep, timeout};

use crate::backbone::nats::Nats;
use crate::backbone::nodes::{connect, fact, publish, read_until, realm, request, subscribe};
use crate::common::TIMEOUT;

#[tokio::test(flavor = "multi_thread")]
async fn each_anycast_reaches_one_worker_whatever_their_filters() {
    let Some(nats) = Nats::start("") else { return };
    let [a, b] = [(); 2].map(|()| nats.station(&[]));
    let publisher = connect(&a).await;
    let _other = subscribe(&b, request("demo/a/**").worker()).await;
    let _watchers = [
        subscribe(&a, request("demo/a")).await,
        subscribe(&b, request("**")).await,
    ];
    assert_eq!(
        publisher.publish(fact(0).one()).await.unwrap(),
        Outcome::Refused(PublishRefusal::NoWorker)
    );

    let workers = [
        subscribe(&a, request("*/a").worker()).await,
        subscribe(&b, request("demo/**").worker()).await,
    ];
    let pending: Vec<_> = (0..100)
        .map(|job| publisher.try_publish(fact(job).one()).unwrap())
        .collect();
    for outcome in pending {
        assert_eq!(outcome.await, Outcome::Routed { subscribers: 1 });
    }
    publish(&publisher, 100..101).await;
    let mut jobs = Vec::new();
    for mut worker in workers {
        let words = read_until(&mut worker, "100").await;
        assert_ne!(words, "100", "each worker gets a share");
        jobs.extend(words.split(' ').map(|word| word.parse::<u64>().unwrap()));
    }
    jobs.sort_unstable();
    assert_eq!(jobs, Vec::from_iter((0..=100).chain([100])));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_reaches_its_target_and_no_wildcard() {
    let Some(nats) = Nats::start("") else { return };
    let [a, b] = [(); 2].map(|()| nats.station(&[]));
    let (caller, target) = (connect(&a).await, connect(&b).await);
    let mut bystander = subscribe(&a, request("**")).await;
    let call = Call::new(realm(), target.id(), "echo", "hello");
    assert_eq!(caller.call(&call).await, Err(CallError::NoResponder));

    let service = target.serve(realm(), "echo", TIMEOUT).await.unwrap();
    tokio::spawn(async move {
        while let Some(request) = service.next().await {
            let body = request.body().to_ascii_uppercase();
            request.reply(body).unwrap();
        }
    });
    assert_eq!(caller.call(&call).await.unwrap(), b"HELLO");
    publish(&caller, 0..1).await;
    assert!(
        matches!(super::nodes::next(&mut bystander).await, Some(Item::Fact(fact)) if fact.topic() == "demo/a")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn records_reach_every_station_and_a_replayed_one_loses_to_its_tombstone() {
    let Some(nats) = Nats::start("") else { return };
    let [a, b] = [(); 2].map(|()| nats.station(&[]));
    let (issuer, reader) = (connect(&a).await, connect(&b).await);
    let (key, node) = (generate_key().unwrap(), reader.id());
    let now = WallMs::new(UNIX_EPOCH.elapsed().unwrap().as_millis() as u64);
    let statements = [
        Statement::Member { node },
        Statement::Tombstone(Subject::Member(node)),
        Statement::Delegation {
            org: "acme".into(),
            node,
            distributor: false,
        },
    ];
    let records = statements.map(|statement| {
        RecordDraft::new(realm(), statement, now)
            .sign(&key)
            .unwrap()
    });
    for record in &records {
        assert_eq!(issuer.put_record(record).await.unwrap()[0].1, Ok(()));
        let arrival = async {
            while reader.find_records(Query::Key(record.key())).await != Ok(vec![record.clone()]) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TIMEOUT, arrival).await.unwrap();
    }
    drop((issuer, reader, a, b));

    let jetstream = nats.jetstream().await;
    for (bytes, sequence) in [(records[0].as_bytes(), 3), (b"junk", 4)] {
        let sent = jetstream.publish("tidings.default.records.long", bytes.to_vec().into());
        assert_eq!(sent.await.unwrap().await.unwrap().sequence, sequence);
    }
    let station = nats.station(&[]);
    let reader = connect(&station).await;
    for record in &records[1..] {
        assert_eq!(
            reader.find_records(Query::Key(record.key())).await,
            Ok(vec![record.clone()])
        );
    }
}
