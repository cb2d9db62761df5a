//! The example drivers on `Endpoint`, as members of `up` over TLS.

use crate::common::{example, numbers, setting, shifted_clock, wait_until};
use crate::daily_use::site::{Process, Site};

const HISTORY: &str = "--from invited --config bob/node.toml --since start";

/// A realm in which alice has an invitation, and bob a folder.
fn realm() -> (Site, Process) {
    let site = Site::new();
    let up = site.start("up team --group demo/acme --listen tls://127.0.0.1:PORT");
    let up = up.awaits("invite team");
    let invitation = site.start("invite team alice --json").exits(0).out();
    assert!(invitation.contains("tls://"));
    site.write("alice.json", invitation);
    site.start("invite team bob").exits(0);
    (site, up)
}

fn run(site: &Site, name: &str, arguments: &str) -> Process {
    site.shell(&format!("'{}' {arguments}", example(name).display()))
}

fn read_history(site: &Site, arguments: &str) -> Process {
    site.start(&format!("sub {arguments} {HISTORY}")).exits(0)
}

fn payloads(reader: &Process) -> String {
    let out = reader.out();
    let items = out.lines().flat_map(str::parse::<serde_json::Value>);
    items
        .filter_map(|it| Some(format!("{}\n", it["payload"].as_str()?)))
        .collect()
}

#[test]
fn own_loop_sends_and_reads_sealed_facts_and_resumes_after_a_kill() {
    let (site, _up) = realm();
    let arguments = format!("{} demo/acme/news own alice.json", site.port());
    let position = || std::fs::read_to_string(site.folder.join("own")).unwrap_or_default();
    let publish = |lines: &str| {
        let publisher = site.start("pub demo/acme/news --config bob/node.toml");
        publisher.feed(lines).exits(0);
    };
    let first = run(&site, "own_loop", &arguments);
    let greeting = read_history(&site, "demo/acme/hello --count 1 --json").out();
    assert!(greeting.contains(r#""sealed":true"#), "{greeting}");
    publish("first\n");
    let news_in_hex = "64656d6f2f61636d652f6e657773";
    wait_until(|| position().contains(news_in_hex));
    assert_eq!(payloads(&first), "first\n");
    // This sends SIGKILL.
    drop(first);

    publish(&numbers(0, 20));
    let second = run(&site, "own_loop", &arguments);
    wait_until(|| payloads(&second).lines().count() >= 20);
    assert_eq!(payloads(&second), numbers(0, 20));
}

#[test]
fn own_loop_keeps_its_epochs_rising_when_the_clock_goes_back() {
    let Some(library) = shifted_clock::library() else {
        return;
    };
    let (site, _up) = realm();
    let mut epochs = Vec::new();
    for (count, offset) in [(1, "+0"), (2, "-60")] {
        let clock = format!("env LD_PRELOAD={library} FAKETIME={offset} DONT_FAKE_MONOTONIC=1");
        let arguments = format!("{} demo/acme/news own bob/node.toml", site.port());
        let _node = site.shell(&format!(
            "{clock} '{}' {arguments}",
            example("own_loop").display()
        ));
        let out = read_history(&site, &format!("demo/acme/hello --count {count} --json")).out();
        let items = out.lines().flat_map(str::parse::<serde_json::Value>);
        epochs.push(items.filter_map(|it| it["epoch"].as_u64()).max().unwrap());
    }
    assert!(epochs[0] < epochs[1]);
}

#[test]
fn the_facts_of_an_outbox_arrive_once_each_through_kills() {
    let (kills, each) = (setting("TIDINGS_OUTBOX_LOOP_KILLS", 2), 300);
    let (site, _up) = realm();
    let start = |input: &str| {
        site.write("input", input);
        run(
            &site,
            "outbox_loop",
            "bob/node.toml outbox demo/acme/news <input",
        )
    };
    let facts = Vec::from_iter((0..kills * each).map(|number| format!("{number}\n")));
    let reader = site.start(&format!("sub demo/acme/news {HISTORY}"));
    for part in facts.chunks(each as _) {
        let mut node = start(&part.concat()).awaits("stored");
        // At that moment, the station has facts whose answers the outbox has not recorded.
        wait_until(|| {
            reader.out().contains(&part[0]) || node.running.0.try_wait().unwrap().is_some()
        });
        node.running.0.kill().unwrap();
    }
    // A loaded machine can stall a run for long enough that it leaves facts to the next.
    wait_until(|| start("").exits(0).out().contains("\n0 left"));
    assert_eq!(
        read_history(&site, "demo/acme/news --until-now").out(),
        facts.concat()
    );
}
