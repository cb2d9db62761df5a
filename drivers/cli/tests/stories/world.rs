//! Plays the steps of a story as the manual describes them, and tells the model of each.

use std::time::Duration;

use tidings_faults::relay::{Line, Relay};

use super::Outcome;
use super::checks::{self, View};
use super::draw::{Aftermath, Layout, SENSORS, Step, Story, TOPICS, WRITERS};
use super::hosts::Hosts;
use super::model::{CLEAN_REPLAY, Contents, Guest, Model, NATS, OWN_PART};
use super::shell::{Shell, eventually};

/// Members lapse after 20 days without a renewal.
const MAX_DAYS: u64 = 15;
/// Two writes that are this far apart are not concurrent.
const WRITE_PAUSE: Duration = Duration::from_millis(1200);

#[derive(Clone)]
struct Backup {
    folder: String,
    host: usize,
    layout: Layout,
    contents: Contents,
    is_complete: bool,
}

pub(super) struct World<'a> {
    pub(super) shell: &'a Shell,
    pub(super) hosts: Hosts<'a>,
    pub(super) model: Model,
    pub(super) view: View,
    /// Everything that the resuming reader has printed.
    pub(super) read: String,
    members: Vec<String>,
    backups: Vec<Backup>,
    /// The number of folders that the story has made for backups.
    copies: usize,
    days: u64,
}

impl<'a> World<'a> {
    pub(super) fn play(shell: &'a Shell, story: &Story) -> Outcome {
        shell.use_release(story.begins_on_release);
        let mut world = Self::new(shell)?;
        let mut steps = story.steps.iter().chain([&Step::Check]);
        let outcome = steps.try_for_each(|step| {
            shell.note(format!("\n# {step:?}"));
            world.take(story.layout, *step)
        });
        outcome.map_err(|why| why + &world.hosts.logs())
    }

    fn new(shell: &'a Shell) -> Outcome<Self> {
        let hosts = Hosts::new(shell)?;
        let numbered = |name, count| (0..count).map(move |number| format!("{name}{number}"));
        let mut members =
            Vec::from_iter(numbered("sensor", SENSORS).chain(numbered("writer", WRITERS)));
        members.extend(["desk", "reader", "auditor"].map(String::from));
        let names = members.join(" ");
        shell.must(&format!(
            "printf '%s\\n' {names} >names && tidings invite team --names names"
        ))?;
        for sensor in &members[..SENSORS] {
            let settings = r#"'outbox = "outbox"' 'tally = "15m"'"#;
            shell.must(&format!("printf '%s\\n' {settings} >>{sensor}/node.toml"))?;
            shell.id(sensor, &format!("{sensor}/node.key"))?;
        }
        let mut world = Self {
            view: View::start(shell)?,
            shell,
            hosts,
            model: Model::default(),
            read: String::new(),
            members,
            backups: Vec::new(),
            copies: 0,
            days: 0,
        };
        (0..TOPICS).try_for_each(|topic| world.write(0, topic, 0, false))?;
        Ok(world)
    }

    fn take(&mut self, layout: Layout, step: Step) -> Outcome {
        // The release has faults that these steps would find again.
        if matches!(
            step,
            Step::Restore { .. } | Step::LoseNats { .. } | Step::Stop { .. }
        ) || matches!(step, Step::Upgrade | Step::BackUpWithoutNats)
        {
            self.upgrade()?;
        }
        let has_nats = self.hosts.layout == Layout::JetStream;
        match step {
            Step::Report(sensor) => self.report(sensor, ""),
            Step::ReportOverSlowLink(sensor) => self.report_over_slow_link(sensor),
            Step::Write {
                writer,
                topic,
                station,
                clears,
            } => self.write(writer, topic, station, clears),
            Step::Read => self.read_on(),
            Step::Invite => self.invite(),
            Step::Revoke(guest) if guest < self.model.guests.len() => self.revoke(guest),
            Step::Rekey => self.rekey(),
            Step::Grow if self.hosts.layout != layout => self.grow(layout),
            Step::BackUp(host) => self.back_up(host.min(self.hosts.all().end - 1), true),
            Step::BackUpWithoutNats if has_nats => {
                self.hosts.stop_nats();
                self.back_up(0, false)?;
                self.hosts.start_nats()
            }
            Step::Restore { host, age } => self.restore(host, age),
            Step::LoseNats { age, aftermath } if has_nats => self.lose_nats(age, aftermath),
            Step::Stop { host, days } => self.stop(host, days),
            Step::Start(host) => {
                self.hosts.start(host)?;
                // The station reaches its running peers before any other returns.
                self.shell.must("sleep 2").map(drop)
            }
            Step::Check => checks::all(self),
            _ => Ok(()),
        }
    }

    fn upgrade(&mut self) -> Outcome {
        if self.shell.use_release(false) {
            for host in self.hosts.all() {
                self.hosts.stop(host);
                self.hosts.start(host)?;
            }
        }
        Ok(())
    }

    pub(super) fn report(&mut self, sensor: usize, flags: &str) -> Outcome {
        let (shell, config) = (self.shell, format!("--config sensor{sensor}/node.toml"));
        let lines = [(); 3].map(|()| self.model.add_reading(sensor, shell.now()));
        let (lines, topic) = (lines.join(" "), format!("demo/acme/readings/{sensor}"));
        shell.must(&format!(
            "printf '%s\\n' {lines} | tidings pub {topic} {config} {flags}"
        ))?;
        let status = shell.must(&format!("tidings outbox status {config}"))?;
        if status.contains("waiting: 0 facts") {
            self.model.handle_drained(sensor, shell.now());
        }
        Ok(())
    }

    fn report_over_slow_link(&mut self, sensor: usize) -> Outcome {
        let (host, round_trip) = (self.hosts.serving().start, Duration::from_millis(400));
        let link = Relay::over(Line::slow(200_000, round_trip), &[self.hosts.socket(host)]);
        let (near, far) = (link.addresses[0], self.hosts.socket(host));
        (self.shell).note(format!(
            "# Forward {near} to {far}, at 200 kbit/s and 400 ms."
        ));
        self.report(
            sensor,
            &format!("--station {}", self.hosts.address(host, near)),
        )
    }

    /// Waits until a sensor's outbox is empty.
    pub(super) fn drain(&mut self, sensor: usize) -> Outcome {
        let line = format!("tidings outbox send --config sensor{sensor}/node.toml");
        eventually(|| self.shell.must(&line))?;
        self.model.handle_drained(sensor, self.shell.now());
        Ok(())
    }

    fn write(&mut self, writer: usize, topic: usize, station: usize, clears: bool) -> Outcome {
        self.hosts.start_needed()?;
        let serving = self.hosts.serving();
        let is_usable = serving.contains(&station) && self.hosts.is_running(station);
        let host = if is_usable { station } else { serving.start };
        let at = self.hosts.address(host, self.hosts.socket(host));
        let value = self.model.add_write(topic, clears);
        let content = match &value {
            Some(text) => format!("-m {text}"),
            None => "--clear".to_owned(),
        };
        let flags = format!("--config writer{writer}/node.toml --station {at} --wait 100s");
        let line = format!("tidings pub demo/acme/settings/{topic} {content} {flags}");
        // A host that has just returned may not have the realm's records yet.
        eventually(|| self.shell.must(&line))?;
        self.view.await_write(topic, value.as_deref())?;
        if self.hosts.layout == Layout::Mesh {
            std::thread::sleep(WRITE_PAUSE);
        }
        Ok(())
    }

    pub(super) fn read_on(&mut self) -> Outcome {
        self.hosts.start_all()?;
        let flags = "--config reader/node.toml --since start --resume reader/position";
        let mut output = String::new();
        let outcome = checks::read_to_end(self.shell, "readings", flags, |part| output += part);
        self.read += &output;
        outcome.map(drop)
    }

    fn invite(&mut self) -> Outcome {
        self.hosts.start_needed()?;
        let name = format!("guest{}", self.model.guests.len());
        let host = match self.hosts.layout {
            Layout::Relay => "",
            _ => "--host 127.0.0.1",
        };
        (self.shell).must(&format!("tidings invite team {name} {host}"))?;
        self.hosts.introduce(&name)?;
        self.model.guests.push(Guest {
            id: self.shell.id(&name, &format!("{name}/node.key"))?,
            name: name.clone(),
            revoked_at: [].into(),
        });
        self.members.push(name);
        Ok(())
    }

    fn revoke(&mut self, guest: usize) -> Outcome {
        self.hosts.start_needed()?;
        let guest = &mut self.model.guests[guest];
        let line = format!("tidings invite team --revoke $(cat {}.id)", guest.name);
        eventually(|| self.shell.must(&line))?;
        guest.revoked_at.insert(0);
        guest.revoked_at.extend(match self.hosts.layout {
            Layout::Relay => Some(1),
            Layout::JetStream => Some(NATS),
            Layout::OneHost | Layout::Mesh => None,
        });
        Ok(())
    }

    /// Earlier backups lack the new secret, so the operator replaces them.
    fn rekey(&mut self) -> Outcome {
        self.hosts.start_all()?;
        (self.shell).must("tidings distributor rekey team/distributor.key")?;
        if self.hosts.layout == Layout::JetStream {
            self.hosts.stop(1);
            self.shell.must("cp team/distributor.key.secret b/")?;
            self.hosts.start(1)?;
        }
        self.backups.clear();
        self.back_up(0, true)
    }

    fn grow(&mut self, layout: Layout) -> Outcome {
        self.hosts.grow(layout, &self.members)?;
        self.view.restart(self.shell)
    }

    fn back_up(&mut self, host: usize, is_complete: bool) -> Outcome {
        let (layout, folder) = (self.hosts.layout, self.new_folder());
        let name = layout.hosts()[host];
        (self.shell).must(&format!("tidings data backup {name} {folder}"))?;
        let holders = match layout == Layout::JetStream && is_complete {
            true => vec![host, NATS],
            false => vec![host],
        };
        // A station of a mesh may still be copying from its peers.
        let has_log = is_complete && layout != Layout::Mesh;
        self.backups.push(Backup {
            folder,
            host,
            layout,
            contents: self.model.contents(&holders, has_log),
            is_complete,
        });
        Ok(())
    }

    fn new_folder(&mut self) -> String {
        self.copies += 1;
        format!("backup{}", self.copies)
    }

    /// The backups on which a host can start, newest first.
    fn backups_of(&self, host: usize) -> Vec<Backup> {
        let fits = |it: &&Backup| it.host == host && it.layout == self.hosts.layout;
        self.backups.iter().rev().filter(fits).cloned().collect()
    }

    fn restore(&mut self, host: usize, age: usize) -> Outcome {
        let backups = self.backups_of(host);
        let Some(backup) = backups.get(age).or_else(|| backups.last()) else {
            return Ok(());
        };
        self.replace_folder(backup)?;
        match (self.hosts.layout, host) {
            (Layout::OneHost, _) | (Layout::Relay, 1) => {
                self.model.restore_log(&backup.contents, Some(CLEAN_REPLAY));
            }
            (Layout::Mesh, _) => self.model.restore_log(&backup.contents, Some(OWN_PART)),
            (Layout::Relay | Layout::JetStream, _) => {}
        }
        self.hosts.start(host)
    }

    fn replace_folder(&mut self, backup: &Backup) -> Outcome {
        let (name, folder) = (backup.layout.hosts()[backup.host], &backup.folder);
        self.hosts.stop(backup.host);
        (self.shell).must(&format!("rm -r {name} && cp -a {folder} {name}"))?;
        // On JetStream, the backup's records count only if they are uploaded.
        let contents = match backup.layout {
            Layout::JetStream if backup.host > 0 => &Contents::default(),
            _ => &backup.contents,
        };
        self.model.restore_revocations(backup.host, contents);
        Ok(())
    }

    fn lose_nats(&mut self, age: usize, aftermath: Aftermath) -> Outcome {
        let backups = Vec::from_iter(self.backups.iter().rev().cloned());
        let Some(backup) = backups.get(age).or_else(|| backups.last()) else {
            return Ok(());
        };
        match aftermath {
            Aftermath::Running => self.hosts.start_all()?,
            _ => self.hosts.stop_all(),
        }
        self.hosts.stop_nats();
        self.shell.must("rm -r nats")?;
        self.hosts.start_nats()?;
        self.model.restore_log(&backup.contents, None);
        self.model.restore_revocations(NATS, &backup.contents);
        if aftermath == Aftermath::Running {
            self.report(0, "")?;
            self.drain(0)?;
        }
        let (copy, backbone) = (self.new_folder(), self.hosts.backbone());
        let line = format!("tidings data upload {copy} {backbone}");
        (self.shell).must(&format!("cp -a {} {copy}", backup.folder))?;
        if backup.is_complete || self.shell.run(&line).code != 0 {
            let flag = if backup.is_complete {
                ""
            } else {
                "--incomplete"
            };
            self.shell.must(&format!("{line} {flag}"))?;
        }
        for host in self
            .hosts
            .all()
            .filter(|_| aftermath == Aftermath::Replaced)
        {
            if let Some(oldest) = self.backups_of(host).last() {
                self.replace_folder(oldest)?;
            }
        }
        self.hosts.start_all()
    }

    fn stop(&mut self, host: usize, days: u64) -> Outcome {
        self.hosts.stop(host);
        if days == 0 || self.days + days > MAX_DAYS {
            return Ok(());
        }
        self.days += days;
        // A running `up` would have renewed its records meanwhile, which its start does at once.
        let was_running = self.hosts.is_running(0);
        self.hosts.stop(0);
        self.shell.pass_days(days);
        match was_running {
            true => self.hosts.start(0),
            false => Ok(()),
        }
    }
}
