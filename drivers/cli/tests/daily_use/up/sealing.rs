//! Which topics of its realm a folder seals.

use std::fs;

use super::{ONLY_THE_GROUP, realm, up};
use crate::daily_use::site::{Process, Site};

fn publish_typo(site: &Site) -> Process {
    site.start("pub demo/acne/pay --config alice/node.toml -m salaries")
}

fn has_stored_plaintext(site: &Site) -> bool {
    let files = fs::read_dir(site.folder.join("team/data")).unwrap();
    let mut contents = files.map(|file| fs::read(file.unwrap().path()).unwrap());
    contents.any(|bytes| memchr::memmem::find(&bytes, b"salaries").is_some())
}

#[test]
fn a_folder_keeps_the_narrower_seal_of_its_first_start() {
    let site = Site::new();
    up(&site, ONLY_THE_GROUP).stops("-TERM", 0);
    let line = "sealed = [\"demo/acme\", \"demo/acme/**\"]\n";
    assert!(site.read("team/station.toml").contains(line));
    let service = up(&site, "");
    site.start("invite team alice").exits(0);
    assert!(
        site.read("alice/node.toml")
            .contains("unsealed = [\"demo/**\"]\n")
    );
    publish_typo(&site).exits(0);
    // The flag replaces the list of the file.
    let narrower = "pub demo/acne/pay --config alice/node.toml -m x --unsealed demo/open";
    site.start(narrower).exits(4).logged("not_sealed");
    service.stops("-TERM", 0);
    assert!(has_stored_plaintext(&site));
}

#[test]
fn a_flag_never_narrows_the_seal_of_an_existing_folder() {
    let (site, service) = realm(&["alice"]);
    service.stops("-TERM", 0);
    let _service = up(&site, ONLY_THE_GROUP);
    site.start("invite team bob").exits(0);
    assert!(!site.read("bob/node.toml").contains("unsealed"));
    site.start("pub demo/acne/pay --config bob/node.toml -m x --unsealed demo/**")
        .exits(4)
        .logged("the station accepts only sealed publications");
}

#[test]
fn pub_refuses_plaintext_in_every_realm_if_any_group_is_configured() {
    let site = Site::new();
    site.start("group keygen demo/acme group.keys").exits(0);
    let trust = format!("trust = ['demo={}']", "ab".repeat(32));
    let trusted = format!("group = 'demo/acme'\n{trust}");
    for (settings, words, is_refused) in [
        ("keys = 'group.keys'", "demo/open", true),
        ("keys = 'group.keys'", "other/open", true),
        (
            "keys = 'group.keys'\nunsealed = ['other/*']",
            "other/open",
            false,
        ),
        (
            "keys = 'group.keys'\nunsealed = ['demo/*']",
            "demo/open",
            false,
        ),
        ("group = 'demo/acme'\nrealm = 'demo'", "dmeo/acme/pay", true),
        ("group = 'acme/pay'", "acme/pya --realm demo", true),
        (&trusted, "acme/pay --realm demo", true),
        (&trusted, "dmeo/acme/pay", true),
        (&trusted, "open --realm other", true),
        (&trusted, "open --realm other --unsealed open", false),
    ] {
        site.write("node.toml", format!("[node]\n{settings}\n"));
        let flags = "--config node.toml --station tcp://127.0.0.1:PORT --wait 1ms";
        let run = site.start(&format!("pub {words} -m x {flags}"));
        let log = run.exits(if is_refused { 4 } else { 3 }).err();
        assert_eq!(log.contains("node.unsealed"), is_refused, "{words}: {log}");
    }
}
