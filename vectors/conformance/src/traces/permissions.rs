//! Runs the test vectors in `permissions.json`, which check access control. Each starts a real
//! `Station` (server) with access rules and membership records, sends it one request, and checks
//! whether the station accepts it or why it refuses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tidings::wire::{Frame, capability};
use tidings::{AccessRules, Admission, Instant, NodeId, Now, Station, StationConfig, WallMs};

use crate::entry::{Fields, Result, key, refused, unknown, without_nulls};
use crate::peer::{self, Peer, framed};
use crate::wire::records;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let (mut station, link, now) = send_request(entry)?;
    let answer = next_answer(&mut station, &link, now)?.ok_or("the station does not answer")?;
    let answer = answer.map_err(refused)?;
    let mut withdrawn = None;
    if entry.has("later_rules") {
        station.set_rules(now, rules(entry.list("later_rules")?)?)?;
        withdrawn = next_answer(&mut station, &link, now)?.and_then(Answer::err);
    }
    Ok(without_nulls(
        json!({ "answer": answer, "withdrawn": withdrawn }),
    ))
}

/// Starts the entry's station, and sends it any `pass` and then the frame in `hex`.
pub(super) fn send_request(entry: &Value) -> Result<(Station, Peer, Now)> {
    let now = Now::new(Instant::ORIGIN, WallMs::new(entry.int("now")?));
    let node = key(entry.int("seed")?);
    let mut config = StationConfig::new(key(3)).rules(rules(entry.list("rules")?)?);
    config = config.stored_records(records::listed(entry)?);
    if entry.flag("gateway")? {
        config = config.gateway(node.node_id());
    }
    let mut station = peer::station_at(config, 0, now)?;
    let mut link = Peer::node(&mut station, now, &node, entry.int("capabilities")?)?;
    if entry.has("pass") {
        let mut frame = Vec::new();
        Frame::Pass(&entry.bytes("pass")?).encode_framed(&mut frame);
        link.send_bytes(&mut station, now, &frame)?;
    }
    link.send_bytes(&mut station, now, &framed(&entry.bytes("hex")?))?;
    Ok((station, link, now))
}

/// The type of the frame that accepts a request, or the reason of the refusal.
type Answer = std::result::Result<&'static str, &'static str>;

fn next_answer(station: &mut Station, link: &Peer, now: Now) -> Result<Option<Answer>> {
    for body in link.receive(station, now)? {
        return Ok(Some(
            match Frame::decode_with(&body, capability::PRESENCE)? {
                Frame::Subscribed(_) => Ok("subscribed"),
                // The state of the first row follows its node id.
                Frame::Presence(page) if page.rows.get(32) > Some(&128) => Ok("activity"),
                Frame::Presence(_) => Ok("presence"),
                Frame::Refused(refusal) => Err(refusal.reason.text()),
                Frame::Published(answer) => {
                    answer.reason.map_or(Ok("published"), |why| Err(why.text()))
                }
                _ => continue,
            },
        ));
    }
    Ok(None)
}

/// Reads the lines of WIRE.md section 12.3.
fn rules(lines: &[Value]) -> Result<AccessRules> {
    let mut rules = AccessRules::default();
    let mut listed = BTreeMap::<&str, BTreeSet<NodeId>>::new();
    for line in lines {
        let parts = line.as_str().unwrap_or_default().splitn(4, '/');
        let [setting, realm, who, filter] = Vec::from_iter(parts)[..] else {
            return unknown("rule", line);
        };
        rules = match setting {
            "trust" => rules.trust(realm.parse()?, who.parse()?),
            "sealed" => rules.sealed(realm.parse()?, filter),
            "may_publish" => rules.may_publish(realm.parse()?, filter, admission(who)?),
            "may_subscribe" => rules.may_subscribe(realm.parse()?, filter, admission(who)?),
            "presence" => rules.presence(realm.parse()?, admission(who)?),
            "admit" => {
                let mut who = admission(who)?;
                // A list has one line for each node.
                if let Admission::Nodes(nodes) = &mut who {
                    let all = listed.entry(realm).or_default();
                    all.append(nodes);
                    nodes.clone_from(all);
                }
                match realm {
                    "" => rules.admit_by_default(who),
                    _ => rules.admit(realm.parse()?, who),
                }
            }
            other => return unknown("setting", other),
        };
    }
    Ok(rules)
}

fn admission(who: &str) -> Result<Admission> {
    Ok(match who.split_once(':').unwrap_or((who, "")) {
        ("open", "") => Admission::Open,
        ("members", "") => Admission::Members,
        ("own", "") => Admission::Own,
        ("none", "") => Admission::Nodes(BTreeSet::new()),
        ("name", name) => Admission::Name(name.to_owned()),
        ("org", name) => Admission::Org(name.to_owned()),
        ("node", id) => Admission::Nodes([id.parse()?].into()),
        _ => return unknown("who", who),
    })
}
