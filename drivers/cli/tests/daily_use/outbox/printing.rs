//! An operator prints an outbox, and publishes its facts under another key or topic.

use serde_json::Value;
use tidings::{Publish, RealmId};
use tidings_tokio::Node;

use super::{Realm, status};
use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site, is_available};

fn print(realm: &Realm, words: &str) -> Process {
    realm.site.start(&format!("outbox print {words}"))
}

fn lines(output: &str) -> Vec<Value> {
    let lines = output.lines().map(|line| line.parse().unwrap());
    lines.collect()
}

/// Stores payloads that JSON shows inexactly or not at all, and returns them.
fn store_odd_payloads(realm: &Realm) -> Vec<&'static [u8]> {
    let payloads: Vec<&[u8]> = vec![
        b"\x43\x00\xff\n",
        b"\xa1\x65bytes\x6400ff",
        b"\xa2\x01\x41\xff\x611\xf6",
        b"\xfb\x3f\xf0\0\0\0\0\0\0",
        b"\x1b\x7f\xff\xff\xff\xff\xff\xff\xff",
        "\x67a\n\u{1b}\u{202e}\"".as_bytes(),
        b"\xf6",
    ];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let node = Node::open(realm.site.folder.join("pump/offline.toml"));
        let node = node.await.unwrap();
        for payload in &payloads {
            let fact = Publish::raw(RealmId::of_name("demo"), "demo/acme/pump", *payload);
            let stored = node.until(tidings_common::node::submit(&node, fact)).await;
            stored.unwrap();
        }
        node.finish().await.unwrap();
    });
    payloads
}

#[test]
fn a_replacement_publishes_the_facts_of_a_failed_sensor_unchanged() {
    let realm = Realm::start_with(Site::new(), "", "");
    let site = &realm.site;
    let before = crate::common::raw_publisher::wall();
    realm.store(&numbers(0, 100));
    let odd = store_odd_payloads(&realm);
    site.start("invite team pump --revoke").exits(0);
    site.shell("mv pump old").exits(0);
    site.start("invite team pump --outbox").exits(0);

    let printed = print(&realm, "old/outbox").exits(0);
    let printed = printed.logged("printed 107 facts").out();
    assert!(!printed.contains(['\u{1b}', '\u{202e}']));
    let first = &lines(&printed)[0];
    assert!(first["topic"] == "demo/acme/pump" && first["payload"] == "0");
    assert!(first["stored_at"].as_u64() >= Some(before), "{first}");
    let publisher = realm.publish("node", "--stored").feed(&printed);
    publisher.exits(0).logged("stored 107;");
    assert_eq!(status(site, "old/outbox")["waiting"], 107);

    let arrived = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let node = Node::open(site.folder.join("desk/node.toml"))
            .await
            .unwrap();
        let read = node.read("demo/acme/pump", tidings::Sources::Invited);
        let mut read = read
            .since(tidings::Start::Oldest)
            .until_now()
            .await
            .unwrap();
        let mut payloads = Vec::new();
        while let Some(fact) = read.next_fact().await.unwrap() {
            payloads.push(fact.payload().to_vec());
        }
        payloads
    });
    let texts = (0..100).map(|n| tidings::wire::to_payload(&n.to_string()).unwrap());
    let expected = texts.chain(odd.iter().map(|it| it.to_vec()));
    assert_eq!(arrived, Vec::from_iter(expected));
}

/// The facts fill several pages, and the publisher writes to the outbox that is being printed.
#[test]
#[ignore = "slow"]
fn facts_move_from_a_refused_topic_to_the_right_one_through_a_pipe() {
    let realm = Realm::start_with(Site::new(), "--may-publish demo/acme/*=own", "");
    let text = String::from_iter((0..300).map(|n| format!("{n:>10000}\n")));
    let wrong = realm.publish_to("demo/acme/pmup", "offline", "--wait 0s");
    wrong.feed(&text).exits(0);
    let script = "$T outbox print pump/outbox |
        $T pub demo/acme/pump --stored=demo/acme/pmup --config pump/node.toml --wait 2s";
    let moved = realm.site.start_script(script).exits(0);
    moved.logged("printed 300 facts").logged("stored 300;");
    let drop = "outbox drop pump/outbox --topic demo/acme/pmup";
    realm.site.start(drop).exits(0).logged("dropped 300 facts");
    realm.send("--wait 1m").exits(0);
    assert!(realm.history() == text);
}

#[test]
fn a_fact_that_was_set_aside_is_printed_and_needs_a_new_time_to_live() {
    let realm = Realm::start_with(Site::new(), "", "");
    let order = realm.publish("offline", "--wait 0s --ttl 1s -m open");
    order.exits(0);
    std::thread::sleep(std::time::Duration::from_secs(1));
    realm.send("").exits(1);
    realm.store("later\n");
    let other = realm.publish_to("demo/acme/other", "offline", "--wait 0s -m other");
    other.exits(0);
    assert_eq!(lines(&print(&realm, "pump/outbox").exits(0).out()).len(), 3);

    let printed = print(&realm, "--config pump/node.toml --topic demo/acme/pump");
    let printed = printed.exits(0).out();
    let [aside, waiting] = &lines(&printed)[..] else {
        panic!("{printed}");
    };
    assert!(aside["payload"] == "open" && aside["set_aside"] == "its ttl has passed");
    assert!(waiting["payload"] == "later" && waiting["set_aside"].is_null());
    let publish = |flags: &str| {
        let line = format!("pub demo/acme/pump --stored --config desk/node.toml {flags}");
        realm.site.start(&line).feed(&printed)
    };
    publish("")
        .exits(2)
        .logged("line 1: it was stored with a time");
    publish("--ttl 1m").exits(0).logged("published 2");
}

#[test]
fn pub_refuses_a_line_that_it_cannot_publish_as_it_was_stored() {
    let site = Site::new();
    let good = r#"{"topic":"demo/a","payload":"x","payload_cbor":"6178"}"#;
    for (old, new, why) in [
        ("demo/a", "demo/b", r#"it was stored for "demo/b""#),
        (r#""x""#, r#""y""#, "its payload differs"),
        (r#""x""#, "null", "its payload differs"),
        ("6178", "61", "it is not a line of outbox print"),
        ("{", "", "it is not a line of outbox print"),
    ] {
        let input = format!("{good}\n\n{}\n", good.replace(old, new));
        let refused = site.publish("--stored --on-invalid bytes", input).exits(2);
        refused
            .logged(&format!("line 3: {why}"))
            .logged("published 1");
    }
}

#[test]
fn pub_takes_a_line_whose_numbers_a_tool_has_rewritten() {
    let site = Site::new();
    // `[21.0, -0.0, 1e20, 9223372036854775807, "1.0"]`
    let cbor = "85fb4035000000000000fb8000000000000000fb4415af1d78b58c401b7fffffffffffffff63312e30";
    let shown = r#"[21,-0,100000000000000000000,9223372036854776000,"1.0"]"#;
    let line = format!(r#"{{"topic":"demo/a","payload":{shown},"payload_cbor":"{cbor}"}}"#);
    let published = site.publish("--stored", &line).exits(0);
    published.logged("published 1");
    for (old, new) in [("[21,", "[21.5,"), (r#""1.0""#, r#""1""#)] {
        let refused = site.publish("--stored", line.replace(old, new)).exits(2);
        refused.logged("its payload differs");
    }
}

#[test]
fn pub_quotes_only_the_start_of_an_oversized_topic() {
    let topic = "é".repeat(100_000);
    let line = format!(r#"{{"topic":"{topic}","payload_cbor":"6178"}}"#);
    let site = Site::new();
    let refused = site.publish("--stored", line).exits(2);
    let log = refused.logged("it was stored for \"ééé").err();
    assert!(log.len() < 1000, "{} bytes", log.len());
}

#[test]
fn an_outbox_on_a_read_only_mount_is_printed_also_after_a_crash() {
    if !is_available("unshare -rm true") {
        return;
    }
    let realm = Realm::start_with(Site::new(), "", "");
    let mounted = |temporary: &str, words: &str| {
        let line = format!("TMPDIR={temporary} \"$T\" outbox {words} pump/outbox");
        let line = format!("unshare -rm sh -c 'mount --bind -o ro pump pump && {line}'");
        realm.site.shell(&line)
    };
    let payloads = |temporary| {
        let printed = mounted(temporary, "print").exits(0).out();
        Vec::from_iter(lines(&printed).iter().map(|it| it["payload"].clone()))
    };
    realm.store("one\n");
    assert_eq!(payloads("absent"), ["one"]);
    mounted("absent", "status").exits(0);

    let running = realm.publish("offline", "").feed("two\nthree\n");
    wait_until(|| status(&realm.site, "pump/outbox")["waiting"] == 3);
    mounted("absent", "print")
        .exits(2)
        .logged("another process");
    drop(running);
    mounted("absent", "print").exits(2).logged("set TMPDIR");
    let scratch = realm.site.folder.join("scratch");
    std::fs::create_dir(&scratch).unwrap();
    assert_eq!(payloads("scratch"), ["one", "two", "three"]);
    assert_eq!(scratch.read_dir().unwrap().count(), 0);
}

#[test]
fn a_damaged_fact_fails_the_print_but_hides_no_other() {
    let realm = Realm::start_with(Site::new(), "", "");
    realm.store("one\ntwo\nthree\n");
    let file = realm.site.folder.join("pump/outbox/outbox.sqlite");
    let damage = "UPDATE facts SET value = unhex(replace(hex(value), hex('two'), hex('owt')))";
    let database = rusqlite::Connection::open(file).unwrap();
    database.execute(damage, []).unwrap();
    drop(database);
    let payloads = || {
        let printed = print(&realm, "pump/outbox").exits(1);
        let printed = printed.logged("its row is damaged").out();
        Vec::from_iter(lines(&printed).iter().map(|it| it["payload"].clone()))
    };
    assert_eq!(payloads(), ["one", "three"]);
    // The outbox sets it aside, and sends the others.
    realm.send("").exits(1);
    assert_eq!(payloads(), [""; 0]);
}
