//! Inviters, and nodes that read with their passes.

use serde_json::Value;

use super::invitations::list;
use super::{realm, up};
use crate::daily_use::site::{Process, Site};

const OWN: &str = "demo/acme/users/ann/**";
const MAIL: &str = "demo/acme/users/ann/mail";

/// A realm with the member alice and the inviter of `site.json`. Returns the id of `page.key` too.
fn with_inviter() -> (Site, Process, String) {
    let (site, up) = realm(&["alice"]);
    let inviter = site.start("invite team site --inviter demo/acme/users/** --json");
    site.write("site.json", inviter.exits(0).out());
    let id = site.keygen("page.key");
    (site, up, id)
}

fn save_pass(site: &Site, id: &str, flags: &str) {
    let line = format!("invite site.json --id {id} --read {OWN} {flags}");
    site.write("page.json", site.start(&line).exits(0).out());
}

fn page(site: &Site, line: &str) -> Process {
    site.start(&format!("{line} --config page.json --key page.key"))
}

fn write(site: &Site, topic: &str, text: &str) {
    site.start(&format!("pub {topic} --config alice/node.toml -m {text}"))
        .exits(0);
}

#[test]
#[ignore = "slow"]
fn a_holder_reads_its_own_sealed_topics_until_its_inviter_is_revoked() {
    let (site, service, id) = with_inviter();
    service.stops("-TERM", 0);
    save_pass(&site, &id, "");
    let invitation: Value = site.read("page.json").parse().unwrap();
    let mut fields = Vec::from_iter(invitation.as_object().unwrap().keys());
    fields.sort();
    let shared = [
        "grant",
        "group",
        "pass",
        "stations",
        "tidings_invitation",
        "trust",
    ];
    assert_eq!(fields, shared);

    let _up = up(&site, "");
    let reader = page(&site, &format!("sub {OWN} --from invited --json")).awaits("carried by");
    write(&site, MAIL, "hello");
    let reader = reader.awaits("hello");
    let fact: Value = reader.out().lines().last().unwrap().parse().unwrap();
    assert_eq!(
        (&fact["sealed"], &fact["name"]),
        (&true.into(), &"alice".into())
    );

    page(&site, "sub demo/acme/users/bob/mail --from invited").awaits("not_permitted");
    page(&site, &format!("pub {MAIL} -m forged"))
        .exits(4)
        .logged("not_permitted");
    site.keygen("thief.key");
    site.start(&format!(
        "sub {OWN} --from invited --config page.json --key thief.key"
    ))
    .exits(2)
    .logged("the pass is for node");

    site.start("invite team --revoke site").exits(0);
    reader.awaits("not_allowed");
}

#[test]
#[ignore = "slow"]
fn no_replay_resume_or_last_value_has_a_fact_from_before_since() {
    let (site, _up, id) = with_inviter();
    let read = |flags: &str| {
        let line = format!("sub {OWN} --from invited --until-now {flags}");
        page(&site, &line).exits(0).out()
    };
    save_pass(&site, &id, "");
    write(&site, MAIL, "first");
    assert!(read("--since start --resume positions").contains("first"));
    write(&site, "demo/acme/users/ann/old", "early");
    assert!(read("--last").contains("early"));

    save_pass(&site, &id, "--since 0s");
    write(&site, MAIL, "late");
    for flags in ["--since start", "--last", "--resume positions"] {
        let facts = read(flags);
        assert!(
            facts.contains("late") && facts.lines().count() == 1,
            "{flags}: {facts}"
        );
    }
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
fn a_pass_that_could_not_work_is_not_signed() {
    let (site, _up, id) = with_inviter();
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
}
