//! The size of a kept realm's new stream, and the last bytes of a full one.

use tidings::{Outcome, Publish, RealmId, Start};

use crate::backbone::limits::{with_account, with_small_store};
use crate::backbone::nats::{Nats, log_stream};
use crate::backbone::nodes::{connect, publish, read_until, realm, request, subscribe};
use crate::backbone::watched::Watched;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn new_streams_share_half_of_the_room_and_survive_a_crash() {
    let small = "max_file_store: 60MB";
    let alone = Nats::start_plain(&format!("jetstream {{ store_dir: store, {small} }}"));
    let Some(alone) = alone else { return };
    let account = with_account("jetstream { max_file: 60MB }").unwrap();
    let cluster = Nats::cluster_with(&format!("jetstream {{ store_dir: store, {small} }}"));
    for mut servers in [vec![alone], vec![account], cluster.unwrap()] {
        let flags = ["--keep=demo=1d", "--keep=other=1d"];
        let station = Watched::start(&servers[0].url(), &flags);
        station.logs("holds only 12 MiB");
        publish(&connect(&station).await, 0..1).await;
        servers.iter_mut().for_each(Nats::kill);
        servers.iter_mut().for_each(|server| server.restart(|_| ()));
        publish(&connect(&servers[0].station(&flags)).await, 1..2).await;
        let other = format!("tidings_default_log_{}", RealmId::of_name("other"));
        for stream in [log_stream(), other] {
            assert_eq!(servers[0].config(&stream).await.max_bytes, 12 << 20);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_stream_without_room_for_a_size_has_none_and_each_start_says_so() {
    let Some(mut nats) = with_small_store() else {
        return;
    };
    nats.reconfigure("3000000", "1500000");
    Watched::start(&nats.url(), &["--keep=demo=1d"]).logs("no size limit");
    nats.reconfigure("1500000", "100GB");
    let station = Watched::start(&nats.url(), &["--keep=demo", "--keep=other=1d"]);
    station.logs("no size limit");
    let other = format!("tidings_default_log_{}", RealmId::of_name("other"));
    assert_eq!(nats.config(&other).await.max_bytes, 4 << 30);
    assert_eq!(nats.config(&log_stream()).await.max_bytes, -1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn replays_delete_nothing_from_a_full_stream_and_a_deletion_is_reported() {
    let Some(alone) = Nats::start("") else { return };
    for servers in [vec![alone], Nats::cluster().unwrap()] {
        let nats = &servers[0];
        let station = Watched::start(&nats.url(), &["--keep=demo=forever", "--keep-bytes=2MiB"]);
        let node = connect(&station).await;
        publish(&node, 0..2).await;
        let large = Publish::new(realm(), "demo/large", &"x".repeat(900_000)).unwrap();
        assert!(matches!(
            node.publish(large).await,
            Ok(Outcome::Routed { .. })
        ));
        let jetstream = nats.jetstream().await;
        let mut stream = jetstream.get_stream(log_stream()).await.unwrap();
        // An empty entry has 24 bytes, and NATS counts about 110 more for it.
        let size = stream.cached_info().state.bytes.cast_signed() + 100;
        nats.edit(&log_stream(), |config| config.max_bytes = size)
            .await;
        station.reports("is full");
        for _ in 0..5 {
            let mut reader = subscribe(&station, request("demo/a").history(Start::Oldest)).await;
            assert_eq!(read_until(&mut reader, "caught_up").await, "0 1 caught_up");
        }
        assert_eq!(stream.info().await.unwrap().state.first_sequence, 1);
        assert!(!station.log().contains("log_evicting"));

        // A station of an earlier release uses the last bytes, which costs NATS 2.9 an entry.
        if nats.minor_version() == 9 {
            let subject = stream.cached_info().config.subjects[0].clone();
            let entry = [&b"TIDINGS\x01"[..], &[0; 16]].concat();
            let stored = jetstream.publish(subject, entry.into()).await.unwrap();
            stored.await.unwrap();
            station.logs("log_evicting");
        }
    }
}
