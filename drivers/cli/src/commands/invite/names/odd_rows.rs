//! Finds the rows in the file of `tidings invite --names` that are probably no members, such as the
//! title above a list or the total below it.
//!
//! A member without an id gets a new key, so a stray row would leave a folder that can join the
//! realm. A row with an id is always a member. Below a header, no row is a title, and capitals
//! mean nothing.

use unicode_normalization::char::is_combining_mark;

use super::{Line, Mistake, columns};
use crate::values::names::shown;

/// Returns a warning if a spreadsheet seems to have changed a name, or only one member lacks an id.
///
/// # Errors
/// A row has no id, and is the word `total`. Without a header, it is also an error if the first row
/// resembles one, or if the first or the last row differs from the others by its capital.
pub(super) fn check(members: &[Line], has_header: bool) -> Result<Option<String>, Mistake> {
    let is_total = |row: &&Line| row.id.is_none() && row.name.eq_ignore_ascii_case("total");
    if let Some(row) = members.iter().find(is_total) {
        let why = "it may be a total. remove it, or invite that name by itself";
        return Err((row.number, why.into()));
    }
    if !has_header && let Some(row) = find_unknown_header(members) {
        let why =
            "it may be a header. if so, change it to Name, and otherwise add a line Name above it";
        return Err((row.number, why.into()));
    }
    if !has_header && let Some((row, role)) = find_odd_end(members) {
        let why = format!(
            "it may be a {role}, because its capitalised name differs from the other rows. remove it, or if it is a member, begin the file with a line Name"
        );
        return Err((row.number, why));
    }
    if let Some(row) = members.iter().find(|row| is_reformatted(&row.name)) {
        return Ok(Some(format!(
            "warning: line {} has the name {}, which may be a reformatted or missing number. names count as written, so if that is wrong, revoke such members and save the column as text",
            row.number,
            shown(&row.name)
        )));
    }
    let mut without_id = members.iter().filter(|member| member.id.is_none());
    Ok(match (without_id.next(), without_id.next()) {
        (Some(only), None) if members.len() > 2 => Some(format!(
            "warning: line {} is the only one without an id. if {} is no member, revoke it",
            only.number, only.name
        )),
        _ => None,
    })
}

/// Returns the first row if it resembles a column's title, and the second does not.
fn find_unknown_header(members: &[Line]) -> Option<&Line> {
    let is_title = |row: &&Line| row.id.is_none() && columns::resembles_title(&row.name);
    let has_peer = members.get(1).is_some_and(|row| is_title(&row));
    members.first().filter(is_title).filter(|_| !has_peer)
}

/// A list may have both a title and a total, so neither vouches for the other.
fn find_odd_end(members: &[Line]) -> Option<(&Line, &'static str)> {
    let is_word = |row: &Line| row.id.is_none() && is_capitalised_word(&row.name);
    let [first, inner @ .., last] = members else {
        return None;
    };
    if members.iter().all(is_word) || inner.iter().any(is_word) {
        return None;
    }
    let mut ends = [(first, "title"), (last, "total")].into_iter();
    ends.find(|(row, _)| is_word(row))
}

/// Whether a name is what an export makes of a number, such as `12.0`, `1.234`, `１２` or `NaN`.
fn is_reformatted(name: &str) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let has_point = name.split_once('.').is_some_and(|(whole, rest)| {
        is_digits(whole) && is_digits(rest) && (rest == "0" || rest.len() == 3)
    });
    has_point || name.chars().all(|c| ('０'..='９').contains(&c)) || ["NaN", "NULL"].contains(&name)
}

fn is_capitalised_word(name: &str) -> bool {
    let is_letter = |c: char| c.is_alphabetic() || is_combining_mark(c);
    name.starts_with(char::is_uppercase) && name.chars().all(is_letter)
}

#[cfg(test)]
mod tests {
    use tidings::NodeId;

    use super::*;

    /// Checks one row for each word. A word that ends with `+` has an id.
    fn check_words(words: &str) -> Result<Option<String>, Mistake> {
        let line = |(word, number): (&str, usize)| Line {
            number,
            name: word.trim_end_matches('+').into(),
            id: word.ends_with('+').then(|| NodeId::new([number as u8; 32])),
        };
        check(&Vec::from_iter(words.split(' ').zip(1..).map(line)), false)
    }

    #[test]
    fn a_lone_capitalised_word_at_either_end_is_an_error() {
        for (words, line) in [
            ("ann+ Total", 2),
            ("Ann+ Bob+ Total", 3),
            ("ann bob Yhteensä", 3),
            ("SUMME ann+ bob+", 1),
            ("Pumps P1 P2", 1),
            ("Pumps p1 p2 Итого", 1),
        ] {
            assert_eq!(check_words(words).unwrap_err().0, line, "{words}");
        }
    }

    #[test]
    fn the_only_member_without_an_id_gets_a_warning() {
        for words in ["ann+ bob+ cy", "0+ 1+ 2"] {
            let warning = check_words(words).unwrap().unwrap();
            assert!(warning.starts_with("warning: line 3 "), "{warning}");
        }
    }

    #[test]
    fn ordinary_lists_have_no_odd_row() {
        for words in [
            "Ann",
            "Ann Bob",
            "Ann Bob pump-1",
            "host ann total+",
            "david ingrid",
            "serial-1 pump-2",
            "serial-a serial-b",
            "ann+ bob",
            "ann+ Bob+",
            "ann+ bob+ cy di",
        ] {
            assert_eq!(check_words(words), Ok(None), "{words}");
        }
    }
}
