//! A station on plain sockets, with TLS and with its log and its records on disk. It keeps one
//! realm, and can be the untrusted relay of `tidings up`.
//!
//! `driver.rs` has its loop, `sockets.rs` its poller, and this file its settings. Start
//! `tidings up team --group demo/acme --keep 7d`, and then run:
//!
//! ```sh
//! tidings invite team relay --station 127.0.0.1:7401 --untrusted
//! grep trust relay/station.toml    # shows demo=KEY_ID
//! cargo run -p tidings-common --features files,log-store,tidings-store/store \
//!     --example relay -- relay 127.0.0.1:7401 demo=KEY_ID
//! ```
//!
//! It reads nothing else from `station.toml`. With `demo=open`, any node may use any realm, as
//! `tidings conformance --station` needs. To drain the station, press Enter.

mod driver;
mod sockets;

use std::path::Path;

use mio::net::TcpListener;
use tidings::station_endpoint::Settings;
use tidings::{AccessRules, Admission, RealmId, StationEndpoint};
use tidings_common::files::load_key;
use tidings_common::{Clock, generate_seeds};
use tidings_store::{LogStore, RecordStore, Stores};

use crate::sockets::Sockets;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "the arguments are FOLDER ADDRESS REALM=KEY_ID, or FOLDER ADDRESS REALM=open";

fn main() -> Result<()> {
    let [_, folder, address, realm] = &Vec::from_iter(std::env::args())[..] else {
        return Err(USAGE.into());
    };
    let (name, realm_key) = realm.rsplit_once('=').ok_or(USAGE)?;
    let (folder, realm) = (Path::new(folder), RealmId::of_name(name));
    let rules = match realm_key {
        "open" => AccessRules::default().admit_by_default(Admission::Open),
        key => AccessRules::default()
            .trust(realm, key.parse()?)
            .admit(realm, Admission::Members)
            .sealed(realm, &format!("{name}/**")),
    };

    let key_file = folder.join("station.key");
    let key = load_key(&key_file)?;
    let records = RecordStore::open(&folder.join("data"))?;
    let mut log = LogStore::open(&folder.join("data"), realm)?;
    log.detect_loss(&key_file);
    let (mut stores, retention) = (Stores::default(), log.contents().default_retention());
    let settings = Settings::new(key).configure(|config| {
        let config = stores.keep(config.rules(rules), log, retention);
        stores.keep_records(config, records)
    });

    let (clock, (_, entropy)) = (Clock::start(), generate_seeds()?);
    let station = StationEndpoint::new(settings, clock.now(), entropy)?;
    let listener = TcpListener::bind(address.parse()?)?;
    println!(
        "listening on tls://{}@{}",
        station.station().id(),
        listener.local_addr()?
    );
    let sockets = Sockets::new(listener)?;
    let waker = sockets.waker();
    let mut stores = stores.start(move || drop(waker.wake()))?;
    let result = driver::run(station, clock, sockets, &mut stores);
    stores.close();
    result
}
