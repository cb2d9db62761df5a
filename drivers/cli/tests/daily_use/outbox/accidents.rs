//! A full outbox, and a disk that is full or fails.

use std::thread::sleep;
use std::time::Duration;

use tidings::Seed;
use tidings_faults::relay::Frozen;

use super::kills::assert_once_and_in_order;
use super::{Realm, kill};
use crate::common::failing_disk::Disk;
use crate::common::wait_until;
use crate::daily_use::site::{Site, is_available};

fn long_lines(count: u64) -> String {
    String::from_iter((0..count).map(|number| format!("{number:01000}\n")))
}

#[test]
#[ignore = "slow"]
fn a_full_outbox_pauses_the_input_and_shrinks_after_its_drain() {
    let realm = Realm::start_with(Site::new(), "", "");
    let config = realm.site.read("pump/offline.toml") + "outbox_bytes = '1MiB'\n";
    realm.site.write("pump/offline.toml", config);
    realm.site.write("input", long_lines(2000));
    let paused = realm
        .publish("offline", "input")
        .awaits("pausing the input");
    let waiting = realm.status()["waiting"].as_u64().unwrap();
    assert!((600..1100).contains(&waiting), "{waiting}");
    let message = realm.publish("offline", &format!("-m {:01000} --wait 0s", 0));
    message.exits(2).logged("raise node.outbox_bytes");

    wait_until(|| {
        realm.send("--wait 1m").exits(0);
        paused.err().contains("stored 2,000") && realm.status()["waiting"] == 0
    });
    paused.exits(0);
    assert!(realm.history() == long_lines(2000));
    let file = realm.site.folder.join("pump/outbox/outbox.sqlite");
    assert!(file.metadata().unwrap().len() < 300 << 10);
}

#[test]
#[ignore = "slow"]
fn an_outbox_drains_on_a_disk_that_filled_while_it_was_offline() {
    if !is_available("unshare -rm true") {
        return;
    }
    let realm = Realm::start_with(Site::new(), "", "");
    realm.site.write("input", long_lines(20_000));
    realm.site.write(
        "script",
        "set -e
        cp -a pump files && mount -t tmpfs -o size=20m disk pump && cp -a files/. pump
        $T pub demo/acme/pump input --config pump/offline.toml --wait 0s 2>log &
        until grep -q 'disk is full' log; do sleep 0.1; done
        kill $! && wait $! && cat log >&2
        cat /dev/zero >pump/filler || true
        $T outbox send --config pump/node.toml --wait 1m
        cat /dev/zero >>pump/filler || true
        $T pub demo/acme/pump -m more --config pump/node.toml || echo still refused >&2
        rm pump/filler
        $T pub demo/acme/pump -m last --config pump/node.toml --wait 1m",
    );
    let log = realm.site.shell("unshare -rm sh script").exits(0).err();
    let stored = log.split_once("stopped at line ").unwrap().1;
    let stored = stored.split(':').next().unwrap().parse::<u64>().unwrap() - 1;
    assert!(stored > 3000 && log.contains("still refused"), "{log}");
    assert!(realm.history() == long_lines(stored) + "last\n", "{log}");
}

#[test]
#[ignore = "slow"]
fn failing_writes_and_syncs_lose_no_fact_whose_call_has_returned() {
    let realm = Realm::start_with(Site::new(), "", "");
    let (disk, mut rng) = (
        Disk::new(&realm.site.folder),
        Seed::new([1; 32]).fork("disk"),
    );
    let environment = disk.environment().into_iter();
    let environment = Vec::from_iter(environment.map(|(name, value)| format!("{name}={value}")));
    let mut stored = String::new();
    for (run, kinds) in (0..).zip(["w", "s", "ws", "r", "s", "w"]) {
        let config = if run < 4 { "node" } else { "offline" };
        let sensor = realm.sensor(&environment.join(" "), config, 0, run);
        let sensor = sensor.awaits("stored");
        sleep(Duration::from_millis(rng.below(50)));
        disk.fail(kinds);
        let sensor = sensor.awaits("outbox.sqlite: ");
        // A call that has returned after this point would have claimed a sync that has failed.
        let returned = sensor.out();
        disk.repair(Duration::from_millis(100));
        let sensor = kill(sensor);
        assert!(kinds == "r" || sensor.out().len() <= returned.len() + 30);
        assert!(!sensor.err().contains("damaged"), "{}", sensor.err());
        stored += &sensor.out();
    }

    // A sender goes on by itself once the disk works again.
    realm.relay.freeze(Frozen::Both);
    let line = "outbox send --config pump/relayed.toml --wait 1m";
    let sender = realm
        .site
        .start_with(line, |it| it.envs(disk.environment()));
    let sender = sender.awaits("draining the outbox: ");
    disk.fail("s");
    realm.relay.freeze(Frozen::Neither);
    disk.repair(Duration::from_millis(1500));
    sender.exits(0).logged("outbox.sqlite: ");
    assert_once_and_in_order(&stored, &realm.history());
}
