//! What a station on a network address gives to another host.

use crate::common::wait_until;
use crate::net::{Net, address, space};
use crate::site::{Process, Site};

pub(crate) const HOSTS: [&str; 2] = ["station", "other"];

pub(crate) fn another_host_gets_only_the_opened_realms_and_the_pages_without_names(net: &Net) {
    let site = Site::new();
    let run = |host: &str, line: &str| -> Process {
        site.shell(&format!("ip netns exec {} \"$T\" {line}", space(host)))
    };
    let (id, remote) = (site.keygen("station.key"), address(1));
    // This listener sees IPv4 clients as mapped addresses.
    let line = "station --key station.key --listen tls://0.0.0.0:7400 --metrics '[::]:7401'";
    let station = run("station", &format!("{line} --admit demo=open")).awaits("Ctrl-C");

    let at = format!("--station tls://{id}@{remote}:7400");
    run("other", &format!("pub demo/a -m x {at}")).exits(0);
    let refused = run("other", &format!("pub shop/a -m x {at}"));
    refused.exits(4).logged("not_allowed");

    for (path, code) in [
        ("/metrics", "200"),
        ("/healthz", "200"),
        ("/status", "403"),
        ("/members", "403"),
        ("/members?from=0", "403"),
    ] {
        assert_eq!(status(net, "other", &remote, path), code, "{path}");
        assert_eq!(status(net, "station", "127.0.0.1", path), "200", "{path}");
    }
    let top = run("other", &format!("top {remote}:7401"));
    top.exits(3).logged("ask on the station's host");
    run("station", "top 127.0.0.1:7401").exits(0);

    // Nothing listens at the relay's address, so the health check fails.
    drop(station);
    let line = "up team --group demo/acme --keep demo=7d --metrics '[::]:7401'";
    let _up = run("station", line).awaits("is ready");
    let relay = format!("--station {}:7400 --untrusted", address(2));
    run("station", &format!("invite team relay {relay}")).exits(0);
    wait_until(|| get(net, "station", "127.0.0.1", "/healthz").contains("station relay"));
    let health = get(net, "other", &remote, "/healthz");
    assert!(health.contains(" 503 "), "{health}");
    assert!(
        !health.contains("relay") && !health.contains(&address(2)),
        "{health}"
    );
}

/// The HTTP status that `host` gets from the monitoring port at `ip`.
fn status(net: &Net, host: &str, ip: &str, path: &str) -> String {
    let response = get(net, host, ip, path);
    response.split(' ').nth(1).unwrap_or_default().to_owned()
}

fn get(net: &Net, host: &str, ip: &str, path: &str) -> String {
    let script = format!(
        "exec 3<>/dev/tcp/{ip}/7401; printf 'GET {path} HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"
    );
    let output = net.within(host, "bash").args(["-c", &script]).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}
