//! A revoked member stays out, whatever happens to the record stream.

use std::fs;
use std::path::{Path, PathBuf};

use async_nats::jetstream::stream::Stream;
use bytes::Bytes;

use crate::common::{folder, publish, stderr, stdout, tidings};
use crate::nats::{LONG_RECORDS, Nats, shell};
use crate::watched::Watched;

/// The numbers of Bob's messages in the stream. Alice's membership is the first.
const MEMBERSHIP: u64 = 2;
const TOMBSTONE: u64 = 3;

/// A realm with the members Alice and Bob, and a station that stays up.
struct Realm {
    nats: Nats,
    folder: PathBuf,
    flags: [String; 2],
    witness: Watched,
}

fn run_in(folder: &Path, line: &str) -> String {
    let words: Vec<_> = line.split_whitespace().collect();
    let output = tidings(&words).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{line}: {}", stderr(&output));
    stdout(&output).trim().into()
}

impl Realm {
    fn start() -> Option<Self> {
        let (nats, folder) = (Nats::start("")?, folder("realm"));
        let trust = run_in(&folder, "realm create demo realm.key");
        let flags = [format!("--trust={trust}"), "--admit=members".into()];
        let realm = Self {
            witness: Watched::start(&nats.url(), &[&flags[0], &flags[1]]),
            nats,
            folder,
            flags,
        };
        for name in ["alice", "bob"] {
            run_in(&realm.folder, &format!("keygen {name}"));
            realm.issue("admit", name);
        }
        Some(realm)
    }

    fn issue(&self, verb: &str, name: &str) {
        let id = run_in(&self.folder, &format!("id {name}"));
        let at = &self.witness.address;
        let line = format!("realm {verb} realm.key {id} --station {at}");
        run_in(&self.folder, &line);
    }

    async fn stream(&self) -> Stream {
        let jetstream = self.nats.jetstream().await;
        jetstream.get_stream(LONG_RECORDS).await.unwrap()
    }

    async fn message(&self, sequence: u64) -> Bytes {
        let message = self.stream().await.get_raw_message(sequence).await;
        message.unwrap().payload
    }

    /// Starts another station, which must admit Alice and refuse Bob.
    fn assert_bob_is_out(&self) -> Watched {
        let station = Watched::start(&self.nats.url(), &[&self.flags[0], &self.flags[1]]);
        let publish_as = |name| {
            let key = format!("--key={}", self.folder.join(name).display());
            publish(&station, &[&key], "hello")
        };
        let (code, log) = publish_as("bob");
        assert!(code == 4 && log.contains("not_allowed"), "{code}: {log}");
        assert_eq!(publish_as("alice").0, 0);
        self.witness.logs("writing them back");
        station
    }
}

#[test]
fn a_revoked_member_stays_out_after_a_rollback() {
    let Some(mut realm) = Realm::start() else {
        return;
    };
    realm.nats.restart(shell("cp -R store backup"));
    realm.witness.logs("lost the connection");
    assert!(realm.witness.is_healthy());
    realm.issue("revoke", "bob");
    realm.nats.restart(shell("rm -r store && mv backup store"));
    realm.assert_bob_is_out();
    assert_eq!(realm.witness.counter("records_rewritten"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_member_stays_out_after_a_bit_of_the_tombstone_flips() {
    let Some(mut realm) = Realm::start() else {
        return;
    };
    realm.issue("revoke", "bob");
    let tombstone = realm.message(TOMBSTONE).await;
    realm.nats.restart(|folder| {
        let file = folder.join(format!(
            "store/jetstream/$G/streams/{LONG_RECORDS}/msgs/1.blk"
        ));
        let mut bytes = fs::read(&file).unwrap();
        let mut windows = bytes.windows(tombstone.len());
        let start = windows.position(|window| *window == tombstone).unwrap();
        bytes[start + tombstone.len() / 2] ^= 1;
        fs::write(file, bytes).unwrap();
    });
    let station = realm.assert_bob_is_out();
    assert_eq!(realm.witness.counter("records_rewritten"), 1);
    for station in [&station, &realm.witness] {
        station.logs("unreadable messages");
        assert_eq!(station.counter("record_holes"), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_station_that_finds_a_hole_has_the_others_write_back() {
    let Some(realm) = Realm::start() else { return };
    realm.issue("revoke", "bob");
    run_in(&realm.folder, "keygen carol");
    realm.issue("admit", "carol");
    let stream = realm.stream().await;
    assert!(stream.delete_message(TOMBSTONE).await.unwrap());
    assert_eq!(realm.assert_bob_is_out().counter("record_holes"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_member_stays_out_after_the_stream_is_deleted_or_purged() {
    for deletes in [true, false] {
        let Some(realm) = Realm::start() else { return };
        realm.issue("revoke", "bob");
        let membership = realm.message(MEMBERSHIP).await;
        let jetstream = realm.nats.jetstream().await;
        match deletes {
            true => drop(jetstream.delete_stream(LONG_RECORDS).await.unwrap()),
            false => drop(realm.stream().await.purge().await.unwrap()),
        }
        realm.witness.logs("writing them back");
        // Bob has kept a copy of his membership.
        let sent = jetstream.publish("tidings.default.records.long", membership);
        sent.await.unwrap().await.unwrap();
        realm.assert_bob_is_out();
        assert_eq!(realm.witness.counter("records_rewritten"), 2);
    }
}

#[test]
fn an_intact_stream_is_not_written_again() {
    let Some(mut realm) = Realm::start() else {
        return;
    };
    realm.issue("revoke", "bob");
    realm.nats.restart(|_| ());
    // This station starts after the witness has had the time to compare.
    let station = Watched::start(&realm.nats.url(), &[]);
    for station in [&station, &realm.witness] {
        assert_eq!(station.counter("records_rewritten"), 0);
        assert_eq!(station.counter("record_holes"), 0);
    }
}
