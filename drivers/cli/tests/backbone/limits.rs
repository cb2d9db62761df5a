//! The limits of an account, a full store and a slow connection.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::stream::{Config, DiscardPolicy};
use tidings::code::PublishRefusal;
use tidings::{Item, Outcome, Publish, Subscribe};
use tidings_tokio::Node;

use crate::backbone::nats::{LONG_RECORDS, Nats, log_stream};
use crate::backbone::nodes::{
    connect, fact, publish, read_three, read_until, realm, request, subscribe,
};
use crate::backbone::settings::fails_at;
use crate::backbone::watched::Watched;
use crate::common::publish as publish_lines;

const TOO_LARGE: Outcome = Outcome::Refused(PublishRefusal::TooLarge);

/// Starts a server whose clients all use one account with these settings.
pub(crate) fn with_account(settings: &str) -> Option<Nats> {
    Nats::start(&format!(
        "accounts {{ A {{ users: [{{user: me, password: any}}]\n{settings} }} }}\nno_auth_user: me"
    ))
}

fn large(bytes: usize) -> Publish {
    Publish::new(realm(), "demo/large", &"x".repeat(bytes)).unwrap()
}

async fn is_routed(node: &Node, publication: Publish) -> bool {
    matches!(node.publish(publication).await, Ok(Outcome::Routed { .. }))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lowered_max_payload_of_an_account_refuses_only_the_publication_that_exceeds_it() {
    let Some(nats) = with_account("jetstream: enabled, limits { max_payload: 500000 }") else {
        return;
    };
    let station = Watched::start(&nats.url(), &[]);
    nats.reload("500000", "65536");
    let mut reader = subscribe(&station, request("demo/a")).await;
    let node = connect(&station).await;
    let publications = [
        fact(0),
        large(100_000),
        large(40_000),
        large(40_000),
        fact(1),
    ];
    let pending = publications.map(|publication| node.try_publish(publication).unwrap());
    for (index, outcome) in pending.into_iter().enumerate() {
        match (index, outcome.await) {
            (1, outcome) => assert_eq!(outcome, TOO_LARGE),
            (_, outcome) => assert!(matches!(outcome, Outcome::Routed { .. }), "{outcome:?}"),
        }
    }
    assert_eq!(read_until(&mut reader, "1").await, "0 1");
    assert_eq!(node.publish(large(70_000).one()).await.unwrap(), TOO_LARGE);
    station.logs("at most 65536 bytes");
    assert!(station.is_healthy());
    // A station that starts later tells its nodes the limit.
    let later = nats.station(&[]);
    assert!(connect(&later).await.try_publish(large(70_000)).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lowered_max_msg_size_refuses_only_the_publication_that_exceeds_it() {
    let Some(nats) = Nats::start("") else { return };
    let station = Watched::start(&nats.url(), &[]);
    nats.edit(&log_stream(), |config| config.max_message_size = 20_000)
        .await;
    let node = connect(&station).await;
    assert_eq!(node.publish(large(20_000)).await.unwrap(), TOO_LARGE);
    assert!(is_routed(&node, large(10_000)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_keeps_to_max_request_batch() {
    let settings = "jetstream { store_dir: store, limits { max_request_batch: 4 } }";
    let Some(nats) = Nats::start_plain(settings) else {
        return;
    };
    let station = nats.station(&[]);
    let (_, resume) = read_three(&station).await;
    publish(&connect(&station).await, 3..10).await;
    let station = nats.station(&[]);
    let mut reader = subscribe(&station, resume).await;
    assert_eq!(read_until(&mut reader, "9").await, "resumed 3 4 5 6 7 8 9");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_consumers_serve_any_number_of_replays() {
    let Some(nats) = with_account("jetstream { max_consumers: 2 }") else {
        return;
    };
    let (station, mut resumes) = (nats.station(&[]), Vec::new());
    for _ in 0..4 {
        resumes.push(read_three(&station).await.1);
    }
    publish(&connect(&station).await, 3..4).await;
    drop(station);
    nats.delete_consumers(&log_stream()).await;
    let station = Watched::start(&nats.url(), &[]);
    for (rounds, resume) in resumes.into_iter().rev().enumerate() {
        let mut reader = subscribe(&station, resume).await;
        let expected = format!("resumed {}3", "0 1 2 ".repeat(rounds));
        assert_eq!(read_until(&mut reader, "3").await, expected);
    }
    assert!(station.is_healthy());
}

/// Returns a request that resumes before the last entry of the stream.
async fn leave_position(nats: &Nats) -> Subscribe {
    let station = nats.station(&[]);
    let (_, resume) = read_three(&station).await;
    publish(&connect(&station).await, 3..6).await;
    // This appends an empty entry, so a later station begins after the publications.
    subscribe(&station, request("demo/a")).await;
    resume
}

/// Resumes at a station that cannot read earlier entries, because of the limit with this name.
async fn assert_read_fails(station: &Watched, resume: Subscribe, limit: &str) {
    let mut reader = subscribe(station, resume).await;
    assert_eq!(read_until(&mut reader, "gap").await, "gap");
    station.complains(&format!("raise {limit}"));
    publish(&connect(station).await, 9..10).await;
    assert_eq!(read_until(&mut reader, "9").await, "9");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a read is retried for 11 s"]
async fn a_read_without_a_free_consumer_ends_in_a_gap() {
    let Some(nats) = with_account("jetstream { max_consumers: 2 }") else {
        return;
    };
    let resume = leave_position(&nats).await;
    nats.delete_consumers(&log_stream()).await;
    let stranger = pull::Config {
        durable_name: Some("stranger".into()),
        ..pull::Config::default()
    };
    let jetstream = nats.jetstream().await;
    let created = jetstream.create_consumer_on_stream(stranger, log_stream());
    created.await.unwrap();
    let station = Watched::start(&nats.url(), &[]);
    assert_read_fails(&station, resume, "max_consumers").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a read is retried for 11 s"]
async fn a_read_without_a_free_subscription_ends_in_a_gap() {
    let Some(nats) = with_account("jetstream: enabled, limits { max_subscriptions: 10 }") else {
        return;
    };
    let resume = leave_position(&nats).await;
    let (station, mut readers) = (Watched::start(&nats.url(), &[]), Vec::new());
    for number in 0..10 {
        // Only a worker costs the station a subscription in NATS.
        let worker = request(&format!("demo/{number}")).worker();
        readers.push(subscribe(&station, worker).await);
    }
    assert_read_fails(&station, resume, "max_subscriptions").await;
}

pub(crate) fn with_small_store() -> Option<Nats> {
    Nats::start_plain("jetstream { store_dir: store, max_file_store: 3000000 }")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_full_store_refuses_publications_and_serves_reads_until_it_has_room() {
    let Some(nats) = with_small_store() else {
        return;
    };
    let station = Watched::start(&nats.url(), &[]);
    let (_, resume) = read_three(&station).await;
    let node = connect(&station).await;
    publish(&node, 3..6).await;
    for _ in 0..3 {
        assert!(is_routed(&node, large(1_000_000)).await);
    }
    assert!(!is_routed(&node, fact(99)).await);
    station.complains("give JetStream more storage");
    // A node that does not resend knows this refusal as `draining`.
    assert_eq!(
        connect(&station).await.publish(fact(99)).await.unwrap(),
        Outcome::Refused(PublishRefusal::Draining)
    );
    station.logs("not_stored");
    let late = Watched::start(&nats.url(), &[]);
    for station in [&station, &late] {
        let mut reader = subscribe(station, resume.clone()).await;
        assert_eq!(read_until(&mut reader, "5").await, "resumed 3 4 5");
    }

    let _limited = nats.station(&["--keep-bytes=2MiB"]);
    station.reports("200 OK");
    assert_eq!(publish_lines(&station, &[], "hello").0, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn keep_bytes_leaves_room_in_the_store() {
    let Some(nats) = with_small_store() else {
        return;
    };
    // This station creates the stream without a limit.
    nats.station(&[]);
    let station = Watched::start(&nats.url(), &["--keep-bytes=1MiB"]);
    let node = connect(&station).await;
    for _ in 0..10 {
        assert!(is_routed(&node, large(400_000)).await);
    }
    assert!(station.is_healthy());
    // A station without the setting leaves the limit alone.
    nats.station(&[]);
    assert_eq!(nats.config(&log_stream()).await.max_bytes, 1 << 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_requires_max_bytes_works_with_keep_bytes() {
    let Some(nats) = with_account("jetstream { max_bytes_required: true }") else {
        return;
    };
    fails_at(&nats.url(), &[], "set keep_bytes");
    let station = nats.station(&["--keep-bytes=2MiB"]);
    assert_eq!(publish_lines(&station, &[], "hello").0, 0);
    let Config { discard, .. } = nats.config(LONG_RECORDS).await;
    assert_eq!(discard, DiscardPolicy::New);
}

/// Relays to a server at 250 KB/s in each direction. Returns the relay's URL.
fn throttle(nats: &Nats) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (url, target) = (
        format!("nats://{}", listener.local_addr().unwrap()),
        nats.address(),
    );
    let copy = |mut from: TcpStream, mut to: TcpStream| {
        let mut buffer = [0; 5000];
        while let Ok(len @ 1..) = from.read(&mut buffer)
            && to.write_all(&buffer[..len]).is_ok()
        {
            thread::sleep(Duration::from_micros(4 * len as u64));
        }
        to.shutdown(Shutdown::Both).ok();
    };
    thread::spawn(move || {
        for station in listener.incoming().flatten() {
            let server = TcpStream::connect(target).unwrap();
            let (from, to) = (station.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || copy(from, to));
            thread::spawn(move || copy(server, station));
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_long_publication_on_a_slow_connection_is_stored_once() {
    let Some(nats) = Nats::start("") else { return };
    let station = Watched::start(&throttle(&nats), &[]);
    let mut reader = subscribe(&station, request("demo/large")).await;
    // The publisher stops waiting after 5 s, but the station carries on.
    _ = connect(&station)
        .await
        .publish(large(900_000))
        .await
        .unwrap();
    assert!(matches!(
        super::nodes::next(&mut reader).await,
        Some(Item::Fact(_))
    ));
    publish(&connect(&station).await, 0..1).await;
    let stream = nats.jetstream().await.get_stream(log_stream()).await;
    let stored = stream.unwrap().cached_info().state.bytes;
    assert!((900_000..1_000_000).contains(&stored), "{stored}");
    assert!(station.is_healthy());
    assert!(!station.log().contains("retrying"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "the backlog takes 25 s"]
async fn a_backlog_on_a_slow_connection_is_no_outage() {
    let Some(nats) = Nats::start("") else { return };
    let (fast, slow) = (nats.station(&[]), Watched::start(&throttle(&nats), &[]));
    let mut reader = subscribe(&slow, request("demo/a")).await;
    let (node, delayed) = (connect(&fast).await, connect(&slow).await);
    for _ in 0..7 {
        assert!(is_routed(&node, large(900_000)).await);
    }
    // The station reads this entry back after the backlog, and so later than an outage begins.
    let sent = Instant::now();
    _ = delayed.publish(fact(0)).await.unwrap();
    assert_eq!(read_until(&mut reader, "0").await, "0");
    assert!(sent.elapsed() > Duration::from_secs(15));
    assert_eq!(slow.counter("backbone_outages"), 0);
    assert!(slow.is_healthy());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn one_connection_is_enough_although_repeated_crashes_look_like_a_malformed_header() {
    let Some(mut nats) = Nats::start("max_connections: 1") else {
        return;
    };
    let station = Watched::start(&nats.url(), &[]);
    let (mut reader, _) = read_three(&station).await;
    for number in 3..5 {
        nats.kill();
        nats.restart(|_| ());
        let line = format!("{number}\n");
        assert_eq!(
            crate::common::publish(&station, &["--wait=100s"], &line).0,
            0
        );
    }
    station.logs("check max_connections");
    publish(&connect(&station).await, 9..10).await;
    assert!(!read_until(&mut reader, "9").await.contains("gap"));
}
