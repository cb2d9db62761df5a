//! An outbox signs a fact again after `no_subscriber`, in a realm that is not kept.

use tidings::Sources;
use tidings::testbed::{Setup, Testbed};

use crate::flash::memory::Memory;
use crate::flash::site::{MINUTE, SECOND, Site, TOPIC};

/// A device that has lost its power after the stations have answered its fact with `no_subscriber`.
/// The desk reads from then on.
fn unheard(stations: usize) -> Site {
    unheard_after(stations, |_| {})
}

fn unheard_after(stations: usize, fault: fn(&mut Site)) -> Site {
    let mut bed = Testbed::new(Setup::open().stations(stations));
    let hosts = [bed.add_node(), bed.add_node()];
    let mut site = Site::on(bed, hosts, Sources::Open, Memory::new(0));
    site.bed.restart(site.desk);
    fault(&mut site);
    site.run_for(MINUTE);
    site.submit(TOPIC, None).unwrap();
    site.run_for(SECOND / 2);
    assert_eq!(site.reasons(), ["no_subscriber"]);
    site.cut_power(SECOND);
    let reader = (site.bed).with(site.desk, |node, now| node.read(now, TOPIC, Sources::Open));
    reader.unwrap();
    site.bed.run_for(SECOND);
    site
}

#[test]
fn a_later_run_replaces_a_signature_for_which_no_station_had_a_subscriber() {
    for stations in 1..=2 {
        let mut site = unheard(stations);
        site.run_for(20 * SECOND);
        assert_eq!(site.arrivals(), [1], "{stations} stations");
        site.assert_all_arrive();
    }
}

/// A publisher asks two stations, so the third may have routed the signature in an earlier run.
#[test]
fn a_later_run_loses_no_fact_if_it_cannot_ask_every_station() {
    unheard(3).assert_all_arrive();
}

/// The second station answers `routed`, because the first one has a subscriber now.
#[test]
fn a_fact_that_a_later_run_sends_to_another_station_reaches_the_subscriber_of_the_first() {
    let mut site = unheard_after(2, |site| site.bed.cut((site.device, site.bed.station(1))));
    site.bed.restore(site.device);
    site.run_for(20 * SECOND);
    assert_eq!(site.arrivals(), [1]);
    site.assert_all_arrive();
}

#[test]
fn a_later_run_keeps_a_signature_that_an_absent_station_may_have_routed() {
    let mut site = unheard(2);
    let absent = site.bed.station(1);
    site.bed.cut((site.device, absent));
    site.run_for(2 * MINUTE);
    assert!(site.arrivals().is_empty());
    site.bed.restore((site.device, absent));
    site.run_for(2 * MINUTE);
    assert_eq!(site.arrivals(), [1]);
}
