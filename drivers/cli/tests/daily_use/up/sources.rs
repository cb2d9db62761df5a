//! A reader that stays empty says why.

use serde_json::Value;

use super::{publish, realm, sub};

const REPLAY: &str = "--since start --until-now";

#[test]
#[ignore = "slow"]
fn a_refused_publisher_is_named_once_and_is_no_loss() {
    let (site, service) = realm(&["alice", "eve"]);
    let eve = site.read("team/members/eve.id").trim().to_owned();
    publish(&site, "eve", "").feed("one\ntwo\n").exits(0);
    let line = format!("sub demo/acme/news --config alice/node.toml --from org:acme {REPLAY}");
    let reader = site.start(&line).exits(0).logged("(not_delegated: ");
    let named = format!("source_refused: the facts of publisher {eve} ");
    assert_eq!(reader.err().matches(&named).count(), 1);
    assert_eq!(reader.out(), "");

    site.start("invite team --revoke eve").exits(0);
    let _service = service.awaits("revoked eve (");
    let reader = sub(&site, "alice", &format!("{REPLAY} --json")).exits(0);
    let out = reader.logged("refused by source 2").out();
    let lines = Vec::from_iter(out.lines().map(|line| line.parse::<Value>().unwrap()));
    let notices = Vec::from_iter(lines.iter().map(|line| &line["notice"]));
    assert_eq!(notices, ["source_refused", "caught_up"]);
    assert_eq!(lines[0]["publisher"], eve);
    assert_eq!(lines[0]["reason"], "withdrawn");
}

#[test]
fn the_wildcard_of_another_system_gets_one_hint() {
    let (site, _service) = realm(&["alice"]);
    let line = format!("sub demo/# --config alice/node.toml --from members {REPLAY}");
    let log = site.start(&line).exits(0).err();
    let hint = tidings::topic::wildcard_hint("demo/#").unwrap();
    assert_eq!(log.matches(hint).count(), 1, "{log}");
}

#[test]
fn a_reader_of_a_mistyped_name_is_told_the_publishers_name() {
    let (site, _service) = realm(&["alice", "office"]);
    publish(&site, "office", "-m hi").exits(0);
    let line = format!("sub demo/acme/news --config alice/node.toml --from name:ofice {REPLAY}");
    let log = site.start(&line).exits(0).err();
    assert!(log.contains(r#"its name is "office""#), "{log}");
    assert!(!log.contains("realm admit"), "{log}");
    let out = site.start(&format!("{line} --json")).exits(0).out();
    let notice: Value = out.lines().next().unwrap().parse().unwrap();
    assert_eq!(notice["name"], "office");
}
