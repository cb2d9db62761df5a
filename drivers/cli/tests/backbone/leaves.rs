//! Leaf nodes and JetStream domains.

use std::time::{Duration, Instant};

use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use crate::backbone::headers::{NO_COLON, OtherClient, log_subject, replay};
use crate::backbone::nats::{LONG_RECORDS, Nats, log_stream};
use crate::backbone::nodes::{connect, publish, read_until, request, subscribe};
use crate::backbone::settings::{config, fails_at};
use crate::backbone::watched::Watched;
use crate::common::wait_until;
use crate::daily_use::site::Site;

/// NATS takes 1 MiB in a message by default, and this many bytes need more in base64.
const LONG: usize = 900_000;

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
    let station = Watched::start(&leaf.url(), &["--keep=demo=1d"]);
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

/// A hub with the streams, and a leaf node. Newer servers cut their link if a message on it exceeds
/// `max_payload`, and 2.9 does not check that.
struct Linked {
    hub: Nats,
    leaf: Nats,
    /// The flag that names the hub's domain.
    domain: String,
    _port: TcpSocket,
}

impl Linked {
    fn start() -> Option<Self> {
        let port = reserve_port();
        let [hub, leaf] = settings(&port).map(|settings| Nats::start_plain(&settings));
        Some(Self {
            hub: hub?,
            leaf: leaf?,
            domain: config("domain = 'hub'"),
            _port: port,
        })
    }

    fn far_station(&self, flag: &str) -> Watched {
        Watched::start(&self.leaf.url(), &[&self.domain, "--keep=demo=1d", flag])
    }

    /// Backs the realm up and uploads it again, both through the leaf node. Returns a station that
    /// serves the copy there.
    fn copy(&self, site: &Site) -> Watched {
        let (url, name) = (self.leaf.url(), "--backbone-name=second");
        let backbone = format!("--backbone {url} --backbone-realm demo {}", self.domain);
        site.shell("mkdir host").exits(0);
        site.start(&format!("data backup host copy {backbone}"))
            .exits(0);
        site.start(&format!("data upload copy {backbone} {name}"))
            .exits(0);
        self.far_station(name)
    }

    #[track_caller]
    fn assert_never_cut(&self) {
        let log = self.leaf.log() + &self.hub.log();
        assert!(!log.to_lowercase().contains("maximum payload"), "{log}");
    }
}

fn long_line(letter: &str) -> String {
    letter.repeat(LONG) + "\n"
}

#[test]
#[ignore = "slow"]
fn a_long_fact_arrives_through_a_leaf_node_that_was_down_when_it_was_stored() {
    let Some(mut linked) = Linked::start() else {
        return;
    };
    let mut site = Site::new();
    site.station = linked.hub.station(&["--keep=demo=1d"]);
    let far = linked.far_station("-v");
    let line = format!("sub demo/a --from open --station {}", far.address);
    let reader = site.start(&line).awaits("carried by");
    site.publish("--wait 100s", "first\n").exits(0);
    let reader = reader.awaits("first");

    linked.leaf.stop();
    let lines = long_line("a") + "last\n";
    site.publish("--wait 100s", &lines).exits(0);
    linked.leaf.restart(|_| ());
    wait_until(|| {
        linked.assert_never_cut();
        reader.out().ends_with("last\n")
    });
    assert!(reader.out() == format!("first\n{lines}"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_backup_through_a_leaf_node_is_whole_if_long_facts_begin_and_end_the_stream() {
    let Some(linked) = Linked::start() else {
        return;
    };
    let mut site = Site::new();
    site.station = linked.hub.station(&["--keep=demo=1d"]);
    let lines = long_line("a") + "short\n" + &long_line("b");
    site.publish("--wait 100s", &lines).exits(0);
    site.station.process.signal("-KILL");
    // The station's empty entries precede the first fact.
    let stream = linked.hub.jetstream().await.get_stream(log_stream()).await;
    let (stream, mut first) = (stream.unwrap(), 1);
    while stream.get_raw_message(first).await.unwrap().payload.len() < LONG {
        first += 1;
    }
    stream.purge().sequence(first).await.unwrap();
    let stored = Instant::now();
    tokio::time::sleep(Duration::from_secs(1)).await;

    let copy = linked.copy(&site);
    // The first fact keeps its age, although NATS has stored it again a second later.
    let least = stored.elapsed().as_millis() as u64 - 500;
    assert!(copy.status()["kept"][0]["oldest_ms"].as_u64().unwrap() >= least);
    let line = "sub demo/a --from open --since start --until-now --station";
    let replay = site
        .start(&format!("{line} {}", copy.address))
        .awaits("bbb");
    wait_until(|| replay.out().len() >= lines.len());
    assert!(replay.out() == lines);
    linked.assert_never_cut();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn long_messages_with_malformed_headers_hide_no_fact_behind_a_leaf_node() {
    let Some(linked) = Linked::start() else {
        return;
    };
    let (mut site, mut other) = (Site::new(), OtherClient::connect(&linked.hub));
    site.station = linked.hub.station(&["--keep=demo=1d"]);
    let records = linked.hub.config(LONG_RECORDS).await.subjects.remove(0);
    let (lines, longest) = (
        ["a", "b"].map(long_line),
        vec![0; (1 << 20) - NO_COLON.len()],
    );
    for line in &lines {
        other.store_in_log(NO_COLON);
        site.publish("--wait 100s", line).exits(0);
        other.store(&log_subject(), NO_COLON, &longest);
    }
    other.store(&records, NO_COLON, &longest);

    let far = Watched::spawn(&linked.leaf.url(), &[&linked.domain, "--keep=demo=1d"]);
    wait_until(|| {
        linked.assert_never_cut();
        far.log().contains("skipping the headers")
    });
    assert!(replay(&site, &far.ready()) == lines.concat());
    linked.assert_never_cut();
}
