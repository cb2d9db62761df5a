//! Durations and dates that could mean two things.

use tidings_common::Clock;

use super::{keeps, refuses, station};
use crate::common::Station;
use crate::daily_use::site::Site;

const AMBIGUOUS: &str = "ambiguous; write min or months";

#[test]
fn a_capital_m_is_refused_in_flags_and_files() {
    let site = Site::new();
    for flags in ["--data data --keep demo=6M", "--probe 6M"] {
        refuses(station(&site, flags), AMBIGUOUS);
    }
    for line in [
        "sub demo/a --from open AT --since 6M",
        "sub demo/a --from open AT --until 1y6M",
        "pub demo/a -m a AT --ttl 6M",
        "up team --keep-keys 6M",
        "invite team guest --for 6M",
    ] {
        site.start(line).exits(2).logged(AMBIGUOUS);
    }
    for text in ["[station]\nkeep = ['demo=6M']", "[node]\ntally = '6M'"] {
        site.write("file", text);
        site.start("config check file").exits(2).logged(AMBIGUOUS);
    }
    keeps(station(&site, "--data a --keep demo=6min"), "for 6m");
    keeps(
        station(&site, "--data b --keep demo=6months"),
        "for 6months",
    );
}

#[test]
fn a_date_without_hyphens_is_not_taken_for_seconds() {
    let site = Site::new();
    for date in [
        "2026",
        "202601",
        "20260108",
        "31012026",
        "01312026",
        "202601080800",
        "20260108080000",
    ] {
        for flag in ["--since", "--until"] {
            let sub = site.start(&format!("sub demo/a --from open AT {flag} {date}"));
            sub.exits(2).logged(&format!("or seconds as {date}s"));
        }
    }
}

#[test]
fn an_offset_may_follow_a_space() {
    const HOUR: u64 = 3600;
    let mut site = Site::new();
    let data = format!("--data={}", site.folder.join("data").display());
    site.station = Station::start(&[&data, "--keep=demo=1d"]);
    site.publish("", "fact\n").exits(0);
    let clock = |second: u64| {
        let time = jiff::Timestamp::from_second(second as i64).unwrap();
        time.to_string().replace('T', " ").replace('Z', "")
    };
    let now = Clock::start().now().wall.as_millis() / 1000;
    let (soon, earlier) = (clock(now + HOUR / 2), clock(now - HOUR / 2));
    let sub = |since: &str| {
        site.shell(&format!(
            "$T sub demo/a --from open $AT --until-now --since '{since}'"
        ))
    };
    for since in [
        format!("{soon} +0100"),
        format!("{soon} +01:00"),
        format!("{earlier} UTC"),
        "30m".into(),
        "86400".into(),
    ] {
        assert_eq!(sub(&since).exits(0).out(), "fact\n", "{since}");
    }
    let later = sub(&format!("{earlier} -0100"));
    later.exits(2).logged("in the future");
}
