//! An endpoint as its application sees it, with the bed as its driver.

use tidings::crypto::SecretKey;
use tidings::endpoint::{Address, Error, Settings, Step};
use tidings::testbed::{Host, Testbed};
use tidings::tls::TlsFault;
use tidings::{Action, Duration, Endpoint, Entropy, Group, Now, RealmId, Refusal, Sources};

use crate::driver::{PORT, open_bed};

const SECOND: Duration = Duration::from_secs(1);

fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed([seed; 32])
}

/// A node that is linked to an open station with TLS.
fn secure() -> (Testbed, Host) {
    let mut bed = open_bed(true);
    let node = bed.add_node();
    (bed, node)
}

fn submit(bed: &mut Testbed, node: Host, number: u32) {
    let submitted = bed.with(node, |node, now| node.submit(now, "demo/a", &number));
    submitted.unwrap();
}

fn is_finished(bed: &Testbed, node: Host) -> bool {
    matches!(bed.steps(node).last(), Some(Step::Finished))
}

#[test]
fn a_failed_connection_reports_its_real_reason() {
    let wrong_key = Address::tls(key(9).node_id(), "station", PORT);
    let plain = Address::local(([127, 0, 0, 1], PORT).into()).unwrap();
    for (address, is_secure, fault) in [
        (wrong_key.clone(), true, TlsFault::WrongStation),
        (plain, true, TlsFault::TlsRequired),
        (wrong_key, false, TlsFault::NotTls),
    ] {
        let mut bed = open_bed(is_secure);
        let node = bed.add_node();
        bed.restart_with(node, |_| Settings::new(key(1)).station(address));
        let reported = bed.steps(node).iter().find_map(|step| match step {
            Step::Other(Action::Report(report)) => Some(report.reason),
            _ => None,
        });
        assert_eq!(reported, Some(fault.text()));
        bed.with(node, |node, _| {
            let failure = node.client().status().links[0].dial_failure;
            assert_eq!(failure, Some(fault.text()));
            assert_eq!(node.tls_faults().of(fault), 1);
        });
    }
}

#[test]
fn epochs_rise_although_the_clock_goes_back() {
    let (mut bed, node) = secure();
    submit(&mut bed, node, 1);
    let first = bed.with(node, |node, _| node.client().last_epoch());
    bed.step_clock(node, -60_000);
    bed.restart(node);
    let read = bed.with(node, |node, now| node.read(now, "demo/**", Sources::Open));
    read.unwrap();
    submit(&mut bed, node, 2);
    bed.run_for(3 * SECOND);
    assert!(bed.facts(node).last().unwrap().epoch().unwrap() > first);
}

#[test]
fn submissions_without_keys_fail_together_and_are_never_sent_unsealed() {
    let (mut bed, node) = secure();
    let group = Group::new(RealmId::of_name("demo"), "demo/a");
    bed.restart_with(node, |settings| settings.group(group));
    submit(&mut bed, node, 1);
    submit(&mut bed, node, 2);
    bed.with(node, Endpoint::finish);
    bed.run_for(299 * SECOND);
    assert_eq!(bed.results(node), []);
    bed.run_for(SECOND);
    assert!(is_finished(&bed, node) && bed.results(node).len() == 2);
    for (_, result) in bed.results(node) {
        assert!(matches!(result, Err(Error::Refused(Refusal::Group { .. }))));
    }
}

#[test]
fn finish_gives_up_on_a_silent_station_after_a_minute() {
    let (mut bed, node) = secure();
    bed.delay(node, Duration::MAX);
    bed.restart(node);
    submit(&mut bed, node, 1);
    bed.with(node, Endpoint::finish);
    bed.run_for(59 * SECOND);
    assert_eq!(bed.results(node), []);
    bed.run_for(2 * SECOND);
    assert!(is_finished(&bed, node));
    let results = bed.results(node);
    assert!(matches!(results[..], [(_, Err(Error::NotAccepted(_)))]));
}

#[test]
fn members_cannot_be_read_without_the_key_of_their_realm() {
    let (mut bed, node) = secure();
    let read = bed.with(node, |node, now| {
        node.read(now, "demo/**", Sources::Invited)
    });
    assert_eq!(read, Err(Error::UnknownMembers));
}

#[test]
fn an_endpoint_needs_a_station() {
    let (settings, entropy) = (Settings::new(key(1)), Entropy::from_os([6; 32]));
    let started = Endpoint::new(settings, None, Now::default(), entropy);
    assert!(matches!(started, Err(Error::Config(_))));
}
