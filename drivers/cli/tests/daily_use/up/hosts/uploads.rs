//! Uploads that are repeated or killed.

use std::thread::sleep;
use std::time::{Duration, Instant};

use tidings::Seed;

use crate::backbone::nats::Nats;
use crate::common::{Station, numbers, setting, wait_until};
use crate::daily_use::site::{Process, Site};

/// Returns a site whose folder `data` has a log with these lines.
pub(super) fn stopped_station(lines: &str, flags: &[&str]) -> Site {
    let mut site = Site::new();
    let data = format!("--data={}", site.folder.join("data").display());
    site.station = Station::start(&[&[&data, "--keep=demo=7d"], flags].concat());
    site.publish("", lines).exits(0);
    site.station = Station::start(&[]);
    site
}

pub(super) fn upload(site: &Site, nats: &Nats, flags: &str) -> Process {
    site.start(&format!(
        "data upload data --backbone {} {flags}",
        nats.url()
    ))
}

pub(super) fn replay(site: &Site, address: &str, since: &str) -> Process {
    site.start(&format!(
        "sub demo/a --from open --since {since} --until-now --station {address}"
    ))
}

#[test]
#[ignore = "slow"]
fn a_history_that_does_not_fit_is_refused_and_its_removed_start_stays_a_gap() {
    let Some(nats) = Nats::start("") else { return };
    let lines = String::from_iter((0..100).map(|number| format!("{number:030000}\n")));
    let site = stopped_station(&lines, &["--keep-bytes=2MiB", "--keep-full=evict"]);
    upload(&site, &nats, "--keep-bytes 1MiB")
        .exits(2)
        .logged("raise --keep-bytes");
    // A backup has no records if NATS went away after its log.
    site.shell("rm data/records.redb").exits(0);
    upload(&site, &nats, "--keep-bytes 8MiB")
        .exits(0)
        .logged("no records.redb");
    upload(&site, &nats, "").exits(0).logged("uploaded already");

    let data = format!("--data={}", site.folder.join("data").display());
    let stations = [
        nats.station(&["--keep=demo"]),
        Station::start(&[&data, "--keep=demo"]),
    ];
    for (since, code) in [("start", 0), ("1h", 1)] {
        let [uploaded, local] = stations
            .each_ref()
            .map(|at| replay(&site, &at.address, since).exits(code).out());
        assert!(uploaded == local && lines.ends_with(&local) && local.len() > 1 << 20);
    }
}

#[test]
#[ignore = "slow"]
fn an_upload_warns_unless_the_history_leaves_room_for_one_more_age() {
    let Some(nats) = Nats::start("") else { return };
    let lines = String::from_iter((0..100).map(|number| format!("{number:060000}\n")));
    let site = stopped_station(&lines, &["--keep-bytes=10MB"]);
    upload(&site, &nats, "")
        .exits(0)
        .logged("--keep-bytes 17MiB");
    let roomy = upload(&site, &nats, "--backbone-name roomy --keep-bytes 17MiB");
    assert!(!roomy.exits(0).err().contains("--keep-bytes"));
}

#[test]
#[ignore = "slow"]
fn a_cut_log_survives_a_crash_of_the_whole_cluster() {
    let Some(mut cluster) = Nats::cluster() else {
        return;
    };
    let lines = String::from_iter((0..50).map(|number| format!("{number:030000}\n")));
    let site = stopped_station(&lines, &["--keep-bytes=1MiB", "--keep-full=evict"]);
    upload(&site, &cluster[0], "--keep-bytes 8MiB").exits(0);
    let read = |cluster: &[Nats]| {
        let station = cluster[0].station(&["--keep=demo"]);
        replay(&site, &station.address, "1h")
            .exits(1)
            .logged("gap")
            .out()
    };
    let before = read(&cluster);
    assert!(lines.ends_with(&before) && (1..lines.len()).contains(&before.len()));
    cluster.iter_mut().for_each(Nats::kill);
    cluster.iter_mut().for_each(|server| server.restart(|_| ()));
    assert_eq!(read(&cluster).len(), before.len());
}

#[test]
#[ignore = "uploads a log twenty times"]
fn an_upload_that_is_killed_at_random_moments_is_never_served_in_part() {
    let Some(nats) = Nats::start("") else { return };
    let lines = numbers(0, setting("TIDINGS_UPLOAD_LINES", 10_000));
    let site = stopped_station(&lines, &["--keep-bytes=256MiB"]);
    let began = Instant::now();
    upload(&site, &nats, "").exits(0);
    let span = began.elapsed().as_micros() as u64;
    let mut rng = Seed::new([setting("TIDINGS_UPLOAD_SEED", 0) as u8; 32]).fork("kills");
    let mut refusals = 0;
    for round in 0..10 {
        let name = format!("--backbone-name round-{round}");
        let doomed = upload(&site, &nats, &name);
        sleep(Duration::from_micros(rng.below(span)));
        drop(doomed);
        let served = serve(&site, &nats, &name);
        println!(
            "round {round}: {:?} lines",
            served.as_ref().map(|out| out.lines().count())
        );
        refusals += u32::from(served.is_none());
        assert!(served.is_none_or(|out| out.is_empty() || out == lines));
        upload(&site, &nats, &name).exits(0);
        assert!(serve(&site, &nats, &name) == Some(lines.clone()));
    }
    assert!(refusals > 0, "no upload was killed midway");
}

#[test]
#[ignore = "uploads a log twenty times"]
fn an_upload_that_keeps_later_publications_loses_none_if_it_is_killed() {
    let Some(nats) = Nats::start("") else { return };
    let (old, all) = (numbers(0, 1000), numbers(0, 1100));
    let mut site = stopped_station(&old, &["--keep-bytes=256MiB"]);
    let mut rng = Seed::new([setting("TIDINGS_UPLOAD_SEED", 0) as u8; 32]).fork("kills");
    let (mut span, mut saves_left) = (None, 0);
    for round in 0..=10 {
        let name = format!("--backbone-name=round-{round}");
        site.station = nats.station(&["--keep=demo=1d", "--keep-bytes=256MiB", &name]);
        site.publish("", &all[old.len()..]).exits(0);
        site.station = Station::start(&[]);
        if let Some(span) = span {
            let doomed = upload(&site, &nats, &name);
            // The first half mostly waits for the closed stream.
            sleep(Duration::from_micros(rng.between(span / 2, span)));
            drop(doomed);
            saves_left += u32::from(site.folder.join("data/saved-for-upload").exists());
        }
        let began = Instant::now();
        upload(&site, &nats, &name).exits(0);
        span = span.or_else(|| Some(began.elapsed().as_micros() as u64));
        let station = nats.station(&["--keep=demo", &name]);
        assert!(replay(&site, &station.address, "start").exits(1).out() == all);
    }
    println!("{saves_left} of 10 kills left a save");
    assert!(saves_left > 0, "no upload was killed midway");
}

/// The history that a new station serves, unless it refuses the stream.
fn serve(site: &Site, nats: &Nats, name: &str) -> Option<String> {
    let (address, url) = ("tcp://127.0.0.1:PORT", nats.url());
    let station = site.start(&format!(
        "station --keep demo --listen {address} --backbone {url} {name}"
    ));
    let is_ready = || station.out().contains("listening on");
    wait_until(|| is_ready() || station.err().contains("unfinished upload"));
    is_ready().then(|| replay(site, address, "start").exits(0).out())
}
