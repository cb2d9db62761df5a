//! Answers a station's `Read` with one page of the log's entries that match a filter.
//!
//! The *spans*, an index by topic, let the read skip other topics, and the *marks* select the last
//! values (each topic's newest entry) if only those are wanted. A page ends at the requested size
//! or after `MAX_WORK`, so that a filter with few matches cannot hold up commits. It may thus be
//! empty, and `through` says where to continue. A page reports damage only before its first entry.
//! Later damage ends the page, so that the station can report the loss at the right place.

use std::ops::{ControlFlow, RangeInclusive};

use rusqlite::Result;
use tidings::store::{Page, Read};

use super::entries::{self, SEEK_WORK, break_if};
use super::marks::{BLOCK, Marks};
use super::meta::Meta;
use super::packing::Stored;
use super::spans::{self, Filter, Selection};
use crate::sqlite::rows::Rows;

/// The work for one page, in bytes read.
const MAX_WORK: u64 = 2 << 20;
/// Fewer last values than this are cheaper to read than their span's row.
const FEW_MARKS: usize = 16;

/// With `marks`, the page has only last values.
///
/// If the disk fails, the page ends early. The call fails if the page has not advanced by then.
pub(super) fn page(rows: &Rows, meta: &Meta, marks: Option<&Marks>, read: &Read) -> Result<Page> {
    let mut reader = Reader {
        rows,
        meta,
        read,
        filter: read.filter.as_deref().map(Filter::new),
        until: read.until,
        page: Page {
            entries: Vec::new(),
            through: read.after,
            is_damaged: false,
        },
        bytes: 0,
        work: 0,
        is_ended: false,
    };
    let result = match marks {
        Some(marks) => reader.read_last_values(marks),
        None => reader.read_entries(),
    };
    match result {
        Err(error) if reader.page.through == read.after => Err(error),
        _ => Ok(reader.page),
    }
}

struct Reader<'a> {
    rows: &'a Rows,
    meta: &'a Meta,
    read: &'a Read,
    filter: Option<Filter<'a>>,
    until: u64,
    page: Page,
    bytes: usize,
    work: u64,
    /// Whether the page is full, or has reached later damage.
    is_ended: bool,
}

impl Reader<'_> {
    fn read_entries(&mut self) -> Result<()> {
        let Some(first) = self.next() else {
            return Ok(());
        };
        // While every entry matches, a span has nothing to add.
        entries::walk(self.rows, first..=self.until, |number, entry| {
            self.visit(number, entry)?;
            break_if(entry.is_some_and(|entry| !self.is_wanted(entry.topic.as_bytes())))
        })?;
        while let Some(next) = self.next() {
            match self.select(next)? {
                Some(span) => {
                    self.fetch(&span.numbers, span.through)?;
                    self.work += span.work;
                }
                None => self.walk(next..=self.until)?,
            }
        }
        Ok(())
    }

    fn read_last_values(&mut self, marks: &Marks) -> Result<()> {
        // Doubtful marks count as damage just before the newest of them, so one page reports them.
        if self.meta.doubtful > self.read.after {
            let doubtful = self.meta.doubtful.min(self.until);
            if doubtful > self.read.after + 1 {
                self.until = doubtful - 1;
            } else {
                self.page.is_damaged = true;
            }
        }
        while let Some(next) = self.next() {
            let block = next / BLOCK;
            let marks = marks.get(self.rows, block)?;
            if marks.is_damaged && self.report_damage().is_break() {
                break;
            }
            let mut through = block * BLOCK + (BLOCK - 1);
            let mut numbers: Vec<_> = marks.numbers(block).filter(|n| *n >= next).collect();
            let mut work = SEEK_WORK;
            if numbers.len() >= FEW_MARKS
                && let Some(span) = self.select(next)?
            {
                numbers.retain(|number| span.numbers.binary_search(number).is_ok());
                through = through.min(span.through);
                work += span.work;
            }
            self.fetch(&numbers, through)?;
            self.work += work;
        }
        Ok(())
    }

    /// Returns the next number to search, unless the page is complete.
    fn next(&self) -> Option<u64> {
        let is_open = !self.is_ended && self.work < MAX_WORK && self.page.through < self.until;
        is_open.then(|| self.page.through + 1)
    }

    /// Returns the wanted numbers of a span in order, if there is a filter and a span.
    fn select(&self, from: u64) -> Result<Option<Selection>> {
        let Some(filter) = self.filter else {
            return Ok(None);
        };
        let mut span = spans::select(self.rows, self.meta, from, filter, true)?;
        if let Some(span) = &mut span {
            span.numbers.sort_unstable();
        }
        Ok(span)
    }

    /// Reads the ascending `numbers`, which are the only candidates up to `through`.
    fn fetch(&mut self, numbers: &[u64], through: u64) -> Result<()> {
        let through = through.min(self.until);
        let numbers = &numbers[..numbers.partition_point(|number| *number <= through)];
        for run in numbers.chunk_by(|a, b| a + 1 == *b) {
            self.walk(run[0]..=run[run.len() - 1])?;
            self.work += SEEK_WORK;
            if self.next().is_none() {
                return Ok(());
            }
        }
        self.page.through = through;
        Ok(())
    }

    fn walk(&mut self, numbers: RangeInclusive<u64>) -> Result<()> {
        entries::walk(self.rows, numbers, |number, entry| {
            self.visit(number, entry)
        })
    }

    fn visit(&mut self, number: u64, entry: Option<Stored<'_>>) -> ControlFlow<()> {
        match entry {
            None => self.report_damage()?,
            Some(entry) if self.is_wanted(entry.topic.as_bytes()) => {
                let entry = self.page.entries.push_mut(entry.to_entry(number));
                self.bytes += entry.bytes.len();
                self.is_ended = self.bytes >= self.read.max_bytes;
            }
            Some(_) => {}
        }
        self.page.through = number;
        self.work += entries::work(entry);
        break_if(self.next().is_none())
    }

    /// Breaks if the damage belongs to the next page.
    fn report_damage(&mut self) -> ControlFlow<()> {
        if self.page.entries.is_empty() {
            self.page.is_damaged = true;
        } else {
            self.is_ended = true;
        }
        break_if(self.is_ended)
    }

    fn is_wanted(&self, topic: &[u8]) -> bool {
        topic.is_empty() || self.filter.is_none_or(|filter| filter.matches(topic))
    }
}
