//! Restores from backups that are old or incomplete, and under hosts that keep running.

use super::Hosts;
use super::moves::{replay, up};
use super::uploads;
use crate::backbone::nats::{Nats, log_stream, shell};
use crate::backbone::settings::fails_at;
use crate::common::{numbers, wait_until};
use crate::daily_use::monitoring::{between, monitored_at, request};
use crate::daily_use::site::{Site, is_available};
use crate::daily_use::up::{publish, realm};

fn upload(site: &Site, nats: &Nats, folder: &str) {
    let line = format!("data upload {folder} --backbone {}", nats.url());
    site.start(&line).exits(0);
}

#[test]
#[ignore = "slow"]
fn a_backup_from_before_the_move_leaves_a_gap() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "").feed(numbers(0, 40)).exits(0);
    site.start("data backup team old").exits(0);
    service.stops("-TERM", 0);
    upload(&site, &nats, "team");
    let host = up(&site, "team");
    publish(&site, "alice", "").feed(numbers(40, 100)).exits(0);
    host.stops("-TERM", 0);

    nats.restart(shell("rm -r store"));
    upload(&site, &nats, "old");
    let _host = up(&site, "team").logged("restored from an older backup");
    let read = replay(&site, "--since start").exits(1).logged("gap");
    assert_eq!(read.out(), numbers(0, 40));
}

#[test]
#[ignore = "slow"]
fn a_backup_without_its_backbone_says_so_and_still_brings_its_revocations() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let (site, service) = realm(&["alice", "eve"]);
    publish(&site, "alice", "-m early").exits(0);
    service.stops("-TERM", 0);
    upload(&site, &nats, "team");
    let host = up(&site, "team");
    site.start("data backup team older").exits(0);
    site.start("invite team --revoke eve").exits(0);
    host.stops("-TERM", 0);
    nats.stop();
    let backup = site.start("data backup team newer").exits(1);
    backup.logged("lacks the history and the records");
    let check = site.start("data check newer").exits(1).out();
    assert!(
        check.contains("lacks the history and the records"),
        "{check}"
    );

    nats.restart(shell("rm -r store"));
    let refused = site.start("data upload newer").exits(2);
    refused.logged("--incomplete");
    site.start("data upload newer --incomplete").exits(0);
    let _host = up(&site, "older");
    publish(&site, "alice", "-m late").exits(0);
    publish(&site, "eve", "-m revoked").exits(4);
    site.start("data backup newer next").exits(0);
    site.start("data check next").exits(0);
}

#[test]
#[ignore = "slow"]
fn a_running_host_reports_a_lost_stream_and_the_restore_keeps_what_came_since() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let mut hosts = Hosts::start(Site::new(), &[nats.url()]);
    hosts.invite("team alice");
    hosts.ups[0] = None;
    let site = &hosts.site;
    let host = up(site, "team --metrics 127.0.0.1:0");
    let http = between(&host.err(), "http://", "/metrics");
    publish(site, "alice", "").feed(numbers(0, 100)).exits(0);
    site.start("data backup team copy").exits(0);

    nats.restart(shell("rm -r store"));
    let host = host.awaits("NATS has lost the stream");
    wait_until(|| {
        request(&http, "GET /healthz")
            .1
            .contains("has lost the stream")
    });
    let later = publish(site, "alice", "--wait 100s").feed(numbers(100, 120));
    later.exits(0);
    let read = replay(site, "--since start").exits(1).logged("gap");
    assert_eq!(read.out(), numbers(100, 120));

    let restore = site.start("data upload copy").exits(0);
    restore
        .logged("20 later pub")
        .logged("uploaded 120 pub")
        .logged("remove it after your next backup");
    assert!(!site.folder.join("copy/saved-for-upload").exists());
    let kept = site.start("data check copy/uploaded-saves").exits(0).out();
    assert!(kept.contains("entries: 20"), "{kept}");
    wait_until(|| request(&http, "GET /healthz").0 == 200);
    publish(site, "alice", "-m 120 --wait 100s").exits(0);
    let read = replay(site, "--since start").exits(1).logged("gap");
    assert_eq!(read.out(), numbers(0, 121));
    site.start("data upload copy").exits(0).logged("already");
    host.stops("-TERM", 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_station_on_a_download_gives_a_gap_unless_the_stream_was_sealed() {
    let Some(nats) = Nats::start("") else { return };
    let mut site = Site::new();
    nats.station(&["--keep=demo=2d"]);
    site.station = nats.station(&["--keep=demo=1d", "--keep-full=evict"]);
    site.publish("", numbers(0, 5)).exits(0);
    site.shell("mkdir host").exits(0);
    let backbone = format!("--backbone {} --backbone-realm demo", nats.url());
    site.start(&format!("data backup host backup {backbone}"))
        .exits(0);
    site.publish("", numbers(5, 10)).exits(0);
    nats.edit(&log_stream(), |config| config.sealed = true)
        .await;
    site.start(&format!("data backup host moved {backbone}"))
        .exits(0);

    fails_at(&nats.url(), &[], "is sealed");

    for (folder, lines, code) in [("backup", 5, 1), ("moved", 10, 0)] {
        let station;
        (site, station, _) = monitored_at(site, &format!("--data {folder}/data --keep demo"));
        let log = station.err();
        assert!(log.contains("for 1d") && !log.contains("7/8"), "{log}");
        let read = uploads::replay(&site, &site.station.address, "start").exits(code);
        assert_eq!(read.out(), numbers(0, lines));
        assert_eq!(read.err().contains("restored"), code == 1, "{}", read.err());
    }
}

#[test]
#[ignore = "slow"]
fn an_uploaded_backup_gives_a_gap_but_a_stopped_folder_does_not() {
    let Some(nats) = Nats::start("") else { return };
    let site = uploads::stopped_station("old\n", &[]);
    site.start("data backup data copy").exits(0);
    for (folder, code) in [("copy", 1), ("data", 0)] {
        let name = format!("--backbone-name={folder}");
        upload(&site, &nats, &format!("{folder} {name}"));
        let station = nats.station(&["--keep=demo", &name]);
        let read = uploads::replay(&site, &station.address, "start");
        assert_eq!(read.exits(code).out(), "old\n");
    }
}

#[test]
#[ignore = "slow"]
fn a_backup_gives_its_gap_even_if_it_has_started_on_a_backbone_before_its_upload() {
    let Some(nats) = Nats::start("") else { return };
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m old").exits(0);
    site.start("data backup team copy").exits(0);
    publish(&site, "alice", "-m lost").exits(0);
    service.stops("-TERM", 0);
    up(&site, &format!("copy --backbone {}", nats.url())).stops("-TERM", 0);
    upload(&site, &nats, "copy");
    let _host = up(&site, "copy");
    assert_eq!(replay(&site, "--since start").exits(1).out(), "old\n");
}

#[test]
fn read_only_backups_are_uploaded() {
    let Some(nats) = Nats::start("").filter(|_| is_available("unshare -rm true")) else {
        return;
    };
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m hello").exits(0);
    site.shell("mkdir ro").exits(0);
    site.start("data backup team ro/a").exits(0);
    publish(&site, "alice", "-m again").exits(0);
    service.stops("-TERM", 0);
    site.start("data backup team ro/b").exits(0);
    let line = format!(
        "$T data upload ro/a --followed-by ro/b --backbone {}",
        nats.url()
    );
    let read_only = format!("unshare -rm sh -c 'mount --bind -o ro ro ro && {line}'");
    site.shell(&read_only).exits(0).logged("uploaded 2 pub");
}

#[test]
#[ignore = "slow"]
fn entries_above_a_lowered_max_payload_are_still_read() {
    let Some(mut nats) = Nats::start("max_payload: 1MB") else {
        return;
    };
    let mut hosts = Hosts::start(Site::new(), &[nats.url()]);
    hosts.invite("team alice");
    let lines = format!("first\n{}\nlast\n", "x".repeat(600_000));
    publish(&hosts.site, "alice", "").feed(&lines).exits(0);
    hosts.ups[0] = None;
    nats.reconfigure("max_payload: 1MB", "max_payload: 128KB");
    hosts.restart(0);
    let site = &hosts.site;
    assert!(replay(site, "--since start").exits(0).out() == lines);
    let backup = site.start("data backup team copy").exits(0);
    backup.logged("3 publications and 0 gaps");
}
