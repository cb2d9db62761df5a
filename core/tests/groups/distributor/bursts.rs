//! Bursts that arrive before their key or their verdict.

use tidings::{Delivery, OnFull, Sources};
use tidings_sim::Deployment;

use super::{DISTRIBUTOR, Member, PREFIX, READER, WRITER, site};
use crate::common::{lagging, secs};

/// More than a default queue and a default lane hold together.
const BURST: u64 = 2200;

fn reader(site: &mut Deployment, sources: Sources, on_full: OnFull) -> Member {
    let (node, group) = (READER, site.join(READER, PREFIX));
    let request = lagging(Deployment::realm(), format!("{PREFIX}/a"), sources);
    let request = request.group(group).on_full(on_full);
    let stream = site
        .with(node, |client, now| client.subscribe(now, request))
        .unwrap();
    site.run_ms(10);
    Member {
        node,
        group,
        stream,
    }
}

/// Publishes a burst while the links of the node `distant` are slow.
fn publish_burst(site: &mut Deployment, distant: u64) {
    let writer = Member::join(site, WRITER);
    (0..2).for_each(|station| site.net.delay(site.index(distant), station, secs(1)));
    for _ in 0..BURST / 200 {
        (0..200).for_each(|_| writer.publish(site).unwrap());
        site.run_ms(1);
    }
    site.run_ms(10_000);
}

#[track_caller]
fn assert_complete(site: &mut Deployment, reader: &Member) {
    // A pausing reader gets the rest as it grants credit.
    let mut facts = Vec::new();
    for _ in 0..3 {
        facts.extend(reader.read(site).0);
        site.run_ms(2500);
    }
    assert!(
        facts.iter().map(Delivery::seq).eq(1..=BURST),
        "{} facts",
        facts.len()
    );
}

#[test]
fn a_burst_waits_for_its_key() {
    for on_full in [OnFull::Lag, OnFull::Pause] {
        let site = &mut site(|config| config);
        let reader = reader(site, Sources::Open, on_full);
        site.restart(DISTRIBUTOR, DISTRIBUTOR);
        site.distribute(DISTRIBUTOR, |config| config);
        publish_burst(site, DISTRIBUTOR);
        assert_complete(site, &reader);
    }
}

#[test]
fn a_pausing_queue_keeps_its_length_after_a_verdict() {
    let site = &mut site(|config| config);
    let reader = reader(site, Sources::Members, OnFull::Pause);
    publish_burst(site, READER);
    let status = site.with(READER, |client, _| client.subscription(reader.stream));
    assert_eq!(status.unwrap().queued, 1024);
    assert_complete(site, &reader);
}
