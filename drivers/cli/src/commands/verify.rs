//! `tidings verify`: checks a file of signed facts, and prints the ranges that it proves.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::Args;
use tidings::{NodeId, RealmId};
use tidings_common::files::load_group_keys;
use tidings_common::json::{Report, SequenceRange, Verifier, VerifyError};
use tidings_tokio::StaticResolver;

use super::subscribe::args::{Source, parse_source};
use crate::terminal::blocking::Blocking;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::{count, printable, stderr_is_terminal};
use crate::terminal::stderr::{log, progress};
use crate::values::parse;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// The output of sub --json --signed, or - for standard input
    #[arg(value_parser = parse::path_flag())]
    file: PathBuf,
    /// The publishers to accept: open, or node:ID (repeatable) [default: open]
    #[arg(long, value_name = "SOURCE", value_parser = parse_source)]
    from: Vec<Source>,
    /// Group keys from tidings group keygen, to check sealed facts
    #[arg(long, value_name = "FILE", value_parser = parse::path_flag())]
    keys: Option<PathBuf>,
}

/// Runs `tidings verify`.
pub(crate) fn run(args: &VerifyArgs) -> Result<Exit, Failure> {
    let mut verifier = Verifier::new();
    if let Some(publishers) = publishers(&args.from)? {
        verifier = verifier.publishers(publishers);
    }
    if let Some(file) = &args.keys {
        let secrets = load_group_keys(file)?.into_iter();
        verifier = verifier.keys(secrets.fold(StaticResolver::new(), StaticResolver::group));
    }
    let verified = Input::open(args)
        .map_err(VerifyError::Read)
        .and_then(|input| verifier.verify(BufReader::with_capacity(1 << 16, input)));
    let report = verified.map_err(|error| {
        let exit = match error {
            VerifyError::Read(_) | VerifyError::TemporaryFile(_) => Exit::Usage,
            _ => Exit::Lost,
        };
        Failure::new(
            exit,
            format!("cannot verify {}: {error}", args.file.display()),
        )
    })?;
    // This message also replaces the progress row.
    log(match args.from[..] {
        [] | [Source::Open] => {
            "any publisher was accepted. compare the ids below, or name them with --from node:ID"
        }
        _ => "each fact is from a listed publisher",
    });
    print(&describe(&report))
}

/// The listed publishers, or `None` if anybody is accepted.
fn publishers(from: &[Source]) -> Result<Option<Vec<NodeId>>, Failure> {
    if matches!(from, [] | [Source::Open]) {
        return Ok(None);
    }
    let nodes = from.iter().map(|source| match source {
        Source::Node(id) => Ok(Some(*id)),
        _ => Err(Failure::usage(
            "cannot verify: --from takes open alone, or node:ID. list each member as node:ID",
        )),
    });
    nodes.collect()
}

fn describe(report: &Report) -> String {
    let mut text: String = report.ranges.iter().map(describe_range).collect();
    text += &format!(
        "verified {}, late {}, repeated {}, unsigned notices {}\n",
        count(report.facts),
        count(report.late),
        count(report.repeated),
        count(report.notices),
    );
    if report.unsequenced > 0 {
        text += &format!(
            "facts in no range, because they are anycast or have no epoch: {}\n",
            count(report.unsequenced)
        );
    }
    let lacking = report.ranges.iter().filter(|range| range.lacks_start);
    text.extend(lacking.map(describe_lacking_start));
    text + "each range above is complete. the file proves nothing about earlier or later numbers, or about other epochs, topics and publishers\n"
}

fn describe_range(range: &SequenceRange) -> String {
    let (sequence, first, last) = (sequence(range), range.first, range.last);
    format!("{sequence}: numbers {first} to {last}\n")
}

fn describe_lacking_start(range: &SequenceRange) -> String {
    let numbers = match range.first - 1 {
        1 => "number 1".to_owned(),
        last => format!("numbers 1 to {last}"),
    };
    format!(
        "warning: the file lacks {numbers} of {}, although that run began after the file's first fact. that is a loss, unless the export began with --last\n",
        sequence(range)
    )
}

fn sequence(range: &SequenceRange) -> String {
    let (publisher, epoch) = (range.publisher, range.epoch);
    let realm = match RealmId::of_topic(&range.topic) == Some(range.realm) {
        true => String::new(),
        false => format!(" in realm {}", range.realm),
    };
    let topic = printable(&range.topic);
    format!("{topic}{realm} from {publisher}, epoch {epoch}")
}

/// The file to check. On a terminal, it shows how much has been read.
struct Input {
    reader: Box<dyn Read>,
    /// The file's length, or 0 if it is unknown.
    length: u64,
    done: u64,
    next_progress: Option<Instant>,
}

impl Input {
    fn open(args: &VerifyArgs) -> io::Result<Self> {
        let (reader, length): (Box<dyn Read>, _) = match args.file.as_os_str() == "-" {
            true => (Box::new(Blocking(io::stdin())), 0),
            false => {
                let file = File::open(&args.file)?;
                let length = file.metadata()?.len();
                (Box::new(file), length)
            }
        };
        Ok(Self {
            reader,
            length,
            done: 0,
            next_progress: stderr_is_terminal().then(|| Instant::now() + PROGRESS_INTERVAL),
        })
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.done += length as u64;
        if self.next_progress.is_some_and(|due| Instant::now() >= due) {
            self.next_progress = Some(Instant::now() + PROGRESS_INTERVAL);
            match self.length {
                0 => progress(format_args!("read {}", ByteSize(self.done))),
                all => progress(format_args!(
                    "read {} of {}",
                    ByteSize(self.done),
                    ByteSize(all)
                )),
            }
        }
        Ok(length)
    }
}
