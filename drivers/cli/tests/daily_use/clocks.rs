//! A host whose clock differs from the station's.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::{Duration, Instant};

use tidings::crypto::SecretKey;
use tidings::pump::LinkIo;
use tidings::{
    Binding, Entropy, LinkEvent, Now, Publish, RealmId, Seed, Station, StationConfig, Turn, WallMs,
};
use tidings_common::internal::join_granted_group;
use tidings_tokio::{NodeBuilder, NodeError, Target};

use crate::common::raw_publisher::wall;
use crate::common::shifted_clock;
use crate::daily_use::site::Site;

/// Serves one connection with a clock that is `minutes` ahead. A subscriber receives five facts of
/// that time, and then the fact `done` with a time that both clocks accept.
fn skewed_station(minutes: i64) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("tcp://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let start = Instant::now();
        let now = || {
            let mono = tidings::Instant::from_micros(start.elapsed().as_micros() as u64);
            Now::new(
                mono,
                WallMs::new(wall().saturating_add_signed(minutes * 60_000)),
            )
        };
        let (mut socket, _) = listener.accept().unwrap();
        socket
            .set_read_timeout(Some(Duration::from_millis(5)))
            .unwrap();
        let config = StationConfig::new(SecretKey::from_seed([1; 32]))
            .allow_local(true)
            .build()
            .unwrap();
        let mut station =
            Station::new(config, Seed::new([2; 32]), Entropy::from_os([3; 32]), now());
        let up = LinkEvent::Up {
            dialled: None,
            binding: Binding::Local,
        };
        let mut io = LinkIo::new(station.handle_link(now(), up).unwrap());
        let mut facts = [("stale", 60); 5].into_iter().chain([("done", 3600)]);
        let mut buffer = [0; 4096];
        while io.handle_read(&mut station, now()).is_ok() {
            while station.handle_timeout(now()) == Turn::More {}
            while station.poll_action().is_some() {}
            while station.status().subscriptions > 0
                && let Some((text, ttl)) = facts.next()
            {
                let fact = Publish::new(RealmId::of_name("demo"), "demo/a", text).unwrap();
                station
                    .publish(now(), fact.ttl(Duration::from_secs(ttl)))
                    .unwrap();
            }
            while io.fill(&mut station) {
                let mut chunk = [&[][..]];
                io.chunks(&mut chunk);
                let Ok(written) = socket.write(chunk[0]) else {
                    return;
                };
                io.wrote(&mut station, now(), written);
            }
            match socket.read(&mut buffer) {
                Ok(0) => return,
                read => io.input().extend_from_slice(&buffer[..read.unwrap_or(0)]),
            }
        }
    });
    address
}

#[test]
fn drops_are_reported_before_the_end_and_name_the_clock() {
    let site = Site::new();
    for flags in ["", "--json", "--resume positions", "--count 1"] {
        let station = skewed_station(-10);
        let sub = site
            .start(&format!(
                "sub demo/a --from open --mode as_arrives --station {station} {flags}"
            ))
            .awaits("done");
        let sub = if flags.contains("count") {
            sub.exits(1)
        } else {
            sub.stops("-INT", 1)
        };
        sub.logged("dropped 5")
            .logged("this host's clock is about 10 min ahead of");
    }
}

#[test]
#[ignore = "slow"]
fn a_member_without_keys_names_its_clock_or_its_link_and_not_the_distributor() {
    let Some(site) = Site::shifted() else { return };
    let up = site.start("up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:PORT");
    let up = up.awaits("invite team");
    site.start("invite team pump").exits(0);
    let clock = site.folder.join("own-clock");
    shifted_clock::set(&clock, "+1h");
    for command in ["pub -m x", "sub --from open"] {
        let line = format!("{command} demo/acme/a --config pump/node.toml --wait 3s");
        let run = site.start_with(&line, |it| it.env("FAKETIME_TIMESTAMP_FILE", &clock));
        let log = run.exits(4).logged("correct the clocks").err();
        assert!(!log.contains("distributor"), "{log}");
    }

    up.stops("-TERM", 0);
    let settings = Target::from(site.folder.join("pump/node.toml")).settings();
    let settings = settings.unwrap().resend_for(Duration::from_secs(2));
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let error = runtime.enable_all().build().unwrap().block_on(async {
        let node = NodeBuilder::from(settings).start().unwrap();
        assert!(join_granted_group(&node).unwrap().is_some());
        node.send("demo/acme/a", &1).await.unwrap_err()
    });
    assert!(
        matches!(&error, NodeError::Unreachable(it) if it.code() == "connection_refused"),
        "{error}"
    );
}

#[test]
fn a_refused_publisher_names_the_clock() {
    let site = Site::new();
    for (minutes, direction) in [(-10, "ahead of"), (10, "behind")] {
        let publisher = site.start(&format!(
            "pub demo/a -m x --ttl 1m --station {}",
            skewed_station(minutes)
        ));
        publisher
            .exits(4)
            .logged(&format!("this host's clock is about 10 min {direction}"));
    }
}
