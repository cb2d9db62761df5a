//! Assembles JSON values from the input lines of `tidings pub`, so that each value becomes one
//! publication. A value may span lines, and a line may hold several values.
//!
//! A line is accepted or rejected as a whole, so `404 not found` never yields the number 404. After
//! an error, parsing restarts on the second line of the broken value, so a truncated line does not
//! swallow its successors. Lines indented under a broken value are rejected with it.

use std::collections::VecDeque;

use super::lines::{Line, MAX_BYTES};
use super::record::{Content, Record};
use crate::values::json;

/// How often an unindented line may trigger a parse of one unfinished value.
const EARLY_PARSES: usize = 16;

#[derive(Debug, Default)]
pub(super) struct JsonStream {
    open: OpenValue,
    /// The line number and indentation of the broken value whose remainder is being rejected.
    broken: Option<(u64, usize)>,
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
    /// Returns the records that `lines` complete. `at_end` says that no more lines follow.
    pub(super) fn feed(&mut self, lines: Vec<Line>, at_end: bool) -> Vec<Record> {
        let (mut lines, mut records) = (VecDeque::from(lines), Vec::new());
        loop {
            let is_open = !self.open.text.is_empty();
            let result = match lines.pop_front() {
                Some(Line {
                    number,
                    bytes: Some(bytes),
                }) => self.push(number, bytes, &mut records),
                Some(overlong) if is_open => {
                    lines.push_front(overlong);
                    Err(TOO_LARGE.to_owned())
                }
                Some(overlong) => {
                    records.push(Record::text(overlong));
                    Ok(())
                }
                None if at_end && is_open => self.parse(true, &mut records),
                None => return records,
            };
            if let Err(why) = result {
                records.push(self.reject_first_line(why, &mut lines));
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

    /// Rejects the first line of the open value, and returns its other lines to `queue`.
    fn reject_first_line(&mut self, why: String, queue: &mut VecDeque<Line>) -> Record {
        let OpenValue {
            first_line,
            mut text,
            ..
        } = std::mem::take(&mut self.open);
        text.pop();
        let mut lines = text.split(|byte| *byte == b'\n').map(<[u8]>::to_vec);
        let first = lines.next().unwrap_or_default();
        let rest: Vec<_> = lines.zip(first_line + 1..).collect();
        for (bytes, number) in rest.into_iter().rev() {
            queue.push_front(Line {
                number,
                bytes: Some(bytes),
            });
        }
        self.broken = (json::depth_change(&first) > 0).then(|| (first_line, indentation(&first)));
        invalid(first_line, why, first)
    }
}

const TOO_LARGE: &str = "the JSON value that starts there is too large";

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
    use super::super::lines::LineSplitter;
    use super::*;

    /// The values in `text`, with `!N` for a rejected line N.
    fn read(text: &str, at_end: bool) -> String {
        let lines = LineSplitter::default().feed(text.as_bytes());
        let records = JsonStream::default().feed(lines, at_end).into_iter();
        let shown = records.map(|record| match record.content {
            Content::Json(value) => value.to_string(),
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
    fn no_fragment_of_a_broken_value_is_returned() {
        assert_eq!(read("[\n  oops,\n  2\n]\n3\n", false), "!1 !2 !3 !4 3");
    }
}
