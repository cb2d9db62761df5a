//! `tidings pub` and `tidings sub` over pipes. Each command exits when its pipe closes.

use std::io::{self, BufRead, BufReader, BufWriter, PipeReader, PipeWriter, Write};
use std::process::Command;

use super::{Publisher, Subscriber, TOPIC};
use crate::Result;
use crate::job::Job;
use crate::message::Ledger;

/// The capacity of a pipe.
const BUFFER: usize = 64 << 10;

pub(crate) struct Sender {
    process: u32,
    input: BufWriter<PipeWriter>,
}

impl Publisher for Sender {
    async fn connect(job: &Job) -> Result<Self> {
        let (reader, writer) = io::pipe()?;
        let mut command = command(job, "pub");
        command.stdin(reader);
        // Any first line shows that the command has connected.
        Ok(Self {
            process: start(command, "")?,
            input: BufWriter::with_capacity(BUFFER, writer),
        })
    }

    async fn send(&mut self, payload: String) -> Result<()> {
        Ok(writeln!(self.input, "{payload}")?)
    }

    async fn finish(&mut self) -> Result<()> {
        Ok(self.input.flush()?)
    }

    fn process(&self) -> u32 {
        self.process
    }
}

pub(crate) struct Receiver {
    process: u32,
    output: BufReader<PipeReader>,
    line: Vec<u8>,
}

impl Subscriber for Receiver {
    async fn connect(job: &Job) -> Result<Self> {
        let (reader, writer) = io::pipe()?;
        let mut command = command(job, "sub");
        command.args(["--from", "open"]).stdout(writer);
        Ok(Self {
            process: start(command, "carried by 1")?,
            output: BufReader::with_capacity(BUFFER, reader),
            line: Vec::new(),
        })
    }

    async fn receive(&mut self, ledger: &mut Ledger) -> Result<()> {
        self.line.clear();
        self.output.read_until(b'\n', &mut self.line)?;
        ledger.record(self.line.trim_ascii_end())
    }

    fn process(&self) -> u32 {
        self.process
    }
}

fn command(job: &Job, name: &str) -> Command {
    let mut command = Command::new(&job.command);
    command.args([name, TOPIC, "--station", &job.address]);
    command
}

/// Starts a command, waits until it logs `ready`, and returns its process id.
fn start(mut command: Command, ready: &str) -> Result<u32> {
    let (reader, writer) = io::pipe()?;
    let process = command.stderr(writer).spawn()?.id();
    drop(command);
    let mut log = BufReader::new(reader).lines().map_while(io::Result::ok);
    log.find(|line| line.contains(ready))
        .ok_or("the command ended early")?;
    std::thread::spawn(|| log.for_each(drop));
    Ok(process)
}
