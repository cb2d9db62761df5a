//! Recognises the row that sums up a table in the file of `tidings invite --names`, in any
//! language. Its label would otherwise become a member with a key.

use super::{MAX_COLUMNS, Mistake, Row, field};
use crate::values::parse;

/// A total may differ by this share from the sum of the values above it, if those were rounded.
const ROUNDING: f64 = 0.001;

/// Fails if the last named row has no id, and counts or sums up the others.
pub(super) fn check(rows: &[Row], name: usize, id: Option<usize>) -> Result<(), Mistake> {
    let is_named = |row: &&Row| !matches!(field(row, name).chars().next(), None | Some('#'));
    let named = Vec::from_iter(rows.iter().filter(is_named));
    let Some((last, others)) = named.split_last().filter(|(_, others)| !others.is_empty()) else {
        return Ok(());
    };
    if id.is_some_and(|id| parse::node(field(last, id)).is_ok()) {
        return Ok(());
    }
    let columns = || 0..last.1.len().min(MAX_COLUMNS);
    let has_digit = |row: &Row| field(row, name).contains(char::is_numeric);
    let has_text = |column| column != name && field(last, column).starts_with(char::is_alphabetic);
    let is_label = !has_digit(last) && !columns().any(has_text);
    // Three numbered rows also add up, so 1, 2 and 3 are a sum only beside an odd name.
    let is_numbering = |column| {
        let cells = named.iter().map(|row| field(row, column));
        cells.eq(["1", "2", "3"]) && !others.iter().all(|row| has_digit(row))
    };
    let is_sum = |column| !is_numbering(column) && sums_up(last, others, column);
    let verb = if columns().any(|column| counts(last, others, column)) {
        "counts"
    } else if field(last, 0).eq_ignore_ascii_case("total") && name != 0
        || is_label && columns().any(is_sum)
    {
        "sums up"
    } else {
        return Ok(());
    };
    let why = format!(
        "it {verb} the rows above it, as a total does. remove it, or invite that name by itself"
    );
    Err((last.0, why))
}

/// Whether `last` has the number of the other rows, in a column where those have no numbers.
fn counts(last: &Row, others: &[&Row], column: usize) -> bool {
    let number = |row: &Row| field(row, column).parse::<usize>().ok();
    number(last) == Some(others.len()) && others.iter().all(|row| number(row).is_none())
}

/// Whether `last` has the sum of at least two other values, with either decimal mark.
fn sums_up(last: &Row, others: &[&Row], column: usize) -> bool {
    ['.', ','].into_iter().any(|mark| {
        let Some(total) = number(field(last, column), mark) else {
            return false;
        };
        let cells = others.iter().map(|row| field(row, column));
        let values = cells.filter_map(|cell| number(cell, mark));
        let values = Vec::from_iter(values.filter(|value| *value != 0.0));
        let slack = match field(last, column).contains(mark) {
            true => total.abs() * ROUNDING,
            false => 1e-9,
        };
        values.len() > 1 && (values.iter().sum::<f64>() - total).abs() <= slack
    })
}

/// The value of a cell, without its unit and the marks between its thousands.
fn number(cell: &str, decimal_mark: char) -> Option<f64> {
    if cell.starts_with(char::is_alphabetic) {
        return None;
    }
    let plain = cell.chars().filter_map(|c| match c {
        '0'..='9' | '-' => Some(c),
        _ => (c == decimal_mark).then_some('.'),
    });
    String::from_iter(plain).parse().ok()
}
