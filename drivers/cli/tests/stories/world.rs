//! Plays the steps of a story as the manual describes them, and tells the model of each.

mod restores;

use std::net::SocketAddr;
use std::time::Duration;

use tidings_faults::relay::{Line, Relay};

use self::restores::Backup;
use super::Outcome;
use super::checks::{self, View};
use super::draw::{SENSORS, Step, Story, TOPICS, WRITERS};
use super::hosts::{FIRST_DAYS, Hosts};
use super::layouts::Layout;
use super::model::{Guest, Model, NATS};
use super::shell::{Shell, eventually};

/// Members lapse after 20 days without a renewal.
const MAX_DAYS: u64 = 15;
const READINGS_PER_REPORT: usize = 3;
/// Two writes that are this far apart are not concurrent.
const WRITE_PAUSE: Duration = Duration::from_millis(1200);

pub(super) struct World<'a> {
    pub(super) shell: &'a Shell,
    pub(super) hosts: Hosts<'a>,
    pub(super) model: Model,
    pub(super) view: View,
    /// Everything that the resuming reader has printed.
    pub(super) read: String,
    pub(super) first_read_at: Option<u64>,
    members: Vec<String>,
    backups: Vec<Backup>,
    /// The number of folders that the story has made for backups.
    copies: usize,
    days: u64,
    /// The age in the first host's settings, and the least age of the stream, in days.
    saved_age: u64,
    stream_age: u64,
}

impl<'a> World<'a> {
    pub(super) fn play(shell: &'a Shell, story: &Story) -> Outcome {
        shell.use_release(story.begins_on_release);
        let mut world = Self::new(shell)?;
        if story.layout.has_nats() {
            world.hosts.run_trial()?;
        }
        let mut steps = story.steps.iter().chain([&Step::Check]);
        let outcome = steps.try_for_each(|step| {
            shell.note(format!("\n# {step:?}"));
            world.take(story.layout, *step)
        });
        outcome.map_err(|why| why + &world.hosts.logs())
    }

    fn new(shell: &'a Shell) -> Outcome<Self> {
        let hosts = Hosts::new(shell, "")?;
        let numbered = |name, count| (0..count).map(move |number| format!("{name}{number}"));
        let mut members =
            Vec::from_iter(numbered("sensor", SENSORS).chain(numbered("writer", WRITERS)));
        members.extend(["desk", "reader", "auditor"].map(String::from));
        hosts.invite_all(&members)?;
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
            first_read_at: None,
            members,
            backups: Vec::new(),
            copies: 0,
            days: 0,
            saved_age: FIRST_DAYS,
            stream_age: FIRST_DAYS,
        };
        (0..TOPICS).try_for_each(|topic| world.write(0, topic, 0, false))?;
        Ok(world)
    }

    fn take(&mut self, layout: &'static dyn Layout, step: Step) -> Outcome {
        // The release has faults that these steps would find again.
        if matches!(
            step,
            Step::Restore { .. } | Step::LoseNats { .. } | Step::Stop { .. }
        ) || matches!(
            step,
            Step::Upgrade | Step::BackUpWithoutNats | Step::UploadWrongBackup
        ) {
            self.upgrade()?;
        }
        let has_nats = self.hosts.layout.has_nats();
        match step {
            Step::Report(sensor) => self.report(sensor, None),
            Step::ReportAt { sensor, station } => {
                let host = self.serving_host(station);
                self.report(sensor, Some((host, self.hosts.socket(host))))
            }
            Step::ReportOverSlowLink(sensor) => self.report_over_slow_link(sensor),
            Step::Burst => self.burst(),
            Step::Write {
                writer,
                topic,
                station,
                clears,
            } => self.write(writer, topic, station, clears),
            Step::Read => self.read_on(),
            Step::ReadSince(back) => {
                self.hosts.start_all()?;
                for sensor in self.model.waiting_sensors() {
                    self.drain(sensor)?;
                }
                checks::check_replay(self, self.model.time_of(back)).map(drop)
            }
            Step::KeepLonger => self.keep_longer(),
            Step::Expire if has_nats => self.expire(),
            Step::Invite => self.invite(),
            Step::Revoke(guest) if guest < self.model.guests.len() => self.revoke(guest),
            Step::Rekey => self.rekey(),
            Step::Grow if self.hosts.layout.hosts() != layout.hosts() => self.grow(layout),
            Step::BackUp(host) => self.back_up(host.min(self.hosts.all().end - 1), true),
            Step::BackUpWithoutNats if has_nats => {
                self.hosts.stop_nats();
                self.back_up(0, false)?;
                self.hosts.start_nats()
            }
            Step::Restore { host, age } => self.restore(host, age),
            Step::LoseNats {
                age,
                aftermath,
                mishap,
            } if has_nats => self.lose_nats(age, aftermath, mishap),
            Step::UploadWrongBackup if has_nats => self.upload_wrong_backup(),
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

    /// `only_at` has a host, and the socket at which the sensor reaches it.
    pub(super) fn report(
        &mut self,
        sensor: usize,
        only_at: Option<(usize, SocketAddr)>,
    ) -> Outcome {
        let station = |(host, socket)| format!("--station {}", self.hosts.address(host, socket));
        let flags = only_at.map(station).unwrap_or_default();
        let (shell, config) = (self.shell, format!("--config sensor{sensor}/node.toml"));
        let lines = [(); READINGS_PER_REPORT].map(|()| self.model.add_reading(sensor, shell.now()));
        let (lines, topic) = (lines.join(" "), format!("demo/acme/readings/{sensor}"));
        shell.must(&format!(
            "printf '%s\\n' {lines} | tidings pub {topic} {config} {flags}"
        ))?;
        let status = shell.must(&format!("tidings outbox status {config}"))?;
        if status.contains("waiting: 0 facts") {
            self.model.handle_drained(sensor, shell.now());
            if let Some((host, _)) = only_at {
                self.model.handle_accepted(host, READINGS_PER_REPORT);
            }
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
        self.report(sensor, Some((host, near)))
    }

    fn burst(&mut self) -> Outcome {
        self.hosts.start_needed()?;
        let line = "seq 50 | tidings pub demo/acme/log --config writer0/node.toml --wait 100s";
        eventually(|| self.shell.must(line)).map(drop)
    }

    /// This host if it runs and serves members, or else the first that serves them.
    fn serving_host(&self, wanted: usize) -> usize {
        let serving = self.hosts.serving();
        let is_usable = serving.contains(&wanted) && self.hosts.is_running(wanted);
        if is_usable { wanted } else { serving.start }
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
        let host = self.serving_host(station);
        let at = self.hosts.address(host, self.hosts.socket(host));
        let value = self.model.add_write(topic, host, clears);
        let content = match &value {
            Some(text) => format!("-m {text}"),
            None => "--clear".to_owned(),
        };
        let flags = format!("--config writer{writer}/node.toml --station {at} --wait 100s");
        let line = format!("tidings pub demo/acme/settings/{topic} {content} {flags}");
        // A host that has just returned may not have the realm's records yet.
        eventually(|| self.shell.must(&line))?;
        self.view.await_write(topic, value.as_deref())?;
        if self.has_several_logs() {
            std::thread::sleep(WRITE_PAUSE);
        }
        Ok(())
    }

    pub(super) fn read_on(&mut self) -> Outcome {
        self.hosts.start_all()?;
        let flags = "--config reader/node.toml --since start --resume reader/position";
        let mut output = String::new();
        self.first_read_at.get_or_insert_with(|| self.shell.now());
        let outcome = checks::read_to_end(self.shell, "readings", flags, |part| output += part);
        outcome?;
        self.model.check_resume(&self.read, &output)?;
        self.read += &output;
        Ok(())
    }

    fn keep_longer(&mut self) -> Outcome {
        self.saved_age = self.saved_age.max(self.stream_age) + 100;
        self.stream_age = self.saved_age;
        self.hosts.keep(&format!("{}d", self.saved_age))
    }

    fn expire(&mut self) -> Outcome {
        self.hosts.keep("1s")?;
        self.shell.must("sleep 2")?;
        self.model.expire(self.shell.now());
        self.hosts.stop(0);
        self.hosts.start(0)?;
        self.stream_age = self.saved_age;
        // The settings have expired too.
        (0..TOPICS).try_for_each(|topic| self.write(0, topic, 0, false))
    }

    fn invite(&mut self) -> Outcome {
        self.hosts.start_needed()?;
        let name = format!("guest{}", self.model.guests.len());
        self.hosts.invite(&name, "")?;
        self.model.guests.push(Guest {
            id: self.shell.id(&name, &format!("{name}/node.key"))?,
            name: name.clone(),
            invited_at: match self.hosts.layout.has_nats() {
                true => [0, NATS].into(),
                false => [0].into(),
            },
            was_revoked: false,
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
        guest.was_revoked = true;
        guest.revoked_at.extend([0, self.hosts.serving().start]);
        (guest.revoked_at).extend(self.hosts.layout.has_nats().then_some(NATS));
        Ok(())
    }

    /// Earlier backups lack the new secret, so the operator replaces them.
    fn rekey(&mut self) -> Outcome {
        self.hosts.start_all()?;
        // The command fails until the hosts have reconnected to each other.
        eventually(|| (self.shell).must("tidings distributor rekey team/distributor.key"))?;
        if self.hosts.layout.has_nats() {
            self.hosts.stop(1);
            self.shell.must("cp team/distributor.key.secret b/")?;
            self.hosts.start(1)?;
        }
        self.backups.clear();
        self.back_up(0, true)
    }

    fn has_several_logs(&self) -> bool {
        !self.hosts.layout.has_nats() && self.hosts.layout.keeping().len() > 1
    }

    fn grow(&mut self, layout: &'static dyn Layout) -> Outcome {
        self.hosts.grow(layout, &self.members)?;
        self.view.restart(self.shell)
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
