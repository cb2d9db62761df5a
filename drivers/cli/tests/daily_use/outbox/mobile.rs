//! What a device says when its network fails it.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::sleep;
use std::time::Duration;

use tidings_faults::relay::Frozen;

use super::Realm;
use crate::common::wait_until;
use crate::daily_use::site::Site;

#[test]
#[ignore = "slow"]
fn a_running_publisher_logs_once_why_its_facts_stay() {
    let realm = Realm::start_with(Site::new(), "", "");
    let running = realm.publish("offline", "").feed("1\n");
    let running = running.awaits("while the node retries: cannot connect: connection_refused");
    sleep(Duration::from_secs(1));
    assert_eq!(running.err().matches("while the node retries").count(), 1);
}

#[test]
#[ignore = "slow"]
fn an_order_that_outlives_its_ttl_while_pub_connects_is_not_sent() {
    let realm = Realm::start_with(Site::new(), "", "");
    let config = realm.site.read("pump/relayed.toml");
    (realm.site).write("pump/direct.toml", config.replace("outbox = 'outbox'", ""));
    realm.relay.freeze(Frozen::Both);
    let stale = realm.publish("direct", "--ttl 1s -m stale");
    let fresh = realm.publish_to("demo/acme/valve", "direct", "--ttl 10m -m fresh");
    wait_until(|| realm.relay.gates[0].traffic().connections >= 2);
    sleep(Duration::from_millis(1500));
    realm.relay.freeze(Frozen::Neither);
    let stale = stale.exits(4).logged("did not send the message: expired");
    stale.logged("published 0").logged("expired 1");
    fresh.exits(0);
    assert_eq!(realm.history(), "fresh\n");
}

#[test]
fn only_a_station_on_this_host_gets_the_advice_to_drop_tls() {
    let site = Site::new();
    let portal = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = portal.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in portal.incoming().flatten() {
            stream.read_exact(&mut [0; 5]).ok();
            stream.write_all(b"HTTP/1.1 302 Found\r\n\r\n").ok();
            stream.read_to_end(&mut Vec::new()).ok();
        }
    });
    let id = site.keygen("station.key");
    // The resolver reads the short form as a number, but the command takes it for another host.
    for (host, advice) in [("127.0.0.1", "use tcp://"), ("127.1", "captive portal")] {
        let line = format!("pub demo/a -m x --wait 2s --station tls://{id}@{host}:{port}");
        site.start(&line).exits(3).logged(advice);
    }
}
