//! Which topics of its realm a folder seals.

use std::fs;

use super::{ONLY_THE_GROUP, publish, realm, up};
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
fn a_new_realm_refuses_a_topic_outside_its_group_and_the_publisher_names_the_group() {
    let (site, service) = realm(&["alice"]);
    let refused = publish_typo(&site).exits(4).logged("not_sealed");
    refused.logged("at or below the group \"demo/acme\"");
    publish(&site, "alice", "-m salaries").exits(0);
    service.stops("-TERM", 0);
    assert!(!has_stored_plaintext(&site));
}

#[test]
fn a_folder_keeps_the_narrower_seal_of_its_first_start() {
    let site = Site::new();
    up(&site, ONLY_THE_GROUP).stops("-TERM", 0);
    let line = "sealed = [\"demo/acme\", \"demo/acme/**\"]\n";
    assert!(site.read("team/station.toml").contains(line));
    let service = up(&site, "");
    site.start("invite team alice").exits(0);
    publish_typo(&site).exits(0);
    service.stops("-TERM", 0);
    assert!(has_stored_plaintext(&site));
}

#[test]
fn a_flag_never_narrows_the_seal_of_an_existing_folder() {
    let (site, service) = realm(&["alice"]);
    service.stops("-TERM", 0);
    let _service = up(&site, ONLY_THE_GROUP);
    publish_typo(&site).exits(4).logged("not_sealed");
}
