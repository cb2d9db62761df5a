//! Measures an outbox in a sealed realm of `tidings up`, beside a live stream without one.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidings_mio::Node;
use tidings_mio::files::NodeConfig;

use crate::process::{Process, STARTUP, folder_bytes, peak_memory};
use crate::{Result, report};

const TITLE: &str = "Storing and draining";
const TOPIC: &str = "bench/site/pump";
/// With its CBOR head, the payload has 256 bytes.
const TEXT_BYTES: usize = 254;
/// The longest time for one job.
const PATIENCE: Duration = Duration::from_secs(1800);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of facts. Each value gives a column
    #[arg(long, value_delimiter = ',', default_values_t = [10_000, 2_000_000])]
    count: Vec<u64>,
    /// Replace the table in this Markdown page
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct JobArgs {
    #[arg(value_enum)]
    job: Job,
    /// The member's folder
    member: PathBuf,
    count: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Job {
    /// Submits and flushes without an outbox.
    Live,
    /// Submits and flushes without a link.
    Store,
    /// Opens the outbox and sends one fact, without a link.
    Start,
    Drain,
    /// Submits and drains at once.
    Through,
}

pub(crate) fn run(args: &Args, tidings: &Path) -> Result<()> {
    let columns = args.count.iter().map(|count| measure(tidings, *count));
    let table = report::columns(&columns.collect::<Result<Vec<_>>>()?);
    println!("\n## {TITLE}\n\n{table}");
    let mut page = args.write.iter();
    page.try_for_each(|page| report::write(page, TITLE, &table))
}

fn measure(tidings: &Path, count: u64) -> Result<report::Column> {
    let folder = TempDir::new()?;
    let command = |line: &str| {
        let mut command = Command::new(tidings);
        command.args(line.split(' ')).current_dir(&folder);
        command
    };
    let up = Process::start(&mut command(
        "up team --group bench/site --keep 7d --listen tcp://127.0.0.1:0",
    ))?;
    while !up
        .line(STARTUP)?
        .ok_or("up is silent")?
        .contains("invite team")
    {}
    if !command("invite team pump").output()?.status.success() {
        return Err("tidings invite has failed".into());
    }
    let member = folder.path().join("pump");
    let job = |job: &str| -> Result<[f64; 2]> {
        eprintln!("{count} facts: {job}");
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["outbox-job", job])
            .arg(&member)
            .arg(count.to_string());
        let process = Process::start(&mut command)?;
        let line = process.line(PATIENCE)?.ok_or("a job takes too long")?;
        let (seconds, memory) = line.split_once(' ').ok_or("a job has no result")?;
        Ok([seconds.parse()?, memory.parse()?])
    };
    let file = || Ok::<_, std::io::Error>(member.join("outbox/outbox.sqlite").metadata()?.len());
    let rate = |seconds: f64| format!("{:.0}", count as f64 / seconds / 1000.0);
    let mib = |bytes: u64| format!("{:.2}", bytes as f64 / f64::from(1 << 20));

    let ([live, _], [store, _]) = (job("live")?, job("store")?);
    let (full, [start, _]) = (file()?, job("start")?);
    let [drain, memory] = job("drain")?;
    let (drained, whole) = (file()?, folder_bytes(&member.join("outbox"))?);
    let [through, _] = job("through")?;
    Ok(vec![
        ("Facts", report::grouped(count)),
        (
            "Live stream without an outbox, thousands per second",
            rate(live),
        ),
        ("`submit` without a link, thousands per second", rate(store)),
        ("Draining that backlog, thousands per second", rate(drain)),
        (
            "`submit` and draining at once, thousands per second",
            rate(through),
        ),
        (
            "`open` and the first `send` behind that backlog, ms",
            format!("{:.0}", start * 1000.0),
        ),
        ("Peak memory while draining, MiB", format!("{memory:.0}")),
        (
            "Database before and after the drain, MiB",
            format!("{}, {}", mib(full), mib(drained)),
        ),
        ("Folder after the drain, MiB", mib(whole)),
    ])
}

/// Prints the seconds that the job takes, and its peak memory in MiB.
pub(crate) fn run_job(
    &JobArgs {
        job,
        ref member,
        count,
    }: &JobArgs,
) -> Result<()> {
    let mut config = NodeConfig::load(member.join("node.toml"))?;
    config.outbox = (job != Job::Live).then(|| member.join("outbox"));
    // Nobody answers at this port.
    let silent = TcpListener::bind("127.0.0.1:0")?;
    if matches!(job, Job::Store | Job::Start) {
        config.stations = vec![format!("tcp://{}", silent.local_addr()?)];
    }
    let (text, mut began) = ("x".repeat(TEXT_BYTES), Instant::now());
    let node = Node::open(config)?;
    if job != Job::Drain {
        node.send(TOPIC, &text)?;
    }
    if matches!(job, Job::Live | Job::Store | Job::Through) {
        began = Instant::now();
        (0..count).try_for_each(|_| node.submit(TOPIC, &text))?;
        node.flush()?;
    }
    if matches!(job, Job::Drain | Job::Through) {
        node.drain(PATIENCE)?;
    }
    let seconds = began.elapsed().as_secs_f64();
    node.finish()?;
    println!("{seconds} {}", peak_memory(&[std::process::id()])?);
    Ok(())
}
