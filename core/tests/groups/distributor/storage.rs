//! A distributor whose driver stores its keys.

use tidings::distributor::{DistributorConfig, KeySnapshot};
use tidings::{ConfigError, RealmId, Refusal};
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, MINUTE, Member, READER, WRITER, site, status};

fn start(site: &mut Deployment, org: &str, stored: Option<&[u8]>) -> Result<(), ConfigError> {
    let mut config = DistributorConfig::new(Deployment::realm(), org);
    if stored.is_none() {
        config = config.keep_keys(tidings::Duration::ZERO);
    }
    site.with(DISTRIBUTOR, |client, now| {
        client.start_distributor_with_store(now, config, stored)
    })
}

fn restart(site: &mut Deployment, stored: Option<&KeySnapshot>) {
    site.restart(DISTRIBUTOR, DISTRIBUTOR);
    start(site, "acme", stored.map(KeySnapshot::as_bytes)).unwrap();
    site.run_ms(200);
}

fn unstored(site: &mut Deployment) -> Option<KeySnapshot> {
    site.with(DISTRIBUTOR, |client, _| client.unstored_keys())
}

fn confirm(site: &mut Deployment, snapshot: &KeySnapshot) {
    site.with(DISTRIBUTOR, |client, now| client.keys_stored(now, snapshot));
    site.run_ms(10);
}

/// Returns the site, a writer with one key, and the snapshot with that key.
fn running() -> (Deployment, Member, KeySnapshot) {
    let mut site = site(|config| config);
    restart(&mut site, None);
    let writer = Member::join(&mut site, WRITER);
    let snapshot = unstored(&mut site).unwrap();
    confirm(&mut site, &snapshot);
    (site, writer, snapshot)
}

#[test]
fn a_key_is_handed_out_only_after_a_snapshot_with_it_is_stored() {
    let site = &mut site(|config| config);
    restart(site, None);
    site.join(READER, "plant/acme/other");
    site.run_ms(10);
    let earlier = unstored(site).unwrap();
    let writer = Member::join(site, WRITER);
    confirm(site, &earlier);
    site.run_ms(5000);
    let group = writer.group;
    assert_eq!(writer.publish(site), Err(Refusal::GroupPending { group }));
    let snapshot = unstored(site).unwrap();
    confirm(site, &snapshot);
    writer.publish(site).unwrap();
    assert!(unstored(site).is_none());
}

#[test]
fn a_restart_keeps_the_stored_keys() {
    let (mut site, writer, snapshot) = running();
    let site = &mut site;
    restart(site, Some(&snapshot));
    let reader = Member::join(site, READER);
    writer.publish(site).unwrap();
    reader.read_one(site);
    assert!(unstored(site).is_none());
}

#[test]
fn a_key_leaves_the_store_when_it_ends() {
    let (mut site, _, first) = running();
    let site = &mut site;
    site.kill(WRITER);
    // The first period ends after ten minutes, and its key opens facts for 70 more.
    site.run_ms(79 * MINUTE);
    restart(site, Some(&first));
    assert_eq!((status(site).keys, unstored(site).is_some()), (1, false));
    // The distributor cannot tell that stop from a wrong clock, so it waits for an hour.
    site.run_ms(59 * MINUTE);
    assert_eq!((status(site).keys, unstored(site).is_some()), (1, false));
    site.run_ms(2 * MINUTE);
    let last = unstored(site).unwrap();
    // The 32 bytes of the key precede two times of 9 bytes each.
    let key = &first.as_bytes()[first.as_bytes().len() - 50..][..32];
    assert!(!last.as_bytes().windows(32).any(|bytes| bytes == key));
    restart(site, Some(&last));
    assert_eq!(status(site).keys, 0);
}

#[test]
fn a_partial_or_foreign_snapshot_is_refused() {
    let (mut site, _, snapshot) = running();
    let (site, whole) = (&mut site, snapshot.as_bytes());
    site.restart(DISTRIBUTOR, DISTRIBUTOR);
    let mut foreign = whole.to_vec();
    foreign[4..36].copy_from_slice(RealmId::of_name("other").as_bytes());
    let mut later = whole.to_vec();
    later[1] = 2;
    let longer = [whole, &[0]].concat();
    let parts = (0..whole.len()).map(|length| &whole[..length]);
    for bytes in parts.chain([&foreign[..], &later, &longer]) {
        let refused = start(site, "acme", Some(bytes)).unwrap_err();
        assert_eq!(refused.setting, "stored");
    }
    start(site, "other", Some(whole)).unwrap_err();
    start(site, "acme", Some(whole)).unwrap();
}
