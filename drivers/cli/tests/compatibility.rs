//! The stored data of every release must open whole in every later version.
//!
//! Never regenerate these files. Their keys are public test data. A test whose files expire sets
//! its clock back. `scripts/compatibility` also runs the previous release against this version, and
//! the images of flash are in `drivers/embedded/tests/store`.
//!
//! Release 0.1.0 wrote the files in `v1/`, except `sources.toml`, which it only reads. The expected
//! values are the ones it printed.
//!
//! `records-v1/` holds the first formats for membership. `NODE` was admitted there and then
//! revoked.
//!
//! `grants-v1/` holds that realm's list after a grant to `NODE`.
//!
//! `signed-v1/` holds the first format of `sub --json --signed`: single and batch signatures, a
//! sealed fact, an anycast and a notice. `NODE` published the facts.
//!
//! `audit-v1/` holds the first export with terms, and the first file of `verify --save-keys`. In a
//! realm of `up`, `alice` published two sealed facts and `bob` one. He was then revoked.
//!
//! `log-v1/` holds the first format of a kept realm. `NODE` published 1, 2 and 3 on `demo/a`, and
//! then x on `demo/b`.
//!
//! `log-v2/` holds that log in the second format. `NODE` then published 4 to 300 on `demo/a` in
//! batches, which the log has as packs.
//!
//! `log-v3/` holds a backup of that log from a running station, with a journal of last values.
//! `NODE` then published 1 to 140, on 100 topics in turn.
//!
//! `log-v4/` holds the first log with kept values, of `demo/set/**`. The values a and c of `NODE`
//! are older than the log, whose only entry b has replaced a third.
//!
//! `refusing-v1/` holds the first log with `keep_full = "refuse"`. It has the facts of `log-v1/`.
//!
//! `usage-v1/` holds that log with the first snapshot for quotas, which was written from its format
//! alone. It counts 1,000 bytes on day 20,000, for a publisher whose id repeats the byte 7.
//!
//! `up-v1/` holds the first folder of `tidings up`, without the station's stores. Its member
//! `alice` pulled one key of `demo/acme`, and six seconds later one of `demo/acme/pay`.
//!
//! `untrusted-v1/` holds the settings of a folder with a prepared `station.toml` and an untrusted
//! station. Its last start had `--sealed demo/pay`.
//!
//! `invitation-v1/` holds the first output of `invite --json`, and the key store of its realm. That
//! store keeps its one key for 30 days.
//!
//! `secret-v1/` holds the first secret file of a distributor, after a rekey with `--at`. Its key
//! store says that the clock has fallen back since. Both were written from their formats alone.
//!
//! `marker-v1/` holds the first marker that lists those two secrets, beside the older one alone.
//!
//! `writing-v1/` holds the first journal of `sub --resume`, and the output of the run that was
//! killed while it wrote the line `interrupted`.
//!
//! `holes-v1/` holds a position with `untold_more`. It lacks the even numbers from 2 to 40.
//!
//! `positions-v2/` holds four packed lanes. It was encoded without the Rust code.
//!
//! `positions-v3/` holds those lanes as an endpoint stores them, wrapped with the realm `demo` and
//! the filter `demo/*`. It was also encoded without the Rust code.
//!
//! `latest-v1/` holds a realm's list with `latest`. That date is a century after its record's.
//!
//! `outbox-v1/` holds the first outbox, of `NODE`, as a killed process has left it. It has 1 to 20
//! on `demo/a`, a fact for the group of `v1/`, and one that was set aside. Three facts have
//! signatures, and the last four are only in the journal.
//!
//! `outbox-v2/` holds a closed outbox of `NODE` with pages of 1 KiB. Two runs have stored 1 to 20
//! on `demo/a`.
//!
//! `cut-v1/` holds an outbox of `NODE` with a count of cuts. A link was lost within its fact of
//! 20,000 times `x` on `demo/a`, and 1 to 20 wait on `demo/b`.
//!
//! Release 0.1.5 wrote the next three sets. In each, `NODE` published 1 to 20.
//!
//! `stream-v2/` holds a stream of layout 2, as NATS 2.9 has stored it. After the upload, a station
//! appended 21.
//!
//! `backup-v1/` holds the backup of a host on a backbone. Its facts are sealed.
//!
//! `relay-v1/` holds the folder of an untrusted station, which admits only members.
//!
//! `up-v2/` holds a whole folder of 0.1.3, which has neither terms nor a secret, and the folders of
//! its members. `alice` published 1 to 20, and `bob` has read five. `former` was revoked, and the
//! distributor's list has `removed`.
//!
//! `large-positions-v1/` holds two compressed positions with one sequence on each topic. Release
//! 0.1.3 saved 4,097 without their expiries. Release 0.1.4 read 8,193, and forgot 513 of them.
//!
//! `stream-v1/` holds a stream of layout 1 from 0.1.3, with its heartbeats, as NATS 2.9 has stored
//! it. `NODE` published 1 to 20, and the position is after the fifth. `batches-v1/` holds the same
//! from 0.1.4, with batch signatures and 1 to 40.
//!
//! `record-streams-v1/` holds the settings and the messages of the record streams of 0.1.3. NATS
//! would remove them from its own files as they expire. `NODE` is a member and a delegate of
//! `acme`, and `former.key` was revoked. `record-streams-v2/` holds the same from 0.1.4, with
//! terms.
//!
//! `save-v1/` holds a log with 1 to 20, and the save that a failed upload of 0.1.6 has left after
//! it deleted the stream. Only the save has the fact `later`.
//!
//! `proofs-v1/` holds a realm of 0.1.9 with tallies. `former` published one fact and was revoked,
//! and `pump` published 1 to 20 through its outbox. The position of `desk` has their proofs, and
//! `saved.keys` has the term of `former`. The `inviter` has signed a `pass` for `demo/acme/a`.
#![cfg(unix)]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::backbone::nats::{Nats, log_stream};
use crate::common::{
    Running, Station, Subscriber, folder, numbers, run, stderr, stdout, tidings, wait_until,
};
use serde_json::Value;
use tidings::distributor::{DistributorConfig, DistributorSecret};
use tidings::store::KeptValues;
use tidings::wire::Positions;
use tidings::{Client, ClientConfig, Instant, KeyId, Now, Turn, WallMs};
use tidings_common::files::{KeyStore, NodeConfig, SecretFile};
use tidings_common::{
    CheckpointFile, ClientRef, Distributor, RemovedFile, generate_key, generate_seeds,
};
use tidings_tokio::{EpochFile, LogStore, RealmId, RecordStore, RecordStoreError, Retention};

const NODE: &str = "4d3e597c38fc9aa8b9f6ffc35fe5f9936b48696064e3a3cf8666300a4279136e";
const REALM_KEY: &str = "8508cedccf05536191f6c15b5561c8e497896a7984677ee221ea4174a53f6b58";
const LAST_EPOCH: u64 = 1_798_159_476_998_000;

/// A writable copy of the fixtures, with the file mode that secrets need.
struct Files(PathBuf);

impl Files {
    fn new() -> Self {
        Self::of("v1")
    }

    fn of(set: &str) -> Self {
        let copy = folder(set);
        copy_set(set, &copy);
        Self(copy)
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().unwrap().to_owned()
    }

    /// Publishes one fact with the stored keys and returns the items that a subscriber prints.
    fn exchange(&self, topic: &str, sub_args: &[&str], pub_args: &[&str]) -> Vec<Value> {
        let config = self.path("config.toml");
        let station = Station::start(&["--config", &config, "--key", &self.path("station.key")]);
        let shared = ["--config", &config, "--station", &station.address];

        let sub = [&["sub", topic, "--json", "--count", "1"], sub_args, &shared].concat();
        let output = fs::File::create(self.path("output")).unwrap();
        let subscriber = Subscriber::start(&sub, output.into(), 1);

        let key = self.path("node.key");
        let publish = ["pub", topic, "-m", "hello", "--key", &key];
        let published = run(&[&publish, pub_args, &shared].concat());
        assert!(published.status.success(), "{}", stderr(&published));
        subscriber.end(Duration::from_secs(30));

        let output = fs::read_to_string(self.path("output")).unwrap();
        output.lines().map(|line| line.parse().unwrap()).collect()
    }
}

fn copy_set(set: &str, to: &Path) {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility");
    fs::create_dir_all(to).unwrap();
    copy_privately(&fixtures.join(set), to);
}

fn copy_privately(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let path = to.join(entry.file_name());
        if entry.path().is_dir() {
            fs::create_dir(&path).unwrap();
            copy_privately(&entry.path(), &path);
        } else {
            fs::copy(entry.path(), &path).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        }
    }
}

#[test]
fn a_key_file_keeps_its_node_id() {
    let output = run(&["id", &Files::new().path("node.key")]);
    assert_eq!(stdout(&output).trim(), NODE);
}

#[test]
fn an_epoch_file_keeps_its_epoch() {
    let epochs = EpochFile::open(Files::new().path("node.key.epoch").into()).unwrap();
    assert_eq!(epochs.kept(), LAST_EPOCH);
}

#[test]
fn a_sources_file_admits_its_members_and_delegates() {
    let files = Files::new();
    let sources = files.path("sources.toml");
    for from in ["members", "org:acme"] {
        let items = files.exchange("demo/acme/x", &["--from", from, "--sources", &sources], &[]);
        assert_eq!(items[0]["publisher"], NODE);
    }
}

#[test]
fn a_group_key_file_seals_and_opens() {
    let files = Files::new();
    let keys = files.path("group.keys");
    let sub = ["--from", "open", "--keys", &keys];
    let items = files.exchange("demo/acme/safe", &sub, &["--keys", &keys]);
    assert_eq!(items[0]["sealed"], true);
    assert_eq!(items[0]["payload"], "hello");
}

#[test]
fn a_position_file_restores_its_station_and_its_publisher() {
    let files = Files::new();
    let sub = ["--from", "open", "--resume", &files.path("positions")];
    let items = files.exchange("demo/lines", &sub, &[]);
    // A subscriber without the stored positions would report neither notice.
    assert_eq!(items[0]["notice"], "gap");
    assert_eq!(items[1]["notice"], "restarted");
    assert_eq!(items[1]["publisher"], NODE);
    assert!(items[2]["epoch"].as_u64().unwrap() > LAST_EPOCH);
}

#[test]
fn a_position_file_keeps_all_its_holes() {
    let path = Files::of("holes-v1").path("positions");
    let file = CheckpointFile::open(path, RealmId::of_name("demo"), "demo/**").unwrap();
    let positions = Positions::decode(file.checkpoint().unwrap()).unwrap();
    let holes = Vec::from_iter((2..=40).step_by(2).map(|seq| (seq, seq)));
    assert_eq!(positions.lanes()[0].untold, holes);
}

#[test]
fn a_position_file_with_packed_lanes_keeps_opening() {
    const EPOCH: u64 = 1_790_000_000_000_000;
    let path = Files::of("positions-v2").path("positions");
    let file = CheckpointFile::open(path, RealmId::of_name("demo"), "demo/**").unwrap();
    let positions = Positions::decode(file.checkpoint().unwrap()).unwrap();
    let lanes = positions.lanes().iter().map(|lane| {
        let (publisher, epoch) = (lane.publisher.as_bytes()[0], lane.epoch - EPOCH);
        format!(
            "{publisher} {} {epoch} {} {:?}",
            lane.topic, lane.seq, lane.untold
        )
    });
    let expected = [
        "1 demo/a 0 9 [(1, 4)]",
        "1 demo/a 1 2 []",
        "1 demo/b 0 300 []",
        "2 demo/b 0 7 [(2, 2), (4, 5)]",
    ];
    assert_eq!(Vec::from_iter(lanes), expected);
    assert_eq!(positions.stations()[0].position.offset, 318);
    assert_eq!(positions.encode(), file.checkpoint().unwrap());
}

#[test]
#[ignore = "slow"]
fn a_large_position_keeps_its_sequences_and_the_span_of_the_forgotten_ones() {
    let files = Files::of("large-positions-v1");
    for (name, sequences, has_forgotten) in [("undated", 4097, false), ("forgetting", 7680, true)] {
        let path = files.path(name);
        let unpacked = Command::new("gunzip").arg(format!("{path}.gz")).status();
        assert!(unpacked.unwrap().success());
        let load = || {
            let file = CheckpointFile::open(&path, RealmId::of_name("demo"), "demo/**").unwrap();
            Positions::decode(file.checkpoint().unwrap()).unwrap()
        };
        let released = load();
        assert_eq!(released.lanes().len(), sequences);
        assert_eq!(released.evicted().is_some(), has_forgotten);
        assert_eq!(released.expiries().is_some(), has_forgotten);

        let data = files.path(&format!("{name}-data"));
        let station = Station::start(&["--data", &data, "--keep", "demo=1d"]);
        let at = format!("--station={}", station.address);
        assert!(run(&["pub", "demo/new", "-m", "new", &at]).status.success());
        let sub = ["sub", "demo/**", "--from=open", "--until-now", &at];
        let resumed = run(&[&sub[..], &["--resume", &path]].concat());
        assert_eq!(stdout(&resumed), "new\n", "{}", stderr(&resumed));
        let saved = load();
        let earlier = saved.lanes().iter().filter(|it| &*it.topic != "demo/new");
        assert!(earlier.eq(released.lanes()), "{name}");
        assert_eq!(saved.lanes().len(), sequences + 1);
        assert_eq!(saved.evicted(), released.evicted());
    }
}

#[test]
fn an_endpoints_position_keeps_its_filter_and_is_saved_to_a_file_in_the_released_format() {
    let (realm, files) = (RealmId::of_name("demo"), Files::of("positions-v2"));
    let wrapped = fs::read(Files::of("positions-v3").path("position")).unwrap();
    assert_eq!(Positions::decode(&wrapped).unwrap().encode(), wrapped);
    for (filter, has_gap) in [("demo/*", false), ("demo/a", false), ("demo/**", true)] {
        let config = ClientConfig::new(generate_key().unwrap()).build().unwrap();
        let ((seed, entropy), now) = (generate_seeds().unwrap(), Now::default());
        let mut client = Client::new(config, seed, entropy, now);
        let request = tidings::Subscribe::new(realm, filter, tidings::Sources::Open);
        let reader = client.subscribe(now, request.resume_from(&wrapped).unwrap());
        assert_eq!(
            client.poll_item(reader.unwrap()).is_some(),
            has_gap,
            "{filter}"
        );
    }

    let mut copy = CheckpointFile::open(files.path("copy"), realm, "demo/**").unwrap();
    copy.save(&wrapped).unwrap();
    let [released, copy] = ["positions", "copy"].map(|name| {
        let text = fs::read_to_string(files.path(name)).unwrap();
        text.parse::<Value>().unwrap()
    });
    assert_eq!(copy, released);
}

#[cfg(target_os = "linux")]
#[test]
fn a_journal_completes_its_write() {
    let (files, station) = (Files::of("writing-v1"), Station::start(&[]));
    let output = fs::File::options().append(true).open(files.path("facts"));
    let (positions, at) = (files.path("positions"), &station.address);
    let sub = ["sub", "demo/lines", "--from", "open", "--station", at];
    let sub = [&sub[..], &["--resume", &positions]].concat();
    let _subscriber = Subscriber::start(&sub, output.unwrap().into(), 1);
    let facts = fs::read_to_string(files.path("facts")).unwrap();
    assert_eq!(facts, "earlier\n".repeat(100) + "interrupted\n");
}

#[test]
fn a_record_store_keeps_its_tombstone() {
    let station = Station::start(&["--data", &Files::of("records-v1").path("")]);
    let (trust, at) = (format!("demo={REALM_KEY}"), &station.address);
    let log = stderr(&run(&[
        "record",
        "find",
        NODE,
        "--trust",
        &trust,
        "--station",
        at,
    ]));
    assert!(log.contains("(withdrawn)"), "{log}");
}

#[test]
fn an_issuers_list_keeps_its_grants() {
    let key = Files::of("grants-v1").path("realm.key");
    let listed = stdout(&run(&["record", "list", &key, "--grants"]));
    let grant = format!("grant to {NODE} for prefix demo/acme/pay: ");
    assert!(listed.starts_with(&grant), "{listed}");
}

#[test]
fn an_issuers_list_keeps_the_latest_date_of_a_record() {
    let trust = format!("demo={REALM_KEY}");
    let files = Files::of("latest-v1");
    let station = Station::start(&["--trust", &trust, "--data", &files.path("data")]);
    let (key, at) = (files.path("realm.key"), &station.address);
    // By its own date, the record is too old to be renewed.
    let renewed = run(&["record", "renew", &key, "--station", at]);
    let log = stderr(&renewed) + &stdout(&renewed);
    assert!(
        renewed.status.success() && log.contains("renewed 1,"),
        "{log}"
    );
}

#[test]
fn a_record_store_with_damaged_pages_is_an_error() {
    let files = Files::of("records-v1");
    let mut bytes = fs::read(files.path("records.redb")).unwrap();
    for page in bytes.chunks_mut(4096).skip(1) {
        page[0] ^= 0x55;
    }
    fs::write(files.path("records.redb"), bytes).unwrap();
    let opened = RecordStore::open(&files.0);
    assert!(
        matches!(opened, Err(RecordStoreError::Damaged(_))),
        "{opened:?}"
    );
}

#[test]
fn an_issuers_list_and_a_file_of_signed_objects_keep_their_contents() {
    let files = Files::of("records-v1");
    let listed = stdout(&run(&["record", "list", &files.path("realm.key")]));
    assert_eq!(
        listed,
        format!("member {NODE}: revoked at 2026-12-25T06:02:00.271Z\n")
    );
    let shown = stdout(&run(&["record", "show", &files.path("signed"), "--json"]));
    let objects: Vec<Value> = shown.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(objects[0]["node"], NODE);
    assert_eq!(objects[1]["prefix"], "demo/acme");
    assert_eq!(objects[1]["signer"], REALM_KEY);
}

#[test]
fn an_export_with_terms_passes_with_its_saved_keys() {
    const TRUST: &str = "demo=4a8b92adf613b6b85cbf6230ce1b8da0574370bab65775b945b017a5a7548f6e";
    let files = Files::of("audit-v1");
    let (facts, keys) = (files.path("facts.jsonl"), files.path("saved.keys"));
    let flags = ["--keys", &keys, "--from", "invited", "--trust", TRUST];
    let output = run(&[&["verify", &facts], &flags[..]].concat());
    let report = stdout(&output);
    assert!(output.status.success(), "{}", stderr(&output));
    for part in [
        "from alice (41900eca",
        "bedf03): term of 2026-12-29T06:18:53.475Z\n",
        "verified 3, late 0, repeated 0, unsigned notices 1",
    ] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn signed_facts_keep_their_proof() {
    let files = Files::of("signed-v1");
    let (facts, keys) = (files.path("facts.jsonl"), files.path("group.keys"));
    let output = run(&["verify", &facts, "--keys", &keys, "--from", NODE]);
    let report = stdout(&output);
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(report.contains(": numbers 1 to 8\n"), "{report}");
    assert!(
        report.contains("verified 12, late 0, repeated 0, unsigned notices 1"),
        "{report}"
    );
}

#[test]
fn a_kept_log_keeps_its_entries_and_its_last_values() {
    assert_log("log-v1", "1\n2\n3\nx\n", "3\nx\n");
}

#[test]
fn a_kept_log_keeps_its_packs_and_the_entries_before_them() {
    let all = format!("1\n2\n3\nx\n{}", numbers(4, 301));
    assert_log("log-v2", &all, "x\n300\n");
}

#[test]
fn a_kept_log_keeps_the_last_values_in_its_journal() {
    let all = format!("1\n2\n3\nx\n{}{}", numbers(4, 301), numbers(1, 141));
    assert_log("log-v3", &all, &format!("x\n300\n{}", numbers(41, 141)));
}

#[test]
fn a_kept_log_keeps_the_values_that_are_older_than_its_entries() {
    assert_log("log-v4", "b\n", "a\nc\nb\n");
}

#[test]
fn a_kept_log_remembers_that_it_refuses_when_it_is_full() {
    for (set, refuses) in [("refusing-v1", true), ("log-v2", false)] {
        let store = LogStore::open(&Files::of(set).0, RealmId::of_name("demo")).unwrap();
        let stored = store.contents().retention();
        let has_refused = stored.is_some_and(|it| it.refuses_when_full);
        assert_eq!(has_refused, refuses, "{set}");
    }
    assert_log("refusing-v1", "1\n2\n3\nx\n", "3\nx\n");
}

#[test]
fn a_kept_log_keeps_the_counts_for_quotas() {
    let (through, day, bytes) = (
        4_u64.to_be_bytes(),
        20_000_u32.to_be_bytes(),
        1000_u64.to_be_bytes(),
    );
    let snapshot = [&through[..], &[7; 32], &day, &bytes].concat();
    let files = Files::of("usage-v1");
    let mut store = LogStore::open(&files.0, RealmId::of_name("demo")).unwrap();
    let (contents, found) = (store.contents(), store.kept_values());
    let mut restore = |snapshot: &[u8]| {
        KeptValues::default().with_usage(&contents, snapshot, &mut |read| store.handle(read))
    };
    assert_eq!(found, restore(&snapshot));
    assert_ne!(found, restore(&snapshot[..8]));
    assert_log("usage-v1", "1\n2\n3\nx\n", "3\nx\n");
}

/// The station runs on mio, because the command's tests of kept realms all use tokio.
fn assert_log(set: &str, all: &str, last_values: &str) {
    let files = Files::of(set);
    let checked = run(&["data", "check", &files.path("")]);
    assert!(checked.status.success(), "{}", stdout(&checked));
    let store = LogStore::open(&files.0, RealmId::of_name("demo")).unwrap();
    let mut retention = Retention::default();
    retention.age = Duration::from_secs(100 * 365 * 86_400);
    let settings = tidings_mio::StationSettings::new(tidings_mio::generate_key().unwrap());
    let settings = settings.listen("127.0.0.1:0").unwrap();
    let station = tidings_mio::StationServer::start(settings.keep(store, retention)).unwrap();
    let address = station.address();
    let read = |start| {
        let sub = ["sub", "demo/**", "--from", NODE, "--until-now", start];
        stdout(&run(&[&sub[..], &["--station", &address]].concat()))
    };
    assert_eq!(read("--since=start"), all);
    assert_eq!(read("--last"), last_values);

    let published = run(&["pub", "demo/b", "-m", "y", "--station", &address]);
    assert!(published.status.success(), "{}", stderr(&published));
    station.close();
    let store = LogStore::open(&files.0, RealmId::of_name("demo")).unwrap();
    assert!(store.contents().extent.last > all.lines().count() as u64);
}

#[test]
fn a_folder_of_up_keeps_its_station_and_its_members() {
    const STATION: &str = "9ab1db52446cc3981f3cbc78b842278e84e068f97e817ada21d85c9e5b32b1c2";
    const ALICE: &str = "5f3f3cbe3ba866b8c9dfb66322a5a49fea95aef1c1d9e92f1ef7de067094fbac";
    let files = Files::of("up-v1");
    let read = |name| fs::read_to_string(files.path(name)).unwrap();
    let on_a_free_port = read("station.toml").replace(":7400", ":0");
    fs::write(files.path("station.toml"), on_a_free_port).unwrap();
    let mut up = tidings(&["up", &files.path(""), "--group", "demo/acme"]);
    let _up = Running::start(up.stdout(Stdio::null()).stderr(Stdio::null()));
    wait_until(|| !read("operator.toml").contains(":7400"));
    assert!(read("operator.toml").contains(STATION));
    let revoked = run(&["invite", &files.path(""), "--revoke", "alice"]);
    let line = format!("member {ALICE}: revoked");
    assert!(stdout(&revoked).starts_with(&line), "{}", stderr(&revoked));
}

#[test]
fn a_prepared_folder_keeps_its_untrusted_station_and_the_flags_of_its_last_start() {
    let files = Files::of("untrusted-v1");
    let read = |name| fs::read_to_string(files.path(name)).unwrap();
    let given = read("untrusted/relay.toml");
    let mut renew = tidings(&["invite", &files.path(""), "--renew", "relay"]);
    let renewed = renew.current_dir(&files.0).output().unwrap();
    assert!(renewed.status.success(), "{}", stderr(&renewed));
    // A relay's file now states its policy for a full log.
    let expected = given.replace("\nkey =", "\nkeep_full = \"refuse\"\nkey =");
    assert_eq!(read("relay/station.toml"), expected);
}

/// Starts NATS with the files of a log stream.
fn nats_with(stream: &str) -> Option<Nats> {
    let mut nats = Nats::start("")?;
    nats.restart(|folder| {
        let streams = folder.join("store/jetstream/$G/streams");
        copy_set(stream, &streams.join(log_stream()));
    });
    Some(nats)
}

/// Asserts the exit code of a reader of `NODE`'s stored facts, and returns them.
#[track_caller]
fn replay(station: &Station, start: &str, code: i32) -> String {
    let (from, at) = (format!("--from={NODE}"), &station.address);
    let output = run(&[
        "sub",
        "demo/a",
        &from,
        start,
        "--until-now",
        "--station",
        at,
    ]);
    assert_eq!(output.status.code(), Some(code), "{}", stderr(&output));
    stdout(&output)
}

#[test]
fn a_stream_of_layout_1_keeps_its_entries_and_its_readers_positions() {
    let batches = &["--backbone-batch-signatures"][..];
    for (set, flags, end) in [("stream-v1", &[][..], 21), ("batches-v1", batches, 41)] {
        let Some(nats) = nats_with(&format!("{set}/stream")) else {
            return;
        };
        let station = nats.station(&[&["--keep", "demo=forever"], flags].concat());
        assert_eq!(replay(&station, "--since=start", 0), numbers(1, end));
        let resume = format!("--resume={}", Files::of(set).path("positions"));
        assert_eq!(replay(&station, &resume, 0), numbers(6, end));
    }
}

#[test]
fn a_stream_of_layout_2_keeps_its_uploaded_and_its_appended_entries() {
    let Some(nats) = nats_with("stream-v2") else {
        return;
    };
    let station = nats.station(&["--keep", "demo=forever"]);
    assert_eq!(replay(&station, "--since=start", 0), numbers(1, 22));
}

#[test]
fn an_upload_includes_the_save_of_a_failed_one() {
    let Some(nats) = Nats::start("") else {
        return;
    };
    let (folder, url) = (Files::of("save-v1").path(""), nats.url());
    let backbone = ["--backbone", &url, "--backbone-realm", "demo"];
    let uploaded = run(&[&["data", "upload", &folder][..], &backbone].concat());
    assert!(uploaded.status.success(), "{}", stderr(&uploaded));
    let station = nats.station(&["--keep", "demo=forever"]);
    // A gap stands between the log and the save.
    let all = replay(&station, "--since=start", 1);
    assert_eq!(all, numbers(1, 21) + "later\n");
}

#[test]
fn an_invitation_keeps_its_key_and_its_grant() {
    const CAROL: &str = "14103adef88df3e8865b99d9297500f48f033b67baa522f4cbb1e1704ac95f5f";
    let config = NodeConfig::load(Files::of("invitation-v1").path("invitation.json")).unwrap();
    // This fails unless the grant is for the invitation's key.
    let (client, _) = config.client().unwrap();
    assert_eq!(client.id().to_string(), CAROL);
    assert_eq!(config.group.as_deref(), Some("demo/acme"));
}

/// Starts the distributor of `demo/acme` on the key store in `folder`. Its clocks stand at `now`.
fn distributor(files: &Files, folder: &str, now: Now) -> (Distributor, Arc<Mutex<Client>>) {
    let realm = RealmId::of_name("demo");
    let config = ClientConfig::new(generate_key().unwrap()).station(None);
    let config = config.trust(realm, KeyId::new([1; 32])).build().unwrap();
    let (seed, entropy) = generate_seeds().unwrap();
    let client = Arc::new(Mutex::new(Client::new(config, seed, entropy, now)));
    let shared = Arc::clone(&client);
    let removed = RemovedFile::new(files.path("distributor.key.removed"));
    removed.create().unwrap();
    let (distributor, _) = Distributor::start_with_store(
        ClientRef::new(move |visit| visit(&mut shared.lock().unwrap(), now)),
        DistributorConfig::new(realm, "acme"),
        removed,
        KeyStore::open(files.path(folder)).unwrap(),
    )
    .unwrap();
    (distributor, client)
}

#[test]
fn a_secret_file_keeps_its_lines_and_its_store_the_fault_of_the_clock() {
    let files = Files::of("secret-v1");
    let secret = |byte, seconds| DistributorSecret::new(&[byte; 32], Duration::from_secs(seconds));
    let (from, first) = (WallMs::new(1_798_761_600_000), secret(0xa1, 900).unwrap());
    let expected = [secret(0xb2, 3600).unwrap().seals_from(from), first];
    let secrets = SecretFile::beside(files.path("distributor.key")).load();
    assert_eq!(secrets.unwrap(), expected);
    let (mut distributor, _) = distributor(&files, "", Now::new(Instant::ORIGIN, from));
    distributor.set_secrets(expected.into()).unwrap();
    assert!(distributor.status().unwrap().clock_fell_back);
}

#[test]
fn a_marker_remembers_a_rekey() {
    let loaded = SecretFile::beside(Files::of("marker-v1").path("distributor.key")).load();
    let error = loaded.unwrap_err().to_string();
    assert!(error.contains("before the last rekey"), "{error}");
}

#[test]
fn a_key_store_remembers_how_long_it_keeps_its_keys() {
    let (files, now) = (
        Files::of("invitation-v1"),
        Now::new(Instant::ORIGIN, WallMs::new(0)),
    );
    let status = distributor(&files, "", now).0.status().unwrap();
    assert_eq!((status.keys, status.keep_keys.as_secs()), (1, 30 * 86_400));
}

/// The distributor runs until just after the first key has ended, so it rewrites the second. It
/// starts over an hour earlier, because it wipes nothing by a time that has not held for that long.
#[test]
fn a_key_store_keeps_its_keys_and_their_ends() {
    const FIRST_END: u64 = 1_798_268_424_140;
    const SECOND_KEY: &str = "40656b13d7c0c2e1037a65d082b954e53fea2c1c7d82303f126df3b1d2901fad";
    let files = Files::of("up-v1");
    let at = |millis| {
        Now::new(
            Instant::from_millis(millis),
            WallMs::new(FIRST_END + millis),
        )
    };
    let (now, later) = (at(0), at(70 * 60_000 + 1));
    let (distributor, client) = distributor(&files, "data", now);
    assert_eq!(distributor.status().unwrap().keys, 2);
    while client.lock().unwrap().handle_timeout(later) == Turn::More {}
    assert_eq!(distributor.status().unwrap().keys, 1);
    let snapshot = client.lock().unwrap().unstored_keys().unwrap();
    assert!(base16ct::lower::encode_string(snapshot.as_bytes()).contains(SECOND_KEY));
}

#[test]
fn the_outbox_of_a_killed_process_delivers_its_facts() {
    let (files, outbox) = (Files::new(), Files::of("outbox-v1"));
    let (key, keys, outbox) = (
        files.path("node.key"),
        files.path("group.keys"),
        outbox.path(""),
    );
    let status = stdout(&run(&["outbox", "status", &outbox]));
    assert!(
        status.contains("waiting: 21 facts") && status.contains("ttl has passed"),
        "{status}"
    );

    let station = Station::start(&["--data", &files.path("data"), "--keep", "demo=1d"]);
    let shared = ["--keys", &keys, "--station", &station.address];
    let sent = run(&[&["outbox", "send", &outbox, "--key", &key][..], &shared].concat());
    assert!(sent.status.success(), "{}", stderr(&sent));
    let replay = ["--from", NODE, "--since", "start", "--until-now"];
    let plain = run(&[&["sub", "demo/a"][..], &replay, &shared[2..]].concat());
    assert_eq!(stdout(&plain), numbers(1, 21));
    let sealed = run(&[&["sub", "demo/acme/pay"][..], &replay, &shared].concat());
    assert_eq!(stdout(&sealed), "sealed\n");
}

#[test]
fn an_outbox_with_small_pages_delivers_its_facts() {
    let (files, outbox) = (Files::new(), Files::of("outbox-v2"));
    let station = Station::start(&["--data", &files.path("data"), "--keep", "demo=1d"]);
    let at = format!("--station={}", station.address);
    let key = files.path("node.key");
    let sent = run(&["outbox", "send", &outbox.path(""), "--key", &key, &at]);
    assert!(sent.status.success(), "{}", stderr(&sent));
    let from = format!("--from={NODE}");
    let replay = run(&["sub", "demo/a", &from, "--since=start", "--until-now", &at]);
    assert_eq!(stdout(&replay), numbers(1, 21));
}

#[test]
fn an_outbox_with_a_cut_fact_delivers_that_after_its_other_topics() {
    let (files, outbox) = (Files::new(), Files::of("cut-v1"));
    let station = Station::start(&["--data", &files.path("data"), "--keep", "demo=1d"]);
    let at = format!("--station={}", station.address);
    let key = files.path("node.key");
    let sent = run(&["outbox", "send", &outbox.path(""), "--key", &key, &at]);
    assert!(sent.status.success(), "{}", stderr(&sent));
    let from = format!("--from={NODE}");
    let replay = run(&["sub", "demo/*", &from, "--since=start", "--until-now", &at]);
    assert!(stdout(&replay) == numbers(1, 21) + &"x".repeat(20_000) + "\n");
}

/// These sets have memberships, which expire, so the tests set the clock back.
#[cfg(target_os = "linux")]
mod with_members {
    use serde_json::Value;

    use super::{NODE, copy_set};
    use crate::backbone::nats::Nats;
    use crate::common::numbers;
    use crate::common::raw_publisher::wall;
    use crate::daily_use::site::{Process, Site};

    /// A site with `NODE`'s key and this set. Its clock begins soon after the set was written.
    fn site_with(set: &str) -> Option<Site> {
        let unix_seconds = match set {
            "relay-v1" | "backup-v1" => 1_798_781_992,
            _ => 1_764_000_120,
        };
        let site = Site::shifted()?;
        let now = i64::try_from(wall() / 1000).unwrap();
        site.shift(&format!("{:+}", unix_seconds - now));
        copy_set("v1", &site.folder);
        copy_set(set, &site.folder.join(set));
        Some(site)
    }

    #[test]
    fn a_relays_folder_keeps_its_station_its_members_and_its_history() {
        const RELAY: &str = "5f2dc485c2ba58081c65da0ffd59cf8bba456bd687bcc90141a7cfe26eaa4e04";
        const TRUST: &str = "demo=e9e96512a8cee57c23204764f11f3221d1d6aadef520e4b1dec1a9bea7d7d220";
        let Some(site) = site_with("relay-v1") else {
            return;
        };
        let relay =
            site.start("station --config relay-v1/station.toml --listen tls://127.0.0.1:PORT");
        let _relay = relay.awaits("listening on");
        let at = format!("--station tls://{RELAY}@127.0.0.1:PORT --trust {TRUST}");
        let replay = "sub demo/a --key node.key --from invited --since start --until-now";
        let replay = site.start(&format!("{replay} {at}")).exits(0);
        assert_eq!(replay.out(), numbers(1, 21));
        site.start(&format!("pub demo/a -m stranger {at}")).exits(4);
    }

    #[test]
    fn a_backup_of_a_backbone_serves_its_sealed_history_alone() {
        let Some(site) = site_with("backup-v1") else {
            return;
        };
        site.start("data check backup-v1").exits(0);
        let (operator, port) = ("backup-v1/operator.toml", format!(":{}", site.port()));
        site.write(operator, site.read(operator).replace(":7400", &port));
        let up = site.start("up backup-v1 --alone --listen tcp://127.0.0.1:PORT");
        let _up = up.awaits("is ready");
        site.start("invite backup-v1 carol").exits(0);
        let replay = "sub demo/acme/a --config carol/node.toml --from invited --since start";
        let replay = site.start(&format!("{replay} --until-now")).exits(0);
        assert_eq!(replay.out(), numbers(1, 21));
    }

    /// Runs the folder `team` of a set, and points these files to its port.
    fn start_team(site: &Site, set: &str, files: &[&str]) -> Process {
        for file in [&["team/station.toml", "team/operator.toml"], files].concat() {
            let (file, port) = (format!("{set}/{file}"), format!(":{}", site.port()));
            site.write(&file, site.read(&file).replace(":7400", &port));
        }
        site.start(&format!("up {set}/team")).awaits("is ready")
    }

    #[test]
    #[ignore = "slow"]
    fn a_folder_without_terms_keeps_its_sealed_history_and_whom_it_refuses() {
        let Some(site) = site_with("up-v2") else {
            return;
        };
        let files = ["alice", "bob", "former", "removed"].map(|name| format!("{name}/node.toml"));
        let _up = start_team(&site, "up-v2", &files.each_ref().map(String::as_str));
        let member = |name| format!("demo/acme/a --config up-v2/{name}/node.toml");
        site.start(&format!("pub {} -m 21", member("alice")))
            .exits(0);
        let sub = format!("sub {} --from members --until-now", member("bob"));
        for (start, first) in [("--since start", 1), ("--resume up-v2/bob/position", 6)] {
            let replay = site.start(&format!("{sub} {start}")).exits(0);
            assert_eq!(replay.out(), numbers(first, 22));
        }
        for name in ["former", "removed"] {
            site.start(&format!("pub {} -m no --wait 1s", member(name)))
                .exits(4);
        }
    }

    #[tokio::test]
    #[ignore = "slow"]
    async fn record_streams_keep_their_members_their_revocations_and_their_terms() {
        for (set, has_terms) in [("record-streams-v1", false), ("record-streams-v2", true)] {
            let (Some(site), Some(nats)) = (site_with(set), Nats::start("")) else {
                return;
            };
            let frozen: Value = site.read(&format!("{set}/streams.json")).parse().unwrap();
            create_streams(&nats, &frozen["streams"]).await;
            let trust = format!("--trust {}", frozen["trust"].as_str().unwrap());
            let backbone = format!(
                "--backbone {} --backbone-realm demo --keep demo",
                nats.url()
            );
            let station = format!("station --listen tcp://127.0.0.1:PORT {backbone} {trust}");
            let _station = site.start(&station).awaits("listening on");

            let at = format!("{trust} --station tcp://127.0.0.1:PORT");
            let find = |subject: &str| site.start(&format!("record find {subject} {at}"));
            for subject in [NODE, "org:acme", &format!("org:acme --delegate {NODE}")] {
                find(subject).exits(0);
            }
            let former = site.start(&format!("id {set}/former.key")).exits(0).out();
            find(&former).exits(4).logged("withdrawn");

            site.write("node.key.epoch", "0\n");
            site.start(&format!("pub demo/a -m a --key node.key {at}"))
                .exits(0);
            let export = "sub demo/a --from invited --since start --until-now --json --signed";
            let export = site.start(&format!("{export} {at}")).exits(0).out();
            assert_eq!(export.contains(r#""notice":"term""#), has_terms, "{export}");
        }
    }

    async fn create_streams(nats: &Nats, streams: &Value) {
        let jetstream = nats.jetstream().await;
        for stream in streams.as_array().unwrap() {
            let config = &stream["config"];
            let create = format!("STREAM.CREATE.{}", config["name"].as_str().unwrap());
            let answer: Value = jetstream.request(create, config).await.unwrap();
            assert!(answer.get("error").is_none(), "{answer}");
            for hex in stream["messages"].as_array().unwrap() {
                let subject = config["subjects"][0].as_str().unwrap().to_owned();
                let message = base16ct::lower::decode_vec(hex.as_str().unwrap()).unwrap();
                let stored = jetstream.publish(subject, message.into()).await.unwrap();
                stored.await.unwrap();
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn an_outbox_continues_its_tallies_and_a_position_its_proofs() {
        let Some(site) = site_with("proofs-v1") else {
            return;
        };
        let _up = start_team(&site, "proofs-v1", &["pump/node.toml", "desk/node.toml"]);
        // Only the outbox has the interval of the tallies.
        let pump = "--config proofs-v1/pump/node.toml --outbox proofs-v1/pump/outbox";
        site.start(&format!("pub demo/acme/a -m 21 {pump}"))
            .exits(0);
        let desk = "--config proofs-v1/desk/node.toml --resume proofs-v1/desk/position";
        let sub = format!("sub demo/acme/** {desk} --from invited --until-now --complete");
        assert_eq!(site.start(&sub).exits(0).out(), "21\n");
    }

    #[test]
    fn an_export_keeps_its_tallies_and_its_saved_keys_their_terms() {
        const TRUST: &str = "demo=d1b9f063b74f2b551b30c0c61f6d376bb2614cb73b309fe83513ffdb160d070c";
        const FORMER: &str = "421794a0a0f3ed47a3812c0fb3b09b5afd52007bac8a7d872eebe104df690641";
        let Some(site) = site_with("proofs-v1") else {
            return;
        };
        let offline = format!("--keys proofs-v1/saved.keys --trust {TRUST} --from invited");
        let unasked = site.start(&format!("verify proofs-v1/export {offline}"));
        unasked.exits(0);
        let demand = format!("--complete=2025-11-24T16:00:10Z --require {FORMER}");
        let verify = format!("verify proofs-v1/export {offline} {demand}");
        let report = site.start(&verify).exits(0).out();
        assert!(report.contains("verified 21,"), "{report}");
        // Only a reader that does not take the term for a comment notices this change.
        let keys = site.read("proofs-v1/saved.keys");
        site.write("proofs-v1/saved.keys", keys.replace("#term 1", "#term 2"));
        site.start(&verify).exits(2).logged("is damaged");
    }

    #[test]
    #[ignore = "slow"]
    fn a_pass_keeps_its_filter_and_its_inviter_signs_further_ones() {
        let Some(site) = site_with("proofs-v1") else {
            return;
        };
        let _up = start_team(&site, "proofs-v1", &["inviter", "pass"]);
        let page = site.start("id proofs-v1/page.key").exits(0).out();
        let invite = format!("invite proofs-v1/inviter --id {page} --read demo/acme/a");
        site.write("new-pass", site.start(&invite).exits(0).out());
        for pass in ["proofs-v1/pass", "new-pass"] {
            let flags = format!("--config {pass} --key proofs-v1/page.key --from invited");
            let replay = format!("sub demo/acme/a {flags} --since start --until-now");
            assert_eq!(site.start(&replay).exits(0).out().lines().count(), 21);
            site.start(&format!("sub demo/acme/b {flags}"))
                .awaits("not_permitted");
        }
    }
}
