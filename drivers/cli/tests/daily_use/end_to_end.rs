//! Real data through `pub`, two stations and `sub --resume`, while a station dies and the
//! subscriber restarts. `TIDINGS_LINES` sets the number of lines (default 6,000).

use std::sync::mpsc;

use crate::common::{Station, setting, wait_until};
use crate::daily_use::site::{Site, windows};

const WEATHER: &str = include_str!("../../data/seattle-weather.csv");

#[test]
fn every_line_arrives_once_and_in_order_through_a_crash_and_a_restart() {
    let total = setting("TIDINGS_LINES", 6000) as usize;
    let expected: String = WEATHER
        .lines()
        .cycle()
        .take(total)
        .flat_map(|line| [line, "\n"])
        .collect();
    // The publisher never waits for an absent subscriber, so the ring must cover its downtime.
    let ring = ["--ring", &total.to_string()];
    let (mut site, mut doomed) = (Site::new(), Station::start(&ring));
    site.station = Station::start(&ring);
    let both = format!("--station {}", doomed.address);
    let first = site
        .sub(&format!("{both} --resume positions"))
        .awaits("carried by 2 of 2");

    // The input runs at full speed, but is held back so that each fault precedes its end.
    let (input, publisher) = (windows(&expected).into_bytes(), site.publish(&both, ""));
    let (fault_done, faults) = mpsc::channel();
    let feeder = std::thread::spawn(move || {
        input
            .chunks(input.len().div_ceil(3))
            .fold(publisher, |publisher, third| {
                let publisher = publisher.feed(third);
                faults.recv().ok();
                publisher
            })
    });
    wait_until(|| first.bytes().len() > expected.len() / 6);
    doomed.process.0.kill().unwrap();
    fault_done.send(()).unwrap();
    wait_until(|| first.bytes().len() > expected.len() / 2);
    let before = first.stops("-TERM", 0).logged("silently lost: 0").out();
    drop(fault_done);

    let remaining = total - before.lines().count();
    let second = site.sub(&format!("{both} --resume positions --count {remaining}"));
    feeder
        .join()
        .unwrap()
        .exits(0)
        .logged("refused 0, unknown 0;");
    let received = before + &second.exits(0).logged("silently lost: 0").out();
    let difference = received
        .lines()
        .zip(expected.lines())
        .position(|(got, sent)| got != sent);
    assert!(
        received == expected,
        "first difference at line {difference:?}"
    );
}
