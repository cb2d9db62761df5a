//! The WebSocket listener of `up`, and its address in invitations.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use serde_json::Value;
use tidings_faults::pipeline::reserve_port;

use super::{realm, up};
use crate::daily_use::site::Site;

fn invitation(site: &Site, flags: &str) -> Value {
    let invite = site.start(&format!("invite team --json {flags}"));
    invite.exits(0).out().parse().unwrap()
}

/// The scheme of an address, and what follows its node id.
fn without_id(address: &Value) -> String {
    let (start, place) = address.as_str().unwrap().split_once('@').unwrap();
    format!("{}://{place}", start.split_once("://").unwrap().0)
}

/// The status with which the listener of an invitation answers a page of `origin`.
fn upgrade(invitation: &Value, origin: &str) -> u16 {
    let url = without_id(&invitation["websocket"][0]);
    let place = url.trim_start_matches("ws://").trim_end_matches('/');
    let mut stream = TcpStream::connect(place).unwrap();
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {place}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\
         Sec-WebSocket-Protocol: tidings.1\r\nOrigin: {origin}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let status = BufReader::new(stream).lines().next().unwrap().unwrap();
    status.split(' ').nth(1).unwrap().parse().unwrap()
}

#[test]
#[ignore = "slow"]
fn an_invitation_names_the_listener_which_later_runs_keep() {
    const FIRST: &str = "https://first.example";
    const SECOND: &str = "https://second.example";
    let (site, port) = (Site::new(), reserve_port());
    let listener = port.local_addr().unwrap();
    let service = up(
        &site,
        &format!("--websocket {listener} --websocket-origin {FIRST}"),
    );
    let page = invitation(&site, "");
    let address = page["websocket"][0].as_str().unwrap();
    let service = service.logged(&format!("WebSocket at {address}"));
    assert_eq!([FIRST, SECOND].map(|site| upgrade(&page, site)), [101, 403]);

    service.stops("-TERM", 0);
    let service = up(&site, "");
    assert_eq!([FIRST, SECOND].map(|site| upgrade(&page, site)), [101, 403]);

    service.stops("-TERM", 0);
    let flags = format!("--websocket 127.0.0.1:0 --websocket-origin {SECOND}");
    up(&site, &flags).stops("-TERM", 0);
    let _service = up(&site, "");
    assert_eq!([FIRST, SECOND].map(|site| upgrade(&page, site)), [403, 101]);
}

#[test]
#[ignore = "slow"]
fn the_host_of_an_invitation_can_be_a_proxy() {
    let site = Site::new();
    let _service = up(&site, "--websocket 127.0.0.1:0 --trusted-proxy 127.0.0.1");
    let (local, proxied) = (
        invitation(&site, ""),
        invitation(&site, "--host wss://site.example/tidings"),
    );
    let id = local["websocket"][0].as_str().unwrap()["ws://".len()..][..64].to_owned();
    assert_eq!(
        proxied["websocket"][0],
        format!("wss://{id}@site.example/tidings")
    );
    assert_eq!(proxied["stations"], local["stations"]);

    for (flags, why) in [
        ("--json --host site.example", "name a proxy"),
        ("--json --host wss://site.example:x/", "bad host or port"),
        ("--host wss://site.example/", "needs --json"),
    ] {
        let invite = site.start(&format!("invite team bob {flags}"));
        invite.exits(2).logged(why);
        assert!(!site.folder.join("team/members/bob.id").exists());
    }
}

#[test]
#[ignore = "slow"]
fn a_public_listener_takes_the_host_of_an_invitation() {
    let site = Site::new();
    let _service = up(&site, "--websocket 0.0.0.0:0");
    let address = |flags| without_id(&invitation(&site, flags)["websocket"][0]);
    let local = address("");
    assert!(local.starts_with("ws://127.0.0.1:"), "{local}");
    assert_eq!(
        address("--host site.example"),
        local.replace("127.0.0.1", "site.example")
    );
    assert_eq!(address("--host [::1]:81"), "ws://[::1]:81/");
}

#[test]
fn without_a_listener_an_invitation_has_no_websocket_address() {
    let (site, _service) = realm(&[]);
    assert_eq!(invitation(&site, "").get("websocket"), None);
    site.start("invite team --json --host wss://site.example/")
        .exits(2)
        .logged("--websocket HOST:PORT");
    site.start("station --websocket-origin https://site.example")
        .exits(2)
        .logged("add --websocket");
}
