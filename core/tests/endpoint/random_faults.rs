//! The bed's random faults.

use tidings::endpoint::Step;
use tidings::testbed::{Host, Setup, Testbed};
use tidings::{Duration, Sources};

use crate::own_loop::OwnLoop;

const TOPIC: &str = "demo/acme/litres";
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn submit(bed: &mut Testbed, pump: Host, value: u32) {
    bed.with(pump, |node, now| node.submit(now, TOPIC, &value))
        .unwrap();
}

/// Publishes for three minutes under faults. Returns the second at which each fact has arrived.
fn arrivals(setup: Setup, seed: u64) -> Vec<usize> {
    let mut bed = Testbed::new(setup);
    let (pump, desk) = (bed.invite("pump"), bed.invite("desk"));
    bed.with(desk, |node, now| node.read(now, TOPIC, Sources::Invited))
        .unwrap();
    bed.start_faults(seed);
    let mut seconds = Vec::new();
    for second in 0..180 {
        if second % 4 == 0 {
            submit(&mut bed, pump, 7);
        }
        bed.run_for(SECOND);
        seconds.resize(bed.facts(desk).len(), second);
    }
    assert!(!bed.is_settled());
    bed.stop_faults();
    assert!(bed.run_until(10 * MINUTE, |bed| bed.is_settled()));
    bed.check().unwrap();
    assert!(bed.results(pump).iter().all(|(_, result)| result.is_ok()));
    assert_eq!(bed.facts(desk).len(), 45);
    seconds
}

#[test]
fn a_seed_decides_the_faults_and_none_of_them_loses_a_fact() {
    let setup = || Setup::private("demo/acme");
    let first = arrivals(setup(), 1);
    assert_eq!(first, arrivals(setup(), 1));
    assert_ne!(first, arrivals(setup(), 2));
    arrivals(setup().stations(2), 3);
}

#[test]
fn random_faults_leave_the_cuts_and_stops_of_the_test_alone() {
    let mut bed = Testbed::new(Setup::open().stations(2));
    let (cut, free) = (bed.add_node(), bed.add_node());
    bed.cut(cut);
    bed.stop(bed.station(1));
    let links = |bed: &mut Testbed, node| {
        let steps = bed.take_steps(node).into_iter();
        Vec::from_iter(steps.filter_map(|step| match step {
            Step::Linked(station) => Some(station.0),
            _ => None,
        }))
    };
    let _before = (links(&mut bed, cut), links(&mut bed, free));
    bed.start_faults(1);
    bed.run_for(20 * MINUTE);
    bed.stop_faults();
    bed.run_for(MINUTE);
    assert_eq!(links(&mut bed, cut), [0; 0]);
    let renewed = links(&mut bed, free);
    assert!(renewed.len() > 5 && !renewed.contains(&1), "{renewed:?}");
}

#[test]
fn a_check_finds_the_item_that_a_loop_drops_under_faults() {
    let verdict = |dropped| {
        let mut bed = Testbed::private("demo/acme");
        let (pump, host) = (bed.invite("pump"), bed.invite("desk"));
        let mut desk = OwnLoop::start(&mut bed, host);
        desk.node
            .read(bed.now(host), TOPIC, Sources::Invited)
            .unwrap();
        desk.run_for(&mut bed, SECOND);
        bed.start_faults(4);
        let mut count = 0;
        // The pump goes on publishing while the bed settles.
        for second in 0..600 {
            submit(&mut bed, pump, second);
            for (reader, item) in desk.run_for(&mut bed, SECOND) {
                count += 1;
                if Some(count) != dropped {
                    bed.consume(host, reader, &item);
                }
            }
            if second == 40 {
                bed.stop_faults();
            } else if bed.is_settled() {
                break;
            }
        }
        bed.check().map_err(|error| error.to_string())
    };
    assert_eq!(verdict(None), Ok(()));
    let message = verdict(Some(30)).unwrap_err();
    assert!(
        message.contains("the application lost it.\nThe faults before it:\n"),
        "{message}"
    );
}
