//! Finds the rows in the file of `tidings invite --names` that are probably no members, such as the
//! total below a spreadsheet's table.
//!
//! A member without an id gets a new key, so a stray row would leave a folder that can join the
//! realm. A list may mix both kinds of member, so only a row that looks odd twice is an error.

use super::{Line, Mistake};

/// What spreadsheets call a summary, in several languages.
const TOTAL_WORDS: [&str; 15] = [
    "count",
    "gesamt",
    "razem",
    "subtotal",
    "sum",
    "suma",
    "summa",
    "summe",
    "totaal",
    "total",
    "totale",
    "totals",
    "totalt",
    "итого",
    "合计",
];

/// Returns a warning if one row differs from all others.
///
/// # Errors
/// A row looks like a total, and only such rows lack an id.
pub(super) fn check(members: &[Line]) -> Result<Option<String>, Mistake> {
    let without_id = Vec::from_iter(members.iter().filter(|member| member.id.is_none()));
    let with_id = members.len() - without_id.len();
    let is_word = |row: &Line| TOTAL_WORDS.contains(&&*row.name.to_lowercase());
    // A spreadsheet may show only the count, unless the members are numbered too.
    let is_numbered = |row: &Line| row.id.is_some() && row.name.parse::<u64>().is_ok();
    let count = (!members.iter().any(is_numbered)).then(|| with_id.to_string());
    let is_total = |row: &Line| is_word(row) || count.as_ref() == Some(&row.name);
    let (row, oddity) = match (&without_id[..], members.last()) {
        ([first, ..], _) if with_id > 0 && without_id.iter().all(|row| is_total(row)) => {
            let why = "it looks like a total, and lacks the id that the members have. remove it, or invite that name by itself";
            return Err((first.number, why.into()));
        }
        ([only], _) if with_id > 1 => (*only, "is the only one without an id"),
        ([_, _, ..], Some(last)) if last.id.is_none() && is_word(last) => {
            (last, "looks like a total")
        }
        _ => return Ok(None),
    };
    Ok(Some(format!(
        "warning: line {} {oddity}. if {} is no member, revoke it",
        row.number, row.name
    )))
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
        check(&Vec::from_iter(words.split(' ').zip(1..).map(line)))
    }

    #[test]
    fn a_total_among_members_with_ids_is_an_error_at_any_place() {
        for (words, line) in [
            ("ann+ Total", 2),
            ("ann+ bob+ 2", 3),
            ("SUMME ann+ bob+", 1),
            ("ann+ Subtotal bob+ Total", 2),
        ] {
            assert_eq!(check_words(words).unwrap_err().0, line, "{words}");
        }
    }

    #[test]
    fn a_row_that_is_odd_in_only_one_way_gets_a_warning() {
        for words in [
            "ann+ bob+ Yhteensä",
            "0+ 1+ 2",
            "ann bob Total",
            "ann+ bob Total",
        ] {
            let warning = check_words(words).unwrap().unwrap();
            assert!(warning.starts_with("warning: line 3 "), "{warning}");
        }
    }

    #[test]
    fn ordinary_lists_have_no_odd_row() {
        for words in ["total", "ann+ bob", "ann+ total+", "ann+ bob+ cy di"] {
            assert_eq!(check_words(words), Ok(None), "{words}");
        }
    }
}
