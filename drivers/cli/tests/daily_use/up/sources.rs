//! A reader that stays empty says why.

use super::realm;

const REPLAY: &str = "--since start --until-now";

#[test]
fn the_wildcard_of_another_system_gets_one_hint() {
    let (site, _service) = realm(&["alice"]);
    let line = format!("sub demo/# --config alice/node.toml --from members {REPLAY}");
    let log = site.start(&line).exits(0).err();
    let hint = tidings::topic::wildcard_hint("demo/#").unwrap();
    assert_eq!(log.matches(hint).count(), 1, "{log}");
}
