//! The example drivers on `Endpoint`, as members of `up` over TLS.

#[expect(
    dead_code,
    reason = "the test needs only the example's clock and socket"
)]
#[path = "../../../../core/examples/member/system.rs"]
mod system;

use tidings::call::Call;
use tidings::endpoint::{Settings, parse_key};
use tidings::wire::Positions;
use tidings::{Item, Notice, RealmId, Sources, Start, Subscribe};
use tidings_common::endpoint::{self, Endpoint, Step};
use tidings_common::files::NodeConfig;

use self::system::{Socket, now};
use crate::common::{example, numbers, setting, shifted_clock, wait_until};
use crate::daily_use::site::{Process, Site};

const HISTORY: &str = "--from invited --config bob/node.toml --since start";

/// A realm in which alice has an invitation, and bob a folder.
fn realm() -> (Site, Process) {
    let site = Site::new();
    let up = site.start("up team --group demo/acme --keep 7d --listen tls://127.0.0.1:PORT");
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

/// Invites a device, and returns its id and the arguments of an example on the core alone.
fn invite_device(site: &Site) -> (String, String) {
    let id = site.keygen("device.key");
    let invite = format!("invite team device --id {id} --json");
    site.write("device.json", site.start(&invite).exits(0).out());
    (id, "device.json device.key".into())
}

#[test]
fn a_member_on_the_core_alone_sends_and_reads_sealed_facts() {
    let (site, _up) = realm();
    let member = run(&site, "member", &invite_device(&site).1);

    let greeting = read_history(&site, "demo/acme/hello --count 1 --json").out();
    assert!(greeting.contains(r#""sealed":true"#), "{greeting}");
    site.start("pub demo/acme/news --config bob/node.toml -m hello")
        .exits(0);
    wait_until(|| member.out().contains(r#"Ok("hello")"#));
}

#[test]
#[ignore = "slow"]
fn the_core_reads_an_invitation_with_its_key_and_a_pass_but_refuses_another_key() {
    let (site, _up) = realm();
    let _alice = run(&site, "member", "alice.json");
    read_history(&site, "demo/acme/hello --count 1");

    let inviter = site.start("invite team site --inviter demo/acme/** --json");
    site.write("site.json", inviter.exits(0).out());
    let id = site.keygen("page.key");
    let pass = site.start(&format!("invite site.json --id {id} --read demo/acme/**"));
    site.write("pass.json", pass.exits(0).out());
    for (arguments, reason) in [
        ("pass.json", "it has no key"),
        ("pass.json bob/node.key", "for another node"),
        ("alice.json page.key", "for another node"),
        ("pass.json alice.json", "not a tidings key"),
    ] {
        run(&site, "member", arguments).exits(1).logged(reason);
    }

    let key = parse_key(&site.read("page.key")).unwrap();
    let settings = Settings::from_invitation(&site.read("pass.json"), Some(key)).unwrap();
    let (_, entropy) = tidings_common::generate_seeds().unwrap();
    let mut page = Endpoint::new(settings, None, now(), entropy).unwrap();
    let request = Subscribe::new(RealmId::of_name("demo"), "demo/acme/**", Sources::Invited);
    page.read_with(now(), request.history(Start::Last)).unwrap();
    read_until(
        &mut page,
        &mut Socket::new(),
        |item| matches!(item, Item::Fact(fact) if fact.decode() == Ok("signed and sealed")),
    );
}

#[test]
#[ignore = "slow"]
fn the_valve_gets_the_time_follows_its_mode_answers_calls_and_resumes_after_a_kill() {
    let (site, _up) = realm();
    let (id, arguments) = invite_device(&site);
    let publish = |topic: &str, text: &str| {
        let line = format!("pub demo/acme/{topic} --config bob/node.toml -m {text}");
        site.start(&line).exits(0);
    };
    publish("mode", "slow");
    publish("orders", "open");
    let first = run(&site, "valve", &arguments);
    wait_until(|| {
        let position = std::fs::read(site.folder.join("device.demo.acme.orders"));
        position.is_ok_and(|bytes| !Positions::decode(&bytes).unwrap().lanes().is_empty())
    });
    assert!(first.out().contains(r#"order "open""#));
    // This sends SIGKILL.
    drop(first);

    publish("orders", "close");
    let second = run(&site, "valve", &arguments);
    wait_until(|| second.out().contains("close") && second.out().contains("slow"));
    assert!(!second.out().contains("open"));
    let call = Call::new(RealmId::of_name("demo"), id.parse().unwrap(), "status", "");
    let reply = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let bob = tidings_tokio::Node::open(site.folder.join("bob/node.toml")).await;
        bob.unwrap().call(&call).await
    });
    assert_eq!(reply.unwrap(), b"slow after close");
}

/// Drives a node until it has an item that is `wanted`.
fn read_until(node: &mut Endpoint, socket: &mut Socket, wanted: impl Fn(&Item) -> bool) {
    wait_until(|| {
        match node.poll(now()) {
            Step::Dial(station, host, port) => {
                socket.connect(host, port).unwrap();
                node.connected(now(), station).unwrap();
            }
            Step::Write(station, bytes) => {
                let count = socket.write(bytes).unwrap();
                node.wrote(now(), station, count);
            }
            Step::Wait(wait) => match socket.read(wait) {
                Some((station, Ok(bytes))) => node.received(now(), station, bytes),
                Some((station, Err(_))) => node.disconnected(now(), station),
                None => {}
            },
            Step::Close(_) => socket.close(),
            Step::Item(_, item) => return wanted(&item),
            _ => {}
        }
        false
    });
}

#[test]
#[ignore = "slow"]
fn a_running_endpoint_takes_a_new_pass_but_not_the_grant_of_another_node() {
    let (site, _up) = realm();
    let inviter = site.start("invite team site --inviter demo/acme/** --json");
    site.write("site.json", inviter.exits(0).out());
    let id = site.keygen("page.key");
    let pass = |filter: &str| {
        let pass = site.start(&format!("invite site.json --id {id} --read {filter}"));
        let mut config = NodeConfig::from_invitation(&pass.exits(0).out()).unwrap();
        config.key = Some(site.folder.join("page.key"));
        config
    };
    site.start("pub demo/acme/news --config bob/node.toml -m hello")
        .exits(0);

    let (mut node, _files) = endpoint::open(pass("demo/acme/weather"), now()).unwrap();
    let mut socket = Socket::new();
    let realm = node.realm_of("demo/acme").unwrap();
    let request = Subscribe::new(realm, "demo/acme/news", Sources::Invited);
    let request = request.history(Start::Last);
    node.read_with(now(), request).unwrap();
    read_until(
        &mut node,
        &mut socket,
        |item| matches!(item, Item::Notice(it) if matches!(**it, Notice::SubscriptionRefused { .. })),
    );

    endpoint::renew(&mut node, pass("demo/acme/news"), now()).unwrap();
    let foreign = endpoint::renew(&mut node, site.read("alice.json").as_str(), now());
    assert!(foreign.is_err());
    read_until(
        &mut node,
        &mut socket,
        |item| matches!(item, Item::Fact(fact) if fact.decode() == Ok("hello")),
    );
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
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
#[ignore = "slow"]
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
