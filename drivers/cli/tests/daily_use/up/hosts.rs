//! One realm on several hosts, which share a JetStream cluster.
//!
//! `TIDINGS_HOST_FAULTS=6` kills each host in turn, and then freezes each.

mod interruptions;
mod leaders;
mod limits;
mod moves;
mod refusals;
mod restores;
mod saves;
mod story;
mod uploads;

use std::collections::BTreeMap;
use std::time::Instant;

use serde_json::Value;
use tidings_common::files::NodeConfig;
use tidings_faults::pipeline::reserve_port;
use tokio::net::TcpSocket;

use super::invitations::state;
use super::{live_until, mode, publish, realm, records};
use crate::backbone::nats::Nats;
use crate::common::{TIMEOUT, numbers, setting, wait_until};
use crate::daily_use::site::{Process, Site};

const FOLDERS: [&str; 3] = ["team", "b", "c"];

struct Hosts {
    site: Site,
    /// `None` for a host that is down.
    ups: Vec<Option<Process>>,
    _ports: Vec<TcpSocket>,
}

impl Hosts {
    /// Starts one host for each of these servers.
    fn start(site: Site, urls: &[String]) -> Self {
        let ports = Vec::from_iter(urls.iter().map(|_| reserve_port()));
        let at = |host: usize| ports[host].local_addr().unwrap();
        let flags = format!("--listen tls://{} --backbone {}", at(0), urls[0]);
        let first = site.start(&format!("up team --group demo/acme --keep 7d {flags}"));
        let mut ups = vec![Some(first.awaits("invite team"))];
        for (host, (name, url)) in FOLDERS.iter().zip(urls).enumerate().skip(1) {
            let invite = format!("invite team {name} --station {} --host 127.0.0.1", at(host));
            let out = site.start(&invite).exits(0).out();
            assert_eq!(out.matches("tls://").count(), host + 1, "{out}");
            assert_eq!(mode(&site, name), 0o700);
            let up = site.start(&format!("up {name} --backbone {url}"));
            let up = up.awaits("is ready");
            assert!(!up.err().contains("admitted"), "{}", up.err());
            let list = site.start(&format!("invite {name} --list")).exits(0).out();
            assert!(!list.contains("ended"), "{list}");
            ups.push(Some(up));
        }
        Self {
            site,
            ups,
            _ports: ports,
        }
    }

    /// Two hosts on one server.
    fn pair(site: Site) -> Option<(Self, Nats)> {
        let nats = Nats::start("")?;
        Some((Self::start(site, &[nats.url(), nats.url()]), nats))
    }

    fn restart(&mut self, host: usize) {
        self.ups[host] = None;
        let up = self.site.start(&format!("up {}", FOLDERS[host]));
        self.ups[host] = Some(up.awaits("invite "));
    }

    #[track_caller]
    fn invite(&self, line: &str) -> Process {
        self.site.start(&format!("invite {line}")).exits(0)
    }

    /// A host's list: whether each node's record is revoked, and whether it is renewable.
    fn list(&self, folder: &str) -> BTreeMap<String, (bool, bool)> {
        let rows = records(&self.site, folder).into_iter();
        let row = |row: Value| {
            let flags = (row["state"] == "revoked", row["renewable"] == true);
            Some((row["node"].as_str()?.to_owned(), flags))
        };
        rows.filter_map(row).collect()
    }

    fn id(&self, name: &str) -> String {
        let id = self.site.start(&format!("id {name}/node.key"));
        id.exits(0).out().trim().to_owned()
    }

    fn replay(&self, reader: &str) -> String {
        let line = "sub demo/acme/news --from invited --since start --until-now --format";
        let replay = format!("{line} {{name}}:{{payload}} --config {reader}/node.toml");
        self.site.start(&replay).exits(0).out()
    }
}

#[test]
#[ignore = "slow"]
fn a_sealed_stream_loses_nothing_while_each_host_dies_with_its_server() {
    let Some(mut cluster) = Nats::cluster() else {
        return;
    };
    let mut hosts = Hosts::start(Site::new(), &Vec::from_iter(cluster.iter().map(Nats::url)));
    for name in ["alice", "bob", "carol"] {
        hosts.invite(&format!("team {name}"));
    }
    let line =
        "sub demo/acme/news --from invited --config alice/node.toml --format {name}:{payload}";
    let mut reader = hosts.site.start(line).awaits("carried by");
    let mut writer = publish(&hosts.site, "bob", "--rate 200");
    let faults = setting("TIDINGS_HOST_FAULTS", 1);
    for fault in 0..faults {
        let (host, is_frozen) = (fault as usize % 3, fault % 6 >= 3);
        writer = writer.feed(numbers(200 * fault, 200 * (fault + 1)));
        reader = reader.awaits(&format!("bob:{}\n", 200 * fault + 20));
        let signal = if is_frozen { "-STOP" } else { "-KILL" };
        hosts.ups[host].as_ref().unwrap().running.signal(signal);
        cluster[host].signal(signal);

        let began = Instant::now();
        publish(&hosts.site, "carol", &format!("-m {fault} --wait 100s")).exits(0);
        println!(
            "{signal} of host {host}: a new pub took {:?}",
            began.elapsed()
        );
        reader = reader.awaits(&format!("bob:{}\n", 200 * fault + 199));
        cluster[host].kill();
        cluster[host].restart(|_| ());
        hosts.restart(host);
    }
    writer.exits(0);
    let live = reader.awaits(&format!("carol:{}\n", faults - 1)).out();
    for out in [live, hosts.replay("alice")] {
        let of = |name| {
            let lines = out.lines().filter_map(|line| line.strip_prefix(name));
            String::from_iter(lines.map(|line| format!("{line}\n")))
        };
        assert_eq!(of("bob:"), numbers(0, 200 * faults));
        assert_eq!(of("carol:"), numbers(0, faults));
    }
}

#[test]
#[ignore = "slow"]
fn two_hosts_serve_invite_and_revoke_60_days_after_the_first_is_lost_with_its_server() {
    let Some((site, mut cluster)) = Site::shifted().zip(Nats::cluster()) else {
        return;
    };
    let mut hosts = Hosts::start(site, &Vec::from_iter(cluster.iter().map(Nats::url)));
    for line in [
        "alice",
        "eve",
        "fay",
        "gone",
        "guest --for 30d",
        "--revoke gone",
    ] {
        hosts.invite(&format!("team {line}"));
    }
    wait_until(|| {
        FOLDERS
            .iter()
            .all(|at| hosts.list(at) == hosts.list("team"))
    });
    hosts.ups[0] = None;
    cluster[0].kill();
    let stations = ["b", "c"].map(|folder| {
        let operator = NodeConfig::load(hosts.site.folder.join(folder).join("operator.toml"));
        operator.unwrap().stations.remove(0)
    });
    let at_both = |name: &str, code| {
        let flags = |station| format!("-m hi --wait 60s --station {station}");
        for station in &stations {
            publish(&hosts.site, name, &flags(station)).exits(code);
        }
    };
    for day in [0, 15, 30, 45, 60] {
        live_until(&hosts.site, day, &["b", "c"]);
        at_both("alice", 0);
    }
    for line in ["b dave", "c erin", "b --revoke eve", "c --revoke fay"] {
        hosts.invite(line);
    }
    wait_until(|| hosts.list("b") == hosts.list("c"));
    for name in ["dave", "erin"] {
        at_both(name, 0);
    }
    for name in ["eve", "fay", "gone", "guest"] {
        at_both(name, 4);
    }
    cluster[0].restart(|_| ());
    // The first host returns with lists that are too old to renew.
    hosts.restart(0);
    let states = || ["alice", "dave", "eve", "gone"].map(|name| state(&hosts.site, name));
    wait_until(|| states() == ["active", "active", "revoked", "revoked"]);
}

#[test]
#[ignore = "slow"]
fn a_name_that_two_hosts_have_given_is_refused_with_both_ids() {
    let Some((mut hosts, _nats)) = Hosts::pair(Site::new()) else {
        return;
    };
    // The second host gives the name while it reaches no station, and delivers it at its start.
    (hosts.ups[0], hosts.ups[1]) = (None, None);
    let ids = ["one", "two"].map(|key| hosts.site.keygen(key));
    hosts.invite(&format!("{} alice --id {} --json", FOLDERS[1], ids[1]));
    hosts.restart(0);
    hosts.invite(&format!("team alice --id {} --json", ids[0]));
    hosts.restart(1);
    let revoke = || hosts.site.start("invite team --revoke alice");
    wait_until(|| hosts.list("team").contains_key(&ids[1]));
    let terms = || {
        hosts
            .site
            .start("record list team/realm.key --terms")
            .exits(0)
            .out()
    };
    wait_until(|| terms().contains(&ids[1]));
    revoke().exits(2).logged(&ids[0]).logged(&ids[1]);
    hosts.invite(&format!("team --revoke {}", ids[0]));
    revoke().exits(0);
    assert!(ids.iter().all(|id| hosts.list("team")[id].0));
}

#[test]
#[ignore = "slow"]
fn races_and_restores_make_no_guest_lasting_and_undo_no_theft() {
    for seed in 0..setting("TIDINGS_HOST_SEEDS", 1) {
        let Some(site) = Site::shifted() else { return };
        let Some((mut hosts, _nats)) = Hosts::pair(site) else {
            return;
        };
        for line in ["guest --for 30d", "eve", "bob"] {
            hosts.invite(&format!("team {line}"));
        }
        wait_until(|| hosts.list("b") == hosts.list("team"));
        hosts.site.shell("cp -a b older").exits(0);
        let [guest, eve, bob] = ["guest", "eve", "bob"].map(|name| hosts.id(name));
        let lines = [
            format!("guest --json --id {guest} --for 30d"),
            format!("--renew {guest}"),
            format!("--revoke {guest}"),
            format!("eve --json --id {eve}"),
            format!("--renew {eve}"),
            format!("--revoke {eve}"),
            format!("--renew {bob}"),
        ];
        let mut state = seed;
        let mut draw = |below: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % below
        };
        for step in 0..6 {
            let theft = format!("--revoke {eve} --stolen");
            let racing = ["team", "b", "older"].map(|folder| {
                let line = &lines[draw(lines.len())];
                let line = if (step, folder) == (1, "team") {
                    &theft
                } else {
                    line
                };
                hosts.site.start(&format!("invite {folder} {line}"))
            });
            for mut command in racing {
                command.running.wait(TIMEOUT);
            }
            if draw(2) == 0 {
                hosts.ups[1] = None;
                hosts.site.shell("cp -a older/. b").exits(0);
                hosts.restart(1);
            }
        }
        // The jump starts a round of both renewals.
        hosts.site.shift("+11d");
        publish(&hosts.site, "bob", "-m hi --wait 60s").exits(0);
        for folder in ["team", "b"] {
            wait_until(|| hosts.list(folder)[&eve].0);
            let list = hosts.list(folder);
            assert_ne!(list[&guest], (false, true), "seed {seed}");
            assert_eq!(list[&bob], (false, true), "seed {seed}");
            let again = format!("invite {folder} --json --id {eve}");
            hosts.site.start(&again).exits(2).logged("stolen");
        }
        publish(&hosts.site, "eve", "-m no").exits(4);
    }
}

#[test]
#[ignore = "slow"]
fn an_outdated_folder_renews_a_member_but_not_one_that_has_become_a_guest() {
    let (site, _up) = realm(&["alice", "bob"]);
    site.shell("cp -a team older").exits(0);
    for (name, life, code) in [("alice", "", 0), ("bob", "--for 30d", 2)] {
        let id = site.read(&format!("team/members/{name}.id"));
        site.start(&format!("invite team --revoke {name}")).exits(0);
        site.start(&format!("invite team {name} --json --id {id} {life}"))
            .exits(0);
        site.start(&format!("invite older --renew {name}"))
            .exits(code);
    }
}

#[test]
#[ignore = "slow"]
fn the_backup_of_a_host_is_checked_and_its_drill_needs_no_history() {
    let Some(nats) = Nats::start("") else { return };
    let hosts = Hosts::start(Site::new(), &[nats.url()]);
    hosts.invite("team alice");
    hosts.site.start("data backup team copy").exits(0);
    hosts.site.start("data check copy").exits(0);
    let drill = hosts.site.start("up copy --alone").awaits("no history");
    let out = drill.out().replace("NAME", "alice");
    let (_, command) = out.split_once(" pub ").unwrap();
    let run = hosts.site.start(&format!("pub {command}")).exits(0);
    run.logged("sealed for group");
    hosts.site.write("copy/distributor.key.secret", "damaged");
    hosts.site.start("data check copy").exits(1);
}

#[test]
#[ignore = "slow"]
fn a_member_whose_term_is_late_is_not_logged_as_a_nameless_guest() {
    let (site, service) = realm(&[]);
    site.shell("cp -a team other").exits(0);
    let id = site.keygen("alice.key");
    let signed = site.start(&format!("realm admit other/realm.key {id} --offline"));
    let signed = signed.exits(0).out();
    let lines = Vec::from_iter(signed.lines());
    assert_eq!(lines.len(), 2);
    let put = |line: &str| {
        site.write("signed", line);
        site.start("record put signed --config team/operator.toml")
            .exits(0);
    };
    put(lines[0]);
    // The adoption of this later member has also seen the record.
    site.start("invite other bob").exits(0);
    let service = service.awaits("admitted bob");
    put(lines[1]);
    service.awaits(&format!("admitted {id}\n"));
}

#[test]
fn a_realm_that_cannot_have_several_hosts_names_what_it_lacks() {
    let (site, _up) = realm(&[]);
    let invite = site.start("invite team b --station b.example").exits(2);
    invite.logged("restart up with --listen tls://0.0.0.0:7400 --backbone nats://HOST:PORT\n");
    assert!(!site.folder.join("b").exists());
}

#[test]
#[ignore = "slow"]
fn a_move_to_a_backbone_is_saved_keeps_the_members_and_deletes_no_log() {
    let Some(nats) = Nats::start("") else { return };
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m old").exits(0);
    service.stops("-TERM", 0);
    let files = || site.shell("ls team/data").exits(0).out();
    let before = files();
    let secret = nats.url().replace("//", "//user:hunter2@");
    let refused = site.start(&format!("up team --backbone {secret}")).exits(2);
    assert!(!(refused.err() + &site.read("team/station.toml")).contains("hunter2"));
    for flags in [format!("--backbone {}", nats.url()), String::new()] {
        let up = site
            .start(&format!("up team {flags}"))
            .awaits("invite team");
        publish(&site, "alice", "-m new").exits(0);
        up.stops("-TERM", 0).logged("not served on a backbone");
    }
    assert!(before.lines().all(|file| files().contains(file)));
}
