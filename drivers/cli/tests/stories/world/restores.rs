//! The steps that make backups, lose disks and restore them.

use std::time::Duration;

use super::World;
use crate::stories::draw::{Aftermath, Mishap};
use crate::stories::layouts::Layout;
use crate::stories::model::{Contents, NATS};
use crate::stories::shell::eventually;
use crate::stories::{Outcome, checks};

#[derive(Clone)]
pub(super) struct Backup {
    folder: String,
    host: usize,
    layout: &'static dyn Layout,
    contents: Contents,
    is_complete: bool,
    /// The age in the first host's settings at that time, in days.
    saved_age: u64,
}

impl World<'_> {
    pub(super) fn back_up(&mut self, host: usize, is_complete: bool) -> Outcome {
        let (layout, folder) = (self.hosts.layout, self.new_folder());
        let name = layout.hosts()[host];
        let line = format!("tidings data backup {name} {folder}");
        self.shell.expect(&line, &[i32::from(!is_complete)])?;
        let holders = match layout.has_nats() && is_complete {
            true => vec![host, NATS],
            false => vec![host],
        };
        self.backups.push(Backup {
            folder,
            host,
            layout,
            contents: self.model.contents(&holders, is_complete),
            is_complete,
            saved_age: self.saved_age,
        });
        Ok(())
    }

    fn new_folder(&mut self) -> String {
        self.copies += 1;
        format!("backup{}", self.copies)
    }

    /// The backups on which a host can start, newest first.
    fn backups_of(&self, host: usize) -> Vec<Backup> {
        let fits = |it: &&Backup| it.host == host && it.layout.hosts() == self.hosts.layout.hosts();
        self.backups.iter().rev().filter(fits).cloned().collect()
    }

    pub(super) fn restore(&mut self, host: usize, age: usize) -> Outcome {
        let backups = self.backups_of(host);
        let Some(backup) = backups.get(age).or_else(|| backups.last()) else {
            return Ok(());
        };
        self.replace_folder(backup)?;
        if self.has_several_logs() {
            self.model.restore_own_part(host, &backup.contents);
        } else if !backup.layout.has_nats() && backup.layout.keeping().contains(&host) {
            self.model.restore_log(&backup.contents);
        }
        self.hosts.start(host)
    }

    fn replace_folder(&mut self, backup: &Backup) -> Outcome {
        self.hosts.replace_folder(backup.host, &backup.folder)?;
        // On JetStream, the backup's records count only if they are uploaded.
        let contents = match backup.layout.has_nats() && backup.host > 0 {
            true => &Contents::default(),
            false => &backup.contents,
        };
        self.model.restore_records(backup.host, contents);
        if backup.host == 0 {
            self.saved_age = backup.saved_age;
        }
        Ok(())
    }

    pub(super) fn lose_nats(
        &mut self,
        age: usize,
        aftermath: Aftermath,
        mishap: Mishap,
    ) -> Outcome {
        let backups = Vec::from_iter(self.backups.iter().rev().cloned());
        let Some(backup) = backups.get(age).or_else(|| backups.last()) else {
            return Ok(());
        };
        match aftermath {
            Aftermath::Running => self.hosts.start_all()?,
            _ => self.hosts.stop_all(),
        }
        self.hosts.empty_nats()?;
        self.model.restore_log(&backup.contents);
        self.model.restore_records(NATS, &backup.contents);
        if matches!(aftermath, Aftermath::Running | Aftermath::StartedEarly) {
            self.hosts.start_all()?;
            self.report(0, None)?;
            self.drain(0)?;
        }
        self.upload(backup, mishap)?;
        if aftermath == Aftermath::Replaced {
            for host in self.hosts.all() {
                if let Some(oldest) = self.backups_of(host).last() {
                    self.replace_folder(oldest)?;
                }
            }
        }
        self.hosts.start_all()?;
        // Only a host that kept running remembers the age of the lost stream.
        if aftermath != Aftermath::Running {
            self.stream_age = self.saved_age;
        }
        checks::check_age(self.shell, self.stream_age)
    }

    fn upload(&mut self, backup: &Backup, mishap: Mishap) -> Outcome {
        let (shell, copy) = (self.shell, self.new_folder());
        shell.must(&format!("cp -a {} {copy}", backup.folder))?;
        let mut line = format!("tidings data upload {copy} {}", self.hosts.backbone());
        if !backup.is_complete {
            shell.expect(&line, &[2])?;
            line += " --incomplete";
        }
        let is_served = self.hosts.is_running(0);
        match mishap {
            Mishap::WrongBackup if is_served => self.upload_wrong_backup()?,
            Mishap::Killed(millis) => {
                let (doomed, life) = (shell.spawn("upload", &line), Duration::from_millis(millis));
                shell.must(&format!("sleep {}", life.as_secs_f64()))?;
                shell.note("kill -KILL $upload");
                drop(doomed);
            }
            _ => {}
        }
        let upload = shell.spawn("upload", &line);
        if mishap == Mishap::Report && is_served {
            self.report(1, None)?;
        }
        shell.join("upload", upload)
    }

    pub(super) fn upload_wrong_backup(&mut self) -> Outcome {
        let (shell, copy) = (self.shell, self.new_folder());
        // After a loss, the hosts take a moment to write the records back.
        let records = "nats/jetstream/*/streams/*_records_long/msgs/1.blk";
        eventually(|| shell.must(&format!("test -s {records}")))?;
        shell.must(&format!("cp -a trial {copy}"))?;
        let run = shell.run(&format!(
            "tidings data upload {copy} {}",
            self.hosts.backbone()
        ));
        match run.code {
            2 => Ok(()),
            code => Err(format!(
                "upload: the wrong backup exits with {code}:\n{}",
                run.err
            )),
        }
    }
}
