//! All output of one run in order, so that two runs can be compared.
//!
//! Formatting costs more than most inputs of a machine, so written bytes stay as they are.

use std::fmt;

#[derive(Debug, PartialEq, Eq)]
enum Entry {
    Text(String),
    /// A link, and the bytes that the machine wrote to it.
    Written(usize, Vec<u8>),
}

#[derive(Debug)]
pub(crate) struct Trace {
    /// Each entry with its time in ms.
    entries: Vec<(u64, Entry)>,
    is_compared: bool,
    is_printed: bool,
}

impl Trace {
    pub(crate) fn new(is_compared: bool) -> Self {
        Self {
            entries: Vec::new(),
            is_compared,
            is_printed: std::env::var_os("TIDINGS_TRACE").is_some(),
        }
    }

    pub(crate) fn say(&mut self, ms: u64, what: fmt::Arguments<'_>) {
        if self.is_printed {
            println!("@{ms} {what}");
        }
        if self.is_compared {
            self.entries.push((ms, Entry::Text(fmt::format(what))));
        }
    }

    pub(crate) fn wrote(&mut self, ms: u64, at: usize, bytes: Vec<u8>) {
        if self.is_printed {
            println!("@{ms} {at} writes {bytes:02x?}");
        }
        if self.is_compared {
            self.entries.push((ms, Entry::Written(at, bytes)));
        }
    }

    /// Compares this trace with that of a run whose input was cut into pieces.
    pub(crate) fn assert_same(&self, cut: &Self) {
        assert!(self.is_compared && cut.is_compared);
        for index in 0..self.entries.len().max(cut.entries.len()) {
            let (whole, cut) = (self.entries.get(index), cut.entries.get(index));
            assert_eq!(whole, cut, "the cut of the bytes shows");
        }
    }
}
