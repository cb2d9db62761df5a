//! The runner reports a damaged file. It neither panics nor lets the file pass.

use std::collections::BTreeSet;
use std::panic::catch_unwind;

use serde_json::{Value, json};

use super::read;
use crate::{FAMILIES, Report, run_entry, run_family};

/// Lists the JSON pointer of every value below `value`.
fn pointers(value: &Value, prefix: &str, out: &mut Vec<String>) {
    let fields = value.as_object().into_iter().flatten();
    let items = value.as_array().into_iter().flatten().enumerate();
    let fields = fields.map(|(key, child)| (format!("{prefix}/{key}"), child));
    let items = items.map(|(index, child)| (format!("{prefix}/{index}"), child));
    for (pointer, child) in fields.chain(items) {
        pointers(child, &pointer, out);
        out.push(pointer);
    }
}

#[test]
fn a_damaged_field_never_panics_and_a_damaged_expectation_fails() {
    let damage = json!([null, 0, 200, (1u64 << 53) - 1, u64::MAX, "", "aé0", []]);
    for &(family, runner) in FAMILIES {
        let mut seen = BTreeSet::new();
        for entry in read(family)["entries"].as_array().unwrap() {
            let mut fields = Vec::new();
            pointers(entry, "", &mut fields);
            // Damage each field once per kind of entry, whatever its index in a list.
            let kind = format!("{}{}", entry["kind"], entry["checks"]);
            fields.retain(|field| seen.insert(field.replace(char::is_numeric, "") + &kind));
            for field in fields {
                let is_result = ["/expect", "/out"].iter().any(|key| field.contains(key));
                let tries = if is_result { 1 } else { usize::MAX };
                for value in damage.as_array().unwrap().iter().take(tries) {
                    let mut damaged = entry.clone();
                    *damaged.pointer_mut(&field).unwrap() = value.clone();
                    let case = format!("{family} {} {field} = {value}", entry["name"]);
                    let result = catch_unwind(|| run_entry(runner, &damaged)).expect(&case);
                    let must_fail = is_result && damaged != *entry;
                    assert!(!must_fail || result.is_err(), "{case}");
                }
            }
        }
    }
}

#[test]
fn a_damaged_header_names_the_cause() {
    for (key, value, cause) in [
        ("accepted", json!(1), "declares 1 accepted entries"),
        ("refused", json!(999), "declares 999 refused entries"),
        ("family", json!("\x1b"), r#"declares the family "\u{1b}""#),
        ("entries", json!(7), "`entries` must be a list"),
    ] {
        let mut file = read("ids");
        file[key] = value;
        let mut report = Report {
            family: "ids".into(),
            ..Report::default()
        };
        let message = run_family(&file, &mut report).unwrap_err().message();
        assert!(message.starts_with(cause), "{message}");
    }
}
