//! Sealed settings that outlast the log of a private realm.

use crate::backbone::nats::Nats;
use crate::daily_use::site::{Process, Site};

const FILTER: &str = "demo/acme/settings/**";

fn up(site: &Site, flags: &str) -> Process {
    let flags = site.with_age(flags);
    let line = format!("up team --group demo/acme --listen tcp://127.0.0.1:PORT {flags}");
    site.start(&line).awaits("invite team")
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
