//! Leaf nodes and JetStream domains.

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use crate::backbone::nats::{Nats, log_stream};
use crate::backbone::nodes::{connect, publish, read_until, request, subscribe};
use crate::backbone::settings::{config, fails_at};
use crate::backbone::watched::Watched;
use crate::common::wait_until;

/// The settings of a hub and of its leaf node, each with a JetStream domain of that name. The
/// hub accepts leaf nodes on `port`.
fn settings(port: &TcpSocket) -> [String; 2] {
    let host = port.local_addr().unwrap();
    [
        ("hub", format!("listen: '{host}'")),
        ("leaf", format!("remotes: [{{ url: 'nats://{host}' }}]")),
    ]
    .map(|(name, leaf)| {
        format!(
            "server_name: {name}\njetstream {{ store_dir: store, domain: {name} }}\nleafnodes {{ {leaf} }}"
        )
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_station_at_a_leaf_node_shares_the_streams_of_its_domain() {
    let port = reserve_port();
    let [hub, leaf] = settings(&port).map(|settings| Nats::start_plain(&settings));
    let (Some(hub), Some(leaf)) = (hub, leaf) else {
        return;
    };
    let near = hub.station(&[]);
    let far = Watched::start(&leaf.url(), &[&config("domain = 'hub'")]);
    let mut reader = subscribe(&near, request("demo/a")).await;
    publish(&connect(&far).await, 0..3).await;
    assert_eq!(read_until(&mut reader, "2").await, "0 1 2");

    fails_at(&leaf.url(), &[], "give all stations the same domain");
    let stream = leaf.jetstream().await.get_stream(log_stream()).await;
    assert!(stream.is_err(), "the refused station left a stream");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_leaf_node_is_not_taken_for_a_cluster() {
    let port = reserve_port();
    let Some(leaf) = Nats::start_plain(&settings(&port)[1]) else {
        return;
    };
    let station = Watched::start(&leaf.url(), &["--keep=demo"]);
    publish(&connect(&station).await, 0..1).await;
    assert!(!station.log().contains("one replica"));
    assert_eq!(leaf.config(&log_stream()).await.num_replicas, 1);
    fails_at(
        &leaf.url(),
        &[&config("replicas = 3\nname = 'other'")],
        "set replicas to 1",
    );
}

#[test]
#[ignore = "slow"]
fn two_streams_on_one_subject_are_reported_when_their_servers_connect() {
    let port = reserve_port();
    let [hub, leaf] = settings(&port);
    let Some(mut hub) = Nats::start_plain(&hub) else {
        return;
    };
    hub.station(&[]);
    hub.stop();
    let leaf = Nats::start_plain(&leaf).unwrap();
    let station = Watched::start(&leaf.url(), &[]);
    wait_until(|| station.is_healthy());
    hub.restart(|_| ());
    station.complains("a stream in another JetStream domain");
    fails_at(&hub.url(), &[], "keep the stream only there");
}
