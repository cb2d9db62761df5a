//! A distributor that derives its keys from secrets.

use proptest::prelude::*;
use tidings::call::{Call, CallError};
use tidings::distributor::{DistributorConfig, DistributorSecret, Pull, Restriction};
use tidings::grant::Capability;
use tidings::keyring::KeySelector;
use tidings::wire::cbor::Reader;
use tidings::{Duration, WallMs};
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, MINUTE, Member, PREFIX, READER, WRITER, site, status};

const KEYS: &str = "acme/group_keys_v1";
const HISTORY: &str = "acme/group_key_history_v1";
const DAY: u64 = 1440 * MINUTE;
const ROTATION: u64 = 15 * MINUTE;

/// A period as a caller has received it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Key {
    id: [u8; 8],
    start: u64,
    end: u64,
}

fn secret(byte: u8, rotation: u64) -> DistributorSecret {
    DistributorSecret::new(&[byte; 32], Duration::from_millis(rotation)).unwrap()
}

fn with(secret: &DistributorSecret) -> impl Fn(DistributorConfig) -> DistributorConfig + use<> {
    let secrets = vec![secret.clone()];
    move |config| {
        config
            .secrets(secrets.clone())
            .keep_keys(Duration::from_millis(30 * DAY))
    }
}

/// What a fact of this time would name.
fn key_at(secret: &DistributorSecret, is_restricted: bool, time: u64) -> Key {
    let group = (Deployment::realm(), PREFIX);
    let period = secret.period_at(group, is_restricted, WallMs::new(time));
    Key {
        id: *period.key().id(),
        start: period.issued_at.as_millis(),
        end: period.publish_until.as_millis(),
    }
}

fn now(site: &mut Deployment) -> u64 {
    site.with(DISTRIBUTOR, |_, now| now.wall.as_millis())
}

/// Moves every clock, and issues the records again.
pub(super) fn jump(site: &mut Deployment, by: i64) {
    site.net.step_wall(by);
    site.run_ms(10);
    for node in [DISTRIBUTOR, WRITER, READER] {
        site.admit(node);
    }
    site.delegate(DISTRIBUTOR);
    site.run_ms(3000);
}

/// Restarts the distributor with a store that holds `stored`.
fn restart(site: &mut Deployment, secrets: &[DistributorSecret], stored: Option<&[u8]>) {
    site.restart(DISTRIBUTOR, DISTRIBUTOR);
    let config = DistributorConfig::new(Deployment::realm(), Deployment::ORG)
        .secrets(secrets.to_vec())
        .keep_keys(Duration::from_millis(30 * DAY));
    site.with(DISTRIBUTOR, |client, now| {
        client.start_distributor_with_store(now, config, stored)
    })
    .unwrap();
    site.run_ms(200);
}

/// Stores the distributor's snapshot, which must have changed.
fn store(site: &mut Deployment) -> Vec<u8> {
    site.with(DISTRIBUTOR, |client, now| {
        let snapshot = client.unstored_keys().unwrap();
        client.keys_stored(now, &snapshot);
        snapshot.as_bytes().to_vec()
    })
}

fn rekey(site: &mut Deployment, secrets: &[DistributorSecret]) {
    site.with(DISTRIBUTOR, |client, now| {
        client.set_distributor_secrets(now, secrets.to_vec())
    })
    .unwrap();
}

/// Calls the distributor as the reader, and returns the bytes of the answer or the refusal.
fn call(
    site: &mut Deployment,
    (procedure, which): (&str, KeySelector),
    has_realm_grant: bool,
) -> Result<Vec<u8>, String> {
    let mut grant = site.grant(READER);
    let mut token = grant.sign(&site.signer(Deployment::ORG_KEY)).unwrap();
    if has_realm_grant {
        grant.capability = Capability::Subscribe { prefix: PREFIX };
        token.extend(grant.sign(&site.signer(Deployment::REALM_KEY)).unwrap());
    }
    let (prefix, token) = (PREFIX, &token);
    let body = Pull {
        which,
        prefix,
        token,
    }
    .encode();
    let call = Call::new(Deployment::realm(), site.id(DISTRIBUTOR), procedure, body);
    let call = site.with(READER, |client, now| client.call(now, &call));
    site.run_ms(1);
    match site.with(READER, |client, _| client.poll_reply(call.unwrap())) {
        Some(Ok(answer)) => Ok(answer),
        Some(Err(CallError::Failed(refusal))) => Err(refusal),
        other => panic!("{other:?}"),
    }
}

/// Reads the field `name` of each period in an answer.
fn each<'a, T>(answer: &'a [u8], name: &str, read: fn(&mut Reader<'a>) -> Option<T>) -> Vec<T> {
    let field = |reader: &mut Reader<'a>, name: &str| {
        let mut found = None;
        for _ in 0..reader.map().unwrap() {
            let (key, value) = (reader.text().unwrap(), reader.skip());
            found = found.or_else(|| value.filter(|_| key == name));
        }
        Reader::new(found.unwrap())
    };
    let periods = &mut field(&mut Reader::new(answer), "epochs");
    let count = periods.array().unwrap();
    Vec::from_iter((0..count).map(|_| read(&mut field(periods, name)).unwrap()))
}

fn fields(answer: &[u8], name: &str) -> Vec<Vec<u8>> {
    each(answer, name, |value| value.bytes().map(<[u8]>::to_vec))
}

fn ask(site: &mut Deployment, procedure: &str, which: KeySelector) -> Result<Vec<Key>, String> {
    Ok(keys_in(&call(site, (procedure, which), false)?))
}

/// Asks for neighbouring keys before `time`, so that the reader gets whole ranges from now on.
fn begin_replay(site: &mut Deployment, secret: &DistributorSecret, mut time: u64) {
    let mut longest = 0;
    for _ in 0..4 {
        let key = key_at(secret, false, time);
        longest = longest.max(ask(site, HISTORY, KeySelector::One(key.id)).unwrap().len());
        time = key.start - 1;
    }
    assert!(longest > 1);
}

fn keys_in(answer: &[u8]) -> Vec<Key> {
    let ids = each(answer, "id", |value| value.bytes()?.try_into().ok());
    let [starts, ends] =
        ["issued_at", "publish_until"].map(|name| each(answer, name, Reader::unsigned));
    let all = ids.into_iter().zip(starts).zip(ends);
    all.map(|((id, start), end)| Key { id, start, end })
        .collect()
}

fn rotations() -> impl Strategy<Value = u64> {
    prop_oneof![Just(MINUTE), Just(ROTATION), Just(DAY), MINUTE..=DAY]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn no_request_gets_a_key_that_is_too_early_or_too_old(
        rotation in rotations(),
        phase in 0..DAY,
        periods_ahead in prop::collection::vec(prop_oneof![-2..3i64, -300..300i64, -50_000..0i64], 12),
    ) {
        let secret = secret(1, rotation);
        let site = &mut site(with(&secret));
        let start = now(site);
        begin_replay(site, &secret, start);
        jump(site, phase as i64);
        let current = ask(site, KEYS, KeySelector::Current).unwrap();
        let time = now(site);
        prop_assert!(current[0].start <= time && time <= current[0].end);
        prop_assert!(current.iter().all(|key| key.start <= time + rotation / 3));
        for ahead in periods_ahead {
            for (procedure, life) in [(KEYS, 70 * MINUTE), (HISTORY, 30 * DAY)] {
                let before = now(site);
                let wanted = key_at(&secret, false, before.saturating_add_signed(ahead * rotation as i64));
                let answer = ask(site, procedure, KeySelector::One(wanted.id));
                let after = now(site);
                match answer.as_ref().map_err(String::as_str) {
                    Ok(keys) => {
                        prop_assert!(keys.contains(&wanted));
                        for key in keys {
                            let horizon = after + if *key == wanted { rotation / 3 } else { 0 };
                            prop_assert!(key.start <= horizon && before <= key.end + life);
                        }
                    }
                    Err("no_distributor") => prop_assert!(wanted.start > before + rotation / 3),
                    Err("period_expired") => prop_assert!(after > wanted.end + life),
                    Err(other) => panic!("{other}"),
                }
            }
        }
    }

    #[test]
    fn a_revoked_or_removed_member_gets_no_key(
        rotation in rotations(),
        age in 0..70 * MINUTE,
        is_revoked: bool,
    ) {
        let secret = secret(1, rotation);
        let site = &mut site(with(&secret));
        let old = KeySelector::One(key_at(&secret, false, now(site) - age).id);
        let requests = [(KEYS, KeySelector::Current), (HISTORY, KeySelector::Current), (KEYS, old), (HISTORY, old)];
        for request in requests {
            prop_assert!(call(site, request, true).is_ok());
        }
        let reader = site.id(READER);
        match is_revoked {
            true => site.revoke(READER),
            false => site.with(DISTRIBUTOR, |client, _| client.removed_nodes().unwrap().extend([reader])),
        }
        for request in requests {
            prop_assert_eq!(call(site, request, true), Err("not_a_member".into()));
        }
    }

    #[test]
    fn restricted_and_ordinary_groups_never_share_keys(
        byte: u8,
        rotation in rotations(),
        age in 0..30 * DAY,
    ) {
        let secret = secret(byte, rotation);
        let ordinary = &mut site(with(&secret));
        let restricted = &mut site(|config| with(&secret)(config).restrict(PREFIX, Restriction::Refusing));
        let current = (KEYS, KeySelector::Current);
        let [open, closed] = [&mut *ordinary, &mut *restricted].map(|site| call(site, current, true).unwrap());
        for name in ["id", "key"] {
            let (open, closed) = (fields(&open, name), fields(&closed, name));
            prop_assert!(!open.is_empty() && open.iter().all(|value| !closed.contains(value)));
        }
        // The grant decides, whichever distributor is asked.
        let time = now(ordinary);
        begin_replay(ordinary, &secret, time);
        let time = time - age;
        let [open, closed] = [false, true].map(|kind| (HISTORY, KeySelector::One(key_at(&secret, kind, time).id)));
        let refused = Err("not_authorized".to_owned());
        prop_assert_eq!(&call(ordinary, closed, false), &refused);
        prop_assert_eq!(&call(restricted, closed, false), &refused);
        prop_assert_eq!(&call(restricted, open, false), &refused);
        prop_assert!(call(restricted, open, true).is_ok());
        let open = fields(&call(ordinary, open, false).unwrap(), "key");
        let closed = fields(&call(ordinary, closed, true).unwrap(), "key");
        prop_assert!(!closed.is_empty() && closed.iter().all(|key| !open.contains(key)));
    }
}

#[test]
fn another_distributor_with_the_secret_opens_everything_and_stores_no_key() {
    let secret = secret(1, ROTATION);
    let site = &mut site(with(&secret));
    let writer = Member::join(site, WRITER);
    writer.publish(site).unwrap();
    site.restart(DISTRIBUTOR, 9);
    site.admit(9);
    site.delegate(9);
    site.distribute(9, with(&secret));
    let reader = Member::join(site, READER);
    writer.publish(site).unwrap();
    reader.read_one(site);
    let status = site
        .with(9, |client, _| client.distributor_status())
        .unwrap();
    assert_eq!(
        (status.groups, status.keys, status.pulls["admitted"]),
        (0, 0, 1)
    );
}

#[test]
fn a_wrong_tag_is_an_unknown_period_at_any_time() {
    let site = &mut site(with(&secret(1, ROTATION)));
    for time in [0, now(site), now(site) + DAY] {
        let foreign = KeySelector::One(key_at(&secret(2, ROTATION), false, time).id);
        assert_eq!(ask(site, HISTORY, foreign), Err("unknown_period".into()));
    }
}

#[test]
fn random_keys_and_earlier_secrets_still_open() {
    let site = &mut site(|config| config);
    restart(site, &[], None);
    site.join(WRITER, PREFIX);
    site.run_ms(10);
    let stored = store(site);
    let mut keys = vec![ask(site, KEYS, KeySelector::Current).unwrap().remove(0)];
    let secrets = [secret(2, MINUTE), secret(1, ROTATION)];
    restart(site, &secrets[1..], Some(&stored));
    keys.push(ask(site, KEYS, KeySelector::Current).unwrap().remove(0));
    let stored = store(site);
    restart(site, &secrets, Some(&stored));
    keys.push(ask(site, KEYS, KeySelector::Current).unwrap().remove(0));
    let time = now(site) - 1;
    assert_eq!(
        keys[1..],
        [1, 0].map(|line| key_at(&secrets[line], false, time))
    );
    for key in keys {
        assert_eq!(ask(site, KEYS, KeySelector::One(key.id)), Ok(vec![key]));
    }
}

#[test]
fn members_follow_a_rekey_within_a_minute() {
    let (old, new) = (secret(1, DAY), secret(2, DAY));
    let site = &mut site(with(&old));
    let [writer, reader] = [WRITER, READER].map(|node| Member::join(site, node));
    // From its first call on, the writer keeps its key ready.
    writer.publish(site).unwrap();
    reader.read_one(site);
    rekey(site, &[new.clone(), old]);
    site.run_ms(46_000);
    writer.publish(site).unwrap();
    let expected = key_at(&new, false, now(site)).id;
    assert_eq!(reader.read_one(site).seal_key_id(), Some(expected));
}

#[test]
fn a_later_secret_takes_over_without_a_failed_pull_at_any_rotation() {
    for rotation in [MINUTE, 7 * MINUTE, ROTATION, 20 * MINUTE] {
        let old = secret(1, ROTATION);
        let site = &mut site(with(&old));
        let [writer, reader] = [WRITER, READER].map(|node| Member::join(site, node));
        // From its first call on, the writer keeps its key ready.
        writer.publish(site).unwrap();
        reader.read_one(site);
        let from = now(site) + 5 * MINUTE;
        let new = secret(2, rotation).seals_from(WallMs::new(from));
        rekey(site, &[new.clone(), old.clone()]);
        let mut is_new = false;
        for _ in 0..45 {
            site.delegate(DISTRIBUTOR);
            site.run_ms(MINUTE);
            // Periods of different lengths cannot be fetched in advance.
            if writer.publish(site).is_err() {
                assert_ne!(rotation, ROTATION);
                site.run_ms(10);
                writer.publish(site).unwrap();
            }
            let fact = reader.read_one(site);
            let time = fact.published_at().as_millis();
            is_new = fact.seal_key_id() == Some(key_at(&new, false, time).id);
            assert!(!is_new || time >= from);
        }
        assert!(is_new);
        assert_eq!(writer.keys(site).stats.failures, 0);
    }
}

#[test]
fn a_clock_that_is_ahead_after_a_restart_reveals_only_the_requested_period() {
    let secrets = [secret(1, MINUTE)];
    let site = &mut site(|config| config);
    restart(site, &secrets, None);
    let (stored, stopped_at) = (store(site), now(site));
    jump(site, DAY as i64);
    restart(site, &secrets, Some(&stored));
    // This period is the last of its range.
    let wanted = key_at(
        &secrets[0],
        false,
        now(site) / (256 * MINUTE) * (256 * MINUTE) - 1,
    );
    let which = KeySelector::One(wanted.id);
    begin_replay(site, &secrets[0], stopped_at);
    assert_eq!(ask(site, HISTORY, which), Ok(vec![wanted]));
    let earlier = key_at(&secrets[0], false, stopped_at - 256 * MINUTE);
    assert_eq!(
        ask(site, HISTORY, KeySelector::One(earlier.id))
            .unwrap()
            .len(),
        256
    );
    for _ in 0..4 {
        site.run_ms(16 * MINUTE);
        site.delegate(DISTRIBUTOR);
    }
    let stored = store(site);
    restart(site, &secrets, Some(&stored));
    begin_replay(site, &secrets[0], stopped_at);
    assert_eq!(ask(site, HISTORY, which).unwrap().len(), 256);
}

#[test]
fn a_clock_that_fell_back_is_reported_until_a_rekey() {
    let secrets = [secret(2, MINUTE), secret(1, MINUTE)];
    let site = &mut site(|config| config);
    restart(site, &secrets[1..], None);
    let step = |site: &mut Deployment, millis| {
        site.step_clock(DISTRIBUTOR, millis);
        site.run_ms(1000);
        status(site).clock_fell_back
    };
    // No key was served while the clock was ahead.
    assert!(!step(site, 60_000) && !step(site, -60_000) && !step(site, 60_000));
    ask(site, KEYS, KeySelector::Current).unwrap();
    assert!(!step(site, -15_000) && step(site, -45_000));
    // Nor while it was behind.
    assert!(!step(site, 60_000) && step(site, -60_000));
    ask(site, KEYS, KeySelector::Current).unwrap();
    site.run_ms(2 * MINUTE);
    let stored = store(site);
    restart(site, &secrets[1..], Some(&stored));
    assert!(status(site).clock_fell_back);
    rekey(site, &secrets);
    assert!(!status(site).clock_fell_back);
}
