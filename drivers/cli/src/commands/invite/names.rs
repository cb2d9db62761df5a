//! Parses and checks the names that `tidings invite` gives to members, on the command line and in
//! the file of `--names`.
//!
//! That file has one member on each line, as `NAME` or `NAME ID`. Neither a name nor an id can
//! contain a separator or a quote, so no dialect has to be guessed. If the file is a spreadsheet
//! with a header, `columns` first reduces its rows to that form.

mod odd_rows;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use tidings::NodeId;
use tidings_text::decode_lossy;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::columns::{self, Mistake};
use crate::files::textfile;
use crate::terminal::exit::Failure;
use crate::terminal::format::count;
use crate::terminal::stderr::log;
use crate::values::names::some_of;
use crate::values::parse;

const MAX_BYTES: u64 = 256 << 20;
/// Ten times as many members as a station holds by default.
const MAX_LINES: usize = 1_000_000;
/// Enough line feeds and carriage returns for an empty line after each of [`MAX_LINES`].
const MAX_BREAKS: usize = 5 * MAX_LINES;
const MAX_LINE_BYTES: usize = 64 << 10;
/// The most lines above a header.
const MAX_TITLE_LINES: usize = 20;
const HEADER_STEP: &str = ". in a table, call the column of names Name, and that of ids ID";
/// What [`decode_lossy`] leaves of a file in another encoding.
const UNDECODED: [char; 2] = ['\0', char::REPLACEMENT_CHARACTER];
/// Whether two names that differ only in case would usually share a folder on this system.
const IGNORES_CASE: bool = cfg!(any(target_os = "macos", windows));

/// A member in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    /// The first line of the file has number 1.
    pub(super) number: usize,
    pub(crate) name: String,
    pub(crate) id: Option<NodeId>,
}

/// What the file holds.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) members: Vec<Line>,
    /// The number of the line with the columns' titles.
    header: Option<usize>,
    /// The numbers of the lines above the header.
    titles: Vec<usize>,
    /// The numbers of the comments, and of the rows whose name is missing or an error such as
    /// `#N/A`.
    nameless: Vec<usize>,
    /// The numbers of the lines that repeat an earlier one.
    repeats: Vec<usize>,
    /// A warning of a row that may be no member.
    oddity: Option<String>,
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
    let table = load(file)?;
    let numbers = |lines: &[usize]| some_of(lines.iter().map(usize::to_string));
    if !table.titles.is_empty() {
        let titles = numbers(&table.titles);
        log(format_args!("skipped the title on line {titles}"));
    }
    if let Some(number) = table.header {
        log(format_args!("skipped line {number} as the header"));
    }
    if !table.nameless.is_empty() {
        log(format_args!(
            "skipped lines that begin with # or have no name: {}",
            numbers(&table.nameless)
        ));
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
    if let Some(warning) = table.oddity {
        log(warning);
    }
    Ok(table.members)
}

pub(crate) fn load(file: &Path) -> Result<Table, Failure> {
    let unusable = |why: &str| Failure::usage(format!("cannot use {}: {why}", file.display()));
    let bytes = File::open(file).and_then(read_within_limits);
    let bytes = bytes.map_err(|error| unusable(&textfile::describe(&error)))?;
    // A spreadsheet in a legacy encoding is usable if its names and ids are ASCII.
    let (text, _) = decode_lossy(&bytes);
    let mut lines = (text.split(['\n', '\r'])).filter(|line| line.contains(char::is_alphanumeric));
    if lines.nth(MAX_LINES).is_some() {
        return Err(unusable(&too_many_lines()));
    }
    let mut table = parse_table(&text).map_err(|(line, why)| bad_line(file, line, why))?;
    if table.members.is_empty() {
        return Err(unusable(
            "it has no names. write NAME or NAME ID on each line",
        ));
    }
    let checked = odd_rows::check(&table.members, table.header.is_some());
    table.oddity = checked.map_err(|(line, why)| bad_line(file, line, why))?;
    Ok(table)
}

/// Stops at the first limit that the file exceeds, so that a wrong file takes little time and
/// memory.
fn read_within_limits(mut file: File) -> io::Result<Vec<u8>> {
    let refuse = |why: String| Err(io::Error::new(io::ErrorKind::InvalidData, why));
    let too_large = |what: &str| refuse(format!("{what}. check that it is the right file"));
    let (mut bytes, mut line_start, mut breaks) = (Vec::new(), 0, 0);
    let length = file.metadata()?.len();
    loop {
        let start = bytes.len();
        if length.max(start as u64) > MAX_BYTES {
            return too_large("it exceeds 256 MiB");
        }
        if file
            .by_ref()
            .take(MAX_LINE_BYTES as u64)
            .read_to_end(&mut bytes)?
            == 0
        {
            return Ok(bytes);
        }
        let mut ends = memchr::memchr2_iter(b'\n', b'\r', &bytes[start..]).map(|at| start + at);
        if ends.clone().next().unwrap_or(bytes.len()) - line_start > MAX_LINE_BYTES {
            return too_large("a line exceeds 64 KiB");
        }
        breaks += ends.clone().count();
        if breaks > MAX_BREAKS {
            return refuse(too_many_lines());
        }
        line_start = ends.next_back().map_or(line_start, |end| end + 1);
    }
}

fn too_many_lines() -> String {
    let limit = count(MAX_LINES as u64);
    format!("it has over {limit} lines. check that it is the right file, or split it")
}

pub(super) fn bad_line(file: &Path, number: usize, why: impl Display) -> Failure {
    let file = file.display();
    Failure::usage(format!(
        "cannot use line {number} of {file}, so nobody was invited: {why}"
    ))
}

/// Fails with the number of the first bad line. No reason quotes its line, because the wrong file
/// may hold a secret.
fn parse_table(text: &str) -> Result<Table, Mistake> {
    let (mut table, mut names, mut ids) = (Table::default(), BTreeMap::new(), BTreeMap::new());
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let found = find_header(&text)?;
    table.header = found.map(|(number, _)| number);
    let (header, separator) = found.unwrap_or_default();
    let mut rows = Vec::new();
    if let (Some(separator), Some(rest)) = (separator, text.splitn(header, '\n').last()) {
        rows = columns::select(rest, separator, header)?;
    }
    let plain = text.split('\n').zip(1..);
    let plain = plain.take_while(|(_, number)| separator.is_none() || *number < header);
    let selected = rows.iter().map(|(line, number)| (&**line, *number));
    for (line, number) in plain.chain(selected) {
        let cells = cells(line);
        match cells.first() {
            None | Some(&"sep=") => continue,
            _ if number == header => continue,
            Some(first) if first.starts_with('#') => {
                table.nameless.push(number);
                continue;
            }
            _ if number < header => {
                table.titles.push(number);
                continue;
            }
            _ if columns::is_plain_header(&cells) => {
                let why = "it looks like a header, but is not above all members. remove it, or invite that name by itself";
                return Err((number, why.into()));
            }
            _ => {}
        }
        let (name, id) = parse_cells(&cells).map_err(|why| {
            let why = explain_name(line).map_or(why, str::to_owned);
            let may_be_header = header == 0 && table.members.len() <= 1 && cells.len() > 1;
            let step = if may_be_header { HEADER_STEP } else { "" };
            (number, why + step)
        })?;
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
    let cells = line.split(|c: char| c.is_whitespace() || ",;|".contains(c));
    let unquoted = cells.map(|cell| cell.trim_matches(['"', '\'', '“', '”']));
    unquoted.filter(|cell| !cell.is_empty()).collect()
}

/// Returns the number of the header's line, if one of the first lines is a header, and its
/// separator if it has one.
///
/// The lines above it are skipped as a title, so it is an error if they are clearly members.
fn find_header(text: &str) -> Result<Option<(usize, Option<char>)>, Mistake> {
    let lines = text.split('\n').zip(1..);
    let lines = lines.map(|(line, number)| (line, cells(line), number));
    let is_content = |first: &&str| !first.starts_with('#') && *first != "sep=";
    let lines = lines.filter(|(_, cells, _)| cells.first().is_some_and(is_content));
    let mut members = Vec::new();
    for (line, cells, number) in lines.take(MAX_TITLE_LINES + 1) {
        let separator = columns::separator_of_header(line);
        if separator.is_none() && !columns::is_plain_header(&cells) {
            members.extend(parse_cells(&cells).map(|(_, id)| id));
        } else if members.iter().any(Option::is_some) || separator.is_none() && members.len() > 1 {
            let why = "it looks like a header, but has members above it. move it to the top, or begin each title with #";
            return Err((number, why.into()));
        } else {
            return Ok(Some((number, separator)));
        }
    }
    Ok(None)
}

fn parse_cells(cells: &[&str]) -> Result<(String, Option<NodeId>), String> {
    const FORM: &str = "write NAME or NAME ID, without spaces in the name";
    if cells.iter().any(|cell| cell.contains(UNDECODED)) {
        return Err(
            "it is neither UTF-8 nor UTF-16 with a byte order mark. save the list as CSV in UTF-8"
                .into(),
        );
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

/// The reason for a bad line whose name is missing or has several words. Its cells do not show
/// that, because spaces separate them too.
fn explain_name(line: &str) -> Option<&'static str> {
    if line.contains(UNDECODED) {
        return None;
    }
    let is_id = |cell: &str| parse::node(cell).is_ok();
    let first_column = line.split(columns::SEPARATORS).next()?;
    match cells(first_column)[..] {
        [] if matches!(cells(line)[..], [only] if is_id(only)) => {
            Some("it has an id, but no name. add one")
        }
        // In a line of only two words, the second may be a mistyped id.
        [_, _] if first_column == line => None,
        [first, second, ..] if !is_id(first) && !is_id(second) => {
            Some("its name has a space or a separator. write - or _ in its place")
        }
        _ => None,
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
            "\u{feff}Name,ID\r\nann,\r\n,\r\nzoë,%\r\n",
            "sep=;\n\"ann\";\"\"\n\n\"zoë\";\"%\"\n",
            "# devices\rann\t\rann\r zoë\tnode:%\rzoe\u{308}\t%\r",
        ] {
            let text = with_id(text);
            let marked = format!("\u{feff}{text}");
            let wide = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
            for bytes in [
                text.clone().into_bytes(),
                wide(u16::to_le_bytes),
                wide(u16::to_be_bytes),
            ] {
                let members = parse_table(&decode_lossy(&bytes).0).unwrap().members;
                let members = Vec::from_iter(members.iter().map(|it| (&*it.name, it.id)));
                assert_eq!(
                    members,
                    [("ann", None), ("zoë", Some(NodeId::new([0xab; 32])))]
                );
            }
        }
    }

    #[test]
    fn columns_are_found_by_their_headers() {
        for text in [
            "Sensors\nName\nann\nzoë %",
            "Our devices of 2027,,\n,,\nRoom,ID,Name\n\"Hall, \"\"north\"\"\n2\",,ann\n,%,zoë",
            "Asset ID;NAME;Owner name;pubkey\n7;ann;Bo Li;\n8;zoë;;%\n",
            "Name ID\nann\nzoë %",
            "Serial\nann\nzoë %",
            "Fleet\nSerial\nann\nzoë %",
            "Room,Serial,Pubkey\nHall,ann,\nAttic,zoë,%",
            "Serial,Name,ID,Pubkey\nS1,ann,7,\nS2,zoë,8,%",
            "Name,\"Place; room\",ID\nann,a;b,\nzoë,,%",
            "Place, room;Name;ID\na,b;ann;\n;zoë;%",
            "Name,Firmware SHA-256,Pubkey\nann,%,\nzoë,%,%",
            "Name\tRoom\tID\nann\tHall\t\n#N/A\t\t\n\tAttic\t\nzoë\t\t%",
        ] {
            let members = parse_table(&with_id(text)).unwrap().members;
            let members = Vec::from_iter(members.iter().map(|it| (&*it.name, it.id)));
            let expected = [("ann", None), ("zoë", Some(NodeId::new([0xab; 32])))];
            assert_eq!(members, expected, "{text}");
        }
    }

    #[test]
    fn each_skipped_row_is_listed_and_no_member_is_taken_for_a_title() {
        let text = "Fleet\n\nName,Note\nann,\"a\nb\"\n#N/A,x\n\n,spare\nbob,";
        let table = parse_table(text).unwrap();
        assert_eq!((table.titles, table.header), (vec![1], Some(3)));
        assert_eq!((table.nameless, table.members[1].number), (vec![6, 8], 9));
        for text in [
            "sensor\nann\nbob",
            "Mac\nAnn\nSN-1",
            "host\nann\nbob",
            "host-1\ndevice\nhost",
            "ann\nid\nbob",
        ] {
            assert_eq!(parse_table(text).unwrap().members.len(), 3, "{text}");
        }
    }

    #[test]
    fn the_first_bad_line_is_named() {
        for (text, why) in [
            ("ann\r\n\r\n../bob", "no path"),
            ("ann\n\n\"Bob Smith\"", "without spaces"),
            ("ann\n\n1.23E+11", "start with a letter"),
            ("ann\n\n,%", "an id, but no name"),
            ("ann\n\n%,bob", "begins with an id"),
            ("ann\n\nbob,%,hall", "two columns"),
            ("Name,ID\nann\nbob,1.23E+63", "no id of 64"),
            ("Name,ID\nann\nName,ID\nbob", "looks like a header"),
            ("Name,Note\nann\nbob,\"open\ncy,\ndi,", "not closed"),
            ("\n\nStandort;Gerät;ID\nHalle;p1;", "of names Name"),
            ("Fleet\n\nFirst name,Last name\nAnn,Li", "of names Name"),
            ("\n\nName,name\nAnn,Li", "two columns may"),
            ("\n\nName,Room,Node ID\nann,Hall,%", "column 3 may hold"),
            ("\n\nName,ID,Pubkey\nann,%,%", "two columns may"),
            ("Name,Room\nAnn,Hall\nTotal,1", "as a total does"),
            ("ann\nbob\nname\ncy", "has members above it"),
            ("ann %\n\nName,ID\nbob,", "has members above it"),
            ("ann\n\nann %", "line 1 gives this name"),
            ("ann %\n\nbob %", "line 1 has the same id"),
        ] {
            let (line, reason) = parse_table(&with_id(text)).unwrap_err();
            assert!(line == 3 && reason.contains(why), "{text}: {line} {reason}");
        }
        let (line, reason) = parse_table(&decode_lossy(b"ann\nzo\xeb\n").0).unwrap_err();
        assert!(line == 2 && reason.contains("UTF-8"), "{reason}");
    }
}
