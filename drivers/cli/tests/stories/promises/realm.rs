//! The private realm `demo`, with the group `demo/acme`, in which a row plays its promise.

use std::ops::{Deref, DerefMut};

use serde_json::Value;

use crate::stories::Outcome;
use crate::stories::hosts::Hosts;
use crate::stories::layouts::Layout;
use crate::stories::shell::{Finished, Shell, eventually};

/// One row in one layout, before its realm exists.
pub(super) struct Cell {
    layout: &'static dyn Layout,
    shell: Shell,
}

impl Cell {
    pub(super) fn play(layout: &'static dyn Layout, row: impl FnOnce(&mut Self) -> Outcome) {
        let Some(shell) = Shell::new(layout.has_nats()) else {
            return;
        };
        row(&mut Self { layout, shell }).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Lets [`Shell::shift`] move the clock of all processes but NATS. Call it before
    /// [`open`](Self::open). It returns `false` without libfaketime, and the row then ends.
    pub(super) fn use_shifted_clock(&mut self) -> bool {
        self.shell.use_shifted_clock()
    }

    /// Starts the layout with these flags of a station, and with at least one member.
    pub(super) fn open(&self, flags: &str, members: &[&str]) -> Outcome<Realm<'_>> {
        let hosts = Hosts::new(&self.shell, flags)?;
        let mut realm = Realm {
            hosts,
            first_member: members[0].to_owned(),
        };
        let members = Vec::from_iter(members.iter().map(|name| name.to_string()));
        realm.invite_all(&members)?;
        realm.grow(self.layout, &members)?;
        realm.await_service()?;
        Ok(realm)
    }
}

/// The test harness shows this only if the cell has failed.
impl Drop for Cell {
    fn drop(&mut self) {
        let commands = self.shell.transcript();
        println!("to replay it in an empty folder:\n\n{commands}");
    }
}

/// Running hosts and their members. It has the methods of [`Hosts`] too.
pub(super) struct Realm<'a> {
    hosts: Hosts<'a>,
    /// [`await_service`](Self::await_service) reads as this member, so it must remain one.
    first_member: String,
}

impl Realm<'_> {
    /// Starts the stopped hosts, and waits until each serving station has keys and its peers' logs.
    pub(super) fn await_service(&mut self) -> Outcome {
        self.start_all()?;
        for host in self.serving() {
            self.read(&self.first_member, host, "demo/acme/none --since start")?;
        }
        Ok(())
    }

    /// Restarts the realm with these flags in place of the earlier ones.
    pub(super) fn change_settings(&mut self, flags: &str) -> Outcome {
        self.stop_all();
        self.flags = flags.to_owned();
        self.layout.spread_settings(self)?;
        self.await_service()
    }

    /// The first host that serves members. It also keeps the history.
    pub(super) fn front(&self) -> usize {
        self.serving().start
    }

    /// The last host that serves members, which differs from the first if there are several.
    pub(super) fn far(&self) -> usize {
        self.serving().end - 1
    }

    /// The flags with which a member uses only this host's station.
    pub(super) fn as_member(&self, member: &str, host: usize) -> String {
        let at = self.address(host, self.socket(host));
        format!("--config {member}/node.toml --station {at}")
    }

    /// Runs `tidings COMMAND` as a member at one station.
    pub(super) fn run(&self, member: &str, host: usize, command: &str) -> Finished {
        let flags = self.as_member(member, host);
        self.shell.run(&format!("tidings {command} {flags}"))
    }

    /// Publishes each word as one fact. `topic` may be followed by flags.
    pub(super) fn publish(&self, member: &str, host: usize, topic: &str, words: &str) -> Outcome {
        let flags = self.as_member(member, host);
        let line = format!("printf '%s\\n' {words} | tidings pub {topic} {flags} --wait 100s");
        self.shell.must(&line).map(drop)
    }

    /// Runs `sub` with a filter and flags, such as `demo/acme/a --last`, until a run catches up.
    pub(super) fn read(&self, member: &str, host: usize, what: &str) -> Outcome<Items> {
        let command = format!("sub {what} --from invited --until-now --json");
        let mut text = String::new();
        eventually(|| {
            let run = self.run(member, host, &command);
            // A run that resumes does not repeat what an earlier one has printed.
            if !what.contains("--resume") {
                text.clear();
            }
            text += &run.out;
            match run.out.contains("\"caught_up\"") {
                true => Ok(Items::parse(&text)),
                false => Err(format!("`{command}` does not catch up:\n{}", run.err)),
            }
        })
    }

    /// Waits until the station refuses the member. `sub` then exits with 4.
    pub(super) fn await_refusal(&self, member: &str, host: usize) -> Outcome<Finished> {
        let command = "sub demo/acme/none --from invited --since start --until-now";
        eventually(|| match self.run(member, host, command) {
            run if run.code == 4 => Ok(run),
            run => Err(format!("{member} is not refused:\n{}", run.err)),
        })
    }
}

impl<'a> Deref for Realm<'a> {
    type Target = Hosts<'a>;

    fn deref(&self) -> &Hosts<'a> {
        &self.hosts
    }
}

impl DerefMut for Realm<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.hosts
    }
}

/// The test harness shows this only if the cell has failed.
impl Drop for Realm<'_> {
    fn drop(&mut self) {
        println!("{}\n", self.logs());
    }
}

/// The lines of `sub --json`.
#[derive(Debug)]
pub(super) struct Items(pub(super) Vec<Value>);

impl Items {
    pub(super) fn parse(text: &str) -> Self {
        Self(text.lines().map(|line| line.parse().unwrap()).collect())
    }

    pub(super) fn payloads(&self) -> Vec<&str> {
        let facts = self.0.iter().filter(|item| item["notice"].is_null());
        facts.filter_map(|fact| fact["payload"].as_str()).collect()
    }

    pub(super) fn notices(&self, kind: &str) -> Vec<&Value> {
        Vec::from_iter(self.0.iter().filter(|item| item["notice"] == kind))
    }

    /// The reason of each gap.
    pub(super) fn gaps(&self) -> Vec<&str> {
        let gaps = self.notices("gap").into_iter();
        gaps.map(|gap| gap["reason"].as_str().unwrap()).collect()
    }
}
