//! Names, guests and invitations in JSON.

use std::collections::BTreeMap;

use serde_json::Value;
use tidings_common::files::NodeConfig;

use super::{publish, realm, sub, up};
use crate::common::setting;
use crate::daily_use::site::Site;

pub(super) fn list(site: &Site) -> Vec<Value> {
    let out = site.start("invite team --list --json").exits(0).out();
    out.lines().map(|line| line.parse().unwrap()).collect()
}

pub(super) fn state(site: &Site, name: &str) -> String {
    let row = list(site).into_iter().find(|row| row["name"] == name);
    row.map_or_else(String::new, |row| row["state"].as_str().unwrap().to_owned())
}

#[test]
#[ignore = "slow"]
fn the_list_and_the_log_name_each_member() {
    let (site, service) = realm(&["alice", "eve"]);
    let id = |name: &str| {
        site.read(&format!("team/members/{name}.id"))
            .trim()
            .to_owned()
    };
    let service = service.awaits(&format!("admitted eve ({})", id("eve")));
    service.awaits("admitted alice (").stops("-TERM", 0);
    site.start("invite team --revoke eve").exits(3);
    site.start("invite team guest --for 8h").exits(0);
    let service = up(&site, "")
        .awaits("revoked eve (")
        .awaits("admitted guest (");
    assert!(!service.err().contains("admitted alice"));
    publish(&site, "eve", "-m no").exits(4);
    let service = service.awaits("; node eve (");

    let rows = list(&site);
    let rows = rows
        .iter()
        .map(|row| (row["name"].as_str().unwrap(), row["end"].is_u64()));
    assert_eq!(
        Vec::from_iter(rows),
        [("alice", false), ("eve", true), ("guest", true)]
    );
    for line in ["invite team brief", "invite team --revoke brief"] {
        site.start(line).exits(0);
    }
    service.awaits("revoked brief (").logged("admitted brief (");
    let text = site.start("invite team --list").exits(0).out();
    assert!(
        text.starts_with(&format!("alice  {}  active   -\n", id("alice"))),
        "{text}"
    );
}

#[test]
#[ignore = "slow"]
fn a_node_opens_an_invitation_as_text_and_as_a_file() {
    let (site, _up) = realm(&["alice"]);
    let reader = sub(&site, "alice", "--count 4").awaits("carried by");
    let json = site.start("invite team bob --json").exits(0).out();
    assert!(!site.folder.join("bob").exists());
    let send = |node: Result<tidings_mio::Node, _>, text: &str| {
        node.unwrap().send("demo/acme/news", text).unwrap();
    };
    send(tidings_mio::Node::open(&json), "text");
    site.write("bob.json", crate::daily_use::site::windows(&json));
    send(
        tidings_mio::Node::open(site.folder.join("bob.json")),
        "file",
    );
    site.start("pub demo/acme/news -m command --config bob.json")
        .exits(0)
        .logged("sealed");

    let id = site.keygen("page.key");
    let json = site
        .start(&format!("invite team --id {id} --for 8h --json"))
        .exits(0)
        .out();
    assert!(!json.contains("tidings-key"));
    let error = tidings_mio::Node::open(&json).unwrap_err().to_string();
    assert!(error.contains("has no key"), "{error}");
    let mut config = NodeConfig::from_invitation(&json).unwrap();
    config.key = Some(site.folder.join("page.key"));
    send(tidings_mio::Node::open(config), "page");
    assert_eq!(reader.exits(0).out(), "text\nfile\ncommand\npage\n");
    site.start(&format!("invite team --revoke {id}")).exits(0);
    site.write("page.json", json);
    site.start("pub demo/acme/news -m no --config page.json --key page.key")
        .exits(4);
}

/// In each round, two commands race for every name, and `up` may be killed meanwhile.
#[test]
#[ignore = "slow"]
fn concurrent_commands_agree_with_a_model_of_who_is_a_member() {
    const NAMES: [&str; 3] = ["ann", "ben", "cy"];
    const COMMANDS: [&str; 3] = ["--json", "--renew", "--revoke"];
    /// Whether a command succeeds, and whether the name then belongs to a member.
    fn apply(command: &str, was: Option<bool>) -> (bool, Option<bool>) {
        match command {
            "--json" => (was != Some(true), Some(true)),
            "--renew" => (was == Some(true), was),
            _ => (was.is_some(), was.map(|_| false)),
        }
    }

    for seed in 0..setting("TIDINGS_INVITE_SEEDS", 1) {
        let mut rng = tidings::Seed::new([seed as u8; 32]).fork("commands");
        let (site, mut service) = realm(&[]);
        let mut model = BTreeMap::from(NAMES.map(|name| (name, None)));
        for round in 0..6 {
            let mut draw = |count: u64| (rng.next_u64() % count) as usize;
            let pairs = NAMES.map(|name| {
                [draw(3), draw(3)].map(|at| {
                    (
                        COMMANDS[at],
                        site.start(&format!("invite team {name} {}", COMMANDS[at])),
                    )
                })
            });
            if draw(2) == 0 {
                service.running.signal("-KILL");
                service.running.0.wait().unwrap();
                service = up(&site, "");
            }
            for (name, pair) in NAMES.into_iter().zip(pairs) {
                let pair = pair.map(|(command, mut process)| {
                    (command, process.running.wait(crate::common::TIMEOUT))
                });
                let now = Some(state(&site, name)).filter(|state| !state.is_empty());
                let now = now.map(|state| state == "active");
                // With exit code 3, a revocation is saved. Of an admission, it says nothing.
                let explains = |order: [(&str, i32); 2]| {
                    let start = vec![model[name]];
                    let ends = order.into_iter().fold(start, |states, (command, code)| {
                        let next =
                            states
                                .into_iter()
                                .flat_map(|was| match (apply(command, was), code) {
                                    ((true, is), 3) if command != "--revoke" => {
                                        vec![was, was.or(Some(false)), is]
                                    }
                                    ((true, is), 0 | 3) | ((false, is), 2) => vec![is],
                                    _ => vec![],
                                });
                        next.collect()
                    });
                    ends.contains(&now)
                };
                let context = format!(
                    "seed {seed}, round {round}, {name}: {:?} {pair:?} {now:?}",
                    model[name]
                );
                assert!(explains(pair) || explains([pair[1], pair[0]]), "{context}");
                model.insert(name, now);
            }
        }
        service.stops("-TERM", 0);
        let _up = up(&site, "");
        for (name, is_member) in model.into_iter().filter_map(|(name, is)| Some((name, is?))) {
            let id = site.read(&format!("team/members/{name}.id"));
            site.start(&format!("record find {id} --config team/operator.toml"))
                .exits(if is_member { 0 } else { 4 });
        }
    }
}
