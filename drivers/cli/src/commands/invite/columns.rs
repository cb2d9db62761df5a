//! Reads a table in the file of `tidings invite --names`, so that an operator can pass a
//! spreadsheet's export.
//!
//! The header has a column `Name` or `Serial`, and may have `ID` or `Pubkey`. No other title means
//! anything, because a wrong guess would admit members that nobody has asked for. Further columns
//! can hold any text, so the rows are read as CSV.

mod sums;

use csv::{ReaderBuilder, StringRecord};

use crate::values::parse;

/// The titles of a column of names. The first wins if a header has both.
const NAME_TITLES: [&str; 2] = ["name", "serial"];
const ID_TITLES: [&str; 2] = ["id", "pubkey"];
const MAX_COLUMNS: usize = 1000;
pub(super) const SEPARATORS: [char; 4] = ['\t', ';', ',', '|'];

/// The number of a line that is wrong, and the reason.
pub(super) type Mistake = (usize, String);

/// The fields of one row, and the number of the line on which it begins.
type Row = (usize, Vec<String>);

/// Whether these cells of a line are a header without separators, such as `Name` or `Name ID`.
pub(super) fn is_plain_header(cells: &[&str]) -> bool {
    match cells {
        [name] => is_one_of(name, &NAME_TITLES),
        [name, id] => is_one_of(name, &NAME_TITLES) && is_one_of(id, &ID_TITLES),
        _ => false,
    }
}

/// Whether a name reads like the title of a column of names or ids, as `Device-ID`, `serialNumber`
/// and `hostname` do.
pub(super) fn resembles_title(name: &str) -> bool {
    let lower = name.to_lowercase();
    let is_affix = |title: &&str| lower.starts_with(title) || lower.ends_with(title);
    let mut words = name.split(['-', '_', '.']);
    // Many names begin or end with the letters `id`, so those must be a word of their own.
    let has_camel_id = ["Id", "ID"].iter().any(|id| {
        let rest = name.strip_suffix(id);
        rest.is_some_and(|rest| rest.ends_with(char::is_lowercase))
    });
    !name.contains(|c: char| c.is_numeric() || c == '@')
        && (NAME_TITLES.iter().any(is_affix)
            || words.any(|word| is_one_of(word, &ID_TITLES) || is_one_of(word, &NAME_TITLES))
            || has_camel_id)
}

/// Returns the separator with which `line` is the header of a table, if there is one.
pub(super) fn separator_of_header(line: &str) -> Option<char> {
    SEPARATORS.into_iter().find(|separator| {
        let rows = read_rows(line, *separator as u8, 1).unwrap_or_default();
        rows.first().is_some_and(|(_, titles)| {
            titles.len() > 1 && titles.iter().any(|it| is_one_of(it, &NAME_TITLES))
        })
    })
}

/// Reduces each row below a header to its name, a tab and its id, with the number of its line.
/// `text` begins with the header, on line `first`.
pub(super) fn select(
    text: &str,
    separator: char,
    first: usize,
) -> Result<Vec<(String, usize)>, Mistake> {
    let rows = read_rows(text, separator as u8, first)?;
    let Some(((_, titles), rows)) = rows.split_first() else {
        return Ok(Vec::new());
    };
    if titles.len() > MAX_COLUMNS {
        return Err((
            first,
            "it has over 1,000 columns. remove the unused ones".into(),
        ));
    }
    let name = name_column(titles).map_err(|why| (first, why.to_owned()))?;
    let id = id_column(titles, name, rows).map_err(|why| (first, why))?;
    sums::check(rows, name, id)?;
    let has_ids = id.is_some_and(|id| has_ids(rows, id));
    let line = |row @ (number, fields): &Row| {
        let has_surplus = (titles.len()..fields.len()).any(|column| !field(row, column).is_empty());
        let id = id.map_or("", |id| field(row, id));
        let line = match field(row, name) {
            _ if field(row, 0).starts_with('#') && fields.len() < titles.len() => "#".to_owned(),
            _ if has_surplus => {
                let why = "it has more columns than the header. quote a value that has a separator";
                return Err((*number, why.to_owned()));
            }
            // A row with other contents is shown as skipped.
            "" if id.is_empty() => {
                let is_blank = fields.iter().all(|field| field.trim().is_empty());
                String::from(if is_blank { "" } else { "#" })
            }
            name if has_bad_id(name, id) => {
                let step = match has_ids {
                    true => "correct it",
                    false => "if that column holds no keys' ids, rename it, such as to Number",
                };
                let why = format!("its ID or Pubkey is no id of 64 hex digits. {step}");
                return Err((*number, why));
            }
            name => format!("{}\t{id}", name.replace(SEPARATORS, " ")),
        };
        Ok((line, *number))
    };
    rows.iter().map(line).collect()
}

/// Whether a member's row has an id that is none. The caller explains a repeated header itself.
fn has_bad_id(name: &str, id: &str) -> bool {
    let is_member = !name.starts_with('#') && !is_plain_header(&[name, id]);
    is_member && !id.is_empty() && parse::node(id).is_err()
}

/// A field without the spaces and the typed quotes around it.
fn field((_, fields): &Row, column: usize) -> &str {
    fields.get(column).map_or("", |field| bare(field))
}

fn bare(field: &str) -> &str {
    field.trim().trim_matches(['"', '\'', '“', '”'])
}

fn is_one_of(title: &str, titles: &[&str]) -> bool {
    titles.iter().any(|it| bare(title).eq_ignore_ascii_case(it))
}

fn titled(titles: &[String], wanted: &[&str]) -> Vec<usize> {
    Vec::from_iter((0..titles.len()).filter(|column| is_one_of(&titles[*column], wanted)))
}

fn name_column(titles: &[String]) -> Result<usize, &'static str> {
    let mut columns = NAME_TITLES.iter().map(|title| titled(titles, &[title]));
    match columns.find(|columns| !columns.is_empty()).as_deref() {
        Some([only]) => Ok(*only),
        _ => Err("two columns may hold the members' names. call only that one Name"),
    }
}

/// Ids under another title are an error, because their members would get new keys if the column
/// were ignored.
fn id_column(titles: &[String], name: usize, rows: &[Row]) -> Result<Option<usize>, String> {
    let has_ids = |column: &usize| has_ids(rows, *column);
    let titled = titled(titles, &ID_TITLES);
    let mut with_ids = titled.iter().copied().filter(has_ids);
    match (with_ids.next(), with_ids.next()) {
        (Some(only), None) => Ok(Some(only)),
        (Some(_), _) => Err("two columns may hold the members' ids. call only that one ID".into()),
        _ => match (0..titles.len()).find(|column| *column != name && has_ids(column)) {
            Some(column) => Err(format!(
                "column {} may hold the members' ids. if so, call it ID, and otherwise remove it",
                column + 1
            )),
            None => Ok(titled.first().copied()),
        },
    }
}

fn has_ids(rows: &[Row], column: usize) -> bool {
    (rows.iter()).any(|row| parse::node(field(row, column)).is_ok())
}

/// Splits CSV whose lines end with `\n`.
fn read_rows(text: &str, separator: u8, first: usize) -> Result<Vec<Row>, Mistake> {
    let mut reader = ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    let (mut rows, mut record) = (Vec::new(), StringRecord::new());
    loop {
        let start = reader.position().clone();
        // A row begins below the empty lines that the reader skips.
        let rest = &text[start.byte() as usize..];
        let empty_lines = rest.len() - rest.trim_start_matches('\n').len();
        let number = first + start.line() as usize - 1 + empty_lines;
        let has_row = reader.read_record(&mut record);
        if !has_row.map_err(|error| (number, error.to_string()))? {
            return Ok(rows);
        }
        // The reader accepts an open quote, whose field would swallow the rows below it.
        let row = &rest[..(reader.position().byte() - start.byte()) as usize];
        if record.as_slice().contains('\n') && row.matches('"').count() % 2 == 1 {
            return Err((number, "a quote is not closed. remove it".into()));
        }
        rows.push((number, record.iter().map(str::to_owned).collect()));
    }
}
