//! Finds the columns of members' names and ids in the file of `tidings invite --names`, if it has a
//! header, so that an operator can pass a spreadsheet's export unchanged.
//!
//! A spreadsheet may have a title above its header, and further columns in any order. Those can
//! hold any text, so the rows below a header with several columns are read as CSV.

use csv_core::{ReadFieldResult, ReaderBuilder};

use crate::values::parse;

/// What a column of names may be called besides `name`.
const MEMBER_WORDS: [&str; 4] = ["device", "host", "hostname", "member"];
/// What an inventory calls its labels. They serve as names if no column has a better title.
const LABEL_WORDS: [&str; 8] = [
    "deveui",
    "devicename",
    "identifier",
    "imei",
    "macaddress",
    "serial",
    "sn",
    "username",
];
/// These are likely names of members too, so alone on a line they need a capital to be a title.
const KIND_WORDS: [&str; 11] = [
    "asset", "client", "computer", "email", "label", "login", "machine", "node", "sensor", "unit",
    "user",
];
/// What may follow any such word, as in `Serial no.` or `Asset tag`.
const LABEL_ENDINGS: [&str; 8] = ["", "s", "address", "id", "no", "nr", "number", "tag"];
/// Words in the title of a column of ids, and in that of other values that look like ids.
const ID_WORDS: [&str; 9] = [
    "id",
    "ids",
    "identity",
    "key",
    "keys",
    "node",
    "nodeid",
    "pubkey",
    "publickey",
];
const HASH_WORDS: [&str; 5] = ["checksum", "digest", "hash", "sha", "sha256"];
const ID_TITLES: [&str; 3] = ["node id", "nodeid", "id"];
pub(super) const SEPARATORS: [char; 4] = ['\t', ';', ',', '|'];

/// The number of a line that is wrong, and the reason.
pub(super) type Mistake = (usize, String);

/// The fields of one row, and the number of the line on which it begins.
type Row = (usize, Vec<String>);

/// The rows below a header.
pub(super) struct Selection {
    /// Each row as its name, a tab and its id, with the number of its line.
    pub(super) lines: Vec<(String, usize)>,
    /// The number of the column with the names, if no title has identified it.
    pub(super) guessed_column: Option<usize>,
}

/// Whether a column of this line has a title for names, such as `Serial` or `device_name`.
pub(super) fn has_name_title(line: &str) -> bool {
    let is_table = line.trim_matches(SEPARATORS).contains(SEPARATORS);
    let may_be_kind = is_table || line.contains(char::is_uppercase);
    line.split(SEPARATORS).map(plain).any(|title| {
        is_member_word(&title)
            || is_label(&title, &LABEL_WORDS)
            || may_be_kind && is_label(&title, &KIND_WORDS)
            || is_table && name_rank(&title).is_some()
    })
}

/// Whether a line is a title such as `Serial`, which nobody would give to a member.
pub(super) fn is_label_title(line: &str) -> bool {
    line.contains(char::is_uppercase) && is_label(&plain(line), &LABEL_WORDS)
}

/// Reduces the rows below a header to their names and ids. `text` begins with the header, on line
/// `first`. Returns `None` if the header has only one column.
pub(super) fn select(text: &str, first: usize) -> Result<Option<Selection>, Mistake> {
    let header = text.lines().next().unwrap_or_default();
    let Some(separator) = SEPARATORS.into_iter().find(|it| header.contains(*it)) else {
        return Ok(None);
    };
    let rows = read_rows(text, separator as u8, first)?;
    let Some(((_, titles), rows)) = rows.split_first() else {
        return Ok(None);
    };
    let titles = Vec::from_iter(titles.iter().map(|title| plain(title)));
    let with_ids = Vec::from_iter((0..titles.len()).filter(|column| has_id(rows, *column)));
    let name = name_column(&titles, &with_ids).map_err(|why| (first, why.to_owned()))?;
    let id = id_column(&titles, name, &with_ids).map_err(|why| (first, why))?;
    let line = |(number, fields): &Row| {
        let field = |column: usize| fields.get(column).map_or("", |field| field.trim());
        let has_surplus = (titles.len()..fields.len()).any(|column| !field(column).is_empty());
        let line = match field(name) {
            _ if field(0).starts_with('#') && fields.len() < titles.len() => "#".to_owned(),
            _ if has_surplus && fields.iter().filter(|it| !it.trim().is_empty()).count() > 2 => {
                let why = "it has more columns than the header. quote a value that has a separator";
                return Err((*number, why.to_owned()));
            }
            _ if has_surplus => fields.join("\t"),
            // A row with other contents is shown as skipped.
            "" if id.is_none_or(|id| field(id).is_empty()) => {
                let is_blank = fields.iter().all(|field| field.trim().is_empty());
                String::from(if is_blank { "" } else { "#" })
            }
            text => {
                let text = text.replace(SEPARATORS, " ");
                format!("{text}\t{}", id.map_or("", field))
            }
        };
        Ok((line, *number))
    };
    let is_titled = name_rank(&titles[name]).is_some() || has_labels(&titles[name]);
    Ok(Some(Selection {
        lines: rows.iter().map(line).collect::<Result<_, _>>()?,
        guessed_column: (!is_titled).then_some(name + 1),
    }))
}

/// A title in lower case, with one space between its words.
fn plain(title: &str) -> String {
    let words = title.split(|c: char| !c.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty());
    Vec::from_iter(words).join(" ").to_lowercase()
}

fn is_member_word(word: &str) -> bool {
    MEMBER_WORDS.contains(&word.strip_suffix('s').unwrap_or(word))
}

fn is_label(title: &str, words: &[&str]) -> bool {
    let title = title.replace(' ', "");
    let mut endings = words.iter().filter_map(|word| title.strip_prefix(word));
    endings.any(|ending| LABEL_ENDINGS.contains(&ending))
}

fn has_labels(title: &str) -> bool {
    is_label(title, &LABEL_WORDS) || is_label(title, &KIND_WORDS)
}

/// How sure it is that a column has the members' names. Lower is surer.
fn name_rank(title: &str) -> Option<u8> {
    let title = title.strip_suffix('s').unwrap_or(title);
    match title.strip_suffix(" name") {
        _ if title == "name" => Some(0),
        Some(of) if is_member_word(of) => Some(1),
        None if is_member_word(title) => Some(2),
        Some(_) => Some(3),
        None => None,
    }
}

/// Without a title for names, they are in the first column of labels, or else in the first that has
/// no ids.
fn name_column(titles: &[String], with_ids: &[usize]) -> Result<usize, &'static str> {
    let ranks = Vec::from_iter(titles.iter().map(|title| name_rank(title)));
    let Some(best) = ranks.iter().flatten().min() else {
        let may_have_names =
            |it: &usize| !ID_TITLES.contains(&&*titles[*it]) && !with_ids.contains(it);
        let mut columns = (0..titles.len()).filter(may_have_names);
        let labelled = columns.clone().find(|it| has_labels(&titles[*it]));
        let first = labelled.or_else(|| columns.next());
        return first.ok_or("it has no column for names. call one Name");
    };
    let mut columns = (0..).zip(&ranks).filter(|(_, rank)| **rank == Some(*best));
    match (columns.next(), columns.next()) {
        (Some((column, _)), None) => Ok(column),
        _ => Err("two columns may hold the members' names. call only that one Name"),
    }
}

fn has_id(rows: &[Row], column: usize) -> bool {
    let mut fields = rows.iter().filter_map(|(_, fields)| fields.get(column));
    fields.any(|field| parse::node(field.trim().trim_matches(['\'', '“', '”'])).is_ok())
}

/// A column such as `Asset ID` may hold other numbers, so it counts only if it has a node's id.
/// A hash looks like an id, so the title must confirm the content. If it does not, ignoring the
/// column would give its members new keys.
fn id_column(titles: &[String], name: usize, with_ids: &[usize]) -> Result<Option<usize>, String> {
    let has_word =
        |column: usize, words: &[&str]| titles[column].split(' ').any(|it| words.contains(&it));
    let others = || with_ids.iter().copied().filter(|column| *column != name);
    let is_confirmed = |column: &usize| titles.len() == 2 || has_word(*column, &ID_WORDS);
    let mut confirmed = Vec::from_iter(others().filter(is_confirmed));
    let is_exact = |column: &usize| ID_TITLES.contains(&&*titles[*column]);
    if confirmed.iter().any(is_exact) {
        confirmed.retain(is_exact);
    }
    match (
        &confirmed[..],
        others().find(|column| !has_word(*column, &HASH_WORDS)),
    ) {
        ([only], _) => Ok(Some(*only)),
        ([_, _, ..], _) => {
            Err("two columns may hold the members' ids. call only that one ID".into())
        }
        ([], Some(column)) => Err(format!(
            "column {} may hold the members' ids. if so, call it ID, and otherwise remove it",
            column + 1
        )),
        ([], None) => {
            let exact = |wanted: &str| titles.iter().position(|title| title == wanted);
            Ok(ID_TITLES.into_iter().find_map(exact))
        }
    }
}

/// Splits CSV whose lines end with `\n`.
fn read_rows(text: &str, separator: u8, first: usize) -> Result<Vec<Row>, Mistake> {
    let mut reader = ReaderBuilder::new().delimiter(separator).build();
    let (mut rest, mut buffer) = (text.as_bytes(), vec![0; text.len() + 1]);
    let (mut rows, mut number) = (Vec::new(), first);
    loop {
        while let [b'\n', later @ ..] = rest {
            (rest, number) = (later, number + 1);
        }
        let (start, mut fields, mut length) = (rest, Vec::new(), 0);
        loop {
            // With empty input, the reader ends the last field.
            let (result, read, written) = reader.read_field(rest, &mut buffer[length..]);
            (rest, length) = (&rest[read..], length + written);
            match result {
                ReadFieldResult::InputEmpty => {}
                ReadFieldResult::Field { record_end } => {
                    fields.push(String::from_utf8_lossy(&buffer[..length]).into_owned());
                    length = 0;
                    if record_end {
                        break;
                    }
                }
                ReadFieldResult::OutputFull | ReadFieldResult::End => return Ok(rows),
            }
        }
        let row = &start[..start.len() - rest.len()];
        let count = |wanted: u8| memchr::memchr_iter(wanted, row).count();
        if fields.iter().any(|field| field.contains('\n')) && count(b'"') % 2 == 1 {
            return Err((number, "a quote is not closed. remove it".into()));
        }
        rows.push((number, fields));
        number += count(b'\n');
    }
}
