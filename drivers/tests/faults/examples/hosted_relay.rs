//! The untrusted station of `tidings up` inside a program, for the table of promises.
//!
//! Usage: `hosted_relay tokio|mio FILE`, with the `station.toml` of `invite --untrusted`. SIGHUP
//! reads its rules again, and SIGTERM drains the station. The program panics at a key that it does
//! not know, so that no promise passes with a setting that was ignored.

use std::path::Path;
use std::time::Duration;

use tidings::{AccessRules, Admission, Now, RealmId, Station};
use tidings_common::StationSettings;
use tidings_common::files::load_key;
use tidings_common::formats::{parse, realm};
use tidings_tokio::{LogStore, RecordStore, StationServerBuilder};
use tokio::signal::unix::{SignalKind, signal};
use toml_edit::{DocumentMut, Item};

const KEYS: &str = "admit data keep keep_bytes keep_full keep_last keep_quota key listen \
    may_publish may_subscribe presence sealed trust";

struct File(Item);

impl File {
    fn read(path: &Path) -> Self {
        let document: DocumentMut = std::fs::read_to_string(path).unwrap().parse().unwrap();
        for (key, _) in document["station"].as_table().unwrap() {
            assert!(KEYS.split(' ').any(|it| it == key), "unknown key {key}");
        }
        Self(document["station"].clone())
    }

    fn text(&self, key: &str) -> &str {
        self.0[key].as_str().unwrap()
    }

    fn size(&self, key: &str) -> Option<u64> {
        Some(self.0.get(key)?.as_integer().unwrap().try_into().unwrap())
    }

    fn list(&self, key: &str) -> impl Iterator<Item = &str> {
        let list = self.0.get(key).map(|list| list.as_array().unwrap());
        list.into_iter().flatten().map(|it| it.as_str().unwrap())
    }

    /// The entries of a list, each as the text before its `=` and who stands after it.
    fn rules_of(&self, key: &str) -> impl Iterator<Item = (&str, Admission)> {
        self.list(key).map(|entry| {
            let (scope, who) = entry.rsplit_once('=').unwrap_or(("", entry));
            let who = match who.split_once(':').unwrap_or((who, "")) {
                ("members", _) => Admission::Members,
                ("own", _) => Admission::Own,
                ("none", _) => Admission::Nodes([].into()),
                ("name", name) => Admission::Name(name.into()),
                ("node", id) => Admission::Nodes([id.parse().unwrap()].into()),
                _ => panic!("unknown rule {entry}"),
            };
            (scope, who)
        })
    }

    fn rules(&self) -> AccessRules {
        let (realm, key) = realm::parse_trust(self.list("trust").next().unwrap()).unwrap();
        let mut rules = AccessRules::default().trust(realm, key);
        for (name, who) in self.rules_of("admit") {
            rules = match name {
                "" => rules.admit_by_default(who),
                _ => rules.admit(RealmId::of_name(name), who),
            };
        }
        for (filter, who) in self.rules_of("may_publish") {
            rules = rules.may_publish(realm, filter, who);
        }
        for (filter, who) in self.rules_of("may_subscribe") {
            rules = rules.may_subscribe(realm, filter, who);
        }
        for (_, who) in self.rules_of("presence") {
            rules = rules.presence(realm, who);
        }
        (self.list("sealed")).fold(rules, |rules, filter| rules.sealed(realm, filter))
    }

    fn settings(&self, folder: &Path) -> StationSettings {
        let (name, age) = self.list("keep").next().unwrap().split_once('=').unwrap();
        let (key_file, data) = (
            folder.join(self.text("key")),
            folder.join(self.text("data")),
        );
        let mut log = LogStore::open(&data, RealmId::of_name(name)).unwrap();
        log.detect_loss(&key_file);
        (self.list("keep_last")).for_each(|filter| log.keep_last(filter).unwrap());
        let mut retention = log.contents().default_retention();
        retention.age = match age {
            "forever" => Duration::MAX,
            _ => parse::long_duration(age).unwrap(),
        };
        retention.bytes = self.size("keep_bytes").unwrap_or(retention.bytes);
        retention.refuses_when_full = self.text("keep_full") == "refuse";
        let settings = StationSettings::new(load_key(key_file).unwrap()).keep(log, retention);
        let settings = settings.configure(|config| match self.size("keep_quota") {
            Some(bytes) => config.rules(self.rules()).keep_quota(bytes),
            None => config.rules(self.rules()),
        });
        let settings = settings.on_report(|report| eprintln!("{report}"));
        settings.listen(self.text("listen")).unwrap()
    }
}

#[tokio::main]
async fn main() {
    let [_, host, path] = &Vec::from_iter(std::env::args())[..] else {
        panic!("the arguments are tokio or mio, and a station.toml");
    };
    let (path, file) = (Path::new(path), File::read(Path::new(path)));
    let folder = path.parent().unwrap();
    let records = RecordStore::open(&folder.join(file.text("data"))).unwrap();
    let settings = file.settings(folder);
    let reload = |station: &mut Station, now: Now| {
        station.set_rules(now, File::read(path).rules()).unwrap();
    };
    if host == "mio" {
        let server = tidings_mio::StationServer::start_with_store(settings, records).unwrap();
        serve(&server.address(), || server.with(reload)).await;
        server.drain();
    } else {
        let started = StationServerBuilder::from(settings).start_with_store(records);
        let server = started.await.unwrap();
        serve(&server.address(), || server.handle().with(reload)).await;
        server.drain().await;
    }
}

/// Returns at SIGTERM.
async fn serve(address: &str, reload: impl Fn()) {
    let mut hangups = signal(SignalKind::hangup()).unwrap();
    let mut end = signal(SignalKind::terminate()).unwrap();
    println!("listening on {address}");
    loop {
        tokio::select! {
            _ = hangups.recv() => reload(),
            _ = end.recv() => return,
        }
        eprintln!("reloaded: {address}");
    }
}
