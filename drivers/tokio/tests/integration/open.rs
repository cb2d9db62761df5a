//! `open`, `send`, `submit` and `read`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_tokio::files::{create_key, epoch_file};
use tidings_tokio::{
    Accepted, Node, NodeError, NodeSettings, Notice, OnFull, Reader, RealmId, Sources, Start,
    StationServer, Subscribe, Target,
};
use tokio::time::{sleep, timeout};

use crate::common::{TIMEOUT, closed_address, id, key, station};

const TOPIC: &str = "demo/a";

async fn open() -> (StationServer, Node) {
    let station = station().start().await.unwrap();
    let node = Node::open(station.address()).await.unwrap();
    (station, node)
}

async fn next(reader: &mut Reader) -> Option<u64> {
    let fact = timeout(TIMEOUT, reader.next_fact()).await.unwrap();
    fact.unwrap().map(|fact| fact.decode().unwrap())
}

fn config(folder: &Path, station: &StationServer, more: &str) -> PathBuf {
    let text = format!("[node]\nstations = ['{}']\n{more}", station.address());
    fs::write(folder.join("node.toml"), text).unwrap();
    folder.join("node.toml")
}

#[tokio::test]
async fn send_says_whether_anybody_has_subscribed() {
    let (_station, node) = open().await;
    assert_eq!(node.send(TOPIC, &1).await.unwrap(), Accepted::NoSubscriber);
    let mut reader = node.read(TOPIC, Sources::Open).await.unwrap();
    let routed = Accepted::Routed { subscribers: 1 };
    assert_eq!(node.send(TOPIC, &2).await.unwrap(), routed);
    assert_eq!(next(&mut reader).await, Some(2));
    assert!(matches!(reader.commit(), Err(NodeError::NotResuming)));
}

fn lagging() -> Subscribe {
    let request = Subscribe::new(RealmId::of_name("demo"), TOPIC, Sources::Open);
    request.on_full(OnFull::Lag).queue_capacity(2)
}

#[tokio::test]
async fn read_with_keeps_the_policy_for_a_full_queue() {
    let (_station, node) = open().await;
    let mut reader = node.read_with(lagging()).await.unwrap();
    let mut other = node.read(TOPIC, Sources::Open).await.unwrap();
    for number in 0..10 {
        node.send(TOPIC, &number).await.unwrap();
        assert_eq!(next(&mut other).await, Some(number));
    }
    let first = timeout(TIMEOUT, reader.next_fact()).await.unwrap();
    let is_lag = |notice: &Notice| matches!(notice, Notice::Lagged { .. });
    assert!(
        matches!(&first, Err(NodeError::PossibleLoss(notice)) if is_lag(notice)),
        "{first:?}"
    );
}

#[tokio::test]
async fn a_lagging_reader_is_refused_a_position_file() {
    let ((_station, node), folder) = (open().await, tempfile::tempdir().unwrap());
    let read = node.read_with(lagging());
    let error = read
        .resume(folder.path().join("position"))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("OnFull::Pause"), "{error}");
}

#[tokio::test]
async fn until_now_ends_a_reader_whose_request_lags() {
    let (_station, node) = open().await;
    let mut reader = node.read_with(lagging()).until_now().await.unwrap();
    assert_eq!(next(&mut reader).await, None);
}

#[tokio::test]
async fn an_unknown_outcome_is_an_error_of_send_and_of_finish() {
    let station = station().start().await.unwrap();
    let settings = NodeSettings::new(key(2))
        .station(&station.address())
        .unwrap();
    let node = Node::open(settings.resend_for(Duration::from_secs(1)))
        .await
        .unwrap();
    station.close().await;
    let unknown = |error| match error {
        NodeError::NotAccepted(failed) => failed.unknown + failed.refused,
        other => panic!("{other}"),
    };
    assert_eq!(unknown(node.send(TOPIC, &1).await.unwrap_err()), 1);
    for number in 0..3 {
        node.submit(TOPIC, &number).await.unwrap();
    }
    assert_eq!(unknown(node.finish().await.unwrap_err()), 3);
    assert!(node.submit(TOPIC, &4).await.is_err());
}

#[tokio::test]
async fn a_node_that_does_not_resend_waits_for_its_first_link() {
    let station = station().start().await.unwrap();
    let settings = NodeSettings::new(key(2)).resend_for(Duration::ZERO);
    let settings = settings.station(&station.address()).unwrap();
    let node = Node::open(settings).await.unwrap();
    node.send(TOPIC, &1).await.unwrap();
}

#[tokio::test]
async fn an_address_without_a_scheme_is_no_path() {
    let (station, _) = open().await;
    let port = station.address().rsplit(':').next().unwrap().to_owned();
    let node = Node::open(format!("127.0.0.1:{port}")).await.unwrap();
    node.send(TOPIC, &1).await.unwrap();
}

#[tokio::test]
async fn open_names_an_absent_station_and_fails_at_once_at_a_wrong_one() {
    let settings = NodeSettings::new(key(2))
        .station(&closed_address())
        .unwrap();
    let absent = Node::open(settings.resend_for(Duration::from_millis(300))).await;
    assert!(
        matches!(absent, Err(NodeError::Unreachable(_))),
        "{absent:?}"
    );
    for scheme in ["tcp", "tls"] {
        let station = StationServer::builder(key(1)).listen(&format!("{scheme}://127.0.0.1:0"));
        let station = station.unwrap().start().await.unwrap();
        let port = station.address().rsplit(':').next().unwrap().to_owned();
        let wrong = Node::open(format!("{scheme}://{}@127.0.0.1:{port}", id(3)));
        let wrong = timeout(TIMEOUT, wrong).await.unwrap();
        assert!(
            matches!(&wrong, Err(NodeError::Unreachable(it)) if it.code() == "wrong_station"),
            "{wrong:?}"
        );
    }
}

#[tokio::test]
async fn only_a_publication_touches_the_epoch_file_and_its_epoch_follows_the_stored_one() {
    let (folder, station) = (
        tempfile::tempdir().unwrap(),
        station().start().await.unwrap(),
    );
    let key = folder.path().join("node.key");
    create_key(&key).unwrap();
    fs::remove_file(epoch_file(&key)).unwrap();
    let node = Node::open(config(folder.path(), &station, "key = 'node.key'"))
        .await
        .unwrap();
    let mut reader = node.read(TOPIC, Sources::Open).await.unwrap();
    let message = node.send(TOPIC, &1).await.unwrap_err().to_string();
    assert!(message.contains("the epoch file is missing"), "{message}");

    let stored = 1 << 52;
    fs::write(epoch_file(&key), format!("{stored}\n")).unwrap();
    node.send(TOPIC, &2).await.unwrap();
    let fact = reader.next_fact().await.unwrap().unwrap();
    let skipped = fact.epoch().unwrap() - stored;
    assert!((1..=1_000_000).contains(&skipped) && fact.seq() == 1);
    let now_stored = fs::read_to_string(epoch_file(&key)).unwrap();
    assert!(now_stored.trim().parse::<u64>().unwrap() > stored);
}

#[tokio::test]
async fn an_error_has_the_kind_of_its_cause_and_that_cause_as_its_source() {
    use std::error::Error;
    use std::io::ErrorKind::{ConnectionRefused, NotFound};

    let (folder, (station, node)) = (tempfile::tempdir().unwrap(), open().await);
    let (folder, key_file) = (folder.path(), folder.path().join("node.key"));
    create_key(&key_file).unwrap();
    fs::remove_file(epoch_file(&key_file)).unwrap();
    let open = async |more| Node::open(config(folder, &station, more)).await;
    let settings = |address: &str| NodeSettings::new(key(2)).station(address).unwrap();
    let absent = settings(&closed_address()).resend_for(Duration::from_secs(1));
    let no_epochs = settings(&station.address()).epoch_file(folder.join("none"));
    let resume = |file| node.read(TOPIC, Sources::Open).resume(folder.join(file));
    let member = open("key = 'node.key'").await.unwrap();
    let mut cases = vec![
        (Node::open(folder.join("none")).await.err(), Some(NotFound)),
        (open("key = 'none'").await.err(), Some(NotFound)),
        (open("sources = 'none'").await.err(), Some(NotFound)),
        (
            open("group = 'demo/a'\ngrant = 'none'").await.err(),
            Some(NotFound),
        ),
        (Node::open(no_epochs).await.err(), Some(NotFound)),
        (member.send(TOPIC, &1).await.err(), Some(NotFound)),
        (resume("none/file").await.err(), Some(NotFound)),
        (Node::open(absent).await.err(), Some(ConnectionRefused)),
        (open("unknown = 1").await.err(), None),
        (resume("node.toml").await.err(), None),
        (node.send("*/a", &1).await.err(), None),
    ];
    if cfg!(all(unix, feature = "outbox")) {
        let error = open("key = 'node.key'\noutbox = 'node.key/outbox'")
            .await
            .err();
        cases.push((error, Some(std::io::ErrorKind::NotADirectory)));
    }
    for (error, kind) in cases {
        let error = error.unwrap();
        assert_eq!(error.io_kind(), kind, "{error}");
        let source = error.source().map(|source| source.downcast_ref().unwrap());
        assert_eq!(source.map(std::io::Error::kind), kind, "{error}");
    }
}

#[tokio::test]
async fn the_realm_of_a_file_holds_for_every_topic() {
    let (folder, (station, plain)) = (tempfile::tempdir().unwrap(), open().await);
    let node = Node::open(config(folder.path(), &station, "realm = 'other'"))
        .await
        .unwrap();
    let mut reader = node.read(TOPIC, Sources::Open).await.unwrap();
    assert_eq!(plain.send(TOPIC, &1).await.unwrap(), Accepted::NoSubscriber);
    node.send(TOPIC, &2).await.unwrap();
    assert_eq!(next(&mut reader).await, Some(2));
}

#[tokio::test]
async fn a_reader_that_cannot_work_fails_at_its_start() {
    let (folder, (station, node)) = (tempfile::tempdir().unwrap(), open().await);
    let read = || node.read(TOPIC, Sources::Open);
    let keyless = Node::open(config(folder.path(), &station, "group = 'demo/a'")).await;
    for (error, part) in [
        (node.read(TOPIC, Sources::Members).await.err(), "node.trust"),
        (read().since(Start::Oldest).await.err(), "not_kept"),
        (read().resume_from(Some(b"junk")).await.err(), "no position"),
        (read().resume("/no/such/folder/file").await.err(), "folder"),
        (node.read("*/a", Sources::Open).await.err(), "realm"),
        (keyless.unwrap().send(TOPIC, &1).await.err(), "node.grant"),
    ] {
        let message = error.expect(part).to_string();
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(node.status().subscriptions, 0);
}

#[tokio::test]
async fn the_next_run_continues_after_the_last_commit_also_if_the_node_closed_first() {
    let (folder, (station, writer)) = (tempfile::tempdir().unwrap(), open().await);
    let file = folder.path().join("positions");
    let resume = async || {
        let node = Node::open(station.address()).await.unwrap();
        let reader = node.read(TOPIC, Sources::Open).resume(&file).await;
        (node, reader.unwrap())
    };
    drop(resume().await);
    for number in 0..4 {
        writer.send(TOPIC, &number).await.unwrap();
    }
    for first in [0, 1, 2] {
        let (node, mut reader) = resume().await;
        assert_eq!(next(&mut reader).await, Some(first));
        if first == 1 {
            node.finish().await.unwrap();
        }
        reader.commit().unwrap();
        // This fact is read, but not committed.
        next(&mut reader).await;
    }
}

#[tokio::test]
async fn a_commit_reaches_the_file_while_the_reader_lives_and_a_failure_is_returned() {
    let (folder, (_station, node)) = (tempfile::tempdir().unwrap(), open().await);
    let (home, moved) = (folder.path().join("home"), folder.path().join("moved"));
    fs::create_dir(&home).unwrap();
    let reader = node
        .read(TOPIC, Sources::Open)
        .resume(home.join("positions"));
    let mut reader = reader.await.unwrap();
    node.send(TOPIC, &1).await.unwrap();
    next(&mut reader).await;
    reader.commit().unwrap();
    let has_lane = || {
        fs::read_to_string(home.join("positions"))
            .unwrap()
            .contains(&node.id().to_string())
    };
    let eventually = async |holds: &dyn Fn() -> bool| {
        let wait = async {
            while !holds() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TIMEOUT, wait).await.unwrap();
    };
    eventually(&has_lane).await;

    fs::rename(&home, &moved).unwrap();
    node.send(TOPIC, &2).await.unwrap();
    next(&mut reader).await;
    eventually(&|| matches!(reader.commit(), Err(NodeError::File(_)))).await;
    fs::rename(&moved, &home).unwrap();
    reader.commit().unwrap();
}

#[test]
fn a_builder_has_the_same_defaults_as_an_address() {
    let address = "tcp://127.0.0.1:1";
    let builder = Node::builder(key(2)).station(address).unwrap();
    let of_address = Target::from(address).settings().unwrap();
    for settings in [format!("{builder:?}"), format!("{of_address:?}")] {
        for default in ["order_timeout: 2s", "resend_for: Some(300s)"] {
            assert!(settings.contains(default), "{settings}");
        }
    }
}

#[cfg(feature = "log-store")]
#[tokio::test]
async fn a_plain_subscription_gets_every_fact_that_was_kept_while_its_reader_paused() {
    use tidings_tokio::{LogStore, RealmId, Retention, Subscribe};

    use crate::common::{fact, node, number, subscribe, up};

    let (folder, realm) = (tempfile::tempdir().unwrap(), RealmId::of_name("demo"));
    let store = LogStore::open(folder.path(), realm).unwrap();
    let station = station().keep(store, Retention::default());
    let station = station.start().await.unwrap();
    let reader = up(node(2, &station)).await;
    let mut facts = subscribe(&reader, Subscribe::new(realm, TOPIC, Sources::Open)).await;
    let writer = Node::open(station.address()).await.unwrap();
    for number in 0..5000 {
        writer.submit(TOPIC, &number).await.unwrap();
    }
    writer.finish().await.unwrap();
    // A reader that does not withhold credit gets 100 ms before its queue overflows.
    sleep(Duration::from_millis(500)).await;
    for expected in 0..5000 {
        assert_eq!(number(&fact(&mut facts).await), expected);
    }
}

#[cfg(feature = "log-store")]
#[tokio::test(flavor = "multi_thread")]
async fn history_stays_in_order_behind_pending_signature_checks() {
    use tidings_tokio::{LogStore, RealmId, Retention};

    let folder = tempfile::tempdir().unwrap();
    let store = LogStore::open(folder.path(), RealmId::of_name("demo")).unwrap();
    let station = station()
        .keep(store, Retention::default())
        .start()
        .await
        .unwrap();
    let writer = Node::open(station.address()).await.unwrap();
    for number in 1..=3 {
        writer.send(TOPIC, &number).await.unwrap();
    }
    for number in 4..=200 {
        writer.submit(TOPIC, &number).await.unwrap();
    }
    writer.finish().await.unwrap();

    let node = Node::builder(key(2))
        .verify_threads(2)
        .station(&station.address());
    let node = node.unwrap().start().unwrap();
    // From the second time on, the node knows the signatures of the batches.
    for _ in 0..5 {
        let history = node.read(TOPIC, Sources::Open).since(Start::Oldest);
        let (mut history, mut numbers) = (history.until_now().await.unwrap(), Vec::new());
        while let Some(number) = next(&mut history).await {
            numbers.push(number);
        }
        assert_eq!(numbers, Vec::from_iter(1..=200));
    }
}
