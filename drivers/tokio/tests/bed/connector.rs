//! A node that dials through a function of the program's. The bed is one such function, and
//! most of these tests use another, with a real station.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU32, Ordering};

use tidings::Sources;
use tidings_suite::help::{TIMEOUT, key};
use tidings_tokio::{Node, NodeBuilder, NodeError, NodeId, StationServer};
use tokio::io::{BufWriter, DuplexStream, copy_bidirectional, duplex};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Only the connector knows this name.
const HOST: &str = "station.invalid";

async fn station() -> StationServer {
    let builder = StationServer::builder(key(1)).listen("tls://127.0.0.1:0");
    builder.unwrap().start().await.unwrap()
}

fn builder(station: &StationServer, pin: NodeId) -> NodeBuilder {
    let address = format!("tls://{pin}@{HOST}:{}", station.local_addr().port());
    Node::builder(key(2)).station(&address).unwrap()
}

/// The stream sends nothing before a flush, and its narrow pipe makes each flush take many polls.
async fn buffered(host: String, port: u16) -> io::Result<BufWriter<DuplexStream>> {
    assert_eq!(host, HOST);
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await?;
    socket.set_nodelay(true)?;
    let (near, mut far) = duplex(100);
    tokio::spawn(async move { copy_bidirectional(&mut far, &mut socket).await });
    Ok(BufWriter::with_capacity(20_000, near))
}

#[tokio::test]
async fn tls_runs_on_a_stream_that_buffers_its_writes() {
    let station = station().await;
    let text = |number: usize| "x".repeat(number * 500);
    let exchange = async {
        let builder = builder(&station, station.id()).connector(buffered);
        let node = Node::open(builder).await.unwrap();
        let mut reader = node.read("demo/x", Sources::Open).await.unwrap();
        for number in 0..50 {
            node.submit("demo/x", &text(number)).await.unwrap();
        }
        for number in 0..50 {
            let fact = reader.next_fact().await.unwrap().unwrap();
            assert_eq!(fact.decode::<String>().unwrap(), text(number));
        }
        assert_eq!(node.status().links[0].links, 1);
        node.finish().await.unwrap();
    };
    timeout(TIMEOUT, exchange).await.unwrap();
}

#[tokio::test]
async fn a_wrong_pin_is_refused_through_a_connector() {
    let station = station().await;
    let open = Node::open(builder(&station, key(9).node_id()).connector(buffered));
    let error = timeout(TIMEOUT, open).await.unwrap().unwrap_err();
    assert!(error.to_string().contains("has another key"), "{error}");
}

#[tokio::test]
async fn a_node_dials_again_after_its_connector_has_panicked() {
    let (station, dials) = (station().await, AtomicU32::new(0));
    let builder = builder(&station, station.id()).connector(move |host, port| {
        assert!(dials.fetch_add(1, Ordering::Relaxed) > 0, "a planted panic");
        buffered(host, port)
    });
    timeout(TIMEOUT, Node::open(builder))
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_connector_that_never_answers_times_out() {
    let bed = crate::private_bed(0);
    let silent = |_, _| std::future::pending::<io::Result<DuplexStream>>();
    let builder = bed.node(bed.invite("pump")).connector(silent);
    let error = Node::open(builder).await.unwrap_err();
    assert!(error.to_string().contains("connect_timeout"), "{error}");
}

/// Returns why a node cannot be opened whose connector always ends with `failure`.
async fn error_after(failure: fn() -> io::Error) -> NodeError {
    let bed = crate::private_bed(0);
    let failing = move |_, _| async move { Err::<DuplexStream, _>(failure()) };
    let builder = bed.node(bed.invite("pump")).connector(failing);
    Node::open(builder).await.unwrap_err()
}

#[tokio::test(start_paused = true)]
async fn open_fails_with_the_error_of_its_connector() {
    const CAUSE: &str = "the proxy wants a password";
    let error = error_after(|| io::Error::other(CAUSE)).await;
    assert!(error.to_string().contains(CAUSE), "{error}");
    assert!(matches!(&error, NodeError::Unreachable(it) if it.code() == "io"));

    let error = error_after(|| io::Error::new(ErrorKind::ConnectionRefused, CAUSE)).await;
    assert!(error.to_string().contains(CAUSE), "{error}");
    assert_eq!(error.io_kind(), Some(ErrorKind::ConnectionRefused));

    let error = error_after(|| ErrorKind::PermissionDenied.into()).await;
    assert!(error.to_string().contains("permission denied"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn open_says_that_its_connector_has_panicked() {
    let error = error_after(|| panic!("a planted panic")).await.to_string();
    assert!(error.contains("the connector has panicked"), "{error}");
}
