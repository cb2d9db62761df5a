//! Scripts, in which a row lists commands and what each must give.
//!
//! | Step | Meaning |
//! |---|---|
//! | `$ LINE` | The operator's shell runs the line, which must succeed. |
//! | `eve$ COMMAND` | `eve` runs `tidings COMMAND` at the last station, until it succeeds. |
//! | `… => 4 this…that` | It exits with 4, and prints both texts. A member tries every station. |
//! | `… ~> 4 this…that` | The same, once a change has reached that station |
//! | `eve$ read FILTER => bob:1 stolen` | `sub` gives these facts and reasons, in any order. |

use serde_json::Value;

use crate::daily_use::site::Process;
use crate::stories::Outcome;
use crate::stories::promises::realm::{Items, Realm};
use crate::stories::shell::eventually;

impl Realm<'_> {
    /// Plays one step for each line, but for comments, which begin with `#`.
    pub(in crate::stories::promises) fn script(&self, steps: &str) -> Outcome {
        let steps = steps.lines().map(str::trim);
        for step in steps.filter(|step| !step.is_empty() && !step.starts_with('#')) {
            let (member, rest) = step.split_once("$ ").expect("a prompt");
            let parts = rest.split_once(" =>").or_else(|| rest.split_once(" ~>"));
            let (command, expected) = parts.unwrap_or((rest, "0"));
            let is_everywhere = parts.is_some() && !member.is_empty();
            let waits = rest.contains(" ~>") || parts.is_none() && !member.is_empty();
            let hosts = self.serving();
            for host in hosts.filter(|host| is_everywhere || *host == self.far()) {
                let attempt = || self.take_step(member, host, command, expected.trim());
                let outcome = if waits {
                    eventually(attempt)
                } else {
                    attempt()
                };
                outcome.map_err(|why| format!("`{step}` at host {host}: {why}"))?;
            }
        }
        Ok(())
    }

    fn take_step(&self, member: &str, host: usize, command: &str, expected: &str) -> Outcome {
        if let Some(what) = command.strip_prefix("read ") {
            let mut line = format!("sub {what} --until-now --json");
            if !what.contains("--from") {
                line += " --from invited";
            }
            if !what.contains("--last") {
                line += " --since start";
            }
            let run = self.run(member, host, &line);
            let mut found = Vec::from_iter(Items::parse(&run.out).0.iter().filter_map(describe));
            found.sort();
            let holds = run.code == 0 && found.join(" ") == expected;
            return holds
                .then_some(())
                .ok_or_else(|| format!("{found:?} in {run:?}"));
        }
        let run = match member {
            "" => self.shell.run(command),
            _ => self.run(member, host, command),
        };
        let (code, texts) = expected.split_once(' ').unwrap_or((expected, ""));
        let is_printed = |text| run.out.contains(text) || run.err.contains(text);
        let holds = run.code.to_string() == code && texts.split('…').all(is_printed);
        holds.then_some(()).ok_or_else(|| format!("{run:?}"))
    }

    /// Starts `tidings COMMAND` as a member at one station.
    pub(in crate::stories::promises) fn launch(
        &self,
        name: &str,
        host: usize,
        it: &str,
    ) -> Process {
        let flags = self.as_member(name, host);
        self.shell.spawn(name, &format!("tidings {it} {flags}"))
    }
}

/// A fact as `NAME:PAYLOAD`, and a notice of something missing as its reason.
fn describe(item: &Value) -> Option<String> {
    let text = |field: &str| item[field].as_str().map(str::to_owned);
    match item["notice"].as_str() {
        None => {
            let payload = text("payload").unwrap_or_else(|| item["payload"].to_string());
            Some(format!("{}:{payload}", text("name").unwrap_or_default()))
        }
        Some("caught_up" | "restarted" | "delayed" | "outstanding") => None,
        Some(_) => text("reason").or_else(|| text("notice")),
    }
}
