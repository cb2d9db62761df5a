//! Reads a file that `tidings verify` checks, or standard input. It shows the progress on a
//! terminal, because a large export takes a while.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bytesize::ByteSize;

use crate::terminal::blocking::Blocking;
use crate::terminal::progress::Throttle;

pub(super) struct Input {
    reader: Box<dyn Read>,
    /// The file's length, or 0 if it is unknown.
    length: u64,
    done: u64,
    throttle: Option<Throttle>,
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
            throttle: Throttle::if_terminal(),
        })
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        self.done += length as u64;
        if let Some(throttle) = &mut self.throttle {
            throttle.show_if_due(|| match self.length {
                0 => format!("read {}", ByteSize(self.done)),
                all => format!("read {} of {}", ByteSize(self.done), ByteSize(all)),
            });
        }
        Ok(length)
    }
}
