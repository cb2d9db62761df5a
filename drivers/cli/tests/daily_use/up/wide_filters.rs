//! `sub` reads what a library's node would read, also if its filter is not within one group.

use super::{ONLY_THE_GROUP, publish, up};
use crate::daily_use::site::{Process, Site};

fn history(site: &Site, filter: &str, flags: &str) -> Process {
    site.start(&format!(
        "sub {filter} --from invited --since start --until-now {flags}"
    ))
}

/// The facts of different topics have no order.
fn sorted(reader: Process) -> Vec<String> {
    let mut lines = Vec::from_iter(reader.exits(0).out().lines().map(str::to_owned));
    lines.sort();
    lines
}

fn realm_with_news() -> (Site, Process) {
    let site = Site::new();
    let up = up(&site, ONLY_THE_GROUP);
    site.start("invite team alice").exits(0);
    publish(&site, "alice", "-m sealed").exits(0);
    site.start("pub demo/town/news --config alice/node.toml -m clear")
        .exits(0);
    (site, up)
}

#[test]
fn a_filter_that_is_wider_than_the_group_opens_its_sealed_facts() {
    let (site, _up) = realm_with_news();
    for filter in [
        "demo/**",
        "demo/*/news",
        "** --realm demo",
        "demo/** --group demo/acme",
    ] {
        let reader = history(&site, filter, "--config alice/node.toml");
        assert_eq!(sorted(reader), ["clear", "sealed"], "{filter}");
    }
}

#[test]
#[ignore = "slow"]
fn an_unusable_grant_costs_only_the_facts_of_its_group() {
    let (site, _up) = realm_with_news();
    site.start("invite team bob").exits(0);
    let flags = "--config alice/node.toml --key bob/node.key";
    let outside = history(&site, "demo/town/**", flags).exits(0);
    assert!(!outside.err().contains("warning"), "{}", outside.err());
    let wide = history(&site, "demo/**", flags).exits(1);
    let wide = wide
        .logged("continuing without the group")
        .logged("unopened 1");
    assert_eq!([outside.out(), wide.out()], ["clear\n", "clear\n"]);
    history(&site, "demo/acme/**", flags).exits(2);
}

#[test]
#[ignore = "slow"]
fn one_filter_opens_the_groups_of_a_grant_and_of_a_keys_file_unless_a_flag_names_one() {
    let (site, _up) = realm_with_news();
    site.start("group keygen demo/acme/pay pay.keys").exits(0);
    let flags = "--config alice/node.toml --keys pay.keys";
    site.start(&format!("pub demo/acme/pay/may {flags} -m wages"))
        .exits(0);
    assert_eq!(
        sorted(history(&site, "demo/**", flags)),
        ["clear", "sealed", "wages"]
    );
    let only = history(&site, "demo/acme/** --group demo/acme/pay", flags);
    assert_eq!(only.exits(1).logged("no_group").out(), "wages\n");
}
