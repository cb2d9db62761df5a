//! The contents of a secret file in the wrong place, and an invitation with text around it.

use serde_json::Value;

use super::{realm, up};
use crate::daily_use::site::{Site, is_available};

#[test]
#[ignore = "slow"]
fn no_error_quotes_a_secret_that_was_passed_in_place_of_a_path() {
    let (site, _service) = realm(&[]);
    let invitation = site.start("invite team alice --json").exits(0).out();
    let key = invitation.parse::<Value>().unwrap()["key"].take();
    let key = key.as_str().unwrap();
    let secret = key.split_whitespace().last().unwrap();
    for (kind, contents) in [("an invitation", &*invitation), ("a key file", key)] {
        site.write("secret", contents);
        for line in [
            r#"pub demo/a -m x --config "$(cat secret)""#,
            r#"pub demo/a -m x --config $(cat secret)"#,
            r#"pub demo/a -m x $AT --key="$(cat secret)""#,
            r#"sub demo/a --from open $AT --resume "$(cat secret)""#,
            r#"sub demo/a --from open --station "$(cat secret)""#,
            r#"verify "$(cat secret)""#,
            r#"id "$(cat secret)""#,
        ] {
            let run = site.shell(&format!("$T {line}")).exits(2);
            let run = run.logged(&format!("the contents of {kind}"));
            assert!(!(run.err() + &run.out()).contains(&secret[..16]), "{line}");
        }
    }
}

#[test]
fn no_error_quotes_a_login_for_nats() {
    let site = Site::new();
    let seed = format!("SU{}", "HUNTER22".repeat(7));
    site.write(
        "a.toml",
        format!("[station.backbone]\nnkey_file = '{seed}'"),
    );
    for line in [
        "config check a.toml",
        "up nats://ann:HUNTER22@127.0.0.1 --group demo/acme --listen tcp://127.0.0.1:0",
    ] {
        let run = site.start(line).exits(2);
        assert!(!(run.err() + &run.out()).contains("HUNTER22"), "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn text_around_an_invitation_is_named_as_the_cause() {
    let (site, _service) = realm(&[]);
    let invitation = site.start("invite team alice --json").exits(0).out();
    for (text, code, message) in [
        (
            format!("```json\n{invitation}```\n"),
            2,
            "other text surrounds it",
        ),
        (
            format!("'{}'", invitation.trim()),
            2,
            "other text surrounds it",
        ),
        (
            format!("warning: low disk\n{invitation}"),
            2,
            "other text surrounds it",
        ),
        (invitation.clone(), 0, "sealed for group"),
    ] {
        site.write("invitation.json", text);
        let run = site.start("pub demo/acme/news -m x --config invitation.json");
        assert!(!run.exits(code).logged(message).err().contains("ed25519"));
    }
}

#[test]
fn a_redirected_invitation_is_private_and_a_damaged_one_is_not_quoted() {
    let (site, _service) = realm(&[]);
    let line = "sh -c 'umask 022; $T invite team alice --json >alice.json && ls -l alice.json'";
    let listed = site.shell(line).exits(0).out();
    assert!(listed.starts_with("-rw-------"), "{listed}");

    let invitation = site.read("alice.json");
    let (before_key, key) = invitation.split_once(" ed25519 ").unwrap();
    for (damaged, cause) in [
        (&invitation[1..], "copy all of it again"),
        (
            &invitation[before_key.len()..],
            "the contents of a key file",
        ),
    ] {
        let error = tidings_common::Target::from(damaged)
            .settings()
            .unwrap_err();
        let shown = format!("{error} {error:?}");
        assert!(shown.contains(cause), "{shown}");
        assert!(!shown.contains(&key[..16]), "{shown}");
    }
}

#[test]
fn the_advice_for_another_users_output_file_works() {
    const AS_SERVICE: &str = "setpriv --reuid 61234 --regid 61234 --clear-groups";
    if !is_available(&format!("{AS_SERVICE} true")) {
        return;
    }
    // The service must be able to reach the binary and its folder, wherever the checkout is.
    let (public, mut site) = (tempfile::tempdir().unwrap(), Site::new());
    site.folder = public.path().to_owned();
    up(&site, "").stops("-TERM", 0);
    let prepare = r#"cp "$T" tidings && chmod 755 . tidings && chown -R 61234:61234 team"#;
    site.start_script(prepare).exits(0);
    let service = site.shell(&format!("{AS_SERVICE} ./tidings up team"));
    let _service = service.awaits("invite team");
    let grants = || {
        site.start("record list team/org.key --grants")
            .exits(0)
            .out()
    };
    let before = grants();

    let line = format!("umask 022; {AS_SERVICE} ./tidings invite team x --json >x.json");
    site.start_script(&line)
        .exits(2)
        .logged("run chmod 600 on it");
    assert_eq!((site.read("x.json"), grants()), (String::new(), before));
    site.chmod("x.json", 0o600);
    site.start_script(&line).exits(0);
    site.start("pub demo/acme/news -m hi --config x.json")
        .exits(0);
}
