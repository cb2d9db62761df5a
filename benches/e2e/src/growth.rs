//! Runs each job of a fleet at one size and at ten times that, and compares what they cost.

mod cost;
mod fleet;
mod readings;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use self::cost::Cost;
use self::fleet::{Fleet, Round};
use self::readings::Expected;
use crate::client::GROUP;
use crate::job::member;
use crate::process::{Process, run_in};
use crate::realm::FOLDER;
use crate::{Result, report};

const TITLE: &str = "Ten times the fleet";
/// The longest time that a process may stay silent.
const PATIENCE: Duration = Duration::from_secs(900);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The members of the smaller fleet. Each publishes on two topics
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u32).range(100..))]
    members: u32,
    /// Keep each fleet's folder, for profiling
    #[arg(long)]
    keep: bool,
    /// Replace the table in this Markdown page
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

pub(crate) fn run(args: &Args, tidings: &Path) -> Result<()> {
    let measure = |members| -> Result<_> {
        let mut folder = TempDir::new()?;
        folder.disable_cleanup(args.keep);
        eprintln!("{members} members, in {}", folder.path().display());
        let site = Site { tidings, folder };
        let rows = site.run_jobs(members);
        if !args.keep {
            eprintln!("removing the members' folders, which takes minutes on some disks");
        }
        rows.map_err(|error| format!("{error}. the processes logged:\n{}", site.last_logs()).into())
    };
    let members = args.members as usize;
    let table = cost::table(&measure(members)?, &measure(10 * members)?);
    println!("\n## {TITLE}\n\n{table}");
    let mut page = args.write.iter();
    page.try_for_each(|page| report::write(page, TITLE, &table))
}

/// The folder of one realm and its members.
struct Site<'a> {
    tidings: &'a Path,
    folder: TempDir,
}

impl Site<'_> {
    fn run_jobs(&self, members: usize) -> Result<Vec<cost::Row>> {
        let mut rows = Vec::new();
        let mut add = |job, command: Option<Cost>, station: Cost| {
            eprintln!("{job}: the command {command:.2?}, the station {station:.2?}");
            rows.push(cost::Row {
                job,
                command,
                station,
            });
        };
        let up = self.start_up(&format!(
            "--group {GROUP} --keep 7d --listen tcp://127.0.0.1:0"
        ))?;
        run_in(
            self.folder.path(),
            Command::new(self.tidings).args(["invite", FOLDER, "reader"]),
        )?;
        let (invite, station) = Cost::during(&up, || self.invite(members))?;
        add("Inviting", Some(invite), station);

        let fleet = Fleet::load(self.folder.path(), members)?;
        fleet.send(Round::First)?;
        up.stop()?;
        let up = self.start_up("")?;
        add("Starting `up`", None, Cost::once_idle(&up)?);

        let (sub, station) = Cost::during(&up, || self.join(&fleet))?;
        add("Joining", Some(sub), station);

        fleet.send(Round::Third)?;
        let newest = || Expected::readings(&fleet, &[Round::Third]);
        let all = Expected::readings(&fleet, &[Round::First, Round::Second, Round::Third]);
        for (job, flags, expected) in [
            (
                "Resuming",
                "--resume position",
                newest().and_removed(&fleet),
            ),
            ("Replaying", "--since start", all.and_removed(&fleet)),
            ("`--last`", "--last", newest()),
        ] {
            let (sub, station) = Cost::during(&up, || {
                let sub = self.start_sub(&format!("{flags} --until-now"))?;
                Cost::until_exit(sub, |sub| expected.check(sub, PATIENCE))
            })?;
            add(job, Some(sub), station);
        }
        up.stop()?;
        Ok(rows)
    }

    fn invite(&self, members: usize) -> Result<Cost> {
        let names: String = (0..members).map(|number| member(number) + "\n").collect();
        fs::write(self.folder.path().join("names"), names)?;
        let invite = self.start("invite", &format!("{FOLDER} --names names"))?;
        Cost::until_exit(invite, |_| Ok(()))
    }

    /// Starts a reader, which meets every sequence at its second reading.
    fn join(&self, fleet: &Fleet) -> Result<Cost> {
        let expected = Expected::readings(fleet, &[Round::Second]);
        let count = fleet.readings(Round::Second).count();
        let sub = self.start_sub(&format!("--resume position --count {count}"))?;
        let began = Instant::now();
        while !fs::read_to_string(self.log_file("sub"))?.contains("carried by") {
            if began.elapsed() > PATIENCE {
                return Err("the reader has not subscribed".into());
            }
            thread::sleep(Duration::from_millis(10));
        }
        Cost::until_exit(sub, |sub| {
            fleet.send(Round::Second)?;
            expected.check(sub, PATIENCE)
        })
    }

    fn start_up(&self, flags: &str) -> Result<Process> {
        let up = self.start("up", &format!("{FOLDER} {flags}"))?;
        while !up
            .line(PATIENCE)?
            .ok_or("up is silent")?
            .ends_with("is ready")
        {}
        Ok(up)
    }

    fn start_sub(&self, flags: &str) -> Result<Process> {
        let common = "--config reader/node.toml --from invited --json";
        self.start("sub", &format!("{GROUP}/** {common} {flags}"))
    }

    fn start(&self, name: &str, arguments: &str) -> Result<Process> {
        let mut command = Command::new(self.tidings);
        command.arg(name).args(arguments.split_whitespace());
        command.stderr(File::create(self.log_file(name))?);
        Process::start(command.current_dir(&self.folder))
    }

    fn log_file(&self, command: &str) -> PathBuf {
        self.folder.path().join(command).with_extension("log")
    }

    fn last_logs(&self) -> String {
        let ends = ["up", "invite", "sub"].map(|command| {
            let log = fs::read_to_string(self.log_file(command)).unwrap_or_default();
            let lines = Vec::from_iter(log.lines());
            lines[lines.len().saturating_sub(10)..].join("\n")
        });
        ends.join("\n\n")
    }
}
