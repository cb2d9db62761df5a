//! A setting that cannot do what it says is refused.

mod admission;
mod deployment;
mod permissions;

use crate::daily_use::site::Site;

const STATION: &str = "station --listen tcp://127.0.0.1:0";

/// Asserts that `config check` refuses `text` at `key`, and that no station starts with it.
#[track_caller]
fn assert_refused(site: &Site, text: &str, key: &str) {
    site.write("t.toml", text);
    site.start("config check t.toml").exits(2).logged(key);
    site.start("station --config t.toml").exits(2).logged(key);
}

#[test]
#[ignore = "slow"]
fn a_rule_for_a_realm_refuses_a_topic_a_filter_and_a_list() {
    let site = Site::new();
    for name in ["farm/**", "farm/pay", "*", "#", "farm.>", "farm,shop"] {
        for (key, value) in [("admit", "none"), ("keep", "1h")] {
            site.start(&format!("{STATION} --data data --{key} {name}={value}"))
                .exits(2)
                .logged("takes one realm");
            let text = format!("station.{key} = ['{name}={value}']");
            assert_refused(&site, &text, &format!("station.{key}: "));
        }
    }
}

#[test]
fn a_subscription_that_is_refused_at_a_limit_shows_it() {
    let site = Site::new();
    site.write("t.toml", "station.limits.subscribers_per_topic = 1");
    let (site, _station, _) = crate::daily_use::monitoring::monitored_at(site, "--config t.toml");
    let _accepted = site.sub("");
    site.start("sub demo/** --from open AT").awaits("(limit 1)");
    let refused = site
        .start("sub demo/** --from open --json AT")
        .awaits("}\n");
    let notice: serde_json::Value = refused.out().lines().next().unwrap().parse().unwrap();
    assert_eq!(notice["reason"], "too_many_subscriptions");
    assert_eq!(notice["limit"], 1);
}

#[test]
fn a_pinned_realm_may_have_any_name() {
    let site = Site::new();
    site.write("t.toml", "station.pin = ['eu/farm']");
    let (_station, at) =
        crate::daily_use::mesh::station(&site, "--config t.toml --admit eu/farm=none");
    site.start(&format!("pub a -m x --realm eu/farm --station {at}"))
        .exits(4)
        .logged("not_allowed");
}

#[test]
fn a_realm_has_one_key_and_a_flag_replaces_that_of_the_file() {
    let site = Site::new();
    let [a, b] = ["ab", "cd"].map(|digits| format!("demo={}", digits.repeat(32)));
    for command in [STATION, "pub demo/a -m x AT"] {
        site.start(&format!("{command} --trust {a} --trust {b}"))
            .exits(2)
            .logged("a realm has one key");
    }
    for table in ["station", "node"] {
        let text = format!("{table}.trust = ['{a}', '{b}']");
        assert_refused(&site, &text, &format!("{table}.trust: "));
    }
    site.write("t.toml", format!("node.trust = ['{a}', '{a}']"));
    site.start(&format!("pub demo/a -m x AT --config t.toml --trust {b}"))
        .exits(0);
}

#[test]
fn a_prefix_refuses_wildcards_and_lists() {
    let (site, node) = (Site::new(), "ab".repeat(32));
    site.start("realm create demo realm.key").exits(0);
    for end in ["pay/#", "+/pay", "pay.>", "pay/**", "a,demo/acme/b"] {
        for command in [
            "distributor run acme AT --refusing PREFIX",
            "distributor run acme AT --counting PREFIX",
            &format!("realm grant realm.key {node} PREFIX"),
            "group keygen PREFIX group.keys",
        ] {
            site.start(&command.replace("PREFIX", &format!("demo/acme/{end}")))
                .exits(2)
                .logged(" prefix");
        }
    }
}

#[test]
fn the_check_refuses_a_shared_port_and_a_file_as_the_data_folder() {
    let site = Site::new();
    for listen in [
        "",
        "listen = '127.0.0.1:7400'",
        "listen = 'tls://0.0.0.0:7400'",
    ] {
        let text = format!("[station]\nmetrics = '127.0.0.1:7400'\n{listen}");
        assert_refused(&site, &text, "station.metrics: ");
    }
    site.write("file", "");
    for data in ["file", "file/below"] {
        assert_refused(&site, &format!("station.data = '{data}'"), "station.data: ");
    }
    site.write(
        "t.toml",
        "[station]\nmetrics = '127.0.0.2:7400'\ndata = 'new/folder'",
    );
    site.start("config check t.toml").exits(0);
}

#[test]
fn a_comma_separates_addresses_in_a_flag_and_is_refused_in_a_file() {
    let (site, other) = (Site::new(), Site::new());
    let both = format!("{},{}", site.station.address, other.station.address);
    site.start(&format!("sub demo/a --from open --station {both}"))
        .awaits("carried by 2 of 2");
    assert_refused(
        &site,
        &format!("node.stations = ['{both}']"),
        "a string of its own",
    );
}
