//! What a station learns from the state of its stream.

use std::time::Duration;

use tokio::time::sleep;

use crate::backbone::nats::{Nats, log_stream};
use crate::backbone::nodes::{connect, publish, read_three, read_until};
use crate::backbone::watched::Watched;
use crate::common::wait_until;

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_kept_realm_follow_its_stream() {
    let Some(nats) = Nats::start("") else { return };
    let station = Watched::start(&nats.url(), &["--keep=demo=1d"]);
    publish(&connect(&station).await, 0..20).await;
    let stream = nats.jetstream().await.get_stream(log_stream()).await;
    let stored = stream.unwrap().cached_info().state.bytes;
    wait_until(|| {
        let metrics = station.get("/metrics");
        let line = metrics
            .lines()
            .find(|line| line.starts_with("tidings_kept_bytes{"));
        let bytes: f64 = line.unwrap().rsplit(' ').next().unwrap().parse().unwrap();
        (stored..stored + 1000).contains(&(bytes as u64))
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "idles for 150 s"]
async fn idle_stations_store_a_tenth_of_a_heartbeat_every_five_seconds() {
    let Some(nats) = Nats::start("") else { return };
    let stations = [(); 3].map(|()| nats.station(&["--keep=demo=1d"]));
    let (mut reader, _) = read_three(&stations[0]).await;
    let mut stream = nats
        .jetstream()
        .await
        .get_stream(log_stream())
        .await
        .unwrap();
    let before = stream.cached_info().state.messages;
    sleep(Duration::from_secs(150)).await;
    let added = stream.info().await.unwrap().state.messages - before;
    assert!((2..=3).contains(&added), "{added}");
    publish(&connect(&stations[1]).await, 3..4).await;
    assert_eq!(read_until(&mut reader, "3").await, "3");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for the elections of a new cluster"]
async fn a_server_that_becomes_a_cluster_gets_three_replicas_or_a_warning() {
    let (Some(mut lone), Some(mut cluster)) = (Nats::start(""), Nats::cluster()) else {
        return;
    };
    let station = Watched::start(&lone.url(), &["--keep=demo=1d"]);
    cluster[0].stop();
    lone.restart(|folder| {
        std::fs::copy(cluster[0].folder.join("conf"), folder.join("conf")).unwrap();
    });
    let jetstream = cluster[1].jetstream().await;
    for _ in 0..240 {
        if let Ok(stream) = jetstream.get_stream(log_stream()).await {
            let replicas = stream.cached_info().config.num_replicas;
            println!("{replicas} replicas");
            if replicas != 3 {
                station.logs("one replica");
            }
            return;
        }
        sleep(Duration::from_millis(500)).await;
    }
    panic!("the cluster has no stream");
}
