//! Reads TOML tables key by key, and reports each error with its key and line. Unknown keys are
//! errors.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use strsim::osa_distance;
use toml::de::{DeTable, DeValue};
use toml_writer::{ToTomlValue, TomlStringBuilder};

use super::{FileError, parse, textfile};
use crate::secrets;

const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// An error in a file, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub file: PathBuf,
    /// The line, counted from 1. Zero means the whole file.
    pub line: usize,
    /// The dotted key. Empty if the error concerns no key.
    pub key: String,
    pub what: String,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&secrets::hide(&self.file.to_string_lossy()))?;
        if self.line > 0 {
            write!(f, ":{}", self.line)?;
        }
        if !self.key.is_empty() {
            write!(f, ": {}", secrets::hide(&self.key))?;
        }
        write!(f, ": {}", secrets::hide(&self.what))
    }
}

/// One line with the first error and the number of further errors.
pub fn first(faults: &[Fault]) -> String {
    let first = faults.first().map_or_else(String::new, Fault::to_string);
    match faults.len() {
        0 | 1 => first,
        all => format!("{first}, and {} more", all - 1),
    }
}

/// Like [`read_config`], for a file that is not parsed as TOML.
pub fn read_text(file: &Path) -> Result<String, FileError> {
    let text = textfile::read(file, MAX_CONFIG_BYTES);
    text.map(|text| text.to_string())
        .map_err(|error| config_error(file, &[unreadable(file, &error)]).caused_by(error.kind()))
}

/// Reads the text of a configuration file.
pub fn read_config(file: &Path) -> Result<String, Vec<Fault>> {
    let text = textfile::read(file, MAX_CONFIG_BYTES);
    text.map(|text| text.to_string())
        .map_err(|error| vec![unreadable(file, &error)])
}

fn unreadable(file: &Path, error: &std::io::Error) -> Fault {
    Fault {
        file: file.to_owned(),
        line: 0,
        key: String::new(),
        what: format!("cannot be read: {}", textfile::describe(error)),
    }
}

/// One line for the errors of a configuration file, with the next step.
pub fn config_error(file: &Path, faults: &[Fault]) -> FileError {
    let (first, file) = (first(faults), file.display());
    FileError::new(format!("{first}. see tidings config check {file}"))
}

/// Quotes a TOML string.
pub fn quoted(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}

/// Parses `text` and passes its top-level table to `read`. Returns all errors, sorted by line.
pub fn parse<T>(
    file: &Path,
    text: &str,
    read: impl FnOnce(&mut Section<'_>, &mut Context<'_>) -> T,
) -> Result<T, Vec<Fault>> {
    let mut context = Context::new(file, text);
    let (table, errors) = DeTable::parse_recoverable(text);
    // Text that was copied from a page can have this space, which looks like an ordinary one.
    let odd_spaces = text.match_indices('\u{a0}');
    let lines_with_odd_space = Vec::from_iter(odd_spaces.map(|(at, _)| context.line(at)));
    for error in errors {
        let line = error.span().map_or(0, |span| context.line(span.start));
        let what = match lines_with_odd_space.binary_search(&line) {
            Ok(_) => format!(
                "{}. the line has a no-break space, so type it again",
                error.message()
            ),
            Err(_) => error.message().to_owned(),
        };
        context.report_at(line, "", what);
    }
    if !context.faults.is_empty() {
        return Err(context.faults);
    }
    let mut top = Section::new(String::new(), table.into_inner(), &mut context);
    let found = read(&mut top, &mut context);
    top.end(&mut context);
    match context.faults.is_empty() {
        true => Ok(found),
        false => {
            context.faults.sort_by_key(|fault| fault.line);
            Err(context.faults)
        }
    }
}

/// The errors found in one file, and the line of each key.
#[derive(Debug)]
pub struct Context<'t> {
    file: &'t Path,
    /// The offset of each line feed.
    line_ends: Vec<usize>,
    lines: BTreeMap<String, usize>,
    pub faults: Vec<Fault>,
    /// The first I/O error among the files that the configuration names.
    pub(crate) io_kind: Option<std::io::ErrorKind>,
}

impl<'t> Context<'t> {
    pub fn new(file: &'t Path, text: &str) -> Self {
        Self {
            file,
            line_ends: text.match_indices('\n').map(|(at, _)| at).collect(),
            lines: BTreeMap::new(),
            faults: Vec::new(),
            io_kind: None,
        }
    }

    /// The line that contains byte offset `at`, counted from 1.
    pub fn line(&self, at: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < at)
    }

    /// Whether the file sets this dotted key in a table that has been read.
    pub fn has_key(&self, key: &str) -> bool {
        self.lines.contains_key(key)
    }

    /// Records an error at the key's line. A missing key is reported at the line of its table.
    pub fn report(&mut self, key: &str, what: impl Into<String>) {
        let mut named = key;
        let line = loop {
            if let Some(line) = self.lines.get(named) {
                break *line;
            }
            match named.rsplit_once('.') {
                Some((above, _)) => named = above,
                None => break 0,
            }
        };
        self.report_at(line, key, what);
    }

    pub fn report_at(&mut self, line: usize, key: &str, what: impl Into<String>) {
        self.faults.push(Fault {
            file: self.file.to_owned(),
            line,
            key: key.to_owned(),
            what: what.into(),
        });
    }
}

/// A TOML table. Reading a key removes it, so only unknown keys remain at the end.
#[derive(Debug)]
pub struct Section<'t> {
    /// The dotted name. Empty for the top level.
    name: String,
    values: BTreeMap<String, (Range<usize>, DeValue<'t>)>,
    known: Vec<&'static str>,
}

impl<'t> Section<'t> {
    pub fn new(name: String, table: DeTable<'t>, context: &mut Context<'_>) -> Self {
        let mut section = Self {
            name,
            values: BTreeMap::new(),
            known: Vec::new(),
        };
        for (key, value) in table {
            let (span, key) = (key.span(), key.into_inner().into_owned());
            let line = context.line(span.start);
            context.lines.insert(section.key(&key), line);
            section.values.insert(key, (span, value.into_inner()));
        }
        section
    }

    /// The dotted name of `key` in this table.
    pub fn key(&self, key: &str) -> String {
        match self.name.is_empty() {
            true => key.to_owned(),
            false => format!("{}.{key}", self.name),
        }
    }

    fn take(&mut self, key: &'static str) -> Option<DeValue<'t>> {
        self.known.push(key);
        self.values.remove(key).map(|(_, value)| value)
    }

    /// Converts a key's value with `read`, and records the error if that fails.
    fn read<T>(
        &mut self,
        key: &'static str,
        context: &mut Context<'_>,
        read: impl FnOnce(&DeValue<'t>) -> Result<T, String>,
    ) -> Option<T> {
        let value = self.take(key)?;
        read(&value)
            .map_err(|what| context.report(&self.key(key), what))
            .ok()
    }

    /// Reads an optional sub-table.
    pub fn section(&mut self, key: &'static str, context: &mut Context<'_>) -> Option<Self> {
        Self::table(self.key(key), self.take(key)?, context)
    }

    /// Reads an optional sub-table that also has a former name. Returns the name that the file
    /// uses. A file must not use both.
    pub fn renamed_section(
        &mut self,
        key: &'static str,
        former: &'static str,
        context: &mut Context<'_>,
    ) -> Option<(&'static str, Self)> {
        let mut used = key;
        if let Some(value) = self.values.remove(former) {
            if self.values.contains_key(key) {
                let current = self.key(key);
                let what = format!(
                    "it is the former name of {current}, which the file also sets. move its keys there"
                );
                context.report(&self.key(former), what);
            } else {
                self.values.insert(key.to_owned(), value);
                used = former;
            }
        }
        let value = self.take(key)?;
        Some((used, Self::table(self.key(used), value, context)?))
    }

    fn table(name: String, value: DeValue<'t>, context: &mut Context<'_>) -> Option<Self> {
        match value {
            DeValue::Table(table) => Some(Self::new(name, table, context)),
            other => {
                context.report(&name, expected("a table", &other));
                None
            }
        }
    }

    /// Reads an array of tables. A missing key gives an empty list.
    pub fn sections(&mut self, key: &'static str, context: &mut Context<'_>) -> Vec<Self> {
        let name = self.key(key);
        let values = match self.take(key) {
            None => return Vec::new(),
            Some(DeValue::Array(values)) => values,
            Some(other) => {
                context.report(&name, expected("a list of tables", &other));
                return Vec::new();
            }
        };
        let mut all = Vec::new();
        for (n, value) in values.into_iter().enumerate() {
            let name = format!("{name}[{n}]");
            let line = context.line(value.span().start);
            context.lines.insert(name.clone(), line);
            all.extend(Self::table(name, value.into_inner(), context));
        }
        all
    }

    /// Reads a required string and converts it with `read`.
    pub fn required<T>(
        &mut self,
        key: &'static str,
        context: &mut Context<'_>,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        self.require(key, context);
        self.read(key, context, |value| read(text(value)?))
    }

    /// Reports `key` if it is present, with this reason in place of "no such key".
    pub fn refuse(&mut self, key: &str, context: &mut Context<'_>, why: &str) {
        if self.values.remove(key).is_some() {
            context.report(&self.key(key), why);
        }
    }

    /// Reports `key` if it is missing.
    pub fn require(&self, key: &str, context: &mut Context<'_>) {
        if !self.values.contains_key(key) {
            context.report(&self.key(key), "it is missing");
        }
    }

    pub fn text(&mut self, key: &'static str, context: &mut Context<'_>) -> Option<String> {
        self.read(key, context, |value| text(value).map(str::to_owned))
    }

    /// Reads a duration. A bare number means seconds, as it does on the command line.
    pub fn duration(&mut self, key: &'static str, context: &mut Context<'_>) -> Option<Duration> {
        self.read(key, context, |value| match value {
            DeValue::Integer(seconds) if seconds.radix() == 10 => parse::duration(seconds.as_str()),
            DeValue::Float(seconds) => parse::duration(seconds.as_str()),
            other => parse::duration(text(other)?),
        })
    }

    pub fn boolean(&mut self, key: &'static str, context: &mut Context<'_>) -> Option<bool> {
        self.read(key, context, |value| {
            value
                .as_bool()
                .ok_or_else(|| expected("true or false", value))
        })
    }

    /// Reads a whole number. Keys for bytes and milliseconds also accept a string with a unit.
    pub fn number(&mut self, key: &'static str, context: &mut Context<'_>) -> Option<usize> {
        let sized = key.ends_with("_bytes") || matches!(key, "max_frame" | "keep_quota");
        self.read(key, context, |value| match value {
            DeValue::Integer(digits) => {
                usize::from_str_radix(&digits.as_str().replace('_', ""), digits.radix())
                    .map_err(|_| "a whole number of 0 or more is expected".to_owned())
            }
            DeValue::String(text) => {
                let number = match parse::count(text) {
                    Err(_) if sized => parse::size(text)?,
                    Err(_) if key.ends_with("_ms") => parse::duration(text)?.as_millis() as u64,
                    count => count?,
                };
                usize::try_from(number).map_err(|_| "more than this machine can address".to_owned())
            }
            other => Err(expected(
                if sized {
                    "a number or a size such as \"64MiB\""
                } else {
                    "a number"
                },
                other,
            )),
        })
    }

    /// Reads an array of strings and converts each with `read`.
    pub fn list<T>(
        &mut self,
        key: &'static str,
        context: &mut Context<'_>,
        mut read: impl FnMut(&str) -> Result<T, String>,
    ) -> Vec<T> {
        let name = self.key(key);
        let Some(value) = self.take(key) else {
            return Vec::new();
        };
        let DeValue::Array(values) = value else {
            context.report(&name, expected("a list of strings", &value));
            return Vec::new();
        };
        let mut all = Vec::new();
        for (n, value) in values.into_iter().enumerate() {
            let line = context.line(value.span().start);
            match text(value.get_ref()).and_then(&mut read) {
                Ok(one) => all.push(one),
                Err(what) => context.report_at(line, &format!("{name}[{n}]"), what),
            }
        }
        all
    }

    /// Reports the remaining keys as unknown.
    pub fn end(self, context: &mut Context<'_>) {
        let all: Vec<&String> = self.values.keys().collect();
        for key in all {
            let near = self
                .known
                .iter()
                .min_by_key(|known| osa_distance(known, key));
            let what = match near.filter(|known| osa_distance(known, key) <= 2) {
                Some(known) => format!("no such key. did you mean {known}?"),
                None => format!("no such key. the keys are: {}", self.known.join(", ")),
            };
            context.report(&self.key(key), what);
        }
    }
}

fn text<'v>(value: &'v DeValue<'_>) -> Result<&'v str, String> {
    let text = value
        .as_str()
        .ok_or_else(|| expected("a quoted string", value))?;
    secrets::check(text).map(|()| text)
}

fn expected(what: &str, found: &DeValue<'_>) -> String {
    format!(
        "{what} is expected, not {} {}",
        article(found),
        found.type_str()
    )
}

fn article(found: &DeValue<'_>) -> &'static str {
    match found.type_str().starts_with(['a', 'e', 'i', 'o', 'u']) {
        true => "an",
        false => "a",
    }
}
