//! Compares what the desk got with what the sensor sent.

use tidings::{Item, Notice};

/// Checks that the items have each day once, in order and unchanged, or else a notice that names
/// its number. Returns how many days have only that notice.
pub(crate) fn compare<'a>(
    sent: &[&str],
    got: impl IntoIterator<Item = &'a Item>,
) -> Result<usize, String> {
    // The sensor numbers its facts from 1.
    let (mut days, mut missing) = ((1..).zip(sent), 0);
    for item in got {
        match item {
            Item::Fact(fact) => {
                let arrived = fact.decode::<&str>().unwrap_or("(no text)");
                match days.next() {
                    Some((_, day)) if *day == arrived => {}
                    Some((_, day)) => return Err(format!("{arrived} came in place of {day}")),
                    None => return Err(format!("{arrived} came after the last day")),
                }
            }
            Item::Notice(notice) if let Notice::Skipped { first, last, .. } = **notice => {
                for skipped in first..=last {
                    if days.next().is_none_or(|(number, _)| number != skipped) {
                        return Err(format!("the notice about fact {skipped} is out of place"));
                    }
                    missing += 1;
                }
            }
            _ => {}
        }
    }
    match days.next() {
        Some((_, day)) => Err(format!("{day} is missing without a notice")),
        None => Ok(missing),
    }
}
