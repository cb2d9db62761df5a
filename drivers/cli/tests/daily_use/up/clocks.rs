//! Runs that share the key of a JSON invitation, on clocks that differ.

use super::up;
use crate::common::shifted_clock;
use crate::daily_use::site::Site;

#[test]
fn the_later_run_has_the_last_value_although_its_clock_is_behind() {
    let Some(site) = Site::shifted() else { return };
    let _service = up(&site, "");
    let invitation = site.start("invite team office --json").exits(0).out();
    site.write("office.json", invitation);
    let clock = site.folder.join("office.clock");
    for (offset, value) in [("+0", "open"), ("-20", "closed")] {
        shifted_clock::set(&clock, offset);
        let line = format!("pub demo/acme/valve --config office.json -m {value}");
        site.start_with(&line, |it| it.env("FAKETIME_TIMESTAMP_FILE", &clock))
            .exits(0);
    }
    let last = "sub demo/acme/valve --config office.json --from invited --last --until-now";
    assert_eq!(site.start(last).exits(0).out(), "closed\n");
}
