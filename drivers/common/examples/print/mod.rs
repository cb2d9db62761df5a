//! Prints facts and notices as the JSON lines that `tidings conformance` reads.

use serde_json::{Value, json};
use tidings::pump::Step;
use tidings::{Action, Item, Notice};

/// Prints an item to standard output, and an outcome or a diagnostic to standard error.
pub(crate) fn step(step: Step<'_>) {
    match step {
        Step::Item(_, item) => println!("{}", to_json(item)),
        Step::Other(Action::Report(report)) => eprintln!("{report}"),
        Step::Other(Action::Settle { outcome, .. }) => eprintln!("outcome: {}", outcome.code()),
        _ => {}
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
