//! Facts that cannot be sent stay in the outbox, and other topics go on.

use super::{Realm, status};
use crate::common::{numbers, wait_until};
use crate::daily_use::site::Site;

fn cause(realm: &Realm) -> String {
    realm.status()["topics"][0]["cause"].to_string()
}

#[test]
#[ignore = "slow"]
fn a_topic_that_is_not_permitted_stays_while_another_flows() {
    let rule = "--may-publish demo/acme/pump=members";
    let realm = Realm::start_with(Site::new(), rule, "");
    let typo = realm.publish_to("demo/acme/pupm", "node", "");
    let typo = typo.feed(numbers(0, 3000)).awaits("not_permitted");
    let sensor = realm.publish("node", "--wait 0s").feed(numbers(0, 100));
    sensor.exits(0);
    wait_until(|| realm.status()["waiting"] == 3000 && realm.history() == numbers(0, 100));
    assert!(cause(&realm).contains("not_permitted"));
    let log = typo.stops("-TERM", 0).err();
    assert_eq!(log.matches("stay in").count(), 1, "{log}");

    let drop = realm
        .site
        .start("outbox drop pump/outbox --topic demo/acme/pupm");
    drop.exits(0).logged("dropped 3,000 facts");
    realm.send("").exits(0).logged("sent 0 facts");
}

#[test]
#[ignore = "slow"]
fn a_sender_without_the_group_leaves_its_facts_to_one_that_has_it() {
    let Some(realm) = Realm::start() else { return };
    let config = realm.site.read("pump/node.toml");
    let plain = config.lines().filter(|line| !line.starts_with("gr"));
    realm
        .site
        .write("pump/plain.toml", Vec::from_iter(plain).join("\n"));
    realm.store(&numbers(0, 10));
    let stranger = realm.publish_to("demo/plain", "plain", "").feed("plain\n");
    let stranger = stranger.awaits("has not joined the group");
    assert!(cause(&realm).contains("has not joined the group"));
    assert!(!stranger.err().contains("not_sealed"));

    realm.publish("node", "").feed(numbers(10, 20)).exits(0);
    assert_eq!(realm.history(), numbers(0, 20));
    stranger.exits(0);
    assert_eq!(
        realm.read("demo/plain", "--until-now").exits(0).out(),
        "plain\n"
    );
}

#[test]
fn a_default_station_takes_the_longest_fact_that_an_outbox_takes() {
    let site = Site::new();
    site.keygen("key");
    let reader = site.sub("--count 1");
    // The other fields of a publication take under 400 bytes.
    let longest = format!("{}\n", "x".repeat(1_048_048));
    let publish = |line: &str| site.publish("--key key --outbox box", line);
    publish(&longest).exits(0);
    assert_eq!(status(&site, "box")["set_aside"], 0);
    assert!(reader.exits(0).out() == longest);
    let refused = publish(&"x".repeat(1_048_449)).exits(2);
    refused.logged("1,048,448 bytes are allowed");
}

#[test]
fn in_a_realm_that_is_not_kept_facts_wait_for_a_subscriber() {
    let site = Site::new();
    site.keygen("key");
    let publisher = site.publish("--key key --outbox box", numbers(0, 50));
    let publisher = publisher.awaits("no_subscriber");
    assert_eq!(status(&site, "box")["waiting"], 50);
    assert_eq!(site.sub("--count 50").exits(0).out(), numbers(0, 50));
    publisher.exits(0);
}

#[test]
fn a_resuming_reader_gets_a_fact_once_that_was_signed_again_after_no_subscriber() {
    let site = Site::new();
    let flags = "--resume positions --json --signed";
    let reader = site.sub(flags);
    site.publish("-m first", "").exits(0);
    reader.awaits("first").stops("-TERM", 0);

    site.keygen("pump.key");
    let publisher = site.publish("-m again --key pump.key --outbox outbox --wait 1m", "");
    let publisher = publisher.awaits("no_subscriber");
    let reader = site.sub(flags);
    publisher.exits(0);
    site.publish("-m last", "").exits(0);
    let export = reader.awaits("\"last\"").stops("-TERM", 0).out();
    assert_eq!(export.matches("\"again\"").count(), 1, "{export}");
    assert!(!export.contains("conflict"), "{export}");
    site.write("export", export);
    site.start("verify export --from open").exits(0);
}

#[test]
#[ignore = "slow"]
fn a_large_a_damaged_and_an_outdated_fact_are_each_reported_once() {
    let Some(site) = Site::shifted() else { return };
    let realm = Realm::start_with(site, "", "\n[station.limits]\npublication_bytes = 4096\n");
    realm.store(&format!("1\n{}\n3\nvictim\n5\n", "large".repeat(1000)));
    realm
        .publish_to("demo/acme/valve", "offline", "-m open --ttl 1m --wait 0s")
        .exits(0);
    let file = realm.site.folder.join("pump/outbox/outbox.sqlite");
    let mut bytes = std::fs::read(&file).unwrap();
    let at = bytes.windows(6).position(|it| it == b"victim").unwrap();
    bytes[at] ^= 1;
    std::fs::write(file, bytes).unwrap();

    realm.site.shift("+2m");
    let log = realm.send("").exits(1).logged("set aside: 3").err();
    let text = realm.site.start("outbox status pump/outbox").exits(0).out();
    for reason in ["too_large", "is damaged", "ttl has passed"] {
        assert_eq!(
            [&log, &text].map(|it| it.matches(reason).count()),
            [1, 1],
            "{log}{text}"
        );
    }
    assert!(!realm.send("").exits(0).err().contains("set aside"));
    let replay = realm.read("demo/acme/**", "--until-now").exits(1);
    let replay = replay
        .logged("skipped: number 2 ")
        .logged("skipped: number 4 ");
    assert_eq!(replay.out(), "1\n3\n5\n");

    realm
        .site
        .start("outbox drop pump/outbox")
        .exits(0)
        .logged("dropped 3 facts");
    assert_eq!(realm.status()["set_aside"], 0);
}
