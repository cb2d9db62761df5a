//! Permissions per topic, and topics that must be sealed.

use super::{STATION, assert_refused};
use crate::daily_use::membership::follow_manual;
use crate::daily_use::monitoring::monitored_at;
use crate::daily_use::site::Site;

#[test]
fn the_commands_of_the_manual_do_what_it_says() {
    let background = follow_manual("security.md", "Permissions");
    assert_eq!(background[1].out(), "from the writer\n");
}

#[test]
fn a_sealed_filter_refuses_only_plain_publications_under_it() {
    let (site, _station, _) = monitored_at(Site::new(), "--sealed demo/acme/**");
    site.start("group keygen demo/acme group.keys").exits(0);
    let reader = site
        .start("sub demo/acme/** --from open --keys group.keys --count 1 AT")
        .awaits("carried by");
    site.start("pub demo/acme/news -m plain AT")
        .exits(4)
        .logged("not_sealed");
    site.start("pub demo/acme/news -m sealed --keys group.keys AT")
        .exits(0);
    site.start("pub demo/other -m elsewhere AT").exits(0);
    assert_eq!(reader.exits(0).out(), "sealed\n");
}

#[test]
#[ignore = "slow"]
fn a_rule_for_topics_that_cannot_do_what_it_says_is_refused() {
    let (site, node) = (Site::new(), format!("demo/pay=node:{}", "ab".repeat(32)));
    for (key, rules, why) in [
        (
            "may_publish",
            &["demo/**=open", "demo/pay=none"][..],
            "`none`",
        ),
        ("may_subscribe", &["demo/**=open", &node], "\"demo/pay\""),
        ("may_publish", &["demo/a=members"], "the realm's key"),
        ("may_subscribe", &["demo/a=org:acme"], "the realm's key"),
        ("may_publish", &["demo=open"], "write demo/**"),
        ("may_publish", &["demo/**"], "FILTER=WHO"),
        ("may_subscribe", &["demo/#=open"], "one filter"),
        ("may_subscribe", &["**=open"], "its realm's name"),
        ("sealed", &["demo"], "write demo/**"),
        ("sealed", &["demo/**/a"], "invalid"),
        ("sealed", &["demo/a,demo/b"], "one filter"),
        ("sealed", &["_call/**"], "its realm's name"),
    ] {
        let flag = format!(" --{} ", key.replace('_', "-"));
        site.start(&format!("{STATION}{flag}{}", rules.join(&flag)))
            .exits(2)
            .logged(why);
        let text = format!("station.{key} = {rules:?}");
        assert_refused(&site, &text, &format!("station.{key}"));
    }
}

#[test]
fn a_flag_replaces_the_permissions_of_its_own_realm_only() {
    let site = Site::new();
    site.write(
        "t.toml",
        "station.may_publish = ['demo/a=open', 'shop/a=open']",
    );
    let (site, _station, _) = monitored_at(site, "--config t.toml --may-publish demo/b=open");
    for (topic, code) in [
        ("demo/a", 4),
        ("demo/b", 0),
        ("shop/a", 0),
        ("shop/b", 4),
        ("x/b", 0),
    ] {
        site.start(&format!("pub {topic} -m x AT")).exits(code);
    }
}
