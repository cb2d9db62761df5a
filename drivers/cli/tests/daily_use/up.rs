//! A realm in one folder: `tidings up` and `tidings invite`.

mod accidents;
mod backups;
mod holders;
mod hosts;
mod invitations;
mod lists;
mod names;
mod operator;
mod passes;
mod powershell;
mod presence;
mod rekeys;
mod sealing;
mod secrets;
mod silence;
mod slow_links;
mod sources;
mod spares;
mod starts;
mod takeovers;
mod terms;
mod unattended;
mod untrusted;
mod websocket;
mod wide_filters;

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};
use tidings::RealmId;
use tidings::record::{Record, RecordDraft};
use tidings_common::files::load_key;
use tidings_faults::pipeline::reserve_port;

use crate::common::raw_publisher::wall;
use crate::common::{numbers, wait_until};
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site, is_available};

/// The site's port stands in for the default one.
const UP: &str = "up team --group demo/acme --listen tcp://127.0.0.1:PORT --keep 7d";
const UP_ON_PORT_0: &str =
    "up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:0 --websocket 127.0.0.1:0";

/// Makes a new folder accept unsealed publications outside its group.
const ONLY_THE_GROUP: &str = "--sealed demo/acme/**";

fn up(site: &Site, flags: &str) -> Process {
    let line = UP.replace("--keep 7d", &site.with_age(flags));
    site.start(&line).awaits("invite team")
}

/// Returns a site with a running realm and these members.
fn realm(members: &[&str]) -> (Site, Process) {
    let site = Site::new();
    let up = up(&site, "");
    for name in members {
        site.start(&format!("invite team {name}")).exits(0);
    }
    (site, up)
}

fn sub(site: &Site, name: &str, flags: &str) -> Process {
    let line = format!("sub demo/acme/news --config {name}/node.toml --from members {flags}");
    site.start(&line)
}

fn publish(site: &Site, name: &str, flags: &str) -> Process {
    site.start(&format!(
        "pub demo/acme/news --config {name}/node.toml {flags}"
    ))
}

/// Sets the clock to this day, and waits until these folders have renewed their members.
///
/// A round serves the distributor first, so a sealed fact does not show that it has ended. If the
/// test jumped on before that, a month would pass without a renewal, and the members would lapse.
#[track_caller]
fn live_until(site: &Site, day: u64, folders: &[&str]) {
    site.shift(&format!("+{day}d"));
    let yesterday = wall() + day * 86_400_000 - 86_400_000;
    for folder in folders {
        wait_until(|| {
            let mut renewable = records(site, folder);
            renewable.retain(|it| it["renewable"] == true && it["state"] != "revoked");
            (renewable.iter()).all(|it| it["issued_at"].as_u64() > Some(yesterday))
        });
    }
}

/// The records that the realm's key has listed in this folder.
fn records(site: &Site, folder: &str) -> Vec<Value> {
    let list = site.start(&format!("record list {folder}/realm.key --json"));
    let out = list.exits(0).out();
    out.lines().map(|line| line.parse().unwrap()).collect()
}

#[test]
#[ignore = "slow"]
fn four_commands_seal_a_message_and_a_restart_loses_no_fact() {
    const LINES: u64 = 3000;
    let (site, mut service) = realm(&["alice"]);
    let live = sub(&site, "alice", "").awaits("carried by");
    let hello = publish(&site, "alice", "-m hello").exits(0);
    hello.logged("sealed for group demo/acme");
    let live = live.awaits("hello");

    site.start("invite team bob").exits(0);
    let mut publisher = publish(&site, "bob", "--rate 1000");
    let keys = site.read("team/distributor.key.secret");
    // Each stop falls into a third of the lines, and only a later run can take the next third.
    for (third, signal) in (0..).zip(["-TERM", "-KILL"]) {
        publisher = publisher.feed(numbers(third * LINES / 3, (third + 1) * LINES / 3));
        wait_until(|| live.out().lines().count() as u64 > third * LINES / 3 + 100);
        service.running.signal(signal);
        service.running.0.wait().unwrap();
        service = up(&site, "");
    }
    publisher.feed(numbers(2 * LINES / 3, LINES)).exits(0);
    let all = format!("hello\n{}", numbers(0, LINES));
    assert_eq!(live.awaits(&format!("\n{}\n", LINES - 1)).out(), all);
    assert_eq!(site.read("team/distributor.key.secret"), keys);

    site.start("invite team carol").exits(0);
    let history = sub(&site, "carol", "--since start --until-now --json");
    let history = history.exits(0).out();
    let items = history.lines().map(|line| line.parse::<Value>().unwrap());
    let facts = items.filter(|item| item.get("notice").is_none());
    let opened = facts.map(|fact| {
        assert_eq!(fact["sealed"], true, "{fact}");
        fact["payload"].as_str().unwrap().to_owned()
    });
    // Only the facts of one publisher have an order.
    let (hello, lines): (Vec<_>, Vec<_>) = opened.partition(|text| text == "hello");
    assert_eq!((hello.len(), lines.len() as u64), (1, LINES));
    assert_eq!(lines.join("\n") + "\n", numbers(0, LINES));
    service.stops("-TERM", 0);
}

#[test]
fn a_script_gets_both_ready_lines() {
    let site = Site::new();
    let up = site.start(UP).awaits("distributor is ready");
    assert!(up.out().contains("\ngroup demo/acme is ready\n"));
    let log = up.stops("-TERM", 0).err();
    let ready = log.lines().filter(|line| *line == "distributor is ready");
    assert_eq!(ready.count(), 1, "{log}");
}

#[test]
fn a_terminal_gets_one_ready_line() {
    if !is_available("script -qec true /dev/null") {
        return;
    }
    let site = Site::new();
    let up = site.shell(&format!(
        "script -qec 'exec \"$T\" {UP_ON_PORT_0}' /dev/null"
    ));
    let ctrl_c = "\x03";
    let screen = up.awaits("invite team").feed(ctrl_c).exits(0).out();
    assert_eq!(screen.matches("is ready").count(), 1, "{screen}");
}

#[test]
#[ignore = "slow"]
fn the_station_refuses_strangers_other_realms_and_unsealed_publications() {
    let (site, _up) = realm(&["alice"]);
    let table = site.read("alice/node.toml");
    let plain = table.lines().filter(|line| !line.starts_with("gr"));
    site.write("alice/plain.toml", Vec::from_iter(plain).join("\n"));
    site.write(
        "stranger.toml",
        Vec::from_iter(table.lines().take(2)).join("\n"),
    );
    for (topic, file, code, message) in [
        ("demo/acme/news", "alice/plain.toml", 4, "not_sealed"),
        ("demo/acme", "alice/plain.toml", 4, "not_sealed"),
        ("demo/public", "alice/plain.toml", 4, "not_sealed"),
        ("demo", "alice/plain.toml", 4, "not_sealed"),
        ("other/news", "alice/plain.toml", 4, "not_allowed"),
        ("demo/public", "stranger.toml", 4, "not_allowed"),
    ] {
        site.start(&format!("pub {topic} -m text --config {file}"))
            .exits(code)
            .logged(message);
    }
    for secret in [
        "realm.key",
        "org.key",
        "station.key",
        "distributor.key",
        "../alice/node.key",
    ] {
        assert_eq!(mode(&site, &format!("team/{secret}")), 0o600, "{secret}");
    }
    publish(&site, "alice", "-m text").exits(0);
    assert_eq!(mode(&site, "team/data/periods.keys"), 0o600);
    assert_eq!(mode(&site, "team/distributor.key.secret"), 0o600);
    assert_eq!(mode(&site, "team"), 0o700);
}

fn mode(site: &Site, name: &str) -> u32 {
    let found = site.folder.join(name).metadata().unwrap();
    found.permissions().mode() & 0o777
}

#[test]
#[ignore = "slow"]
fn members_pull_keys_under_permissions() {
    let site = Site::new();
    let writer = site.keygen("own.key");
    let rules =
        format!("--may-publish demo/acme/news=node:{writer} --may-subscribe demo/acme/**=members");
    let _up = up(&site, &rules);
    site.start(&format!("invite team writer --id {writer}"))
        .exits(0);
    assert!(!site.folder.join("writer/node.key").exists());
    for file in ["key", "key.epoch"] {
        let at = |name: String| site.folder.join(name);
        fs::rename(at(format!("own.{file}")), at(format!("writer/node.{file}"))).unwrap();
    }
    site.start("invite team reader").exits(0);
    let reader = sub(&site, "reader", "--count 1").awaits("carried by");
    publish(&site, "reader", "-m forged")
        .exits(4)
        .logged("not_permitted");
    publish(&site, "writer", "-m hello").exits(0);
    assert_eq!(reader.exits(0).out(), "hello\n");
}

#[test]
#[ignore = "slow"]
fn mistakes_name_the_next_step_and_change_nothing() {
    let (site, service) = realm(&["alice"]);
    let (key, id) = (
        site.read("alice/node.key"),
        site.read("team/members/alice.id"),
    );
    let records = site.read("team/realm.key.records");
    fs::create_dir(site.folder.join("other")).unwrap();
    site.write("other/station.toml", "");
    let refuse = |line: &str, message| drop(site.start(line).exits(2).logged(message));
    for (line, message) in [
        (UP, "another tidings up"),
        ("up new", "add a group"),
        ("up new --group demo", "demo/acme"),
        ("up new --group demo/acme/**", "covers all topics"),
        ("up new --group demo/a=b", "without"),
        (
            "up new --group demo/acme --config other/station.toml",
            "new/station.toml",
        ),
        ("up other --group demo/acme", "name a new folder"),
        ("invite team alice", "a member has this name"),
        ("invite team other", "./other exists"),
        ("invite team a/b", "no path"),
        ("invite team ..", "no path"),
        (&format!("invite team bob --id {id}"), "already a member"),
        ("invite team bob --host example.com", "--listen tls://"),
        ("invite team --revoke alicia", "nobody was invited"),
        ("invite team --renew alicia", "nobody was invited"),
        ("invite new bob", "up new --group"),
    ] {
        refuse(line, message);
    }
    service.stops("-TERM", 0);
    refuse("up team --group demo/other", "its group is demo/acme");
    fs::remove_file(site.folder.join("team/station.key")).unwrap();
    refuse("up team", "station.key is missing");
    assert_eq!(site.read("alice/node.key"), key);
    assert_eq!(site.read("team/realm.key.records"), records);
    assert_eq!(fs::read_dir(&site.folder).unwrap().count(), 3);
}

#[test]
#[ignore = "slow"]
fn a_pending_revocation_is_stored_before_the_station_listens() {
    let (site, service) = realm(&["eve"]);
    service.stops("-TERM", 0);
    let eve = site.read("team/members/eve.id");
    site.start(&format!("realm revoke team/realm.key {eve} --offline"))
        .exits(0);
    // This run ends where the station would start to listen, so no renewal follows.
    let (_, taken) = site.station.address.rsplit_once('@').unwrap();
    site.start(&format!("up team --listen tcp://{taken}"))
        .exits(2)
        .logged("in use");
    let _station = site
        .start("station --config team/station.toml")
        .awaits("listening");
    site.start(&format!("record find {eve} --config team/operator.toml"))
        .exits(4)
        .logged("withdrawn");
}

/// Signs a list's records again, as if `up` had stopped 40 days ago.
fn backdate(site: &Site, key: &str) {
    let (file, key) = (
        format!("{key}.records"),
        load_key(site.folder.join(key)).unwrap(),
    );
    let mut list: Value = site.read(&file).parse().unwrap();
    for entry in list["records"].as_array_mut().unwrap() {
        let bytes = base16ct::mixed::decode_vec(entry["record"].as_str().unwrap()).unwrap();
        let record = Record::verify(tidings::crypto::Profile::ED25519, &bytes).unwrap();
        let then = record.issued_at().saturating_sub(40 * 86_400_000);
        let draft = RecordDraft::new(RealmId::of_name("demo"), record.statement().clone(), then);
        let old = draft.sign(&key).unwrap();
        entry["record"] = json!(base16ct::lower::encode_string(old.as_bytes()));
    }
    site.write(&file, list.to_string());
}

#[test]
#[ignore = "slow"]
fn a_renewed_invitation_works_after_a_long_stop() {
    let (site, service) = realm(&["alice"]);
    service.stops("-TERM", 0);
    backdate(&site, "team/realm.key");
    backdate(&site, "team/org.key");
    fs::remove_dir_all(site.folder.join("team/data")).unwrap();
    let _up = up(&site, "").logged("over 30 days old");
    publish(&site, "alice", "-m hello")
        .exits(4)
        .logged("not_a_member");
    fs::remove_file(site.folder.join("alice/node.grant")).unwrap();
    site.start("invite team --renew alice").exits(0);
    publish(&site, "alice", "-m hello").exits(0);
}

#[test]
#[ignore = "slow"]
fn a_half_created_folder_is_completed() {
    let site = Site::new();
    fs::create_dir(site.folder.join("team")).unwrap();
    site.write("team/operator.toml", "[node]\ngroup = 'demo/acme'\n");
    let trust = site
        .start("realm create demo team/realm.key")
        .exits(0)
        .out();
    site.write("team/org.key", "");
    let _up = up(&site, "");
    site.start("invite team alice").exits(0);
    assert!(site.read("alice/node.toml").contains(trust.trim()));
    publish(&site, "alice", "-m hello").exits(0);
}

/// The next test covers the later runs, because another test can take this port after a stop.
#[test]
#[ignore = "slow"]
fn the_first_run_saves_the_ports_that_it_got_for_port_0() {
    let site = Site::new();
    let service = site.start(UP_ON_PORT_0).awaits("invite team");
    let saved = site.read("team/station.toml");
    for address in listeners(&service) {
        assert!(!address.ends_with(":0"), "{address}");
        assert!(saved.contains(&format!("{address}\"")), "{saved}");
    }
}

#[test]
#[ignore = "slow"]
fn port_0_stands_for_the_saved_port_in_later_runs() {
    let (site, port) = (Site::new(), reserve_port());
    let websocket = port.local_addr().unwrap();
    up(&site, &format!("--websocket {websocket}")).stops("-TERM", 0);
    let service = site.start(UP_ON_PORT_0).awaits("invite team");
    let expected = [format!("127.0.0.1:{}", site.port()), websocket.to_string()];
    assert_eq!(listeners(&service), expected);
}

/// The addresses of the station's listener and of that for WebSocket.
fn listeners(service: &Process) -> [String; 2] {
    let websocket = between(&service.err(), "WebSocket at ", "\n");
    [
        between(&service.out(), "listening on tcp://", "\n"),
        between(&websocket, "@", "/"),
    ]
}

#[test]
#[ignore = "slow"]
fn an_invitation_names_the_host_behind_a_wildcard_address() {
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    let service = site
        .start("up team --listen tls://0.0.0.0:0")
        .awaits("invite team");
    service.logged("address is now tls://").stops("-TERM", 0);
    let _up = site.start("up team").awaits("listening on tls://0.0.0.0:");
    site.start("invite team alice")
        .exits(0)
        .logged("only on this host");
    site.start("invite team bob --host localhost").exits(0);
    assert!(site.read("bob/node.toml").contains("@localhost:"));
    let alice = sub(&site, "alice", "--count 1").awaits("carried by");
    publish(&site, "bob", "-m hello").exits(0);
    assert_eq!(alice.exits(0).out(), "hello\n");
}

#[test]
#[ignore = "slow"]
fn separate_services_take_a_folder_over() {
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m before").exits(0);
    service.stops("-TERM", 0);
    let start = |line: &str| {
        site.start(&format!(
            "{line} --extend-grants --config team/operator.toml"
        ))
    };
    let _running = [
        site.start("station --config team/station.toml")
            .awaits("listening on"),
        start("record renew team/realm.key team/org.key --every 1m").awaits("renewed"),
        start("distributor run acme --key team/distributor.key").awaits("is ready"),
    ];
    site.start("invite team bob").exits(0);
    publish(&site, "alice", "-m after").exits(0);
    let history = sub(&site, "bob", "--since start --until-now");
    assert_eq!(history.exits(0).out(), "before\nafter\n");
}
