//! Compares what a story's users get with the model.
//!
//! | Check | What it requires once all hosts run |
//! |---|---|
//! | `facts` | Each accepted reading arrives once, or a notice covers it, from any start. |
//! | `resume` | A reader that had read beyond a restored backup gets a gap. |
//! | `alarm` | Without a restore, a new replay has no gap. |
//! | `view` | The live view equals a fresh one, and each has the last write or reports a loss. |
//! | `keys` | Members get one if `invite --list` has them, and none whose revocation a host has. |
//! | `audit` | An honest export passes, and a shortened one fails. |
//! | `limits` | The stream keeps its history for as long as the operator has asked. |
//! | `upload` | The backup of another realm with the same name is refused. |

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tidings_common::formats::times::utc;

use super::Outcome;
use super::draw::{SENSORS, TOPICS};
use super::model::{Output, Reader};
use super::shell::{Shell, eventually};
use super::world::World;
use crate::daily_use::site::Process;

/// The value of each topic that has one.
type Values = BTreeMap<usize, String>;

/// A program that follows the settings for the whole story.
pub(super) struct View {
    process: Option<Process>,
    /// How many losses it had reported when it showed the last write of each topic.
    losses_before: [usize; TOPICS],
}

impl View {
    pub(super) fn start(shell: &Shell) -> Outcome<Self> {
        let start = || shell.start("view", "settings desk/node.toml", "Status(Live)");
        Ok(Self {
            process: Some(eventually(start)?),
            losses_before: [0; TOPICS],
        })
    }

    pub(super) fn restart(&mut self, shell: &Shell) -> Outcome {
        shell.note("kill $view");
        self.process = None;
        *self = Self::start(shell)?;
        Ok(())
    }

    fn output(&self) -> (String, String) {
        let process = self.process.as_ref().expect("the view runs");
        (process.out(), process.err())
    }

    fn values(&self) -> Values {
        let mut values = Values::new();
        for line in self.output().0.lines() {
            let change = line.strip_prefix("demo/acme/settings/");
            match change.and_then(|change| change.split_once(" is ")) {
                Some((topic, "gone")) => values.remove(&topic.parse().unwrap()),
                Some((topic, value)) => values.insert(topic.parse().unwrap(), value.into()),
                None => None,
            };
        }
        values
    }

    fn is_live(&self) -> bool {
        let log = self.output().1;
        log.lines().rfind(|line| line.starts_with("Status(")) == Some("Status(Live)")
    }

    fn losses(&self) -> usize {
        self.output().1.matches("Loss(").count()
    }

    pub(super) fn await_write(&mut self, topic: usize, value: Option<&str>) -> Outcome {
        eventually(|| match self.values().get(&topic).map(String::as_str) {
            shown if shown == value && self.is_live() => Ok(()),
            shown => Err(format!(
                "view: it shows {shown:?} after {value:?}\n{}",
                self.output().1
            )),
        })?;
        self.losses_before[topic] = self.losses();
        Ok(())
    }
}

pub(super) fn all(world: &mut World<'_>) -> Outcome {
    world.hosts.start_all()?;
    let signed_after = world.shell.now();
    for sensor in 0..SENSORS {
        // A report ends with a tally, which is then current.
        world.report(sensor, None)?;
        world.drain(sensor)?;
    }
    world.read_on()?;
    let resuming = Reader {
        name: "the resuming reader",
        began_at: world.first_read_at.unwrap_or_default(),
        since: None,
    };
    world.model.check_readings(resuming, &world.read)?;
    // Any gap in a replay of the whole log covers every reading, but this one needs its own.
    if let Some(last_lost) = check_replay(world, None)?.last() {
        check_replay(world, Some(*last_lost))?;
    }
    check_view(world)?;
    check_keys(world)?;
    check_audit(world, signed_after)
}

/// Reads from a time, or from the log's start. Returns the times of the missing readings.
pub(super) fn check_replay(world: &World<'_>, since: Option<u64>) -> Outcome<Vec<u64>> {
    let start = since.map_or_else(|| "start".to_owned(), utc);
    let reader = Reader {
        name: &format!("a new replay since {start}"),
        began_at: world.shell.now(),
        since,
    };
    let flags = format!("--config auditor/node.toml --since {start}");
    let replay = read_to_end(world.shell, "readings", &flags, |_| {})?;
    let gaps = Output::parse(&replay).gaps();
    if since.is_none() && !world.model.has_gone_back && !gaps.is_empty() {
        return Err(format!("alarm: {} has the gaps {gaps:?}", reader.name));
    }
    world.model.check_readings(reader, &replay)
}

/// Compares the age in the stream's file with the days that the operator has asked for.
pub(super) fn check_age(shell: &Shell, days: u64) -> Outcome {
    eventually(|| {
        let config = shell.must("cat nats/jetstream/*/streams/*_log_*/meta.inf")?;
        let config: Value = config.parse().map_err(|_| "step: NATS writes its file")?;
        let age = Duration::from_nanos(config["max_age"].as_u64().unwrap());
        match age >= Duration::from_hours(24 * days) {
            true => Ok(()),
            false => Err(format!("limits: the age is {age:?}, and not {days} days")),
        }
    })
}

/// Repeats a `sub` until it has caught up, and returns the output of that run. `each` gets all.
pub(super) fn read_to_end(
    shell: &Shell,
    topics: &str,
    flags: &str,
    mut each: impl FnMut(&str),
) -> Outcome<String> {
    let line =
        format!("tidings sub 'demo/acme/{topics}/*' --from invited --until-now --json {flags}");
    eventually(|| {
        let run = shell.run(&line);
        each(&run.out);
        match run.out.contains("\"caught_up\"") {
            true => Ok(run.out),
            false => Err(format!("step: `{line}` does not catch up:\n{}", run.err)),
        }
    })
}

fn check_view(world: &World<'_>) -> Outcome {
    let (hosts, view) = (&world.hosts, &world.view);
    let fresh_at = |host| {
        let at = hosts.address(host, hosts.socket(host));
        let flags = format!("--config auditor/node.toml --last --station {at}");
        let mut values = Values::new();
        let output = read_to_end(world.shell, "settings", &flags, |_| {})?;
        for line in output.lines() {
            let item: Value = line.parse().unwrap();
            let topic = item["topic"].as_str().filter(|_| item["notice"].is_null());
            if let Some(topic) = topic.and_then(|it| it.rsplit('/').next()?.parse().ok()) {
                match item["payload"].as_str() {
                    Some(value) => values.insert(topic, value.to_owned()),
                    None => values.remove(&topic),
                };
            }
        }
        Ok((values, !Output::parse(&output).gaps().is_empty()))
    };
    eventually(|| {
        let fresh: Vec<_> = hosts.serving().map(fresh_at).collect::<Outcome<_>>()?;
        let shown = view.values();
        if !view.is_live() || !fresh.iter().any(|(values, _)| *values == shown) {
            let log = view.output().1;
            return Err(format!(
                "view: it has {shown:?}, and fresh ones {fresh:?}\n{log}"
            ));
        }
        for (topic, last) in world.model.settings.iter().enumerate() {
            let Some(last) = last else { continue };
            let is_allowed =
                |(values, has_gap): &(Values, _)| last.allows(values.get(&topic), *has_gap);
            let has_told = view.losses() > view.losses_before[topic];
            if !fresh.iter().all(is_allowed)
                || shown.get(&topic) != last.value.as_ref() && !has_told
            {
                let (value, log) = (&last.value, view.output().1);
                return Err(format!(
                    "view: topic {topic} should be {value:?}. it has {shown:?}, and fresh ones {fresh:?}\n{log}"
                ));
            }
        }
        Ok(())
    })
}

fn check_keys(world: &World<'_>) -> Outcome {
    let shell = world.shell;
    let mut folders = vec!["team"];
    folders.extend(world.hosts.layout.has_nats().then_some("b"));
    for guest in &world.model.guests {
        let name = &guest.name;
        let is_member = !guest.was_revoked && !guest.invited_at.is_empty();
        let ask = format!("tidings sub demo/acme/none --config {name}/node.toml --from invited");
        eventually(|| {
            match shell.run(&format!("{ask} --since start --until-now")) {
                run if run.code == 4 && is_member => {
                    return Err(format!("keys: the member {name} gets none:\n{}", run.err));
                }
                run if run.code == 4 => return Ok(()),
                run if run.code > 1 => {
                    return Err(format!("step: {name} gets no answer:\n{}", run.err));
                }
                _ if !guest.revoked_at.is_empty() => {
                    return Err(format!("keys: the revoked {name} gets one"));
                }
                _ => {}
            }
            for folder in &folders {
                let list = shell.must(&format!("tidings invite {folder} --list"))?;
                if !list
                    .lines()
                    .any(|row| row.contains(&guest.id) && row.contains("active"))
                {
                    return Err(format!(
                        "keys: {name} gets one, but {folder} lists:\n{list}"
                    ));
                }
            }
            Ok(())
        })?;
    }
    Ok(())
}

fn check_audit(world: &World<'_>, signed_after: u64) -> Outcome {
    let (shell, config) = (world.shell, "--config auditor/node.toml --from invited");
    let flags = "--since start --until-now --complete --json --signed";
    let export = format!("tidings sub 'demo/acme/readings/*' {config} {flags} >export.jsonl");
    let auditor = Reader {
        name: "the export",
        began_at: shell.now(),
        since: None,
    };
    shell.expect(&export, &[0, 1])?;
    let mut demand = format!("--complete={}", utc(signed_after));
    demand.extend((0..SENSORS).map(|sensor| format!(" --require $(cat sensor{sensor}.id)")));
    let verify = |file| shell.run(&format!("tidings verify {file} {config} {demand}"));

    let (honest, text) = (verify("export.jsonl"), shell.read("export.jsonl"));
    let lacks_readings = !world.model.check_readings(auditor, &text)?.is_empty();
    match (honest.code, lacks_readings, world.model.may_lack_tallies()) {
        (0, false, _) | (1, true, _) | (1, false, true) => {}
        (code, ..) => {
            let (out, err) = (honest.out, honest.err);
            return Err(format!(
                "audit: verify exits with {code}, and the export lacks readings: {lacks_readings}\n{out}{err}"
            ));
        }
    }
    let lines = text
        .lines()
        .zip(1..)
        .filter(|(line, _)| line.contains("\"reading-"));
    if let Some((_, number)) = lines.last() {
        shell.must(&format!("sed {number}d export.jsonl >short.jsonl"))?;
        if verify("short.jsonl").code != 1 {
            return Err("audit: an export without its last reading does not fail".into());
        }
    }
    Ok(())
}
