//! The life of a realm, by the procedures of `docs/hosts.md`.

use std::fs;

use tidings_faults::pipeline::reserve_port;

use super::moves::replay;
use super::{FOLDERS, Hosts};
use crate::backbone::nats::{Nats, shell};
use crate::common::numbers;
use crate::daily_use::site::{Process, Site};
use crate::daily_use::up::publish;

/// The lines of each day.
const DAILY: u64 = 50;
const MONTH: u64 = 30 * DAILY;
/// The lines that are published while one host restarts.
const PER_RESTART: u64 = 300;
const TOTAL: u64 = MONTH + 4 * PER_RESTART;

#[test]
#[ignore = "starts up forty times, and a cluster twice"]
fn a_realm_grows_restarts_and_is_restored_without_a_loss() {
    let Some((site, mut cluster)) = Site::shifted().zip(Nats::cluster()) else {
        return;
    };
    live_for_a_month(&site);
    let mut hosts = grow(site, &cluster);
    check(&hosts.site, MONTH, 0);
    restart_under_a_stream(&mut hosts, &mut cluster);
    check(&hosts.site, TOTAL, 0);

    for name in FOLDERS {
        let backup = hosts.site.start(&format!("data backup {name} {name}-copy"));
        assert!(!backup.exits(0).err().contains("warning"));
    }
    hosts.site.start("data check b-copy").exits(0);
    hosts.ups.fill_with(|| None);
    cluster.iter_mut().for_each(Nats::kill);
    for (name, server) in FOLDERS.iter().zip(&mut cluster) {
        replace_with_copy(&hosts.site, name);
        server.restart(shell("rm -r store"));
    }
    hosts.site.start("data upload b").exits(0);
    (0..3).for_each(|host| hosts.restart(host));
    check(&hosts.site, TOTAL, 1);
}

fn app(site: &Site, flags: &str) -> Process {
    publish(site, "app", &format!("--tally 15m --wait 100s {flags}"))
}

fn live_for_a_month(site: &Site) {
    for day in 0..30 {
        site.shift(&format!("-{}d", 30 - day));
        let line = "up team --group demo/acme --listen tls://127.0.0.1:PORT --keep demo=90d";
        let up = site.start(line).awaits("invite team");
        if day == 0 {
            for name in ["app", "alice", "eve"] {
                site.start(&format!("invite team {name}")).exits(0);
            }
            site.write(
                "app/node.toml",
                site.read("app/node.toml") + "outbox = \"outbox\"\n",
            );
        }
        app(site, "")
            .feed(numbers(day * DAILY, (day + 1) * DAILY))
            .exits(0);
        if day == 29 {
            site.start("invite team --revoke eve").exits(0);
        }
        up.stops("-TERM", 0);
    }
    site.shift("+0d");
}

fn grow(site: Site, cluster: &[Nats]) -> Hosts {
    site.start(&format!("data upload team --backbone {}", cluster[0].url()))
        .exits(0);
    let mut ups = vec![Some(site.start("up team").awaits("invite team"))];
    let (ports, mut printed) = (vec![reserve_port(), reserve_port()], String::new());
    for ((name, server), port) in FOLDERS.iter().zip(cluster).skip(1).zip(&ports) {
        let at = port.local_addr().unwrap();
        let invite = format!("invite team {name} --station {at} --host 127.0.0.1");
        printed = site.start(&invite).exits(0).out();
        let up = site.start(&format!("up {name} --backbone {}", server.url()));
        ups.push(Some(up.awaits("is ready")));
    }
    let stations = |text: &str| {
        let mut lines = text.lines().map(str::trim);
        lines
            .find(|line| line.starts_with("stations = "))
            .unwrap()
            .to_owned()
    };
    for file in ["app", "alice", "eve"].map(|name| format!("{name}/node.toml")) {
        let text = site.read(&file);
        site.write(&file, text.replace(&stations(&text), &stations(&printed)));
    }
    Hosts {
        site,
        ups,
        _ports: ports,
    }
}

/// Restarts each host with its server, and then replaces one with its backup.
fn restart_under_a_stream(hosts: &mut Hosts, cluster: &mut [Nats]) {
    hosts.site.start("data backup c c-copy").exits(0);
    let line = "sub demo/acme/news --config alice/node.toml --from invited --count";
    let mut reader = hosts
        .site
        .start(&format!("{line} {}", TOTAL - MONTH))
        .awaits("carried by 3");
    let mut writer = app(&hosts.site, "--rate 30");
    for (round, host) in (0..).zip([0, 1, 2, 2]) {
        let first = MONTH + round * PER_RESTART;
        writer = writer.feed(numbers(first, first + PER_RESTART));
        reader = reader.awaits(&format!("\n{}\n", first + 10));
        hosts.ups[host].take().unwrap().stops("-TERM", 0);
        match round {
            3 => replace_with_copy(&hosts.site, "c"),
            _ => cluster[host].restart(|_| ()),
        }
        hosts.restart(host);
        let log = hosts.ups[host].as_ref().unwrap().err();
        assert!(!log.contains("get a gap"), "{log}");
    }
    writer.exits(0);
    assert_eq!(reader.exits(0).out(), numbers(MONTH, TOTAL));
}

fn replace_with_copy(site: &Site, name: &str) {
    let folder = site.folder.join(name);
    fs::remove_dir_all(&folder).unwrap();
    fs::rename(site.folder.join(format!("{name}-copy")), folder).unwrap();
}

/// A replay exits with `code`, which is 1 once it passes the end of a restored backup.
#[track_caller]
fn check(site: &Site, total: u64, code: i32) {
    assert_eq!(
        replay(site, "--since start").exits(code).out(),
        numbers(0, total)
    );
    let ten_days = replay(site, "--since 252h").exits(code).out();
    assert_eq!(ten_days, numbers(20 * DAILY, total));
    publish(site, "eve", "-m no").exits(4);
    let auditor = "--config alice/node.toml --from invited --complete";
    let line = format!("sub demo/acme/** {auditor} --since start --until-now --json --signed");
    site.write("export", site.start(&line).exits(code).out());
    let verified = site.start(&format!("verify export {auditor}")).exits(0);
    verified.awaits("from the beginning");
}
