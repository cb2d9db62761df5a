//! Sealed settings that outlast the log of a private realm.

use serde_json::Value;

use super::await_expiry;
use crate::backbone::nats::Nats;
use crate::daily_use::site::{Process, Site};

const FILTER: &str = "demo/acme/settings/**";

fn up(site: &Site, flags: &str) -> Process {
    let flags = site.with_age(flags);
    let line = format!("up team --group demo/acme --listen tcp://127.0.0.1:PORT {flags}");
    site.start(&line).awaits("invite team")
}

#[test]
#[ignore = "slow"]
fn a_device_invited_400_days_later_reads_a_setting_with_the_name_of_its_former_publisher() {
    let Some(site) = Site::shifted() else { return };
    let service = up(
        &site,
        &format!("--keep-bytes 1MiB --keep-full evict --keep-last {FILTER}"),
    );
    site.start("invite team desk").exits(0);
    let desk = "--config desk/node.toml";
    site.start(&format!("pub demo/acme/settings/pump {desk} -m fast"))
        .exits(0);
    let flood = site.start(&format!("pub demo/acme/noise {desk}"));
    flood.feed(("x".repeat(100_000) + "\n").repeat(11)).exits(0);
    // A commit evicts only entries that were stored before it.
    site.start(&format!("pub demo/acme/noise {desk} -m end"))
        .exits(0);
    drop(service);

    // Any entry in the log would keep the publisher's term alive too.
    let service = up(&site, "--keep demo=1s").logged("1 are older than the log");
    await_expiry(&site, &format!("demo/acme/** {desk}"));
    site.start("invite team --revoke desk").exits(0);
    site.start("distributor rekey team/distributor.key")
        .exits(0);
    service.stops("-TERM", 0);

    // Only the log remembers the filter now.
    let file = site.read("team/station.toml");
    assert!(file.contains(FILTER));
    site.write("team/station.toml", file.replace("keep_last", "#keep_last"));
    site.shift("+400d");
    let _service = up(&site, "");
    site.start("invite team pump").exits(0);
    let flags = "--config pump/node.toml --from invited --last --until-now --json";
    let out = site.start(&format!("sub {FILTER} {flags}")).exits(0).out();
    let items = out.lines().map(|line| line.parse::<Value>().unwrap());
    let facts = Vec::from_iter(items.filter(|item| item.get("notice").is_none()));
    let [fact] = &facts[..] else { panic!("{out}") };
    assert!(
        fact["payload"] == "fast" && fact["sealed"] == true,
        "{fact}"
    );
    assert_eq!(fact["name"], "desk", "{fact}");
}

#[test]
fn an_untrusted_station_gets_the_filters_that_up_has_now() {
    let site = Site::new();
    let service = up(&site, &format!("--keep-last {FILTER}")).logged("--may-publish");
    service.stops("-TERM", 0);
    up(
        &site,
        &format!("--forget-last {FILTER} --keep-last demo/acme/a"),
    )
    .stops("-TERM", 0);
    site.start("invite team relay --station 127.0.0.1:1 --untrusted")
        .exits(0);
    for file in ["team/station.toml", "relay/station.toml"] {
        let text = site.read(file);
        assert!(text.contains("keep_last = [\"demo/acme/a\"]"), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn a_realm_with_kept_values_moves_to_a_backbone_only_if_it_may_drop_them() {
    let Some(nats) = Nats::start("") else { return };
    let site = Site::new();
    up(&site, &format!("--keep-last {FILTER}")).stops("-TERM", 0);
    let upload = format!("data upload team --backbone {}", nats.url());
    site.start(&upload)
        .exits(2)
        .logged("add --drop-kept-values");
    site.start(&format!("{upload} --drop-kept-values")).exits(0);
    up(&site, "").stops("-TERM", 0);
}
