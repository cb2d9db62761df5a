//! An upload that is refused leaves the streams as they were, and the realm working.

use async_nats::jetstream::stream::Config;
use tidings::RealmId;

use super::Hosts;
use super::moves::{replay, up};
use super::uploads::{self, stopped_station, upload};
use crate::backbone::nats::{Nats, log_stream};
use crate::common::Station;
use crate::daily_use::site::Site;
use crate::daily_use::up::{publish, realm};

/// When the realm's stream was created, its configuration, and the number of its first entry.
async fn stream(nats: &Nats) -> (i128, Config, u64) {
    let stream = nats.jetstream().await.get_stream(log_stream()).await;
    let info = stream.unwrap().cached_info().clone();
    let created = info.created.unix_timestamp_nanos();
    (created, info.config, info.state.first_sequence)
}

/// Checks that the site's station still has the line `new`, and accepts another.
fn assert_works(site: &Site) {
    site.publish("--wait 100s", "newer\n").exits(0);
    let read = uploads::replay(site, &site.station.address, "start");
    assert!(read.exits(0).out().ends_with("new\nnewer\n"));
    assert!(!site.folder.join("data/saved-for-upload").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_of_a_trial_with_other_keys_is_refused() {
    let Some(nats) = Nats::start("") else { return };
    let (site, trial) = realm(&[]);
    trial.stops("-TERM", 0);
    site.shell("mv team trial").exits(0);
    let hosts = Hosts::start(site, &[nats.url()]);
    hosts.invite("team alice");
    let site = &hosts.site;
    publish(site, "alice", "-m before").exits(0);
    let before = stream(&nats).await;
    let line = format!("data upload trial --backbone {}", nats.url());
    site.start(&line).exits(2).logged("another key");
    assert_eq!(stream(&nats).await, before);
    publish(site, "alice", "-m after").exits(0);
    assert_eq!(
        replay(site, "--since start").exits(0).out(),
        "before\nafter\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_into_an_older_stream_with_publications_is_refused() {
    let Some(nats) = Nats::start("") else { return };
    let older = nats.station(&["--keep=demo=1d"]);
    let mut site = stopped_station("old\n", &[]);
    site.station = older;
    site.publish("", "new\n").exits(0);
    let before = stream(&nats).await;
    // A killed upload has left the stream closed.
    let closed = vec!["tidings.default.upload.random".to_owned()];
    (nats.edit(&log_stream(), |config| config.subjects = closed)).await;
    upload(&site, &nats, "")
        .exits(2)
        .logged("it has publications");
    assert_eq!(stream(&nats).await, before);
    assert_works(&site);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_that_nats_has_removed_does_not_count_as_uploaded() {
    for is_purged in [true, false] {
        let Some(nats) = Nats::start("") else { return };
        let mut site = stopped_station("old\n", &[]);
        upload(&site, &nats, "").exits(0);
        let uploaded = nats.jetstream().await.get_stream(log_stream()).await;
        let uploaded = uploaded.unwrap();
        if is_purged {
            uploaded.purge().await.unwrap();
        } else {
            // The first entry is a heartbeat.
            uploaded.delete_message(2).await.unwrap();
        }
        site.station = nats.station(&["--keep=demo"]);
        site.publish("", "new\n").exits(0);
        let before = stream(&nats).await;
        let refused = upload(&site, &nats, "").exits(2);
        refused.logged("it has publications").logged("hosts.md");
        assert_eq!(stream(&nats).await, before);
        site.publish("", "newer\n").exits(0);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_without_room_gives_the_stream_back() {
    let Some(nats) = Nats::start_plain("jetstream { store_dir: store, max_file_store: 2MB }")
    else {
        return;
    };
    // The log fits into 1 MiB, but not together with the stream's publications.
    let long = |count| format!("{}\n", "x".repeat(100_000)).repeat(count);
    let mut site = stopped_station(&long(9), &[]);
    upload(&site, &nats, "")
        .exits(2)
        .logged("a smaller --keep-bytes");
    // This station creates the stream without a size.
    nats.station(&[]);
    site.station = nats.station(&["--keep=demo=1d"]);
    site.publish("", long(13) + "new\n").exits(0);
    let before = stream(&nats).await;
    for (flags, advice) in [
        ("--keep-bytes 1MiB", "raise --keep-bytes to at least 3MiB"),
        ("--keep-bytes 8MiB", "a smaller --keep-bytes"),
        ("", "no room for a history of 3 MiB"),
    ] {
        upload(&site, &nats, flags).exits(2).logged(advice);
        assert_eq!(stream(&nats).await, before);
    }
    assert_works(&site);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_deletes_nothing_while_a_replica_is_down() {
    let Some(mut cluster) = Nats::cluster() else {
        return;
    };
    let mut site = stopped_station("old\n", &[]);
    site.station = cluster[0].station(&["--keep=demo=1d"]);
    site.publish("", "new\n").exits(0);
    let before = stream(&cluster[0]).await;
    upload(&site, &cluster[0], "--keep-bytes 1000TiB")
        .exits(2)
        .logged("a smaller --keep-bytes");
    cluster[2].kill();
    upload(&site, &cluster[0], "")
        .exits(2)
        .logged("only 2 of its 3 replicas");
    assert_eq!(stream(&cluster[0]).await, before);
    assert_works(&site);
}

#[test]
#[ignore = "slow"]
fn the_advice_after_the_recipe_for_a_refusal_keeps_a_revoked_member_out() {
    let Some(nats) = Nats::start("") else { return };
    let mut hosts = Hosts::start(Site::new(), &[nats.url()]);
    for name in ["alice", "eve"] {
        hosts.invite(&format!("team {name}"));
    }
    publish(&hosts.site, "alice", "-m before").exits(0);
    hosts.site.start("data backup team good").exits(0);
    hosts.invite("team --revoke eve");
    publish(&hosts.site, "alice", "-m between").exits(0);
    hosts.ups[0].take().unwrap().stops("-TERM", 0);

    let site = &hosts.site;
    site.start("data backup team now").exits(0);
    site.start("data upload now --followed-by good --backbone-name second")
        .exits(2)
        .logged("swap the two");
    let (other, _service) = realm(&["mallory"]);
    publish(&other, "mallory", "-m foreign").exits(0);
    other.start("data backup team copy").exits(0);
    let foreign = other.folder.join("copy");
    let flags = format!("--followed-by {} --backbone-name second", foreign.display());
    site.start(&format!("data upload good {flags}"))
        .exits(2)
        .logged("another key");
    let upload = site.start("data upload good --followed-by now --backbone-name second");
    let log = upload.exits(0).logged("up good. a backup readmits").err();
    let (_, advice) = log.split_once(" up DIR").unwrap();
    let flags = advice.lines().next().unwrap();
    assert_eq!(flags, " --backbone-name second");

    let _up = up(site, &format!("team{flags}"));
    publish(site, "alice", "-m after").exits(0);
    publish(site, "eve", "-m after").exits(4);
    let read = replay(site, "--since start").exits(1).logged("gap");
    assert_eq!(read.out(), "before\nbetween\nafter\n");
    site.start("data check now").exits(0);
}

#[test]
#[ignore = "slow"]
fn a_realm_that_only_the_second_backup_has_is_refused() {
    let Some(nats) = Nats::start("") else { return };
    let mut site = stopped_station("old\n", &[]);
    let data = format!("--data={}", site.folder.join("now").display());
    site.station = Station::start(&[data.as_str(), "--keep=demo=1d", "--keep=other=1d"]);
    site.start("pub other/a AT -m new").exits(0);
    site.station = Station::start(&[]);
    site.write("now/station.toml", "[station]\nkeep = ['demo', 'other']\n");
    let files = format!("now/{}.sqlite*", RealmId::of_name("other"));
    upload(&site, &nats, "--followed-by now")
        .exits(2)
        .logged("realm \"other\"")
        .logged(&files);

    // The refusal's advice uploads that realm.
    site.shell("mkdir apart").exits(0);
    site.shell(&format!("mv {files} apart")).exits(0);
    let line = format!("data upload apart --backbone {}", nats.url());
    site.start(&line).exits(0);
    site.station = nats.station(&["--keep=other"]);
    let read = site.start("sub other/a AT --from open --since start --until-now");
    assert_eq!(read.exits(0).out(), "new\n");
}

#[test]
fn a_folder_cannot_follow_itself() {
    let site = stopped_station("old\n", &[]);
    site.start("data upload data --followed-by ./data --backbone nats://127.0.0.1:1")
        .exits(2)
        .logged("name a later backup");
}
