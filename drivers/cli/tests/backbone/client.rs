//! A station outlives what could stop its NATS client.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tidings::Outcome;
use tidings_nats::{Backbone, Credentials};
use tidings_tokio::{Node, StationServer, generate_key};
use tokio::time::{sleep, timeout};

use crate::backbone::nats::Nats;
use crate::backbone::nodes::{connect, fact, publish, read_until, realm, request};
use crate::common::{TIMEOUT, wait_until};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_station_replaces_a_client_whose_task_has_panicked() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    // The client's task asks for the login when it reconnects.
    let panics = Arc::new(AtomicUsize::new(0));
    let left = Arc::clone(&panics);
    let login = move || {
        let take = |count: usize| count.checked_sub(1);
        let taken = left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take);
        assert!(taken.is_err(), "this panic is part of the test");
        Credentials::Token("any".into())
    };
    let backbone = Backbone::new([nats.url()]).unwrap().realm(realm());
    let builder = StationServer::builder(generate_key().unwrap());
    let builder = builder.listen("tcp://127.0.0.1:0").unwrap();
    let station = backbone.credentials_from(login).start(builder).await;
    let station = station.unwrap();
    let node = Node::builder(generate_key().unwrap());
    let address = station.address();
    let node = node.station(&address).unwrap().start().unwrap();
    let mut reader = node.subscribe(request("demo/a").worker()).unwrap();
    reader.wait_accepted(1, TIMEOUT).await.unwrap();

    // The first attempt to make a new client panics too.
    panics.store(2, Ordering::Relaxed);
    nats.restart(|_| ());
    wait_until(|| panics.load(Ordering::Relaxed) == 0);

    let other = nats.station(&[]);
    let publisher = connect(&other).await;
    publish(&publisher, 0..1).await;
    read_until(&mut reader, "0").await;
    let anycast = async {
        let no_worker = Outcome::Refused(tidings::code::PublishRefusal::NoWorker);
        while publisher.publish(fact(1).one()).await.unwrap() == no_worker {
            sleep(Duration::from_millis(100)).await;
        }
    };
    let (sent, _) = tokio::join!(timeout(TIMEOUT, anycast), read_until(&mut reader, "1"));
    sent.unwrap();

    // The station also listens for the revocations of other stations again. It has none to answer
    // with, so the question times out.
    drop((publisher, other));
    let client = async_nats::connect(nats.url()).await.unwrap();
    let is_unheard = async || {
        let question = async_nats::Request::new().timeout(Some(Duration::from_secs(1)));
        let answer = client.send_request("tidings.default.one.records", question);
        answer.await.unwrap_err().kind() == async_nats::RequestErrorKind::NoResponders
    };
    let heard = async {
        while is_unheard().await {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(TIMEOUT, heard).await.unwrap();
}
