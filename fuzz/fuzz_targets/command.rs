//! The parsers that only the command has. They are private, so `tidings_cli::fuzz` has the checks.
//!
//! Input: the kind of text, and an edit of its genuine example.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidings::internal::fakes::START;
use tidings_cli::fuzz::{
    issuer_list, journal_entry, json, member_list, output_template, rules, time,
};
use tidings_fuzz::input::edit::Edit;
use tidings_fuzz::stored;

const ID: &str = "1111111111111111111111111111111111111111111111111111111111111111";

fuzz_target!(|data: &[u8]| {
    let [kind, high, low, removed, inserted @ ..] = data else {
        return;
    };
    let edit = Edit::new([*high, *low, *removed], inserted);
    let is_accepted = match kind % 8 {
        0 => json(&edit.bytes("{\n  \"a\": [1.5, \"}\"]\n}\n7 8\n"), kind / 8),
        1 => member_list(&edit.bytes(format!("Site\nRoom;Name;ID\n\"a;b\";pump;{ID}\n"))),
        2 => output_template(&edit.text("{time}\\t{{{topic}}} {payload}")),
        3 => time(&edit.text("2026-01-01T08:00:00.5+01:00"), START),
        4 => rules(&edit.text(&format!(
            "demo/a/*=own\ndemo/b=node:{ID}\ndemo/c/**=org:acme"
        ))),
        5 => journal_entry(|entry| edit.bytes(entry)),
        6 => issuer_list(stored!("grants-v1/realm.key.records"), |list| {
            edit.text(list)
        }),
        _ => issuer_list(stored!("backup-v1/realm.key.terms"), |list| edit.text(list)),
    };
    assert!(is_accepted || !edit.is_empty());
});
