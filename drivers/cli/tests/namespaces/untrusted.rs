//! A realm whose keys stay at home, and whose members use a station on another host.

use std::fs;
use std::path::Path;

use crate::common::{TIMEOUT, wait_until};
use crate::net::{Net, address, space};
use crate::site::{Process, Site};

pub(crate) const HOSTS: [&str; 3] = ["home", "relay", "member"];
/// Every sealed payload contains this.
const PAYLOAD: &str = "confidential";
const ALL: &str = "--from invited --since start --until-now";
const CONNECTED: &str = "connected to the untrusted station relay";

/// The flags of the three recipes together.
const RECIPES: &str = "--keep demo=forever --keep-full refuse \
    --websocket 127.0.0.1:7402 --websocket-origin http://localhost:5173 \
    --may-publish 'demo/**=org:acme' --may-subscribe 'demo/**=org:acme' \
    --may-subscribe 'demo/acme/sensors/**=members'";

pub(crate) fn the_recipes_need_no_port_at_home_and_no_secret_at_the_station(net: &Net) {
    let hosts = Hosts(Site::new());
    let (up, relay) = hosts.set_up(RECIPES);
    let relay = relay.logged("forever").logged("begins to refuse");
    for name in ["pump", "app", "desk"] {
        hosts.invite(name);
        let id = format!("$(cat team/members/{name}.id)");
        let delegate = format!("org delegate team/org.key {id} --config team/operator.toml");
        // The station refuses a delegation until `up` has sent it the organisation's record.
        wait_until(|| hosts.run("home", &delegate).running.wait(TIMEOUT) == 0);
    }
    assert!(!hosts.0.read("pump/node.toml").contains("127.0.0.1"));
    sensors(&hosts, net);
    audit(&hosts);
    dashboards(&hosts);

    let sockets = net.within("home", "ss").arg("-Hltun").output().unwrap();
    let sockets = String::from_utf8(sockets.stdout).unwrap();
    let is_local = Vec::from_iter(sockets.lines().map(|line| line.contains(" 127.0.0.1:")));
    assert_eq!(is_local, [true; 2], "{sockets}");
    let typo = hosts.member("desk", &format!("pub demo/acne/pay -m {PAYLOAD}"));
    typo.exits(4).logged("not_sealed");
    assert_holds_no_secret(&hosts.0);
    relay.stops("-TERM", 0);
    assert_holds_no_secret(&hosts.0);
    up.stops("-TERM", 0);
}

fn sensors(hosts: &Hosts, net: &Net) {
    hosts.add_outbox("pump");
    let reading = |n| format!("pub demo/acme/sensors/pump -m {PAYLOAD}-{n}");
    net.blackhole("member", &address(2), true);
    hosts.member("pump", &(reading(1) + " --wait 1ms")).exits(0);
    net.blackhole("member", &address(2), false);
    hosts.member("pump", &reading(2)).exits(0);
    hosts.member("pump", "outbox send --wait 60s").exits(0);
    let read = hosts.member("desk", &format!("sub demo/acme/sensors/pump {ALL}"));
    assert_eq!(read.exits(0).out(), format!("{PAYLOAD}-1\n{PAYLOAD}-2\n"));
}

fn audit(hosts: &Hosts) {
    hosts.add_outbox("app");
    let app = hosts.member("app", "pub demo/acme/audit --tally 15m --wait 60s");
    app.feed(format!("{PAYLOAD} paid\n{PAYLOAD} refunded\n"))
        .exits(0);
    let export = format!("sub demo/acme/audit {ALL} --complete --json --signed");
    let export = hosts.member("desk", &export).exits(0).out();
    let short = export
        .split_inclusive('\n')
        .filter(|it| !it.contains("refunded"));
    for (text, code) in [(export.clone(), 0), (short.collect(), 1)] {
        hosts.0.write("audit.jsonl", text);
        let verify = "verify audit.jsonl --from invited --complete=1h";
        let verify = format!("{verify} --require $(cat team/members/app.id)");
        hosts.member("desk", &verify).exits(code);
    }
}

/// The command stands in for the page. The npm package's tests cover the WebSocket.
fn dashboards(hosts: &Hosts) {
    let site = hosts.invite("site --inviter 'demo/acme/**' --json").out();
    assert!(site.contains(&format!("@{}:7402/", address(2))));
    hosts.0.write("site.json", site);
    let (id, filter) = (hosts.0.keygen("page.key"), "'demo/acme/sensors/**'");
    let run = |line: &str| hosts.run("member", line);
    let pass = run(&format!("invite site.json --id {id} --read {filter}"));
    hosts.0.write("page.json", pass.exits(0).out());
    let page = "--from invited --last --until-now --config page.json --key page.key";
    let last = run(&format!("sub {filter} {page}")).exits(0);
    assert_eq!(last.out(), format!("{PAYLOAD}-2\n"));
    run("sub demo/acme/audit --from invited --config site.json").awaits("not_permitted");
    let forged = run("pub demo/acme/sensors/pump -m 0 --config site.json");
    forged.exits(4).logged("not_permitted");
}

/// Searches the station's folder for the payloads, and for each secret as text and as bytes.
fn assert_holds_no_secret(site: &Site) {
    let stored = contents(&site.folder.join("relay"));
    let has = |part: &[u8]| memchr::memmem::find(&stored, part).is_some();
    let has_secret_of = |file: &str| {
        let text = site.read(file);
        let hex = text.split_whitespace().find(|it| it.len() == 64).unwrap();
        has(hex.as_bytes()) || has(&base16ct::lower::decode_vec(hex).unwrap())
    };
    // The search must be able to find what the station has stored.
    assert!(has(b"demo/acme/sensors/pump") && has_secret_of("relay/station.key"));
    assert!(!has(PAYLOAD.as_bytes()));
    for file in [
        "team/realm.key",
        "team/org.key",
        "team/station.key",
        "team/distributor.key",
        "team/distributor.key.secret",
        "pump/node.key",
    ] {
        assert!(!has_secret_of(file), "{file}");
    }
    assert!(!site.folder.join("relay/data/periods.keys").exists());
}

/// All files at or below `path`, one after another.
fn contents(path: &Path) -> Vec<u8> {
    match fs::read_dir(path) {
        Ok(files) => Vec::from_iter(files.map(|it| contents(&it.unwrap().path()))).concat(),
        Err(_) => fs::read(path).unwrap(),
    }
}

pub(crate) fn a_restored_station_gets_a_revoked_member_no_key(_: &Net) {
    let hosts = Hosts(Site::new());
    let (up, relay) = hosts.set_up("--keep 7d --sealed 'demo/acme/**'");
    hosts.invite("alice");
    hosts.invite("eve");
    hosts.member("eve", "pub demo/acme/old -m before").exits(0);
    hosts.run("relay", "data backup relay older").exits(0);
    hosts.invite("--revoke eve --stolen");
    hosts
        .run("home", "distributor rekey team/distributor.key")
        .exits(0);
    up.stops("-TERM", 0);
    relay.stops("-TERM", 0);

    let _older = hosts.station("older");
    let plain = "--key eve/node.key --config team/operator.toml --unsealed demo/open";
    // The copy has forgotten the revocation.
    hosts
        .run("member", &format!("pub demo/open -m back {plain}"))
        .exits(0);
    let waiting = hosts.member("eve", "sub demo/acme/news --from invited");
    let _up = hosts.up("").awaits(CONNECTED);
    hosts
        .member("alice", "pub demo/acme/news -m after")
        .exits(0);
    let read = |name| hosts.member(name, &format!("sub demo/acme/news {ALL}"));
    assert_eq!(read("eve").exits(4).logged("not_a_member").out(), "");
    assert_eq!(waiting.exits(4).out(), "");
    read("alice").awaits("after\n");
}

pub(crate) fn either_host_can_be_off_for_a_day(_: &Net) {
    let Some(site) = Site::shifted() else { return };
    let hosts = Hosts(site);
    let (up, relay) = hosts.set_up("--keep 7d");
    hosts.invite("pump");
    hosts.invite("desk");
    hosts.add_outbox("pump");
    let pump = hosts.member("pump", "pub demo/acme/pump").feed("day 0\n");
    let desk = hosts.member("desk", "sub demo/acme/pump --from invited --since start");
    let desk = desk.awaits("day 0\n");

    drop(relay);
    hosts.0.shift("+1d");
    let pump = pump.feed("day 1\n");
    hosts.invite("late");
    let _relay = hosts.station("relay");
    let desk = desk.awaits("day 1\n");

    drop(up);
    hosts.0.shift("+2d");
    let _pump = pump.feed("day 2\n");
    let _up = hosts.up("");
    let all = "day 0\nday 1\nday 2\n";
    assert_eq!(desk.awaits("day 2\n").out(), all);
    let late = hosts.member("late", &format!("sub demo/acme/pump {ALL}"));
    assert_eq!(late.exits(0).out(), all);
}

/// The hosts share a working folder, but not their networks.
struct Hosts(Site);

impl Hosts {
    /// Runs the manual's first three commands. Returns `up` and the station.
    fn set_up(&self, flags: &str) -> (Process, Process) {
        let up = self.up(&format!("--group demo/acme {flags}"));
        self.invite(&format!("relay --station {} --untrusted", address(2)));
        (up, self.station("relay"))
    }

    fn up(&self, flags: &str) -> Process {
        self.run("home", &format!("up team {flags}"))
            .awaits("invite team")
    }

    fn station(&self, folder: &str) -> Process {
        let line = format!("station --config {folder}/station.toml");
        self.run("relay", &line).awaits("listening on")
    }

    fn invite(&self, line: &str) -> Process {
        self.run("home", &format!("invite team {line}")).exits(0)
    }

    fn add_outbox(&self, name: &str) {
        let file = format!("{name}/node.toml");
        self.0
            .write(&file, self.0.read(&file) + "outbox = 'outbox'\n");
    }

    fn member(&self, name: &str, line: &str) -> Process {
        self.run("member", &format!("{line} --config {name}/node.toml"))
    }

    fn run(&self, host: &str, line: &str) -> Process {
        self.0
            .shell(&format!("ip netns exec {} \"$T\" {line}", space(host)))
    }
}
