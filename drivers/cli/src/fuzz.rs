//! The checks of the fuzz target `command`, for the private parsers of this crate. Each returns
//! whether its parser accepted the input, and panics unless:
//!
//! - `pub --json` reads the same values however its input is split, and every line of valid JSON;
//! - a list of `--names` yields only distinct folder names, and the same ones in UTF-16;
//! - a template has a field, and a time lies on the right side of now;
//! - the rules that a station prints mean the same when it reads them again;
//! - an edited journal of `sub` or list of an issuer yields only what was written or signed.

use std::collections::BTreeSet;
use std::io::Write;

use clap::{Args, FromArgMatches};
use serde_json::Value;
use tidings::{AccessRules, KeyId, RealmId, WallMs};

use crate::commands::invite::names;
use crate::commands::membership::list::contents;
use crate::commands::publish::record::{Content, Record};
use crate::commands::publish::{json_stream, lines};
use crate::commands::subscribe::{journal, template};
use crate::settings::flags::{AdmissionFlags, Group};
use crate::settings::permissions::{self, PermissionSettings};
use crate::values::time;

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

pub fn json(input: &[u8], piece: u8) -> bool {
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

pub fn member_list(bytes: &[u8]) -> bool {
    let read = |bytes: &[u8]| {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        Some(names::load(file.path()).ok()?.members)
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

pub fn output_template(text: &str) -> bool {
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

pub fn time(text: &str, start: WallMs) -> bool {
    let now = start.as_millis();
    if let Ok(time) = time::parse_future(text, now) {
        assert!(time >= start);
    }
    let Ok(time) = time::parse_until(text, now) else {
        return false;
    };
    let since = time::parse_since(text, now);
    assert!(time <= start && since == Ok(tidings::Start::Time(time)));
    true
}

pub fn rules(text: &str) -> bool {
    fn parse<'a>(rules: impl Iterator<Item = &'a str>) -> Option<PermissionSettings> {
        let command = AdmissionFlags::augment_args(clap::Command::new("station"));
        let flags = rules.map(|rule| format!("--may-publish={rule}"));
        let matches = command.no_binary_name(true).try_get_matches_from(flags);
        let flags = AdmissionFlags::from_arg_matches(&matches.ok()?).ok()?;
        Some(flags.into_settings().permissions)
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

pub fn journal_entry(edit: impl FnOnce(Vec<u8>) -> Vec<u8>) -> bool {
    let (offset, bytes) = (7, b"one\ntwo\n");
    let file = edit(journal::Entry { offset, bytes }.encode());
    let read = journal::Entry::decode(&file);
    assert!(read.is_none_or(|entry| file.starts_with(&entry.encode())));
    read.is_some()
}

pub fn issuer_list(genuine: &[u8], edit: impl FnOnce(&str) -> String) -> bool {
    let genuine = str::from_utf8(genuine).unwrap();
    let json: Value = serde_json::from_str(genuine).unwrap();
    let key = KeyId::from_hex(json["key"].as_str().unwrap()).unwrap();
    let parse = |text: &str| Some(contents::Contents::parse("list".into(), text, key).ok()?.0);
    let Some(list) = parse(&edit(genuine)) else {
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
