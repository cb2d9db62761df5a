//! An application that copies its open SQLite files, and so releases their POSIX locks.

use std::path::Path;

use serde_json::Value;
use tidings::RealmId;
use tidings_faults::pipeline::reserve_port;
use tidings_mio::Node;
use tidings_store::LogStore;

use crate::daily_use::site::{Site, is_available};

fn read_all_files(folder: &Path) {
    for entry in folder.read_dir().unwrap() {
        std::fs::read(entry.unwrap().path()).unwrap();
    }
}

#[test]
fn other_processes_see_the_facts_that_follow_a_copy_of_the_outbox() {
    let (site, closed_port) = (Site::new(), reserve_port());
    site.keygen("node.key");
    let station = closed_port.local_addr().unwrap();
    let config =
        format!("[node]\nstations = ['tcp://{station}']\nkey = 'node.key'\noutbox = 'box'");
    site.write("node.toml", config);
    let waiting = || {
        let status = site.start("outbox status box --json").exits(0).out();
        status.parse::<Value>().unwrap()["waiting"].take()
    };
    let node = Node::open(site.folder.join("node.toml").to_str().unwrap()).unwrap();
    node.send("demo/t", &0).unwrap();
    read_all_files(&site.folder.join("box"));
    assert_eq!(waiting(), 1);

    for number in 1..=90 {
        node.submit("demo/t", &number).unwrap();
    }
    node.send("demo/t", &91).unwrap();
    assert_eq!(waiting(), 92);
    let wal = site.folder.join("box/outbox.sqlite-wal");
    assert!(wal.exists());
    node.finish().unwrap();
    assert!(!wal.exists(), "the last connection removes it");
}

#[test]
fn a_copied_log_still_keeps_other_programs_out() {
    if !is_available("python3 -V") {
        return;
    }
    let site = Site::new();
    let store = LogStore::open(&site.folder.join("data"), RealmId::of_name("demo")).unwrap();
    read_all_files(&site.folder.join("data"));
    let read = "import sqlite3, sys; sqlite3.connect(sys.argv[1], 0).execute('PRAGMA page_count')";
    let look = || site.shell(&format!("python3 -c \"{read}\" data/*.sqlite"));
    look().exits(1).logged("database is locked");
    drop(store);
    look().exits(0);
}
