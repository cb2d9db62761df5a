//! Runs the test vectors in `key_history.json`, which check that a real client gets the keys of
//! encrypted topics, even if it needs an old key to read history or if the key service is slow.
//!
//! The key service is called the *distributor*, and a request to it a *pull*. Further vectors check
//! when a distributor may still accept an expired *grant*, the signed permission to get keys.

use serde_json::{Value, json};
use tidings::call::ServiceId;
use tidings::crypto::Profile;
use tidings::distributor::Pull;
use tidings::grant::Grant;
use tidings::keyring::KeySelector;
use tidings::wire::Publication;
use tidings::wire::capability::CALLS;
use tidings::{Duration, Group, GroupId, Instant, Item, Notice, Now, RealmId, Start, WallMs};

use super::party::Party;
use crate::entry::{Fields, Result, hex, refused, unknown};
use crate::peer;

/// More rounds than a call needs. Each takes a microsecond.
const ROUNDS: usize = 16;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let now = Now::new(Instant::ORIGIN, WallMs::new(entry.int("now")?));
    match entry.text("kind")? {
        "fact" => read_fact(entry, now),
        "pull" => pull_slowly(entry, now),
        "grant" => {
            let bytes = entry.bytes("hex")?;
            let verified = match entry.flag("extends")? {
                true => Grant::verify_extended(&bytes, Profile::ED25519, now.wall),
                false => Grant::verify(&bytes, Profile::ED25519, now.wall),
            };
            let root = verified.map_err(|error| refused(error.text()))?.root;
            Ok(json!({ "root": root.to_string() }))
        }
        other => unknown("kind", other),
    }
}

fn read_fact(entry: &Value, now: Now) -> Result<Value> {
    let (prefix, object) = (entry.text("prefix")?, entry.bytes("hex")?);
    let Publication { realm, topic, .. } = Publication::parse(&object, Profile::ED25519)?;
    let (mut rig, group) = Rig::join(now, realm, prefix)?;
    rig.settle(entry)?;
    let status = rig.member.client.group(group).ok_or("the group is gone")?;

    let request = peer::lagging(realm, topic).group(group);
    let request = request.history(Start::Oldest);
    let subscription = rig.member.client.subscribe(rig.now, request)?;
    rig.settle(entry)?;
    rig.member.deliver(rig.now, &object)?;
    // A fact asks for its key when it is the next to be read.
    for _ in 0..2 {
        rig.settle(entry)?;
        while let Some(item) = rig.member.client.poll_item(subscription) {
            let (key, value) = match &item {
                Item::Fact(fact) => ("payload", hex(fact.payload())),
                Item::Notice(notice) if let Notice::Unopened { reason, .. } = **notice => {
                    ("unopened", reason.text().to_owned())
                }
                _ => continue,
            };
            return Ok(json!({ "extends": status.extends_grants, "pulls": rig.pulls, key: value }));
        }
    }
    Err("the fact is neither delivered nor reported".into())
}

/// Lets the first pull meet full queues, and then a distributor that takes its time.
fn pull_slowly(entry: &Value, now: Now) -> Result<Value> {
    let (mut rig, group) = Rig::join(now, RealmId::of_name("demo"), entry.text("prefix")?)?;
    rig.member.refusals = entry.int("queue_full")?;
    let (delay, mut first) = (entry.int("answer_after_ms")?, None);
    for _ in 0..tidings::call::MAX_TIMEOUT.as_secs() {
        (0..ROUNDS).try_for_each(|_| rig.exchange())?;
        let distributor = &mut rig.distributor.client;
        first = first.or_else(|| {
            let request = distributor.poll_request(rig.services[0].0)?;
            Some((request.id, rig.now.wall.saturating_add(delay)))
        });
        if let Some((request, _)) = first.filter(|(_, due)| *due <= rig.now.wall) {
            distributor.reply(rig.now, request, Ok(&entry.bytes("current")?))?;
            rig.exchange()?;
            break;
        }
        let mono = rig.now.mono.saturating_add(Duration::from_secs(1));
        rig.now = Now::new(mono, rig.now.wall.saturating_add(1000));
    }
    let status = rig.member.client.group(group).ok_or("the group is gone")?;
    Ok(json!({ "periods": status.periods, "failures": status.stats.failures }))
}

/// The member under test, and a node that gives it the entry's answers.
struct Rig {
    member: Party,
    distributor: Party,
    services: Vec<(ServiceId, String)>,
    /// The pulls by id.
    pulls: Vec<Value>,
    now: Now,
}

impl Rig {
    fn join(now: Now, realm: RealmId, prefix: &str) -> Result<(Self, GroupId)> {
        let mut rig = Self {
            member: Party::connect(2, now, CALLS, |config| config)?,
            distributor: Party::connect(4, now, CALLS, |config| config)?,
            services: Vec::new(),
            pulls: Vec::new(),
            now,
        };
        let org = prefix
            .split('/')
            .nth(1)
            .ok_or("`prefix` must name an organisation")?;
        for name in ["group_keys_v1", "group_key_history_v1"] {
            let procedure = format!("{org}/{name}");
            let service = rig.distributor.client.serve(now, realm, &procedure)?;
            rig.services.push((service, procedure));
        }
        let group = Group::new(realm, prefix).pull_keys();
        let group = group.pin_distributor(rig.distributor.client.id());
        let group = rig.member.client.join_group(now, group)?;
        Ok((rig, group))
    }

    /// Carries the calls between both nodes, while the wall clock stands still.
    fn settle(&mut self, entry: &Value) -> Result<()> {
        for _ in 0..ROUNDS {
            self.exchange()?;
            self.answer_pulls(entry)?;
        }
        Ok(())
    }

    fn exchange(&mut self) -> Result<()> {
        self.now.mono = self.now.mono.saturating_add(Duration::from_micros(1));
        let replies = self.distributor.exchange(self.now)?;
        for request in self.member.exchange(self.now)? {
            self.distributor.deliver(self.now, &request)?;
        }
        for reply in replies {
            self.member.deliver(self.now, &reply)?;
        }
        Ok(())
    }

    fn answer_pulls(&mut self, entry: &Value) -> Result<()> {
        let client = &mut self.distributor.client;
        for (service, procedure) in &self.services {
            while let Some(request) = client.poll_request(*service) {
                let which = Pull::decode(&request.body)
                    .ok_or("a pull is malformed")?
                    .which;
                if let KeySelector::One(id) = which {
                    self.pulls
                        .push(json!({ "procedure": procedure, "which": hex(&id) }));
                }
                let result = match which {
                    KeySelector::Current => Ok(&entry.bytes("current")?[..]),
                    _ if entry.has("failure") => Err(entry.text("failure")?),
                    _ => Ok(&entry.bytes("answer")?[..]),
                };
                client.reply(self.now, request.id, result)?;
            }
        }
        Ok(())
    }
}
