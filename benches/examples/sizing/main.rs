//! Measures the memory and the work that many publishers and members cost.
//!
//! Arguments select measurements by name.

mod members;
mod presence;
mod rotation;
mod sensors;

use std::process::ExitCode;

use allocation_counter::measure;
use tidings::ClientLimits;
use tidings_benches::dedup::Table;
use tidings_benches::fixtures::{Facts, after, key};
use tidings_benches::reader::{Reader, Setup};

const MEASUREMENTS: [(&str, fn()); 7] = [
    ("dedup", dedup_entries),
    ("publishers", idle_publishers),
    ("sensors", sensors::sensors),
    ("lookups", members::lookups),
    ("strangers", members::strangers),
    ("rotation", rotation::rotation),
    ("presence", presence::presence),
];

fn main() -> ExitCode {
    let names = MEASUREMENTS.map(|(name, _)| name);
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    if let Some(unknown) = wanted.iter().find(|name| !names.contains(&name.as_str())) {
        let names = names.join(", ");
        eprintln!("unknown measurement {unknown}. choose from {names}");
        return ExitCode::FAILURE;
    }
    for (name, run) in MEASUREMENTS {
        if wanted.is_empty() || wanted.iter().any(|wanted| wanted == name) {
            eprintln!("measuring {name}");
            run();
        }
    }
    ExitCode::SUCCESS
}

fn dedup_entries() {
    for entries in [100_000, 1 << 20] {
        let mut table = Table::new(entries, entries);
        let arrivals = table.arrivals(entries);
        let bytes = measure(|| table.commit(&arrivals)).bytes_current;
        assert_eq!(table.dedup.len(), entries);
        let each = bytes as f64 / entries as f64;
        println!("{each:.0} bytes per entry in a full table of {entries}");
    }
}

/// Each publisher sends one publication and then falls silent.
fn idle_publishers() {
    const PUBLISHERS: usize = 10_000;
    let mut limits = ClientLimits::default();
    (limits.lanes, limits.resting_lanes) = (2 * PUBLISHERS, 2 * PUBLISHERS);
    limits.publishers = 2 * PUBLISHERS;
    let mut reader = Reader::new(Setup {
        limits,
        ..Setup::default()
    });
    let keys = (1000..1000 + PUBLISHERS as u64).map(key).collect();
    let objects = Facts::from(keys).many(after(0), PUBLISHERS);
    let mut bytes = measure(|| reader.receive(after(0), &objects)).bytes_current;
    assert_eq!(reader.taken.facts, PUBLISHERS);
    for minutes in [0, 9, 12] {
        bytes += measure(|| reader.idle(60 * minutes)).bytes_current;
        let each = bytes as f64 / PUBLISHERS as f64;
        println!("{each:.0} bytes per publisher after {minutes} idle minutes");
    }
}
