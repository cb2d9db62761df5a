//! `tidings distributor rekey` succeeds only if the folder's stations have heard of it.

use super::untrusted::{invite, station};
use super::{publish, realm};
use crate::daily_use::site::{Process, Site};

fn rekey(site: &Site) -> Process {
    site.start("distributor rekey team/distributor.key")
}

#[test]
fn a_rekey_says_whether_it_is_in_effect_or_waits_for_the_next_start() {
    let (site, service) = realm(&[]);
    rekey(&site).exits(0).logged("the stations have heard");
    service.stops("-TERM", 0);
    rekey(&site).exits(0).logged("from its next start");
}

/// The relay answers the command, and still has the advertisement from before the rekey.
#[test]
#[ignore = "slow"]
fn a_rekey_names_a_running_relay_that_the_distributor_does_not_reach() {
    let (site, service) = realm(&[]);
    let _port = invite(&site, "relay");
    let _relay = station(&site, "relay");
    site.start("invite team alice").exits(0);
    publish(&site, "alice", "-m before --wait 100s").exits(0);
    service.stops("-TERM", 0);
    let failed = rekey(&site).exits(3);
    failed.logged("has not reached the untrusted station relay at");
}
