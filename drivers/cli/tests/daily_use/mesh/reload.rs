//! Changing the peers and the rules of a running station.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::station;
use crate::common::{numbers, wait_until};
use crate::daily_use::monitoring::{monitored_at, request};
use crate::daily_use::site::{Process, Site};

/// Rewrites the station's file, and waits for the result of its reload.
#[track_caller]
pub(crate) fn reload(site: &Site, station: &Process, (file, keys): (&str, &str)) -> String {
    site.write(file, format!("[station]\n{keys}"));
    let before = station.err().len();
    station.running.signal("-HUP");
    let news = || station.err()[before..].to_owned();
    wait_until(|| {
        ["reloaded: ", "reload failed"]
            .iter()
            .any(|end| news().contains(end))
    });
    news()
}

/// Starts a station with the key `NAME.key` and no settings in `NAME.toml`.
fn reloading(site: &Site, name: &str) -> (Process, String) {
    site.keygen(&format!("{name}.key"));
    site.write(&format!("{name}.toml"), "[station]");
    let flags = format!("--key {name}.key --config {name}.toml --reload --mesh-name demo");
    station(site, &flags)
}

/// Gives each of the stations `a`, `b` and so on the list of them all.
fn connect(site: &Site, stations: &[&(Process, String)]) {
    let peers: Vec<_> = stations.iter().map(|(_, address)| address).collect();
    for ((station, _), file) in stations.iter().zip(["a.toml", "b.toml", "c.toml"]) {
        reload(site, station, (file, &format!("peers = {peers:?}")));
    }
    let all = format!("connected to {0} of {0} peers", peers.len() - 1);
    for (station, _) in stations {
        let last = |log: &str| log.rfind("connected to ").map(|at| log[at..].to_owned());
        wait_until(|| last(&station.err()).is_some_and(|line| line.starts_with(&all)));
    }
}

/// Writes numbered lines until `stop` is set, and returns their count.
fn load(mut publisher: Process, name: &str, stop: &AtomicBool) -> usize {
    let mut count = 0;
    while !stop.load(Ordering::Relaxed) {
        let input = publisher.running.0.stdin.as_mut().unwrap();
        writeln!(input, "{name} {count}").unwrap();
        count += 1;
        thread::sleep(Duration::from_millis(2));
    }
    publisher.exits(0);
    count
}

/// Sets the flag even if the test fails, so that its threads end.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn lines_of(reader: &Process, name: &str) -> Vec<usize> {
    let out = reader.out();
    let whole = out[..out.rfind('\n').unwrap_or(0)].lines();
    let numbers = whole.filter_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    numbers.collect()
}

#[test]
#[ignore = "slow"]
fn a_mesh_grows_and_shrinks_under_load_and_loses_no_line() {
    let site = Site::new();
    let [a, b] = ["a", "b"].map(|name| reloading(&site, name));
    connect(&site, &[&a, &b]);
    let reader = |at: &str| {
        site.start(&format!("sub demo/** --from open --station {at}"))
            .awaits("carried by")
    };
    let publisher = |at: &str| site.start(&format!("pub demo/lines --station {at}"));
    let readers = [reader(&a.1), reader(&b.1)];
    let flows = |reader: &Process| {
        for name in ["a", "b"] {
            let before = lines_of(reader, name).len();
            wait_until(|| lines_of(reader, name).len() >= before + 100);
        }
    };
    let stop = &AtomicBool::new(false);
    let counts = thread::scope(|scope| {
        let guard = StopOnDrop(stop);
        let loads = [("a", publisher(&a.1)), ("b", publisher(&b.1))]
            .map(|(name, publisher)| scope.spawn(move || load(publisher, name, stop)));
        flows(&readers[0]);

        let c = reloading(&site, "c");
        connect(&site, &[&a, &b, &c]);
        let newcomer = reader(&c.1);
        let lines = numbers(0, 300)
            .lines()
            .fold(String::new(), |all, n| all + "c " + n + "\n");
        publisher(&c.1).feed(lines).exits(0);
        flows(&newcomer);
        for name in ["a", "b"] {
            assert!(lines_of(&newcomer, name).is_sorted_by(|a, b| a + 1 == *b));
        }
        wait_until(|| {
            readers
                .iter()
                .all(|reader| lines_of(reader, "c").len() >= 300)
        });

        connect(&site, &[&a, &b]);
        assert!(a.0.err().contains("peers added 0, peers removed 1"));
        c.0.awaits("connected to 0 of 2 peers");
        flows(&readers[1]);
        drop(guard);
        loads.map(|load| load.join().unwrap())
    });
    for reader in &readers {
        for (name, count) in [("a", counts[0]), ("b", counts[1]), ("c", 300)] {
            wait_until(|| lines_of(reader, name).last() == Some(&(count - 1)));
            assert_eq!(lines_of(reader, name), Vec::from_iter(0..count), "{name}");
        }
    }
}

#[test]
fn a_reload_withdraws_what_is_no_longer_allowed() {
    let site = Site::new();
    site.write("t.toml", "[station]");
    let (site, station, _) = monitored_at(site, "--config t.toml --reload");
    let [news, pay] = ["news", "pay"].map(|name| {
        site.start(&format!("sub demo/{name} --from open --count 1 AT"))
            .awaits("carried by")
    });
    let log = reload(
        &site,
        &station,
        ("t.toml", "may_subscribe = ['demo/news=open']"),
    );
    assert!(log.contains("subscriptions withdrawn 1"), "{log}");
    let pay = pay.awaits("not_permitted");
    for name in ["pay", "news"] {
        site.start(&format!("pub demo/{name} -m {name} AT"))
            .exits(0);
    }
    assert_eq!(news.exits(0).out(), "news\n");
    assert_eq!(pay.stops("-TERM", 4).out(), "");

    reload(&site, &station, ("t.toml", "admit = ['none']"));
    site.publish("", "x").exits(4).logged("not_allowed");
    reload(&site, &station, ("t.toml", ""));
    site.publish("", "x").exits(0);
    station.stops("-TERM", 0);
}

#[test]
fn a_bad_file_changes_nothing_and_a_setting_that_needs_a_restart_is_named() {
    let site = Site::new();
    site.keygen("a.key");
    site.write("t.toml", "station.admit = ['demo=none']");
    let flags = "--key a.key --config t.toml --reload --ring 5";
    let (site, station, http) = monitored_at(site, flags);
    let peer = |scheme| format!("peers = ['{scheme}://{}@{http}']", "ab".repeat(32));
    for (keys, why) in [
        ("admit = [".to_owned(), "t.toml:2"),
        (peer("tcp") + "\nsealed = ['demo']", "station.sealed"),
        (peer("tls"), "tcp:// addresses"),
    ] {
        let log = reload(&site, &station, ("t.toml", &keys));
        assert!(
            log.contains("nothing has changed") && log.contains(why),
            "{log}"
        );
        site.publish("", "x").exits(4);
        assert!(request(&http, "GET /status").1.contains("\"peers\":[]"));
    }
    // The flag overrides `ring_items`, and `interest_interval` has its default.
    let keys =
        "probe_every = '5s'\ninterest_interval = '50ms'\nlimits = { topics = 9, ring_items = 9 }";
    let log = reload(&site, &station, ("t.toml", keys));
    let named = "restart the station to apply station.probe_every, station.limits.topics\n";
    assert!(log.contains(named), "{log}");
    site.publish("", "x").exits(0);

    site.start("station --reload").exits(2).logged("--config");
}

#[test]
fn peers_warn_for_as_long_as_their_rules_differ() {
    let site = Site::new();
    let [a, b] = ["a", "b"].map(|name| reloading(&site, name));
    connect(&site, &[&a, &b]);
    assert!(!a.0.err().contains("rules"));
    let keys = format!("peers = {:?}\nadmit = ['demo=none']", [&a.1, &b.1]);
    reload(&site, &a.0, ("a.toml", &keys));
    let [a, b] = [a, b].map(|(station, _)| station.awaits("rules_differ"));
    reload(&site, &b, ("b.toml", &keys));
    for station in [a, b] {
        station.awaits("has the same rules now");
    }
}
