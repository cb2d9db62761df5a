//! An operator deletes entries from a log, and leaves no trace in its numbers or checksums.

use std::fs;
use std::path::Path;

use tidings::store::{Commit, Entry, Event, Read, Request};
use tidings::{RealmId, WallMs, topic};
use tidings_store::LogStore;

use super::{READ, REPLAY, Realm, notices};
use crate::backbone::nats::{Nats, log_stream};
use crate::common::{numbers, wait_until};
use crate::daily_use::mesh::{silent_peer, station};
use crate::daily_use::site::{Process, Site};

/// Each of these runs has a tally, four facts and another tally.
const RUNS: [&str; 3] = ["audit", "audit", "other"];

#[derive(Clone, Copy, Debug)]
enum Deletion {
    Nothing,
    Tail,
    Run,
    Topic,
    AllBeforeTheLastTally,
    LastRunWithItsTallies,
}

const LOSSES: [(Deletion, &str); 4] = [
    (Deletion::Tail, "skipped"),
    (Deletion::Run, "skipped"),
    (Deletion::Topic, "skipped"),
    (Deletion::AllBeforeTheLastTally, "starts_late"),
];

impl Deletion {
    /// Returns what is left of a log.
    fn apply<T: Clone>(self, log: &[T], is_tally: impl Fn(&T) -> bool) -> Vec<T> {
        assert_eq!(log.iter().filter(|it| is_tally(it)).count(), 2 * RUNS.len());
        let is_deleted = |at: usize| {
            let tallies = log[..=at].iter().filter(|it| is_tally(it)).count();
            let is_fact_after = |count| tallies == count && !is_tally(&log[at]);
            match self {
                Self::Nothing => false,
                Self::Tail => is_fact_after(1) && is_tally(&log[at + 1]),
                Self::Run => is_fact_after(3),
                Self::Topic => is_fact_after(5),
                Self::AllBeforeTheLastTally => tallies < 6,
                Self::LastRunWithItsTallies => tallies >= 5,
            }
        };
        let left = (0..log.len()).filter(|at| !is_deleted(*at));
        left.map(|at| log[at].clone()).collect()
    }
}

/// The publications in a stopped station's log.
pub(super) fn entries(data: &Path) -> Vec<Entry> {
    let mut store = LogStore::open(data, RealmId::of_name("demo")).unwrap();
    let (until, mut all, mut after) = (store.contents().extent.last, Vec::new(), 0);
    while after < until {
        let read = Read {
            after,
            until,
            filter: None,
            last_values: false,
            max_bytes: 1 << 20,
        };
        let Event::Read(page) = store.handle(Request::Read(read)) else {
            panic!("cannot read the log");
        };
        after = page.through;
        all.extend(page.entries.into_iter().filter(|it| !it.topic.is_empty()));
    }
    all
}

/// Replaces a stopped station's log with an intact one that has these entries.
pub(super) fn forge(data: &Path, entries: Vec<Entry>) {
    let realm = RealmId::of_name("demo");
    for suffix in ["", "-wal", "-shm"] {
        fs::remove_file(data.join(format!("{realm}.sqlite{suffix}"))).ok();
    }
    // A dishonest operator also removes the evidence of the earlier log.
    fs::remove_file(data.with_file_name("station.key.logs")).ok();
    fs::remove_file(data.join(format!("{realm}.running"))).ok();
    let renumbered = (1..)
        .zip(entries)
        .map(|(number, it)| (Entry { number, ..it }, None));
    let commit = Commit {
        entries: renumbered.collect(),
        state: None,
        remove_before: WallMs::new(0),
        max_bytes: u64::MAX,
        usage: None,
    };
    let stored = LogStore::open(data, realm)
        .unwrap()
        .handle(Request::Commit(commit));
    assert!(matches!(
        stored,
        Event::Committed {
            is_stored: true,
            ..
        }
    ));
}

fn delete(data: &Path, log: &[Entry], deletion: Deletion) {
    forge(
        data,
        deletion.apply(log, |entry| topic::is_tally(&entry.topic)),
    );
}

#[test]
#[ignore = "slow"]
fn each_deletion_from_a_log_fails_the_replay_and_its_export() {
    let mut realm = Realm::start(Site::new());
    RUNS.iter()
        .for_each(|topic| realm.publish(topic, &numbers(0, 4)));
    let (data, mut log) = (realm.site.folder.join("team/data"), Vec::new());
    realm = realm.restart(|_| {
        log = entries(&data);
        delete(&data, &log, Deletion::Nothing);
    });
    let check = |realm: &Realm, when: &str, code| {
        let read = READ.replace("--complete", &format!("--complete{when}"));
        let export = realm
            .site
            .start(&format!("{read} {REPLAY} --json --signed"));
        realm.site.write("export", export.exits(code).out());
        let (when, app) = (if when.is_empty() { "=1h" } else { when }, realm.id("app"));
        let verify = realm.verify(&format!("export --complete{when} --require {app}"));
        (realm.site.read("export"), verify.exits(code))
    };
    let (whole, verified) = check(&realm, "", 0);
    assert!(
        verified.out().contains("verified 12,"),
        "{}",
        verified.out()
    );
    let proof = "): complete on ** from the beginning until ";
    assert!(
        verified
            .out()
            .lines()
            .any(|it| it.starts_with("app (") && it.contains(proof))
    );
    for (deletion, cause) in LOSSES {
        realm = realm.restart(|_| delete(&data, &log, deletion));
        realm
            .site
            .start(&format!("{} {REPLAY}", READ.replace("--complete", "")))
            .exits(0);
        let (export, verified) = check(&realm, "", 1);
        assert!(export.contains(cause), "{deletion:?}: {export}");
        verified.logged(cause).logged("not proved complete");
    }

    realm = realm.restart(|_| delete(&data, &log, Deletion::LastRunWithItsTallies));
    let until = |export: &str| {
        notices(export, "tally").pop().unwrap()["until"]
            .as_u64()
            .unwrap()
    };
    assert!(until(&check(&realm, "", 0).0) < until(&whole));
    let when = format!("={}", tidings_common::formats::times::utc(until(&whole)));
    check(&realm, &when, 1).1.logged("ends_early");
}

fn publish_runs(site: &Site, at: &str) {
    site.keygen("app");
    for topic in RUNS {
        let line = format!("pub demo/{topic} --key app --outbox o --tally 1h --station {at}");
        site.start(&line).feed(numbers(0, 4)).exits(0);
    }
}

fn replay(site: &Site, at: &str) -> Process {
    site.start(&format!(
        "sub demo/** --from open --complete {REPLAY} --station {at}"
    ))
}

/// Two stations that keep the realm in the folders `a` and `b`.
pub(super) fn mesh(site: &Site, first: &str) -> [(Process, String); 2] {
    let a = station(
        site,
        &format!("--key a.key --data a --keep demo=1d --peer {first}"),
    );
    let b = station(
        site,
        &format!("--key b.key --data b --keep demo=1d --peer {}", a.1),
    );
    [a, b].map(|(station, at)| (station.awaits("connected to 1 of 1"), at))
}

#[test]
#[ignore = "slow"]
fn each_deletion_from_the_logs_of_a_mesh_fails_a_replay_at_the_other_station() {
    let site = Site::new();
    site.keygen("a.key");
    let (_listener, peer) = silent_peer(&site, "b.key");
    let [a, b] = mesh(&site, &peer);
    publish_runs(&site, &a.1);
    replay(&site, &b.1)
        .exits(0)
        .logged("delivered 12,")
        .logged("from the beginning");
    [a, b]
        .into_iter()
        .for_each(|(station, _)| drop(station.stops("-TERM", 0)));
    let log = entries(&site.folder.join("a"));
    for (deletion, cause) in LOSSES {
        delete(&site.folder.join("a"), &log, deletion);
        fs::remove_dir_all(site.folder.join("b")).unwrap();
        fs::remove_file(site.folder.join("b.key.logs")).unwrap();
        let [_a, b] = mesh(&site, &peer);
        replay(&site, &b.1).exits(1).logged(cause).logged("gaps 0,");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn each_deletion_from_a_backbone_fails_a_replay() {
    let (Some(nats), site) = (Nats::start(""), Site::new()) else {
        return;
    };
    let first = nats.station(&["--keep=demo=1d"]);
    publish_runs(&site, &first.address);
    let other = nats.station(&["--keep=demo"]);
    wait_until(|| {
        replay(&site, &other.address)
            .exits(0)
            .err()
            .contains("delivered 12,")
    });
    drop((first, other));
    let jetstream = nats.jetstream().await;
    let stream = jetstream.get_stream(log_stream()).await.unwrap();
    let (info, mut log) = (stream.cached_info().clone(), Vec::new());
    for number in 1..=info.state.last_sequence {
        log.push(stream.get_raw_message(number).await.unwrap());
    }
    let has = |payload: &[u8], text: &[u8]| payload.windows(text.len()).any(|it| it == text);
    // A heartbeat must not pass for the last fact of a run.
    log.retain(|it| has(&it.payload, b"demo/") || has(&it.payload, b"_tally/"));
    for (deletion, cause) in LOSSES {
        jetstream.delete_stream(log_stream()).await.unwrap();
        jetstream.create_stream(info.config.clone()).await.unwrap();
        for message in deletion.apply(&log, |it| has(&it.payload, b"_tally/")) {
            let sent = jetstream.publish(message.subject, message.payload).await;
            sent.unwrap().await.unwrap();
        }
        let station = nats.station(&["--keep=demo"]);
        replay(&site, &station.address)
            .exits(1)
            .logged(cause)
            .logged("gaps 0,");
    }
}
