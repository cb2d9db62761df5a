//! What every accident ends with: a replay, a resume, `--last` and a revoked member, at every
//! station that serves members.

use super::realm::{Items, Realm};
use crate::stories::Outcome;

/// The members that a realm needs for a [`Witness`].
pub(super) const MEMBERS: &[&str] = &["reader", "writer", "former"];
pub(super) const TOPIC: &str = "demo/acme/valve";

/// Remembers what the realm has accepted, and what a reader with a position has got.
#[derive(Default)]
pub(super) struct Witness {
    written: Vec<String>,
    read: Vec<String>,
    has_revoked: bool,
}

/// What readers get at one station.
#[derive(Debug)]
pub(super) struct Seen {
    pub(super) replay: Items,
    pub(super) resume: Items,
    pub(super) last: Items,
}

impl Witness {
    /// Publishes each word on [`TOPIC`], at the first serving station. No word may come twice.
    pub(super) fn write(&mut self, realm: &Realm<'_>, words: &str) -> Outcome {
        realm.publish("writer", realm.front(), TOPIC, words)?;
        (self.written).extend(words.split_whitespace().map(String::from));
        Ok(())
    }

    /// Lets the reader with the position catch up. Call it at least once before a check.
    pub(super) fn read_on(&mut self, realm: &Realm<'_>) -> Outcome {
        let what = format!("{TOPIC} --since start --resume position");
        let items = realm.read("reader", realm.front(), &what)?;
        (self.read).extend(items.payloads().into_iter().map(String::from));
        Ok(())
    }

    /// Revokes the member `former`. Call it at least once before a check.
    pub(super) fn revoke(&mut self, realm: &Realm<'_>) -> Outcome {
        realm.shell.must("tidings invite team --revoke former")?;
        self.has_revoked = true;
        Ok(())
    }

    /// Starts all hosts, and requires that each reader gets what was accepted, or else a gap.
    /// Returns what they get at each serving station. The position stays where it was.
    pub(super) fn check(&self, realm: &mut Realm<'_>) -> Outcome<Vec<Seen>> {
        assert!(self.has_revoked, "the row must revoke a member");
        realm.start_all()?;
        let check_at = |host| {
            let read = |flags| realm.read("reader", host, &format!("{TOPIC} {flags}"));
            (realm.shell).must("rm -rf position.copy && cp -a position position.copy")?;
            let seen = Seen {
                replay: read("--since start")?,
                resume: read("--resume position.copy")?,
                last: read("--last")?,
            };
            let unread = Vec::from_iter(self.written.iter().filter(|it| !self.read.contains(it)));
            whole_or_gap(&seen.replay, &Vec::from_iter(&self.written), "a replay")?;
            whole_or_gap(&seen.resume, &unread, "a resume")?;
            let last = Vec::from_iter(self.written.last());
            if seen.last.payloads() != last && seen.last.gaps().is_empty() {
                return Err(format!("--last lacks {last:?} and a gap: {:?}", seen.last));
            }
            realm.await_refusal("former", host)?;
            Ok(seen)
        };
        let named = |host| check_at(host).map_err(|why: String| format!("host {host}: {why}"));
        realm.serving().map(named).collect()
    }

    /// Like [`check`](Self::check), where nothing was lost, so that any gap is a false alarm.
    pub(super) fn check_whole(&self, realm: &mut Realm<'_>) -> Outcome {
        for seen in self.check(realm)? {
            if [&seen.replay, &seen.resume, &seen.last].map(Items::gaps) != [[""; 0]; 3] {
                return Err(format!("a false gap: {seen:?}"));
            }
        }
        Ok(())
    }
}

/// Requires each expected fact once, or a gap and a part of them. Facts may come late.
fn whole_or_gap(items: &Items, expected: &[&String], reader: &str) -> Outcome {
    let got = items.payloads();
    let copies = |word: &&String| got.iter().filter(|it| *it == word).count();
    let found = expected.iter().filter(|word| copies(word) == 1).count();
    match found == got.len() && (found == expected.len() || !items.gaps().is_empty()) {
        true => Ok(()),
        false => Err(format!("{reader} should get {expected:?}: {items:?}")),
    }
}
