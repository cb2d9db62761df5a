//! Reads the input of `pub` on a thread of its own, because a read may block indefinitely.
//!
//! Records are passed on after every read, so a typed line is published at once.
//!
//! A time to live counts from when a record was given to `pub`. That is known for the first batch,
//! and for one that a read has waited for. The rest of a file or a full pipe has no such date.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tidings::Now;
use tidings_common::node::Driver;
use tidings_text::{Reader, without_mark};
use tidings_tokio::Node;
use tokio::sync::mpsc;

use super::args::PubArgs;
use super::json_stream::JsonStream;
use super::lines::{LineSplitter, MAX_BYTES};
use super::record::{Content, Record};
use super::stored::StoredLines;
use crate::files::textfile;
use crate::terminal::blocking::Blocking;
use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;

const READ_BYTES: usize = 64 << 10;
/// How long to spend counting the rest of a file after an early end.
const COUNT_TIMEOUT: Duration = Duration::from_millis(500);

/// A read that takes this long has waited for its input.
const LIVE_AFTER: Duration = Duration::from_millis(50);

/// The records of one read.
pub(super) struct Batch {
    pub(super) records: Vec<Record>,
    /// When they were given, if that is known.
    pub(super) given_at: Option<Now>,
}

/// An input that is open, but of which nothing has been read.
pub(super) struct Source {
    reader: Box<dyn Read + Send>,
    name: String,
    /// Whether reading leaves the data in place, as it does in a regular file.
    rereadable: bool,
}

impl Source {
    /// Opens `--message`, the file or standard input.
    pub(super) async fn open(args: &PubArgs) -> Result<Self, Failure> {
        let source = |reader, name: &str, rereadable| Self {
            reader,
            name: name.to_owned(),
            rereadable,
        };
        if let Some(message) = &args.message {
            return Ok(source(
                Box::new(io::Cursor::new(message.clone())),
                "the message",
                true,
            ));
        }
        if args.file == Path::new("-") {
            return Ok(source(
                Box::new(Blocking(io::stdin())),
                "standard input",
                false,
            ));
        }
        let (path, name) = (args.file.clone(), args.file.display().to_string());
        let refuse = |why: &str| {
            Failure::usage(format!(
                "cannot read {name}: {why}. name a file or - for standard input, or publish a text with -m/--message TEXT"
            ))
        };
        // Opening a FIFO blocks until it has a writer.
        let opened = tokio::task::spawn_blocking(move || File::open(path)).await;
        let file = opened
            .unwrap_or_else(|error| Err(error.into()))
            .map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => refuse("no such file"),
                _ => refuse(&error.to_string()),
            })?;
        if args.file.is_dir() {
            return Err(refuse("it is a folder"));
        }
        Ok(source(Box::new(Blocking(file)), &name, args.file.is_file()))
    }

    /// Starts reading records in the format that `args` selects. `node` tells the time, and the
    /// run has `begun` on its clock.
    pub(super) fn start(self, args: &PubArgs, node: Node, begun: Now) -> Input {
        let (sender, batches) = mpsc::channel(1);
        let total = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&total);
        let (raw, json, message) = (args.raw, args.json, args.message.clone());
        let (clears, has_ttl) = (args.clear, args.ttl.is_some());
        let format = match StoredLines::new(args) {
            Some(stored) => Format::Stored(stored),
            None if json => Format::Json(JsonStream::default()),
            None => Format::Text,
        };
        std::thread::spawn(move || {
            let (first, reading_since) = (Cell::new(Some(begun)), Cell::new(Instant::now()));
            let send = |records: Vec<Record>| {
                counter.fetch_add(records.len() as u64, Ordering::Relaxed);
                let is_live = !self.rereadable && reading_since.get().elapsed() >= LIVE_AFTER;
                let first_at = first.take();
                let read_at = (has_ttl && is_live).then(|| node.poll_client(|_, now| now));
                let given_at = read_at.or(first_at);
                let sent = sender.blocking_send(Ok(Batch { records, given_at }));
                reading_since.set(Instant::now());
                sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
            };
            let send_whole = |content| {
                send(vec![Record {
                    line: None,
                    content,
                }])
            };
            let result = match message {
                _ if clears => send_whole(Content::Clearing),
                _ if raw => read_whole(self.reader).and_then(send_whole),
                Some(text) if !json => send_whole(Content::Text(without_mark(&text).to_owned())),
                _ => read_lines(Reader::new(self.reader), format, send),
            };
            if let Err(error) = result {
                let message = format!("cannot read {}: {}", self.name, textfile::describe(&error));
                sender.blocking_send(Err(Failure::usage(message))).ok();
            }
        });
        Input {
            batches,
            total,
            rereadable: self.rereadable,
        }
    }
}

/// The receiving end of the reader thread, which runs at most two reads ahead.
pub(super) struct Input {
    batches: mpsc::Receiver<Result<Batch, Failure>>,
    total: Arc<AtomicU64>,
    rereadable: bool,
}

impl Input {
    /// The next records, or `None` at the end of the input. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Batch>, Failure> {
        self.batches.recv().await.transpose()
    }

    /// Stops reading and returns the number of records read. The rest of a regular file is counted
    /// too, as far as [`COUNT_TIMEOUT`] allows.
    pub(super) async fn close(mut self) -> u64 {
        if self.rereadable {
            let rest = async { while self.batches.recv().await.is_some() {} };
            tokio::time::timeout(COUNT_TIMEOUT, rest).await.ok();
        }
        self.total.load(Ordering::Relaxed)
    }
}

fn read_whole(reader: impl Read) -> io::Result<Content> {
    let mut bytes = Vec::new();
    reader.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Ok(if bytes.len() > MAX_BYTES {
        Content::too_large()
    } else {
        Content::Bytes(bytes)
    })
}

/// How lines become records.
enum Format {
    Text,
    Json(JsonStream),
    Stored(StoredLines),
}

fn read_lines(
    mut reader: impl Read,
    mut format: Format,
    send: impl Fn(Vec<Record>) -> io::Result<()>,
) -> io::Result<()> {
    let mut splitter = LineSplitter::default();
    let (mut buffer, mut has_warned) = (vec![0; READ_BYTES], false);
    loop {
        let length = reader.read(&mut buffer)?;
        let chunk = &buffer[..length];
        // A zero byte is valid UTF-8, so it is no reason to refuse its line.
        if !has_warned && chunk.contains(&0) {
            has_warned = true;
            log(
                "warning: the input has a zero byte, so it may be UTF-16 without a byte order mark, or UTF-32. if so, save it as UTF-8",
            );
        }
        let lines = splitter.feed(chunk);
        match &mut format {
            Format::Text => send(lines.into_iter().map(Record::text).collect())?,
            Format::Json(json) => {
                json.feed(lines);
                send(json.batch(chunk.is_empty()))?;
                while json.has_waiting(chunk.is_empty()) {
                    send(json.batch(chunk.is_empty()))?;
                }
            }
            Format::Stored(stored) => {
                send(lines.into_iter().filter_map(|it| stored.read(it)).collect())?;
            }
        }
        if chunk.is_empty() {
            return Ok(());
        }
    }
}
