//! How `send`, `submit` and `read` block. The tokio driver's tests cover the shared rules.

use std::time::Duration;

use tidings::call::Call;
use tidings_mio::{Node, NodeError, Sources};

use crate::common::{TIMEOUT, dialling, realm, station};

const TOPIC: &str = "demo/a";

#[test]
fn a_stream_beyond_every_window_arrives_in_order_and_resumes_after_its_commit() {
    const COUNT: u64 = 20_000;
    let (folder, station) = (tempfile::tempdir().unwrap(), station());
    let node = Node::open(station.address()).unwrap();
    let resume = || {
        let read = node.read(TOPIC, Sources::Open);
        let mut reader = read
            .resume(folder.path().join("positions"))
            .start()
            .unwrap();
        reader.set_timeout(TIMEOUT);
        reader
    };
    let (mut reader, writer) = (resume(), Node::open(station.address()).unwrap());
    let writer = std::thread::spawn(move || {
        (0..COUNT).try_for_each(|number| writer.submit(TOPIC, &number))?;
        writer.finish()
    });
    for number in 0..COUNT {
        if number == COUNT - 10 {
            drop(reader);
            reader = resume();
        }
        let fact = reader.next_fact().unwrap().unwrap();
        assert_eq!(fact.decode::<u64>().unwrap(), number);
        reader.commit().unwrap();
    }
    writer.join().unwrap().unwrap();
}

#[test]
fn close_and_a_drop_deliver_what_was_submitted() {
    const COUNT: u64 = 3000;
    let station = station();
    let node = Node::open(station.address()).unwrap();
    let mut reader = node.read(TOPIC, Sources::Open).start().unwrap();
    reader.set_timeout(TIMEOUT);
    for closes in [true, false] {
        let writer = Node::open(station.address()).unwrap();
        (0..COUNT).for_each(|number| writer.submit(TOPIC, &number).unwrap());
        if closes {
            writer.close().unwrap();
        }
        drop(writer);
        for number in 0..COUNT {
            let fact = reader.next_fact().unwrap().unwrap();
            assert_eq!(fact.decode::<u64>().unwrap(), number);
        }
    }
}

#[test]
fn a_reader_times_out_and_ends_with_its_node() {
    let station = station();
    let node = Node::open(station.address()).unwrap();
    let mut reader = node.read(TOPIC, Sources::Open).start().unwrap();
    reader.set_timeout(Duration::from_millis(50));
    assert!(matches!(reader.next_fact(), Err(NodeError::TimedOut)));
    reader.set_timeout(TIMEOUT);
    let waiting = std::thread::spawn(move || reader.next_fact().unwrap().is_none());
    node.finish().unwrap();
    assert!(waiting.join().unwrap());
}

#[test]
fn the_facts_of_a_reader_continue_after_a_timeout_and_end_with_its_node() {
    let station = station();
    let node = Node::open(station.address()).unwrap();
    let mut reader = node.read(TOPIC, Sources::Open).start().unwrap();
    reader.set_timeout(Duration::from_millis(10));
    let mut facts = reader.facts();
    assert!(matches!(facts.next(), Some(Err(NodeError::TimedOut))));
    node.send(TOPIC, &1).unwrap();
    assert_eq!(
        facts.find_map(Result::ok).unwrap().decode::<u8>().unwrap(),
        1
    );
    node.abort();
    assert!(facts.next().is_none());
}

#[test]
fn the_requests_of_a_service_end_with_its_node() {
    let station = station();
    let [server, caller] = [(); 2].map(|()| Node::open(station.address()).unwrap());
    let service = server.serve(realm(), "ping", TIMEOUT).unwrap();
    let serving = std::thread::spawn(move || {
        let answered = service.requests().map(|request| request.reply("pong"));
        answered.filter(Result::is_ok).count()
    });
    for _ in 0..2 {
        let call = Call::new(realm(), server.id(), "ping", "");
        assert_eq!(caller.call(&call).unwrap(), b"pong");
    }
    server.abort();
    assert_eq!(serving.join().unwrap(), 2);
}

#[test]
fn a_flush_counts_the_publications_without_an_answer() {
    let station = station();
    let settings = dialling(2, &station.address()).resend_for(Duration::from_secs(1));
    let node = Node::open(settings).unwrap();
    station.close();
    (0..3).for_each(|number| node.submit(TOPIC, &number).unwrap());
    let Err(NodeError::NotAccepted(failed)) = node.flush() else {
        panic!("the flush has succeeded");
    };
    assert_eq!(failed.unknown + failed.refused, 3);
    node.flush().unwrap();
}

#[test]
#[cfg(feature = "log-store")]
fn current_values_wait_for_a_change_time_out_and_end_with_their_node() {
    use tidings::latest::{Change, Status};
    use tidings_mio::{LogStore, RealmId, Retention, StationServer};

    let folder = tempfile::tempdir().unwrap();
    let store = LogStore::open(&folder.path().join("log"), RealmId::of_name("demo")).unwrap();
    let settings = crate::common::settings().keep(store, Retention::default());
    let station = StationServer::start(settings).unwrap();
    let node = Node::open(station.address()).unwrap();
    node.send(TOPIC, &1).unwrap();
    let mut state = node.latest("demo/*", Sources::Open).unwrap();
    assert_eq!(state.get(TOPIC).unwrap().decode::<u8>().unwrap(), 1);
    state.set_timeout(Duration::from_millis(10));
    assert!(matches!(state.changed(), Ok(Some(Change::Set(_)))));
    assert!(matches!(
        state.changed(),
        Ok(Some(Change::Status(Status::Live)))
    ));
    assert!(matches!(state.changed(), Err(NodeError::TimedOut)));
    state.set_timeout(TIMEOUT);
    node.clear(TOPIC).unwrap();
    assert!(matches!(
        state.changes().next(),
        Some(Ok(Change::Removed(_)))
    ));
    node.finish().unwrap();
    assert!(state.changes().all(|change| change.is_ok()));
    assert_eq!(state.status(), Status::Offline);
}
