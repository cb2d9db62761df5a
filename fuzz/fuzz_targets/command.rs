//! The parsers that only the command has. Checks that:
//!
//! - `pub --json` reads the same values however its input is split, and every line of valid JSON;
//! - a list of `--names` yields only distinct folder names, and the same ones in UTF-16;
//! - a template has a field, and a time lies on the right side of now;
//! - the rules that a station prints mean the same when it reads them again;
//! - an edited journal of `sub` or list of an issuer yields only what was written or signed.
//!
//! Input: the kind of text, and an edit of its genuine example.

#![no_main]
#![allow(
    dead_code,
    unexpected_cfgs,
    unused_imports,
    reason = "the command is no library, so its modules are compiled in whole"
)]

#[path = "../../drivers/cli/src/commands/invite/columns.rs"]
mod columns;
#[path = "../../drivers/cli/src/commands/membership/list/contents.rs"]
mod contents;
#[path = "../../drivers/cli/src/commands/subscribe/journal.rs"]
mod journal;
#[path = "../../drivers/cli/src/commands/publish/json_stream.rs"]
mod json_stream;
#[path = "../../drivers/cli/src/commands/publish/lines.rs"]
mod lines;
#[path = "../../drivers/cli/src/commands/invite/names.rs"]
mod names;
#[path = "../../drivers/cli/src/settings/permissions.rs"]
mod permissions;
#[path = "../../drivers/cli/src/commands/publish/record.rs"]
mod record;
#[path = "../../drivers/cli/src/commands/subscribe/template.rs"]
mod template;
#[path = "../../drivers/cli/src/values"]
mod values {
    pub(crate) mod json;
    pub(crate) mod names;
    pub(crate) mod parse;
    pub(crate) mod payload;
    pub(crate) mod realm;
    pub(crate) mod time;
}
#[path = "../../drivers/cli/src/terminal"]
mod terminal {
    pub(crate) mod exit;
    pub(crate) mod format;

    /// Stands in for the modules that write to the terminal.
    pub(crate) mod stderr {
        pub(crate) use std::convert::identity as Blocking;
        pub(crate) const SHORT_WAIT: u8 = 0;
        pub(crate) fn flush(_: u8) {}
        pub(crate) fn log(_: impl std::fmt::Display) {}
    }
    use stderr as blocking;
}

use std::collections::BTreeSet;
use std::io::Write;

use clap::{Args, FromArgMatches};
use libfuzzer_sys::fuzz_target;
use serde_json::Value;
use tidings::internal::fakes::START;
use tidings::{AccessRules, KeyId, RealmId};
use tidings_common::formats as files;
use tidings_fuzz::input::edit::Edit;
use tidings_fuzz::stored;

use self::permissions::PermissionSettings;
use self::record::{Content, Record};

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
        3 => time(&edit.text("2026-01-01T08:00:00.5+01:00")),
        4 => rules(&edit.text(&format!(
            "demo/a/*=own\ndemo/b=node:{ID}\ndemo/c/**=org:acme"
        ))),
        5 => journal_entry(edit),
        6 => issuer_list(stored!("grants-v1/realm.key.records"), edit),
        _ => issuer_list(stored!("backup-v1/realm.key.terms"), edit),
    };
    assert!(is_accepted || !edit.is_empty());
});

fn json_records(input: &[u8], piece: usize) -> Vec<Record> {
    let mut splitter = lines::LineSplitter::default();
    let mut stream = json_stream::JsonStream::default();
    let mut records = Vec::new();
    for read in input.chunks(piece).chain([&[][..]]) {
        stream.feed(splitter.feed(read));
        while stream.has_waiting(read.is_empty()) {
            records.extend(stream.batch(read.is_empty()));
        }
    }
    records
}

fn json(input: &[u8], piece: u8) -> bool {
    let whole = json_records(input, usize::MAX);
    let split = json_records(input, 1 + usize::from(piece));
    assert_eq!(format!("{whole:?}"), format!("{split:?}"));
    assert!(whole.is_sorted_by_key(|record| record.line));
    let is_accepted = whole
        .iter()
        .all(|it| matches!(it.content, Content::Json(_)));
    let values = serde_json::Deserializer::from_slice(input).into_iter();
    if is_accepted && let Ok(values) = values.collect::<Result<Vec<Value>, _>>() {
        assert_eq!(whole.len(), values.len(), "a value is lost in silence");
    }
    is_accepted
}

fn member_list(bytes: &[u8]) -> bool {
    let read = |bytes: &[u8]| {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        names::read(file.path()).ok()
    };
    let members = read(bytes);
    if let Ok(text) = str::from_utf8(bytes)
        && !text.contains('\0')
    {
        let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        let saved = Vec::from_iter(units.flat_map(u16::to_le_bytes));
        assert_eq!(read(&saved), members);
    }
    let (mut names, mut ids) = (BTreeSet::new(), BTreeSet::new());
    for names::Line { name, id, .. } in members.iter().flatten() {
        assert!(!name.starts_with(['.', '-']) && !name.contains(['/', '\\', ' ', '\0']));
        assert!(names.insert(name) && id.is_none_or(|id| ids.insert(id)));
    }
    members.is_some()
}

fn output_template(text: &str) -> bool {
    let fields = "topic time publisher name epoch seq number late payload";
    let is_field = |rest: &str| {
        let name = rest.split_once('}').map(|(name, _)| name);
        fields.split(' ').any(|field| Some(field) == name)
    };
    let unescaped = text.replace("{{", " ");
    let is_valid = unescaped.contains('{') && unescaped.split('{').skip(1).all(is_field);
    assert_eq!(template::Template::parse(text).is_ok(), is_valid);
    is_valid
}

fn time(text: &str) -> bool {
    let now = START.as_millis();
    if let Ok(time) = values::time::parse_future(text, now) {
        assert!(time >= START);
    }
    let Ok(time) = values::time::parse_until(text, now) else {
        return false;
    };
    let since = values::time::parse_since(text, now);
    assert!(time <= START && since == Ok(tidings::Start::Time(time)));
    true
}

fn rules(text: &str) -> bool {
    fn parse<'a>(rules: impl Iterator<Item = &'a str>) -> Option<PermissionSettings> {
        let command = PermissionSettings::augment_args(clap::Command::new("station"));
        let flags = rules.map(|rule| format!("--may-publish={rule}"));
        let matches = command.no_binary_name(true).try_get_matches_from(flags);
        PermissionSettings::from_arg_matches(&matches.ok()?).ok()
    }
    if let Ok((_, who)) = permissions::parse_rule(text) {
        let printed = format!("demo={}", permissions::who_text(&who));
        assert_eq!(permissions::parse_rule(&printed).unwrap().1, who);
    }
    let Some(settings) = parse(text.lines()) else {
        return false;
    };
    let printed = settings.missing_from(&PermissionSettings::default());
    let again = parse(printed.iter().map(|(_, rule)| rule.as_str())).unwrap();
    assert_eq!(format!("{again:?}"), format!("{settings:?}"));
    let admission = AccessRules::default().trust(RealmId::of_name("demo"), KeyId::new([1; 32]));
    let is_accepted = settings.mistake(&admission).is_none();
    assert!(!is_accepted || settings.apply(admission).check().is_ok());
    is_accepted
}

fn journal_entry(edit: Edit<'_>) -> bool {
    let (offset, bytes) = (7, b"one\ntwo\n");
    let file = edit.bytes(journal::Entry { offset, bytes }.encode());
    let read = journal::Entry::decode(&file);
    assert!(read.is_none_or(|entry| file.starts_with(&entry.encode())));
    read.is_some()
}

fn issuer_list(genuine: &[u8], edit: Edit<'_>) -> bool {
    let genuine = str::from_utf8(genuine).unwrap();
    let json: Value = serde_json::from_str(genuine).unwrap();
    let key = KeyId::from_hex(json["key"].as_str().unwrap()).unwrap();
    let parse = |text: &str| Some(contents::Contents::parse("list".into(), text, key).ok()?.0);
    let Some(list) = parse(&edit.text(genuine)) else {
        return false;
    };
    let Ok(all) = list.all() else {
        return false;
    };
    // A list that has verified nothing yet searches its text instead.
    let again = parse(&list.text().unwrap()).unwrap();
    assert_eq!(again.grants(), list.grants());
    for (slot, issued) in all {
        assert!(genuine.contains(&base16ct::lower::encode_string(issued.record.as_bytes())));
        let found = again.about(&[issued.record.statement().subject()]).unwrap();
        assert_eq!(found[slot].record.as_bytes(), issued.record.as_bytes());
    }
    true
}
