//! Members' names, on the command line and in the file of `--names`.
//!
//! That file has one member on each line, as `NAME` or `NAME ID`. It may come from a spreadsheet.
//! Neither a name nor an id can contain a separator or a quote, so no dialect has to be guessed.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use tidings::NodeId;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::files::textfile;
use crate::terminal::exit::Failure;
use crate::terminal::format::count;
use crate::terminal::stderr::log;
use crate::values::parse;

const MAX_BYTES: u64 = 256 << 20;
/// Whether two names that differ only in case would usually share a folder on this system.
const IGNORES_CASE: bool = cfg!(any(target_os = "macos", windows));

/// A member in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// The first line of the file has number 1.
    pub(super) number: usize,
    pub(super) name: String,
    pub(super) id: Option<NodeId>,
}

/// What the file holds.
#[derive(Debug, Default)]
struct Table {
    members: Vec<Line>,
    /// The number of the line with the columns' titles.
    header: Option<usize>,
    /// The numbers of the lines that repeat an earlier one.
    repeats: Vec<usize>,
}

/// A name is also that of a folder, so a shell may have completed it with a slash.
pub(super) fn parse_name(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('/').unwrap_or(text);
    let is_plain = name
        .chars()
        .all(|c| c.is_alphanumeric() || is_combining_mark(c) || "-_.@".contains(c));
    match is_plain && name.starts_with(char::is_alphanumeric) && name.len() <= 128 {
        true => Ok(name.to_owned()),
        false => Err("a name is no path. start with a letter or a digit, add those and - _ . @, and stay within 128 bytes".into()),
    }
}

/// Reads the members in a file, and logs which lines it has left out.
pub(super) fn read(file: &Path) -> Result<Vec<Line>, Failure> {
    let unusable = |why: &str| Failure::usage(format!("cannot use {}: {why}", file.display()));
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|it| it.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    if read.map_err(|error| unusable(&textfile::describe(&error)))? as u64 > MAX_BYTES {
        return Err(unusable(
            "it exceeds 256 MiB. check that it is the right file",
        ));
    }
    let table = parse_table(&decode(&bytes)).map_err(|(line, why)| bad_line(file, line, why))?;
    if table.members.is_empty() {
        return Err(unusable(
            "it has no names. write NAME or NAME ID on each line",
        ));
    }
    if let Some(number) = table.header {
        log(format_args!("skipped line {number} as the header"));
    }
    match table.repeats[..] {
        [] => {}
        [only] => log(format_args!(
            "skipped line {only}, which repeats an earlier one"
        )),
        [first, ..] => log(format_args!(
            "skipped {} lines that repeat earlier ones, such as line {first}",
            count(table.repeats.len() as u64)
        )),
    }
    Ok(table.members)
}

pub(super) fn bad_line(file: &Path, number: usize, why: impl Display) -> Failure {
    let file = file.display();
    Failure::usage(format!(
        "cannot use line {number} of {file}, so nobody was invited: {why}"
    ))
}

/// Decodes UTF-8 or UTF-16. Anything else leaves characters for which its line is refused.
fn decode(bytes: &[u8]) -> String {
    // Without a byte order mark, the zero byte of an ASCII character shows the order.
    let unit = match (bytes, bytes.iter().position(|byte| *byte == 0)) {
        ([0xff, 0xfe, ..], _) => u16::from_le_bytes,
        ([0xfe, 0xff, ..], _) | (_, Some(0)) => u16::from_be_bytes,
        (_, Some(1)) => u16::from_le_bytes,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    let units = bytes.chunks(2).map(|pair| pair.try_into().map_or(0, unit));
    String::from_utf16_lossy(&Vec::from_iter(units))
}

/// Fails with the number of the first bad line. No reason quotes its line, because the wrong file
/// may hold a secret.
fn parse_table(text: &str) -> Result<Table, (usize, String)> {
    let (mut table, mut names, mut ids) = (Table::default(), BTreeMap::new(), BTreeMap::new());
    for (line, number) in text.replace("\r\n", "\n").split(['\n', '\r']).zip(1..) {
        let cells = cells(line);
        if cells
            .first()
            .is_none_or(|first| first.starts_with('#') || *first == "sep=")
        {
            continue;
        }
        if table.members.is_empty() && table.header.is_none() && is_header(&cells) {
            table.header = Some(number);
            continue;
        }
        let (name, id) = parse_cells(&cells).map_err(|why| (number, why))?;
        let composed = String::from_iter(name.nfc());
        let folder = if IGNORES_CASE {
            composed.to_lowercase()
        } else {
            composed.clone()
        };
        if let Some((first, earlier)) = names.get(&folder) {
            if *earlier != (composed, id) {
                let why = format!("line {first} gives this name to another node. rename one");
                return Err((number, why));
            }
            table.repeats.push(number);
            continue;
        }
        if let Some(first) = id.and_then(|id| ids.insert(id, number)) {
            let why = format!("line {first} has the same id. give each member its own key");
            return Err((number, why));
        }
        names.insert(folder, (number, (composed, id)));
        table.members.push(Line { number, name, id });
    }
    Ok(table)
}

/// The cells of a line that are not empty, without their quotes.
fn cells(line: &str) -> Vec<&str> {
    // Concatenated files can have a byte order mark on any line.
    let line = line.trim_start_matches('\u{feff}');
    let cells = line.split(|c: char| c.is_whitespace() || ",;|".contains(c));
    let unquoted = cells.map(|cell| cell.trim_matches(['"', '\'', '“', '”']));
    unquoted.filter(|cell| !cell.is_empty()).collect()
}

/// Whether these are titles such as `name`, or `Device name` and `Node id`.
fn is_header(cells: &[&str]) -> bool {
    let is_title = |cell: &&str| ["name", "names", "id"].contains(&&*cell.to_lowercase());
    cells.iter().any(is_title) && cells.iter().all(|cell| parse::node(cell).is_err())
}

fn parse_cells(cells: &[&str]) -> Result<(String, Option<NodeId>), String> {
    const FORM: &str = "write NAME or NAME ID, without spaces in the name";
    if cells
        .iter()
        .any(|cell| cell.contains(['\0', char::REPLACEMENT_CHARACTER]))
    {
        return Err("it is neither UTF-8 nor UTF-16. save the list as CSV in UTF-8".into());
    }
    match cells {
        [first, ..] if parse::node(first).is_ok() => Err(format!("it begins with an id. {FORM}")),
        [name] => Ok((parse_name(name)?, None)),
        [name, id] => {
            let id = parse::node(id)
                .map_err(|_| format!("what follows the name is no id of 64 hex digits. {FORM}"))?;
            Ok((parse_name(name)?, Some(id)))
        }
        _ => Err(format!("it has more than two columns. {FORM}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_id(text: &str) -> String {
        text.replace('%', &"ab".repeat(32))
    }

    #[test]
    fn every_form_of_a_spreadsheet_gives_the_same_members() {
        for text in [
            "ann\nzoë %",
            "\u{feff}Name,Node ID\r\nann,\r\n,\r\nzoë,%\r\n",
            "sep=;\n\"ann\";\"\"\n\n\"zoë\";\"%\"\n",
            "# devices\rann\t\rann\r zoë\tnode:%\rzoe\u{308}\t%\r",
        ] {
            let text = with_id(text);
            let wide = |order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect();
            for bytes in [
                text.clone().into_bytes(),
                wide(u16::to_le_bytes),
                wide(u16::to_be_bytes),
            ] {
                let members = parse_table(&decode(&bytes)).unwrap().members;
                let members = Vec::from_iter(members.iter().map(|it| (&*it.name, it.id)));
                assert_eq!(
                    members,
                    [("ann", None), ("zoë", Some(NodeId::new([0xab; 32])))]
                );
            }
        }
    }

    #[test]
    fn the_first_bad_line_is_named() {
        for (text, why) in [
            ("ann\r\n\r\n../bob", "no path"),
            ("ann\n\n\"Bob Smith\"", "without spaces"),
            ("ann\n\n1.23E+11", "start with a letter"),
            ("ann\n\n,%", "begins with an id"),
            ("ann\n\nbob,%,hall", "two columns"),
            ("ann\n\nann %", "line 1 gives this name"),
            ("ann %\n\nbob %", "line 1 has the same id"),
        ] {
            let (line, reason) = parse_table(&with_id(text)).unwrap_err();
            assert!(line == 3 && reason.contains(why), "{text}: {line} {reason}");
        }
        let (line, reason) = parse_table(&decode(b"ann\nzo\xeb\n")).unwrap_err();
        assert!(line == 2 && reason.contains("UTF-8"), "{reason}");
    }
}
