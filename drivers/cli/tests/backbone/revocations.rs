//! A revoked member stays out, whatever happens to the record stream.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use async_nats::jetstream::stream::Stream;
use bytes::Bytes;
use tidings::code::RecordRefusal;
use tidings::crypto::Profile;
use tidings::record::{Record, RecordError};

use crate::backbone::limits::{with_account, with_small_store};
use crate::backbone::nats::{LONG_RECORDS, Nats, shell};
use crate::backbone::nodes::connect;
use crate::backbone::realm::{Realm, run_in, try_in};
use crate::backbone::watched::Watched;
use crate::common::{Running, folder, publish, stderr, tidings, wait_until};

/// The numbers of Bob's messages in the stream. Alice's membership is the first.
const MEMBERSHIP: u64 = 2;
const TOMBSTONE: u64 = 3;

impl Realm {
    async fn stream(&self) -> Stream {
        let jetstream = self.nats.jetstream().await;
        jetstream.get_stream(LONG_RECORDS).await.unwrap()
    }

    async fn message(&self, sequence: u64) -> Bytes {
        let message = self.stream().await.get_raw_message(sequence).await;
        message.unwrap().payload
    }

    #[track_caller]
    fn assert_refuses_bob(&self, station: &Watched) {
        let (code, log) = publish(station, &[&self.key("bob")], "hello");
        assert!(code == 4 && log.contains("not_allowed"), "{code}: {log}");
    }

    /// Starts another station, which must admit Alice and refuse Bob.
    fn assert_bob_is_out(&self) -> Watched {
        let station = self.station();
        self.assert_refuses_bob(&station);
        assert_eq!(publish(&station, &[&self.key("alice")], "hello").0, 0);
        self.witness.logs("writing them back");
        station
    }

    /// Subscribes as Bob, whom the station must admit.
    fn subscribe_bob(&self, station: &Watched) -> Subscriber {
        let (key, log) = (self.key("bob"), folder("subscriber").join("log"));
        let mut command = tidings(&["sub", "demo/a", "--from=open", &key]);
        command.args(["--station", &station.address]);
        let subscriber = Subscriber {
            _process: Running::start(command.stderr(File::create(&log).unwrap())),
            log,
        };
        subscriber.logs("carried by 1 of");
        subscriber
    }

    /// Revokes Bob, and returns his membership and a change that loses the tombstone.
    async fn revoke_bob(&mut self, loss: Loss) -> (Record, impl FnOnce(&Path) + use<>) {
        self.nats.restart(shell("cp -R store backup"));
        self.witness.logs("lost the connection");
        self.issue("revoke", "bob");
        let membership = Record::verify(Profile::ED25519, &self.message(MEMBERSHIP).await);
        let tombstone = self.message(TOMBSTONE).await;
        let change = move |folder: &Path| {
            let stream = folder.join(format!("store/jetstream/$G/streams/{LONG_RECORDS}"));
            match loss {
                Loss::Rollback => shell("rm -r store && mv backup store")(folder),
                Loss::Damage => flip_a_bit(&stream.join("msgs/1.blk"), &tombstone),
                Loss::Deletion => fs::remove_dir_all(stream).unwrap(),
            }
        };
        (membership.unwrap(), change)
    }
}

#[derive(Clone, Copy, Debug)]
enum Loss {
    Rollback,
    Damage,
    Deletion,
}

fn flip_a_bit(file: &Path, message: &[u8]) {
    let mut bytes = fs::read(file).unwrap();
    let mut windows = bytes.windows(message.len());
    let start = windows.position(|window| window == message).unwrap();
    bytes[start + message.len() / 2] ^= 1;
    fs::write(file, bytes).unwrap();
}

/// Bob submits the copy of his membership that he has kept. Returns the station's answer.
async fn resubmit(station: &Watched, membership: &Record) -> Result<(), RecordError> {
    let answers = connect(station).await.put_record(membership).await;
    answers.unwrap().remove(0).1
}

struct Subscriber {
    _process: Running,
    log: PathBuf,
}

impl Subscriber {
    #[track_caller]
    fn logs(&self, part: &str) {
        wait_until(|| fs::read_to_string(&self.log).unwrap().contains(part));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_revoked_member_stays_out_after_a_rollback() {
    let Some(mut realm) = Realm::start() else {
        return;
    };
    let (_, change) = realm.revoke_bob(Loss::Rollback).await;
    assert!(realm.witness.is_healthy());
    realm.nats.restart(change);
    realm.assert_bob_is_out();
    // The rollback has lost the tombstone and the term.
    wait_until(|| realm.witness.counter("records_rewritten") == 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_revoked_member_stays_out_after_a_bit_of_the_tombstone_flips() {
    let Some(mut realm) = Realm::start() else {
        return;
    };
    let (_, change) = realm.revoke_bob(Loss::Damage).await;
    realm.nats.restart(change);
    let station = realm.assert_bob_is_out();
    assert_eq!(realm.witness.counter("records_rewritten"), 1);
    for station in [&station, &realm.witness] {
        station.logs("unreadable messages");
        assert_eq!(station.counter("record_holes"), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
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
#[ignore = "slow"]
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts two stations for each loss, which wait 3 s each"]
async fn a_revoked_member_stays_out_while_the_tombstone_cannot_be_written_back() {
    for loss in [Loss::Rollback, Loss::Damage, Loss::Deletion] {
        let Some(mut realm) = Realm::on(with_small_store()) else {
            return;
        };
        let (membership, change) = realm.revoke_bob(loss).await;
        realm.nats.restart(|folder| {
            change(folder);
            shell("sed -i.old s/3000000/100/ conf")(folder);
        });
        let station = realm.station();
        let superseded = Err(RecordError::Refused(RecordRefusal::Superseded));
        assert_eq!(
            resubmit(&station, &membership).await,
            superseded,
            "{loss:?}"
        );
        realm.assert_refuses_bob(&station);
        realm
            .witness
            .logs(&format!("cannot append to the stream {LONG_RECORDS}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts two stations for each loss, which wait 3 s each"]
async fn a_member_that_got_in_is_thrown_out_when_the_tombstone_returns() {
    for loss in [Loss::Rollback, Loss::Damage, Loss::Deletion] {
        let Some(mut realm) = Realm::start() else {
            return;
        };
        let (membership, change) = realm.revoke_bob(loss).await;
        realm.witness.process.signal("-STOP");
        realm.nats.restart(change);
        let station = realm.station();
        assert_eq!(resubmit(&station, &membership).await, Ok(()), "{loss:?}");
        let subscriber = realm.subscribe_bob(&station);
        realm.witness.process.signal("-CONT");
        subscriber.logs("not_allowed");
        realm.assert_refuses_bob(&station);
    }
}

/// Revokes Bob while a realm's publications fill the store.
async fn revoke_at_a_full_store(nats: Option<Nats>) {
    let Some(realm) = Realm::on(nats) else { return };
    let other = realm.station();
    let subscribers = [&realm.witness, &other].map(|station| realm.subscribe_bob(station));
    let subject = format!("tidings.default.log.{}", crate::backbone::nodes::realm());
    // An account refuses a long message, and then still takes shorter ones.
    for bytes in [1_000_000, 100_000, 10_000, 1000, 1] {
        let (jetstream, junk) = (realm.nats.jetstream().await, Bytes::from(vec![0; bytes]));
        while (jetstream
            .publish(subject.clone(), junk.clone())
            .await
            .unwrap()
            .await)
            .is_ok()
        {}
    }
    let output = try_in(&realm.folder, &realm.issuing("revoke", "bob"));
    assert!(
        stderr(&output).contains("not_stored"),
        "{}",
        stderr(&output)
    );
    realm.witness.complains("give JetStream more storage");
    for subscriber in subscribers {
        subscriber.logs("not_allowed");
    }

    // Only the other station can tell a new one, because the witness does not repeat its write.
    realm.witness.process.signal("-STOP");
    realm.assert_refuses_bob(&realm.station());
    realm.witness.process.signal("-CONT");

    let stored = async || realm.stream().await.cached_info().state.messages;
    let before = stored().await;
    let limited = realm.nats.station(&["--keep-bytes=1MiB"]);
    realm.witness.reports("200 OK");
    assert!(stored().await > before);
    realm.witness.process.signal("-KILL");
    drop((other, limited));
    realm.assert_refuses_bob(&realm.station());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts five stations, which wait 3 s each"]
async fn a_revocation_at_a_full_server_holds_everywhere_and_is_stored_later() {
    revoke_at_a_full_store(with_small_store()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts five stations, which wait 3 s each"]
async fn a_revocation_at_a_full_account_holds_everywhere_and_is_stored_later() {
    revoke_at_a_full_store(with_account("jetstream { max_file: 3000000 }")).await;
}
