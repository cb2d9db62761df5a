//! Assembles JSON values from the input lines of `tidings pub`, so that each value becomes one
//! publication. A value may span lines, and a line may hold several values.
//!
//! A line is accepted or rejected as a whole, so `404 not found` never yields the number 404. After
//! an error, parsing restarts on the second line of the broken value, so a truncated line does not
//! swallow its successors. Lines indented under a broken value are rejected with it.

use std::collections::VecDeque;
use std::io::{BufRead, Cursor};

use super::lines::{Line, MAX_BYTES};
use super::record::{Content, Record};
use crate::values::json;

/// How often an unindented line may trigger a parse of one unfinished value.
const EARLY_PARSES: usize = 16;

/// A batch ends once it has this many records, because a broken value may have millions of lines.
const BATCH_RECORDS: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct JsonStream {
    waiting: VecDeque<Waiting>,
    open: OpenValue,
    /// The line number and indentation of the broken value whose remainder is being rejected.
    broken: Option<(u64, usize)>,
}

/// Input that is still to be parsed.
#[derive(Debug)]
enum Waiting {
    Line(Line),
    /// The later lines of a broken value, and the number of the next one.
    Again(Cursor<Vec<u8>>, u64),
}

/// The lines of a value that is not complete yet.
#[derive(Debug, Default)]
struct OpenValue {
    first_line: u64,
    /// The lines, each followed by `\n`.
    text: Vec<u8>,
    /// Brackets opened and not closed.
    depth: isize,
    parses: usize,
    /// The length of `text` at the last parse.
    parsed_length: usize,
}

impl JsonStream {
    pub(crate) fn feed(&mut self, lines: Vec<Line>) {
        self.waiting.extend(lines.into_iter().map(Waiting::Line));
    }

    /// Whether another batch is due before more input.
    pub(crate) fn has_waiting(&self, at_end: bool) -> bool {
        !self.waiting.is_empty() || at_end && !self.open.text.is_empty()
    }

    /// Returns the next records that the lines so far complete. `at_end` says that no more lines
    /// follow.
    pub(crate) fn batch(&mut self, at_end: bool) -> Vec<Record> {
        let mut records = Vec::new();
        while records.len() < BATCH_RECORDS {
            let is_open = !self.open.text.is_empty();
            let result = match self.next_line() {
                Some(Line {
                    number,
                    bytes: Some(bytes),
                }) => self.push(number, bytes, &mut records),
                Some(overlong) if is_open => {
                    self.waiting.push_front(Waiting::Line(overlong));
                    Err(TOO_LARGE.to_owned())
                }
                Some(overlong) => {
                    records.push(Record::text(overlong));
                    Ok(())
                }
                None if at_end && is_open => self.parse(true, &mut records),
                None => break,
            };
            if let Err(why) = result {
                records.push(self.reject_first_line(why));
            }
        }
        records
    }

    fn next_line(&mut self) -> Option<Line> {
        loop {
            match self.waiting.pop_front()? {
                Waiting::Line(line) => return Some(line),
                Waiting::Again(mut text, number) => {
                    if let bytes @ Some(_) = take_line(&mut text) {
                        self.waiting.push_front(Waiting::Again(text, number + 1));
                        return Some(Line { number, bytes });
                    }
                }
            }
        }
    }

    fn push(
        &mut self,
        number: u64,
        line: Vec<u8>,
        records: &mut Vec<Record>,
    ) -> Result<(), String> {
        if self.open.text.is_empty() {
            if str::from_utf8(&line).is_ok_and(|line| line.trim().is_empty()) {
                return Ok(());
            }
            let closes = matches!(line.trim_ascii_start(), [b'}' | b']', ..]);
            self.broken
                .take_if(|(_, outer)| indentation(&line) <= *outer && !closes);
            if let Some((start, _)) = self.broken {
                let why = format!("it is part of the invalid value on line {start}");
                records.push(invalid(number, why, line));
                return Ok(());
            }
            self.open.first_line = number;
        }
        let open = &mut self.open;
        open.text.extend_from_slice(&line);
        open.text.push(b'\n');
        open.depth += json::depth_change(&line);
        if open.text.len() > MAX_BYTES {
            return Err(TOO_LARGE.to_owned());
        }
        // Parsing after every line would take quadratic time. Parsing only when the brackets
        // balance would let a truncated line hold up a live stream.
        let early = indentation(&line) == 0 && open.parses < EARLY_PARSES;
        if open.depth <= 0 || early || open.text.len() >= 2 * open.parsed_length {
            self.parse(false, records)?;
        }
        Ok(())
    }

    fn parse(&mut self, at_end: bool, records: &mut Vec<Record>) -> Result<(), String> {
        let open = &mut self.open;
        open.parses += 1;
        open.parsed_length = open.text.len();
        match json::read_all(&open.text, open.first_line)? {
            Some(values) => {
                let line = Some(std::mem::take(open).first_line);
                records.extend(values.into_iter().map(|value| Record {
                    line,
                    content: Content::Json(value),
                }));
                Ok(())
            }
            None if at_end => Err("it is not JSON (the input ends inside this value)".to_owned()),
            None => Ok(()),
        }
    }

    /// Rejects the first line of the open value. Its other lines are parsed again.
    fn reject_first_line(&mut self, why: String) -> Record {
        let OpenValue {
            first_line, text, ..
        } = std::mem::take(&mut self.open);
        let mut text = Cursor::new(text);
        let first = take_line(&mut text).unwrap_or_default();
        self.waiting
            .push_front(Waiting::Again(text, first_line + 1));
        self.broken = (json::depth_change(&first) > 0).then(|| (first_line, indentation(&first)));
        invalid(first_line, why, first)
    }
}

const TOO_LARGE: &str = "the JSON value that starts there is too large";

fn take_line(text: &mut Cursor<Vec<u8>>) -> Option<Vec<u8>> {
    text.split(b'\n').next()?.ok()
}

fn indentation(line: &[u8]) -> usize {
    line.len() - line.trim_ascii_start().len()
}

fn invalid(line: u64, why: String, bytes: Vec<u8>) -> Record {
    Record {
        line: Some(line),
        content: Content::Invalid {
            why,
            bytes: Some(bytes),
        },
    }
}

#[cfg(test)]
mod tests {
    use tidings::wire::from_payload;

    use super::super::lines::LineSplitter;
    use super::*;

    fn fed(text: &str) -> JsonStream {
        let mut stream = JsonStream::default();
        stream.feed(LineSplitter::default().feed(text.as_bytes()));
        stream
    }

    /// The values in `text`, with `!N` for a rejected line N.
    fn read(text: &str, at_end: bool) -> String {
        let mut stream = fed(text);
        let shown = stream
            .batch(at_end)
            .into_iter()
            .map(|record| match record.content {
                Content::Json(payload) => {
                    let value: serde_json::Value = from_payload(&payload.unwrap()).unwrap();
                    value.to_string()
                }
                _ => format!("!{}", record.line.unwrap()),
            });
        shown.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn values_are_returned_as_soon_as_their_last_line_arrives() {
        assert_eq!(
            read("[\n  1,\n\n  \"]\"\n]\n\n2 3\n{}{}\n", false),
            "[1,\"]\"] 2 3 {} {}"
        );
    }

    #[test]
    fn a_bad_line_costs_no_other_line() {
        assert_eq!(read("404 not found\n1\n", false), "!1 1");
        assert_eq!(read("{\"a\":\n[1]\n[2]\n", false), "!1 [1] [2]");
        assert_eq!(read("{\"a\":\"cu\n[1]\n", false), "!1 [1]");
        assert_eq!(read("[0,\n[1]\n", true), "!1 [1]");
    }

    #[test]
    fn the_lines_of_a_long_broken_value_are_rejected_in_short_batches() {
        let mut stream = fed(&format!("[\n{}", " 1,\n".repeat(9999)));
        let mut lines = Vec::new();
        while stream.has_waiting(true) {
            let batch = stream.batch(true);
            assert!(batch.len() <= BATCH_RECORDS);
            lines.extend(batch.iter().map(|record| record.line.unwrap()));
        }
        assert_eq!(lines, Vec::from_iter(1..=10_000));
    }

    #[test]
    fn no_fragment_of_a_broken_value_is_returned() {
        assert_eq!(read("[\n  oops,\n  2\n]\n3\n", false), "!1 !2 !3 !4 3");
    }
}
