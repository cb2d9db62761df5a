//! An untrusted station takes over the members of a realm, and its history.

use super::untrusted::{invite, station};
use super::{publish, realm, sub, up};
use crate::daily_use::monitoring::between;
use crate::daily_use::site::Site;

const CLOSED: &str = "now refuses the members'";

#[track_caller]
fn assert_is_refused(site: &Site, name: &str) {
    let refused = publish(site, name, "-m lost").exits(4);
    refused.logged("not_permitted");
}

#[test]
#[ignore = "slow"]
fn an_earlier_member_is_refused_and_named_once_a_relay_has_connected() {
    let (site, service) = realm(&["early", "former", "reader"]);
    site.start("invite team --revoke former").exits(0);
    let (invited, _port) = invite(&site, "relay");
    let advice = invited.out();
    assert!(
        advice.contains("these members: early, reader\n"),
        "{advice}"
    );
    let line = format!("stations = {}", between(&advice, "stations = ", "\n"));
    // A relay that has never run cuts nobody off.
    publish(&site, "early", "-m home").exits(0);
    let reader = sub(&site, "reader", "").awaits("carried by");

    let _relay = station(&site, "relay");
    let service = service.awaits(CLOSED);
    reader.awaits("not_permitted");
    site.start("invite team late").exits(0);
    let old = between(&site.read("team/operator.toml"), "stations = [", ",");
    let at_home = format!("-m lost --station {}", old.trim_matches('"'));
    publish(&site, "late", &at_home).exits(4);
    assert_is_refused(&site, "early");
    // This member has only had a short connection.
    let id = site.read("team/members/late.id");
    let service = service.awaits(&format!("late ({}) uses this host's", id.trim()));
    service.logged(&line);
}

#[test]
#[ignore = "slow"]
fn the_refusal_outlasts_a_reload_and_a_restart_and_ends_with_the_relay() {
    let (site, service) = realm(&["early"]);
    let _port = invite(&site, "relay");
    let given = site.read("relay/station.toml");
    let relay = station(&site, "relay");
    service.awaits(CLOSED).stops("-TERM", 0);
    relay.stops("-TERM", 0);

    let drill = site.start("up team --alone").awaits("--until-now");
    let address = between(&drill.out(), "--station ", " ");
    publish(
        &site,
        "early",
        &format!("-m drill --station {}", address.trim()),
    )
    .exits(0);
    drill.stops("-TERM", 0);

    let service = up(&site, "--reload");
    assert_is_refused(&site, "early");
    service.running.signal("-HUP");
    let service = service.awaits("reloaded");
    assert_is_refused(&site, "early");
    assert!(!service.err().contains("restart the station"));
    site.start("invite team --renew relay").exits(0);
    assert_eq!(site.read("relay/station.toml"), given);

    site.start("invite team --revoke relay").exits(0);
    let _service = service.awaits("serves the members again");
    publish(&site, "early", "-m again --wait 100s").exits(0);
}

#[test]
#[ignore = "slow"]
fn the_manuals_steps_move_the_history_to_a_relay_without_a_gap() {
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m home").exits(0);
    let (invited, _port) = invite(&site, "relay");
    service.stops("-TERM", 0);
    let moves = "mkdir relay/data && mv team/data/*.sqlite* relay/data/";
    site.start_script(moves).exits(0);
    let stations = |text: &str| between(text, "stations = ", "\n");
    let table = site.read("alice/node.toml");
    let table = table.replace(&stations(&table), &stations(&invited.out()));
    site.write("alice/node.toml", table);
    let _relay = station(&site, "relay");
    let _service = up(&site, "");

    publish(&site, "alice", "-m relayed --wait 100s").exits(0);
    let replay = sub(&site, "alice", "--since start --until-now");
    assert_eq!(replay.exits(0).out(), "home\nrelayed\n");
}
