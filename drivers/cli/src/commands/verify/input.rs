//! Reads a file that `tidings verify` checks, or standard input. It shows the progress on a
//! terminal, because a large export takes a while.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::{Duration, Instant};

use bytesize::ByteSize;

use crate::terminal::blocking::Blocking;
use crate::terminal::format::stderr_is_terminal;
use crate::terminal::stderr::progress;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// When the next progress row is due. Only a terminal gets any.
pub(super) struct Progress(Option<Instant>);

impl Progress {
    pub(super) fn new() -> Self {
        Self(stderr_is_terminal().then(|| Instant::now() + PROGRESS_INTERVAL))
    }

    pub(super) fn show_if_due(&mut self, row: impl Display) {
        if self.0.is_some_and(|due| Instant::now() >= due) {
            self.0 = Some(Instant::now() + PROGRESS_INTERVAL);
            progress(row);
        }
    }
}

pub(super) struct Input {
    reader: Box<dyn Read>,
    /// The file's length, or 0 if it is unknown.
    length: u64,
    done: u64,
    progress: Progress,
}

impl Input {
    pub(super) fn open(file: &Path) -> io::Result<Self> {
        let (reader, length): (Box<dyn Read>, _) = match file.as_os_str() == "-" {
            true => (Box::new(Blocking(io::stdin())), 0),
            false => {
                let file = File::open(file)?;
                let length = file.metadata()?.len();
                (Box::new(file), length)
            }
        };
        Ok(Self {
            reader,
            length,
            done: 0,
            progress: Progress::new(),
        })
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.done += length as u64;
        let (done, progress) = (ByteSize(self.done), &mut self.progress);
        match self.length {
            0 => progress.show_if_due(format_args!("read {done}")),
            all => progress.show_if_due(format_args!("read {done} of {}", ByteSize(all))),
        }
        Ok(length)
    }
}
