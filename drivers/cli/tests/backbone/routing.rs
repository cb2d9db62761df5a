//! Anycast, calls and records between nodes at different stations.

use std::time::{Duration, UNIX_EPOCH};

use tidings::call::{Call, CallError};
use tidings::code::PublishRefusal;
use tidings::record::{Query, RecordDraft, Statement, Subject};
use tidings::{Item, Outcome, WallMs};
use tidings_tokio::{Node, Subscription, generate_key};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{sleep, timeout};

use crate::backbone::nats::Nats;
use crate::backbone::nodes::{connect, fact, publish, realm, request, subscribe};
use crate::common::{Station, TIMEOUT};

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
    let (taken, mut jobs) = unbounded_channel();
    for (index, worker) in workers.into_iter().enumerate() {
        tokio::spawn(work(worker, index, taken.clone()));
    }
    // A station prefers its own workers. This one has none, so NATS chooses for each job.
    let third = nats.station(&[]);
    let publisher = connect(&third).await;
    let mut shares = [0; 2];
    for job in 0..100 {
        let outcome = publisher.publish(fact(job).one()).await.unwrap();
        assert_eq!(outcome, Outcome::Routed { subscribers: 1 });
        let (index, number) = jobs.recv().await.unwrap();
        assert_eq!(number, job);
        shares[index] += 1;
    }
    assert!(jobs.is_empty() && !shares.contains(&0), "{shares:?}");
}

/// Reports each job that a worker takes, with the worker's index.
async fn work(mut worker: Subscription, index: usize, taken: UnboundedSender<(usize, u64)>) {
    while let Some(item) = worker.next().await {
        if let Item::Fact(job) = item {
            taken.send((index, job.decode().unwrap())).ok();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn orderly_restarts_of_the_workers_stations_lose_no_job_and_repeat_none() {
    let Some(nats) = Nats::start("") else { return };
    let (home, mut stations) = (nats.station(&[]), [(); 2].map(|()| nats.station(&[])));
    let builder = Node::builder(generate_key().unwrap());
    let sender = builder.station(&home.address).unwrap().start().unwrap();
    let (taken, mut jobs) = unbounded_channel();
    let start_worker = async |station: &Station| {
        let worker = subscribe(station, request("demo/a").worker()).await;
        tokio::spawn(work(worker, 0, taken.clone())).abort_handle()
    };
    let mut workers = [
        start_worker(&stations[0]).await,
        start_worker(&stations[1]).await,
    ];
    let (mut sent, mut seen) = (0, Vec::new());
    for index in (0..20).map(|round| round % 2) {
        let burst = (sent..sent + 30).map(|job| sender.try_publish(fact(job).one()).unwrap());
        let outcomes = Vec::from_iter(burst);
        sent += 30;
        while seen.len() as u64 <= sent - 30 {
            seen.push(timeout(TIMEOUT, jobs.recv()).await.unwrap().unwrap().1);
        }
        stations[index].process.signal("-TERM");
        assert_eq!(block_in_place(|| stations[index].process.wait(TIMEOUT)), 0);
        for outcome in outcomes {
            assert_eq!(outcome.await, Outcome::Routed { subscribers: 1 });
        }
        workers[index].abort();
        stations[index] = block_in_place(|| nats.station(&[]));
        workers[index] = start_worker(&stations[index]).await;
    }
    while (seen.len() as u64) < sent {
        seen.push(timeout(TIMEOUT, jobs.recv()).await.unwrap().unwrap().1);
    }
    seen.extend(std::iter::from_fn(|| jobs.try_recv().ok()).map(|(_, job)| job));
    seen.sort_unstable();
    assert_eq!(seen, Vec::from_iter(0..sent));
}

/// The station forwards no request until the service has left, and then to its own subscription.
#[tokio::test(flavor = "multi_thread")]
async fn no_call_times_out_when_a_service_at_its_callers_station_stops() {
    let Some(nats) = Nats::start("") else { return };
    let station = nats.station(&[]);
    let caller = connect(&station).await;
    for _ in 0..10 {
        let target = connect(&station).await;
        let service = target.serve(realm(), "echo", TIMEOUT).await.unwrap();
        let call = Call::new(realm(), target.id(), "echo", "");
        let mut calls = JoinSet::new();
        let stop = async {
            service.next().await.unwrap().reply("").unwrap();
            drop(service);
            target.finish().await.unwrap();
        };
        let keep_calling = async {
            while calls.len() < 500 {
                let (caller, call) = (caller.clone(), call.clone());
                calls.spawn(async move { caller.call(&call).await });
                sleep(Duration::from_millis(1)).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = stop => {}
            () = keep_calling => {}
        }
        for result in calls.join_all().await {
            assert_ne!(result, Err(CallError::TimedOut));
        }
    }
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
