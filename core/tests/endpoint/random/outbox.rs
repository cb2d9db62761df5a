//! Random runs of a device with an outbox in flash. Beside the bed's faults, its writes are torn,
//! its requests fail, its power is cut and its firmware is updated.

use std::ops::Range;

use tidings::Duration;
use tidings::testbed::Setup;

use crate::flash::memory::Memory;
use crate::flash::site::{Flash, MINUTE, SECOND, Site, TOPIC};

const TOPICS: [&str; 4] = [TOPIC, TOPIC, "demo/acme/pressure", "demo/public"];
const WAITS_MS: [u64; 6] = [0, 0, 30, 1_000, 3_000, 12_000];
/// A signature can be sent for 10 minutes, and expires after 15.
const OUTAGES_S: [u32; 8] = [0, 0, 1, 5, 60, 540, 720, 1_200];

/// These runs are long, so there are fewer of them unless the variable selects the seeds.
fn seeds() -> Range<u64> {
    crate::seeds(super::SEEDS_VARIABLE, 3)
}

fn choose<T: Copy>(site: &mut Site, all: &[T]) -> T {
    all[site.flash.faults().rng.below(all.len() as u64) as usize]
}

/// Some facts of a run that `has_ttls` have a time to live.
fn play(seed: u64, has_ttls: bool) -> Site {
    println!("seed {seed}");
    let mut site = Site::private(Setup::private("demo/acme"), Memory::new(seed));
    site.firmware.slots = choose(&mut site, &[1, 2, 4, 8]);
    site.firmware.boots_in_1970 = choose(&mut site, &[false, false, true]);
    site.firmware.latency = Duration::from_millis(choose(&mut site, &[0, 0, 5, 200]));
    site.firmware.blocks = seed % 3 == 2;
    site.flash.capacity = choose(&mut site, &[3, 12, usize::MAX]);
    // Every run has something to check.
    site.produce(1);
    site.flash.faults().one_in = choose(&mut site, &[6, 15, 60]);
    site.bed.start_faults(seed);
    for _ in 0..60 {
        match site.flash.faults().rng.below(30) {
            0 | 1 => {
                let outage = choose(&mut site, &OUTAGES_S) * SECOND;
                // Faults while the device is off would only cost time.
                if outage > MINUTE {
                    site.bed.stop_faults();
                }
                site.cut_power(outage);
                let next_seed = site.flash.faults().rng.next_u64();
                site.bed.start_faults(next_seed);
            }
            2 if seed.is_multiple_of(4) => {
                site.cut_power(SECOND);
                site.firmware.slots = choose(&mut site, &[1, 2, 4, 8]);
            }
            _ => {
                let topic = choose(&mut site, &TOPICS);
                let ttl = choose(
                    &mut site,
                    &[None, None, Some(10 * SECOND), Some(5 * MINUTE)],
                );
                // The store may be full or slow, and then owes nothing.
                site.submit(topic, ttl.filter(|_| has_ttls)).ok();
            }
        }
        let wait = Duration::from_millis(choose(&mut site, &WAITS_MS));
        site.run_for(wait);
    }
    site
}

#[test]
fn every_stored_fact_arrives_once_and_in_order() {
    let mut totals = [0; 3];
    for seed in seeds() {
        let mut site = play(seed, false);
        site.assert_all_arrive();
        let counts = [
            site.stored.len(),
            site.boots as usize - 1,
            site.flash.faults().failures,
        ];
        totals = std::array::from_fn(|at| totals[at] + counts[at]);
    }
    println!("stored facts, power cuts and failed requests: {totals:?}");
}

#[test]
fn a_stored_fact_with_a_ttl_arrives_or_is_reported_as_lost() {
    for seed in seeds().step_by(4) {
        let mut site = play(seed + 1, true);
        site.settle();
        let arrivals = site.arrivals();
        for (value, key) in &site.stored {
            let is_lost = site.lost.iter().any(|(lost, _)| lost == key);
            assert!(arrivals.contains(value) || is_lost, "{value} is missing");
        }
        site.bed.check().unwrap();
    }
}
