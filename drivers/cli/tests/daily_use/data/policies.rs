//! A stored log keeps its policy for when it is full, whichever release has written it.
//!
//! `tests/compatibility/evicting-v1/` holds the first log with a chosen `keep_full = "evict"`. It
//! has three facts on `demo/a`. Never regenerate it.

use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::Site;

const DECISION: &str = "no longer removes its oldest entries";
const REFUSES: &str = "begins to refuse";
const EVICTS: &str = "kept forever, but removes its oldest entries";

fn site_with(set: &str) -> Site {
    let site = Site::new();
    let from = format!("{}/tests/compatibility/{set}", env!("CARGO_MANIFEST_DIR"));
    site.shell(&format!("cp -r '{from}' data")).exits(0);
    site
}

/// Runs a station that states no policy, and returns its log.
fn run(site: Site) -> (Site, String) {
    let (site, station, _) = monitored_at(site, "--data data --keep demo=forever");
    site.publish("", "next\n").exits(0);
    (site, station.stops("-TERM", 0).err())
}

#[test]
fn a_log_that_evicted_by_default_refuses_and_says_so_once() {
    let (site, first) = run(site_with("log-v4"));
    assert!(
        first.contains(DECISION) && first.contains(REFUSES),
        "{first}"
    );
    let (_, next) = run(site);
    assert!(!next.contains(DECISION) && next.contains(REFUSES), "{next}");
}

#[test]
fn a_log_keeps_a_policy_that_was_chosen() {
    for (set, policy) in [("evicting-v1", EVICTS), ("refusing-v1", REFUSES)] {
        let (_, log) = run(site_with(set));
        assert!(log.contains(policy) && !log.contains(DECISION), "{log}");
    }
}
