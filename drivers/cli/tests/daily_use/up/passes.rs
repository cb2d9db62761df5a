//! Inviters, and the passes that they may sign.

use std::collections::BTreeMap;

use serde_json::{Value, from_str};

use super::invitations::list;
use super::realm;
use crate::daily_use::site::{Process, Site};

/// A realm with the member alice and the inviter of `site.json`. Returns the id of `page.key` too.
fn with_inviter() -> (Site, Process, String) {
    let (site, up) = realm(&["alice"]);
    let inviter = site.start("invite team site --inviter demo/acme/users/** --json");
    site.write("site.json", inviter.exits(0).out());
    let id = site.keygen("page.key");
    (site, up, id)
}

#[test]
fn the_list_shows_the_filters_of_an_inviter_until_it_is_revoked() {
    let (site, _up, _) = with_inviter();
    let filters = || Vec::from_iter(list(&site).iter().map(|row| row["inviter"].to_string()));
    assert_eq!(filters(), ["null", r#"["demo/acme/users/**"]"#]);
    let text = site.start("invite team --list").exits(0).out();
    assert!(
        text.ends_with("-  inviter of demo/acme/users/**\n"),
        "{text}"
    );
    site.start("invite team --revoke site").exits(0);
    assert_eq!(filters(), ["null", "null"]);
}

#[test]
#[ignore = "slow"]
fn an_inviter_needs_no_station_and_signs_only_a_pass_that_can_work() {
    let (site, up, id) = with_inviter();
    site.write(
        "bob.json",
        site.start("invite team bob --json").exits(0).out(),
    );
    for (line, message) in [
        ("site.json --read demo/acme/**", "within the inviter's"),
        ("site.json --read demo/acme/users/a*", "no valid filter"),
        ("site.json --read demo/acme/users/a --for 25h", "24 hours"),
        ("site.json --json", "without --id and --read"),
        ("bob.json --read demo/acme/users/a", "no inviter's"),
        ("team --read demo/acme/users/a", "only an inviter"),
    ] {
        let refused = site.start(&format!("invite {line} --id {id}")).exits(2);
        assert_eq!(refused.logged(message).out(), "");
    }
    site.start("invite team other --inviter _call/** --json")
        .exits(2)
        .logged("none may begin with _");

    up.stops("-TERM", 0);
    let line = format!("invite site.json --id {id} --read demo/acme/users/a");
    let pass: BTreeMap<String, Value> = from_str(&site.start(&line).exits(0).out()).unwrap();
    let fields = Vec::from_iter(pass.into_keys()).join(" ");
    assert_eq!(fields, "grant group pass stations tidings_invitation trust");
}
