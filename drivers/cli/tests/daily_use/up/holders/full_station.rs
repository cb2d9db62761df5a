//! A realm whose station has reached a limit.

use serde_json::Value;

use crate::daily_use::monitoring::{between, request};
use crate::daily_use::site::{Process, Site};
use crate::daily_use::up::{realm, sub, up};

/// Invites alice and bob, and restarts the realm with one limit.
fn limited(limit: &str) -> (Site, Process) {
    let (site, first) = realm(&["alice", "bob"]);
    first.stops("-TERM", 0);
    let settings = site.read("team/station.toml");
    site.write(
        "team/station.toml",
        format!("{settings}\n[station.limits]\n{limit}\n"),
    );
    let second = up(&site, "--metrics 127.0.0.1:0");
    (site, second)
}

fn status(service: &Process) -> Value {
    let http = between(&service.err(), "http://", "/metrics");
    request(&http, "GET /status").1.parse().unwrap()
}

#[test]
#[ignore = "slow"]
fn the_operator_revokes_a_member_although_all_links_are_taken() {
    let (site, service) = limited("links = 10");
    let alice = sub(&site, "alice", "").awaits("carried by");
    let _crowd = [(); 10].map(|()| sub(&site, "bob", ""));
    let service = service
        .awaits("raise station.limits.links")
        .awaits(": full");
    let revoked = site.start("invite team --revoke alice").exits(0);
    assert!(!revoked.err().contains("no station"), "{}", revoked.err());
    alice.awaits("not_allowed");
    assert!(status(&service)["rejected_connections"]["links"].as_u64() > Some(0));
}

#[test]
#[ignore = "slow"]
fn a_visitor_that_leaks_readers_gives_way_and_is_named() {
    let (site, service) = limited("subscribers_per_topic = 16");
    let inviter = site.start("invite team site --inviter demo/acme/news --json");
    site.write("site.json", inviter.exits(0).out());
    // Each page has a key of its own, and too few readers to give way by itself.
    let _pages = ["one", "two"].map(|page| {
        let id = site.keygen(&format!("{page}.key"));
        let line = format!("invite site.json ann --id {id} --read demo/acme/news");
        site.write(&format!("{page}.json"), site.start(&line).exits(0).out());
        let line =
            format!("sub demo/acme/news --from invited --config {page}.json --key {page}.key");
        [(); 8]
            .map(|()| site.start(&line))
            .map(|reader| reader.awaits("carried by"))
    });
    let _alice = sub(&site, "alice", "").awaits("carried by");
    let service = service.awaits("with the pass of \"ann\"");

    let status = status(&service);
    assert_eq!(status["users"][0]["pass_name"], "ann", "{status}");
    assert!(status["users"][0]["subscriptions"].as_u64() >= Some(15));
}
