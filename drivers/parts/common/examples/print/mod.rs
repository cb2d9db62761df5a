//! Prints facts and notices as the JSON lines that `tidings conformance` reads.

use serde_json::{Value, json};
use tidings::{Action, Item, Notice};

/// Prints an item to standard output.
pub(crate) fn item(item: Item) {
    println!("{}", to_json(item));
}

/// Prints a diagnostic to standard error.
pub(crate) fn report(action: Action) {
    if let Action::Report(report) = action {
        eprintln!("{report}");
    }
}

fn to_json(item: Item) -> Value {
    match item {
        Item::Fact(fact) => {
            json!({"seq": fact.seq(), "late": fact.late(), "payload": fact.decode::<Value>().ok()})
        }
        Item::Notice(notice) => match *notice {
            Notice::Skipped { first, last, .. } => {
                json!({"notice": "skipped", "first": first, "last": last})
            }
            _ => json!({"notice": notice.code().text(), "text": notice.to_string()}),
        },
        _ => Value::Null,
    }
}
