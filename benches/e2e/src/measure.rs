//! One run of one system under one load.

use std::process::Command;
use std::time::Duration;

use crate::Result;
use crate::job::{Finished, Job, Role};
use crate::load::{Load, System};
use crate::message::now;
use crate::process::{Process, STARTUP, cpu, peak_memory, tcp_bytes};
use crate::realm;
use crate::server::{Programs, Servers};

/// How often the servers' memory is read.
const TICK: Duration = Duration::from_millis(250);
/// How long each of a worker's clients may take to connect.
const CONNECTING: Duration = Duration::from_millis(100);
/// Ticks between two progress lines.
const PROGRESS_TICKS: usize = 40;

/// The figures of one run.
#[derive(Debug, Default)]
pub(crate) struct Sample {
    /// Microseconds per message at the publishers, the servers and the subscribers.
    pub(crate) cpu: [f64; 3],
    /// TCP payload per message: from the publishers, to the publishers, and to one subscriber.
    pub(crate) bytes: [f64; 3],
    pub(crate) per_second: f64,
    /// The median and the 99th percentile, in milliseconds.
    pub(crate) latency: [f64; 2],
    /// The servers' peak memory after each quarter of the run's time, in MiB.
    pub(crate) server_memory: [f64; 4],
    /// The peak memory of the publishers and subscribers together, in MiB.
    pub(crate) client_memory: f64,
}

impl Sample {
    pub(crate) fn total_cpu(&self) -> f64 {
        self.cpu.iter().sum()
    }
}

/// Fails unless every subscriber receives every message.
pub(crate) fn run(system: System, load: Load, programs: &Programs) -> Result<Sample> {
    let mut servers = Servers::new()?;
    let started = servers
        .start(system, programs)
        .and_then(|()| (1..load.stations).try_for_each(|_| servers.add_station(system, programs)));
    let sample = started.and_then(|()| carry(system, load, programs, &servers));
    sample.map_err(|error| format!("{error}. the server's log follows\n{}", servers.log()).into())
}

/// Like [`run`], on servers that have started.
pub(crate) fn carry(
    system: System,
    load: Load,
    programs: &Programs,
    servers: &Servers,
) -> Result<Sample> {
    if system == System::Private {
        let members = load.subscribers + load.publishers;
        realm::admit(&programs.tidings, servers.folder(), members)?;
    }
    let job = |(client, role)| Job {
        role,
        system,
        load,
        address: servers.address.clone(),
        command: programs.tidings.clone(),
        folder: servers.folder().to_owned(),
        client,
    };
    let roles = (0..load.subscribers)
        .map(|_| Role::Subscriber)
        .chain([Role::Publisher]);
    let workers = roles
        .enumerate()
        .map(|one| Worker::start(&job(one), programs));
    transfer(load, &servers.ids(), workers.collect::<Result<_>>()?)
}

/// A publisher or subscriber that has connected.
struct Worker {
    process: Process,
    /// The process whose costs count.
    measured: u32,
}

impl Worker {
    fn start(job: &Job, programs: &Programs) -> Result<Self> {
        let mut command = Command::new(&programs.clients);
        let process = Process::start(command.arg("--job").arg(serde_json::to_string(job)?))?;
        let measured = process
            .line(STARTUP + CONNECTING * u32::try_from(job.load.publishers)?)?
            .ok_or("a client did not connect")?
            .parse()?;
        Ok(Self { process, measured })
    }
}

/// Measures from the first publication to the last delivery. The last worker is the publisher.
fn transfer(load: Load, servers: &[u32], mut workers: Vec<Worker>) -> Result<Sample> {
    let clients: Vec<u32> = workers.iter().map(|worker| worker.measured).collect();
    let (subscribers, publisher) = clients.split_at(load.subscribers);
    let read_cpu = || Result::Ok([cpu(publisher)?, cpu(servers)?, cpu(subscribers)?]);
    let read_bytes = || {
        let ([up, back], [_, down]) = (tcp_bytes(publisher)?, tcp_bytes(subscribers)?);
        Result::Ok([up, back, down / load.subscribers as f64])
    };
    let (sent_before, before, start) = (read_bytes()?, read_cpu()?, now());
    let deadline = start + STARTUP + Duration::from_millis(5 * load.count);
    workers[load.subscribers].process.signal()?;

    let (mut all, mut memory) = (Finished::default(), Vec::new());
    for worker in workers.iter().rev() {
        let finished: Finished = loop {
            let line = worker.process.line(TICK)?;
            let peak = *memory.push_mut(peak_memory(servers)?);
            match line {
                Some(line) => break serde_json::from_str(&line)?,
                None if now() > deadline => return Err("some messages did not arrive".into()),
                None if memory.len().is_multiple_of(PROGRESS_TICKS) => {
                    eprintln!("  {} s, server at {peak:.0} MiB", (now() - start).as_secs());
                }
                None => {}
            }
        };
        all.at = all.at.max(finished.at);
        all.latency = all.latency.max(finished.latency);
    }
    let (after, count) = (read_cpu()?, load.count as f64);
    let sent = read_bytes()?;
    Ok(Sample {
        bytes: std::array::from_fn(|way| (sent[way] - sent_before[way]) / count),
        cpu: std::array::from_fn(|party| (after[party] - before[party]) / count),
        per_second: count / (all.at - start).as_secs_f64(),
        latency: all.latency.map(|latency| latency.as_secs_f64() * 1000.0),
        server_memory: [1, 2, 3, 4].map(|quarter| memory[(memory.len() - 1) * quarter / 4]),
        client_memory: peak_memory(&clients)?,
    })
}
