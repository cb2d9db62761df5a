//! The files of a distributor, and the grants that its members show. Each function returns whether
//! the edited file was accepted.

use std::fs;
use std::io::Write;
use std::path::Path;

use tidings::crypto::SecretKey;
use tidings::distributor::DistributorConfig;
use tidings::grant::Grant;
use tidings::internal::fakes::{START, entropy};
use tidings::{Client, ClientConfig, Instant, KeyId, NodeId, Now, RealmId, Seed};
use tidings_common::RemovedFile;
use tidings_common::files::{KeyStore, SecretFile};
use tidings_common::formats::signedfile;
use tidings_fuzz::input::edit::Edit;
use tidings_fuzz::stored;

use crate::{ID, hex};

const PERIODS: &[u8] = stored!("up-v1/data/periods.keys");
const CLOCK_NOTES: &[u8] = stored!("secret-v1/periods.keys");
const SECRETS: &[u8] = stored!("secret-v1/distributor.key.secret");
const MARKER: &[u8] = stored!("marker-v1/distributor.key.derived");
/// A record, and a grant on the last line.
const SIGNED: &[u8] = stored!("records-v1/signed");

pub(crate) fn check(kind: u8, edit: Edit<'_>) -> bool {
    let folder = tempfile::tempdir().unwrap();
    match kind {
        0 => periods(folder.path(), &edit.bytes(PERIODS)),
        1 => snapshot(PERIODS, edit),
        2 => snapshot(CLOCK_NOTES, edit),
        3 => secrets(folder.path(), &edit.bytes(SECRETS), MARKER),
        4 => secrets(folder.path(), SECRETS, &edit.bytes(MARKER)),
        5 => removed(folder.path(), edit),
        _ => grants(folder.path(), edit),
    }
}

/// Writes a file that only its owner can read.
fn write(path: &Path, bytes: &[u8]) {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap()).unwrap();
    file.write_all(bytes).unwrap();
    file.persist(path).unwrap();
}

/// The first longest word of a genuine file: its newest secret or its signed object in hex.
fn digits(genuine: &[u8]) -> &str {
    let words = str::from_utf8(genuine).unwrap().split_whitespace();
    words.rev().max_by_key(|word| word.len()).unwrap()
}

fn contains(file: &[u8], digits: &str) -> bool {
    String::from_utf8_lossy(file)
        .to_lowercase()
        .contains(digits)
}

fn periods(folder: &Path, file: &[u8]) -> bool {
    write(&KeyStore::path_in(folder), file);
    let is_accepted = KeyStore::check(folder).is_ok();
    assert!(!is_accepted || contains(file, digits(PERIODS)));
    is_accepted
}

/// Edits what the checksum covers. A distributor must be able to read what it stores afterwards.
fn snapshot(genuine: &[u8], edit: Edit<'_>) -> bool {
    let start = |snapshot: &[u8]| {
        let (realm, now) = (RealmId::of_name("demo"), Now::new(Instant::ORIGIN, START));
        let config = ClientConfig::new(SecretKey::from_seed([1; 32])).station(None);
        let config = config.allow_local(true).trust(realm, KeyId::new([2; 32]));
        let mut client = Client::new(config.build().unwrap(), Seed::new([3; 32]), entropy(4), now);
        let config = DistributorConfig::new(realm, "acme");
        let started = client.start_distributor_with_store(now, config, Some(snapshot));
        assert_eq!(started.is_ok(), client.distributor_status().is_some());
        started.map(|()| client.unstored_keys())
    };
    let bytes = base16ct::mixed::decode_vec(digits(genuine)).unwrap();
    let started = start(&edit.bytes(&bytes[..bytes.len() - 32]));
    if let Ok(Some(again)) = &started {
        assert!(start(again.as_bytes()).is_ok());
    }
    started.is_ok()
}

fn secrets(folder: &Path, file: &[u8], marker: &[u8]) -> bool {
    write(&folder.join("key.secret"), file);
    write(&folder.join("key.derived"), marker);
    let loaded = SecretFile::beside(folder.join("key")).load();
    match &loaded {
        // Without a secret, the distributor would fall back to random keys.
        Ok(secrets) => assert!(!secrets.is_empty() && contains(file, digits(SECRETS))),
        Err(error) => assert!(!error.to_string().contains(&digits(SECRETS)[..24])),
    }
    loaded.is_ok()
}

fn removed(folder: &Path, edit: Edit<'_>) -> bool {
    let bytes = edit.bytes(format!("tidings-removed-v1\n# stolen\n{ID} # pump\n"));
    fs::write(folder.join("removed"), &bytes).unwrap();
    let file = RemovedFile::new(folder.join("removed"));
    let Ok(mut nodes) = file.read() else {
        return false;
    };
    let has_line = contains(&bytes, &format!("\n{ID} "));
    assert!(!has_line || nodes.contains(&NodeId::from_hex(ID).unwrap()));
    let other = NodeId::new([2; 32]);
    assert_eq!(file.set(other, true).unwrap(), nodes.insert(other));
    assert_eq!(file.read().unwrap(), nodes);
    true
}

fn grants(folder: &Path, edit: Edit<'_>) -> bool {
    let line = str::from_utf8(SIGNED).unwrap().lines().last().unwrap();
    let file = &edit.bytes(line);
    let genuine = base16ct::mixed::decode_vec(digits(line.as_bytes())).unwrap();
    let genuine = Grant::decode_unverified(&genuine).unwrap();
    let path = folder.join("grant");
    fs::write(&path, file).unwrap();
    let now = genuine.expires_at.saturating_sub(60_000);
    let Ok(grants) = signedfile::read_grants(&path, genuine.audience, now) else {
        return false;
    };
    assert!(!grants.is_empty() && grants.iter().all(|grant| contains(file, &hex(grant))));
    true
}
