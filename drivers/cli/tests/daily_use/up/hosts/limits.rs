//! A restore narrows no setting of a stream, and running hosts follow the new stream.

use std::time::Duration;

use async_nats::jetstream::stream::DiscardPolicy;

use super::Hosts;
use super::moves::{replay, up};
use super::uploads::{stopped_station, upload};
use crate::backbone::nats::{Nats, log_stream, shell};
use crate::common::{TIMEOUT, numbers, wait_until};
use crate::daily_use::site::Site;
use crate::daily_use::up::{publish, realm};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_keeps_the_wider_limits_of_the_stream_that_it_replaces() {
    let Some(nats) = Nats::start("") else { return };
    let mut site = stopped_station("old\n", &["--keep-bytes=2MiB"]);
    site.station = nats.station(&["--keep=demo=30d", "--keep-bytes=8MiB", "--keep-full=refuse"]);
    site.publish("", "new\n").exits(0);
    upload(&site, &nats, "").exits(0);
    let config = nats.config(&log_stream()).await;
    assert_eq!(
        (config.max_age, config.max_bytes, config.discard),
        (Duration::from_hours(30 * 24), 8 << 20, DiscardPolicy::New)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_keeps_the_replicas_of_the_stream_that_it_replaces() {
    let Some(cluster) = Nats::cluster() else {
        return;
    };
    let (site, nats) = (stopped_station("old\n", &[]), &cluster[0]);
    site.write("one.toml", "[station.backbone]\nreplicas = 1\n");
    let config = format!("--config={}", site.folder.join("one.toml").display());
    nats.station(&["--keep=demo=1d", &config]);
    upload(&site, nats, "").exits(0);
    assert_eq!(nats.config(&log_stream()).await.num_replicas, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_running_host_gives_a_new_stream_the_limits_of_the_lost_one() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let mut hosts = Hosts::start(Site::new(), &[nats.url()]);
    let year = Duration::from_hours(365 * 24);
    // Another host has raised the limits, so they are not in this one's settings.
    nats.station(&["--keep=demo=365d", "--keep-full=refuse"]);
    hosts.restart(0);
    nats.restart(shell("rm -r store"));
    let _host = hosts.ups[0]
        .take()
        .unwrap()
        .awaits("NATS has lost the stream");
    let widened = async {
        loop {
            let config = nats.config(&log_stream()).await;
            if (config.max_age, config.discard) == (year, DiscardPolicy::New) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, widened).await.unwrap();
}

#[test]
#[ignore = "slow"]
fn a_running_station_serves_last_values_for_as_long_as_its_stream_now_keeps_them() {
    let Some(nats) = Nats::start("") else { return };
    let mut site = stopped_station("old\n", &[]);
    site.station = nats.station(&["--keep=demo=1s"]);
    upload(&site, &nats, "").exits(0);
    // The upload alone takes longer than the station's own age.
    let last = || site.shell("$T sub demo/a --from open $AT --last --until-now");
    wait_until(|| {
        let mut reader = last();
        reader.running.wait(TIMEOUT);
        reader.out() == "old\n"
    });
}

#[test]
#[ignore = "slow"]
fn a_host_that_started_before_the_upload_serves_its_batch_signatures() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "").feed(numbers(0, 100)).exits(0);
    service.stops("-TERM", 0);
    site.start(&format!("data upload team --backbone {}", nats.url()))
        .exits(0);
    site.start("data backup team copy").exits(0);

    nats.restart(shell("rm -r store"));
    let host = up(&site, "team");
    let restore = site.start("data upload copy").exits(0);
    restore.logged("has batch signatures");
    let _host = host.awaits("turning them on");
    let later = publish(&site, "alice", "--wait 100s").feed(numbers(100, 120));
    later.exits(0);
    let read = replay(&site, "--since start").exits(1).logged("gap");
    assert_eq!(read.out(), numbers(0, 120));
}
