//! `pub --clear` removes a topic's value.

use crate::daily_use::site::Site;

#[test]
fn clearing_takes_one_topic_and_no_input() {
    let site = Site::new();
    for flags in [
        "-m on",
        "values.txt",
        "--json",
        "--raw",
        "--one",
        "--ttl 1m",
    ] {
        let refused = site.start(&format!("pub demo/a AT --clear {flags}"));
        refused.exits(2).logged("cannot be used with");
    }
    site.start("pub demo/** AT --clear")
        .exits(2)
        .logged("without *");
}
