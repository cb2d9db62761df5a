//! Terms, which have a stream of their own.

use std::time::{Duration, UNIX_EPOCH};

use async_nats::jetstream::stream::Config;
use tidings::code::RecordRefusal;
use tidings::record::{Query, Record, RecordDraft, RecordError, Statement, Term};
use tidings::{NodeId, WallMs};
use tidings_tokio::{Node, generate_key};
use tokio::time::{sleep, timeout};

use crate::backbone::limits::with_account;
use crate::backbone::nats::{LONG_RECORDS, Nats};
use crate::backbone::nodes::{connect, realm};
use crate::backbone::settings::fails_at;
use crate::backbone::watched::Watched;
use crate::common::TIMEOUT;

const TERMS: &str = "tidings_default_records_terms";

fn sign(statement: Statement) -> Record {
    let now = WallMs::new(UNIX_EPOCH.elapsed().unwrap().as_millis() as u64);
    let draft = RecordDraft::new(realm(), statement, now);
    draft.sign(&generate_key().unwrap()).unwrap()
}

fn term() -> Record {
    sign(Statement::Term(Term::new(NodeId::new([1; 32]))))
}

fn member() -> Record {
    let node = NodeId::new([1; 32]);
    sign(Statement::Member { node })
}

async fn put(node: &Node, record: &Record) -> Result<(), RecordError> {
    node.put_record(record).await.unwrap().remove(0).1
}

async fn eventually(mut condition: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !condition().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, wait).await.unwrap();
}

async fn wait_until_served(station: &Watched, record: &Record) {
    let node = connect(station).await;
    let expected = Ok(vec![record.clone()]);
    eventually(async || node.find_records(Query::Key(record.key())).await == expected).await;
}

/// Whether the stream exists, and has the record as its last message.
async fn ends_with(nats: &Nats, stream: &str, record: &Record) -> bool {
    let Ok(stream) = nats.jetstream().await.get_stream(stream).await else {
        return false;
    };
    let last = stream.cached_info().state.last_sequence;
    let message = stream.get_raw_message(last).await;
    message.is_ok_and(|message| message.payload == record.as_bytes())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_term_creates_its_stream_and_a_deleted_one_is_filled_again() {
    let Some(nats) = Nats::start("") else { return };
    let [a, b] = [(); 2].map(|()| Watched::start(&nats.url(), &[]));
    let (issuer, member, term) = (connect(&a).await, member(), term());
    let jetstream = nats.jetstream().await;
    assert_eq!(put(&issuer, &member).await, Ok(()));
    assert!(jetstream.get_stream(TERMS).await.is_err());

    assert_eq!(put(&issuer, &term).await, Ok(()));
    assert!(ends_with(&nats, TERMS, &term).await);
    assert!(ends_with(&nats, LONG_RECORDS, &member).await);
    wait_until_served(&b, &term).await;
    assert_eq!(a.counter("records_rewritten"), 0);

    drop(a);
    jetstream.delete_stream(TERMS).await.unwrap();
    eventually(async || ends_with(&nats, TERMS, &term).await).await;
    b.logs("writing them back");

    nats.edit(TERMS, |config| config.max_age = Duration::from_hours(1))
        .await;
    fails_at(&nats.url(), &[], "raise its max_age");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn stations_serve_without_room_for_the_stream_and_store_their_terms_once_there_is() {
    let Some(nats) = with_account("jetstream { max_streams: 4 }") else {
        return;
    };
    let foreign = Config {
        name: "foreign".into(),
        ..Config::default()
    };
    let jetstream = nats.jetstream().await;
    jetstream.create_stream(foreign).await.unwrap();
    let [a, b] = [(); 2].map(|()| Watched::start(&nats.url(), &[]));
    let (issuer, member, term) = (connect(&a).await, member(), term());
    let not_stored = Err(RecordError::Refused(RecordRefusal::NotStored));
    assert_eq!(put(&issuer, &term).await, not_stored);
    a.logs("raise max_streams");
    // This record shares a batch with the term, which the station offers again.
    assert_eq!(put(&issuer, &member).await, Ok(()));
    for record in [&term, &member] {
        wait_until_served(&b, record).await;
    }
    assert!(a.is_healthy() && b.is_healthy());

    jetstream.delete_stream("foreign").await.unwrap();
    eventually(async || ends_with(&nats, TERMS, &term).await).await;
}
