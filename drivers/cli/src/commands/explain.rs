//! `tidings explain`: prints the meaning of an error or notice code, a metric or a setting, so that
//! a user can look up a name from a log and learn what to do.

mod local;
mod remedies;

use std::fmt::Write;

use tidings::code::{self, CodeInfo, PublishRefusal};
use tidings::wire::capability::RECORDS;

use super::monitor::meanings::meaning;
use crate::settings::example;
use crate::terminal::exit::{Exit, Failure, print};

const FALLBACK: &str =
    "  a node that lacks a capability (WIRE.md section 3.1) also gets this code in place of:\n";

/// The heading for a set of codes.
fn about(set: &str) -> &str {
    match set {
        "CloseReason" => "why a link ended",
        "DropReason" => "why a fact was dropped",
        "DiagnosticCode" => "what a node reports in its log",
        "EndReason" => "why a stream ended",
        "GapReason" => "why there may be a gap",
        "HandshakeRefusal" => "why a handshake is refused",
        "NoticeCode" => "notices in a stream",
        "ObjectFault" => "why a publication is ignored",
        "OutcomeCode" => "the outcome of a publication",
        "PublishRefusal" => "why a station refuses a publication",
        "RecordRefusal" => "why a station refuses a record or a lookup",
        "ResumeCode" => "the outcome of a resume",
        "SealPolicy" => "what a sealed group asks of facts under its prefix",
        "SkipReason" => "why a station skipped publications",
        "UnprovenReason" => "why tallies do not prove that a reader has every fact",
        "SourceRefusal" => "why a source does not admit a publisher",
        "SubscribeRefusal" => "why a station refuses a subscription",
        "UnopenedReason" => "why a sealed fact was not opened",
        other => other,
    }
}

/// The names of all codes.
fn texts() -> impl Iterator<Item = &'static str> {
    let codes = code::all().map(|code| code.text);
    codes.chain(local::all().map(|(_, [name, ..])| name))
}

/// Explains the code, metric or setting `wanted`, or lists all codes.
pub(crate) fn run(wanted: Option<&str>) -> Result<Exit, Failure> {
    let Some(wanted) = wanted else {
        return print(&list());
    };
    let text = snake_case(wanted.trim());
    let number = text.parse::<u16>().ok();
    let codes = code::all().filter(|code| code.text == text || Some(code.number) == number);
    let locals = local::all().filter(|(_, [name, ..])| *name == text);
    let locals = locals.map(|(heading, [name, means, advice])| {
        format!("{name} ({heading})\n  means: {means}\n  do: {advice}\n")
    });
    let entries = codes.map(describe).chain(locals);
    let shown: String = entries
        .chain(metric(&text))
        .chain(settings(&text))
        .collect();
    if shown.is_empty() {
        Err(unknown(wanted, &text))
    } else {
        print(&shown)
    }
}

/// Turns `TwoCounters`, `Notice::TwoCounters` and `two-counters` into `two_counters`.
fn snake_case(name: &str) -> String {
    let (mut text, mut follows_lower_case) = (String::new(), false);
    for c in name.rsplit("::").next().unwrap_or(name).chars() {
        if follows_lower_case && c.is_uppercase() {
            text.push('_');
        }
        follows_lower_case = c.is_lowercase();
        text.extend(c.to_lowercase());
    }
    text.replace(['-', ' '], "_")
}

fn describe(code: CodeInfo) -> String {
    let CodeInfo {
        set,
        number,
        text,
        means,
        advice,
    } = code;
    let (what, means, advice) = (about(set), plain(means), plain(advice));
    let mut shown = format!("{text} ({what}, {number})\n  means: {means}\n  do: {advice}\n");
    if let Some(remedy) = remedies::remedy(&code) {
        writeln!(shown, "  with this command: {remedy}").unwrap_or_default();
    }
    let hidden = code::all().filter(|other| other.set == set && stands_for(&code, other));
    for (index, other) in hidden.enumerate() {
        if index == 0 {
            shown.push_str(FALLBACK);
        }
        let (means, advice) = (plain(other.means), plain(other.advice));
        writeln!(shown, "    {}: {means}. do: {advice}", other.text).unwrap_or_default();
    }
    let reasons = code::all().filter(|reason| Some(reason.set) == reasons_of(&code));
    for reason in reasons {
        writeln!(shown, "  reason {}: {}", reason.text, plain(reason.means)).unwrap_or_default();
    }
    shown
}

/// Whether a station sends `code` in place of `newer` to a node that lacks a capability.
fn stands_for(code: &CodeInfo, newer: &CodeInfo) -> bool {
    match code.set {
        "PublishRefusal" => PublishRefusal::from_text(newer.text).is_some_and(|newer| {
            // `not_allowed` has a fallback of its own, which `records` turns off.
            let sent = [0, RECORDS].map(|bits| newer.for_peer(bits));
            sent.iter()
                .any(|sent| *sent != newer && sent.text() == code.text)
        }),
        "SubscribeRefusal" => (code.text, newer.text) == ("not_allowed", "not_permitted"),
        _ => false,
    }
}

/// The set that holds the reasons which come with `code`.
fn reasons_of(code: &CodeInfo) -> Option<&'static str> {
    Some(match (code.set, code.text) {
        ("GapReason", "station_skipped") => "SkipReason",
        ("NoticeCode", "dropped") => "DropReason",
        ("NoticeCode", "ended") => "EndReason",
        ("NoticeCode", "gap") => "GapReason",
        ("NoticeCode", "subscription_refused") => "SubscribeRefusal",
        ("NoticeCode", "unopened") => "UnopenedReason",
        _ => return None,
    })
}

/// A text of the core's tables, without its final reference to a part of the specification.
pub(crate) fn plain(text: &str) -> &str {
    let starts = ["; table ", " (table ", " (section"].map(|mark| text.find(mark));
    &text[..starts.into_iter().flatten().min().unwrap_or(text.len())]
}

fn metric(text: &str) -> Option<String> {
    let name = text
        .trim_start_matches("tidings_")
        .trim_end_matches("_total");
    meaning(name).map(|means| format!("{text} (a metric)\n  means: {means}\n"))
}

/// The lines of `tidings config example` that set `text`, which may begin with its table.
fn settings(text: &str) -> impl Iterator<Item = String> {
    let mut table = "";
    example::TEXT.lines().filter_map(move |line| {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            table = name;
        }
        let key = format!(
            "{table}.{}",
            line.trim_start_matches('#').split_once(" = ")?.0
        );
        let matches = format!(".{key}").ends_with(&format!(".{text}"));
        let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
        matches.then(|| format!("{key} (a setting)\n  {line}\n"))
    })
}

fn list() -> String {
    let mut text = String::new();
    let mut set = "";
    for code in code::all() {
        if code.set != set {
            let gap = if set.is_empty() { "" } else { "\n" };
            set = code.set;
            writeln!(text, "{gap}{}", about(set)).unwrap_or_default();
        }
        writeln!(
            text,
            "  {:>3} {:<22} {}",
            code.number,
            code.text,
            plain(code.means)
        )
        .unwrap_or_default();
    }
    for (heading, [name, means, _]) in local::all() {
        if std::mem::replace(&mut set, heading) != heading {
            writeln!(text, "\n{heading}").unwrap_or_default();
        }
        writeln!(text, "      {name:<22} {means}").unwrap_or_default();
    }
    text
}

fn unknown(wanted: &str, text: &str) -> Failure {
    let mut near: Vec<(usize, &str)> = texts()
        .map(|known| (distance(text, known), known))
        .filter(|(distance, known)| {
            *distance <= 3.min(known.len() / 2) || (text.len() > 2 && known.contains(text))
        })
        .collect();
    near.sort_unstable();
    near.dedup();
    let next = if near.is_empty() {
        "see them all with tidings explain".to_owned()
    } else {
        let names: Vec<&str> = near.iter().take(3).map(|(_, known)| *known).collect();
        format!("did you mean {}?", names.join(", "))
    };
    Failure::usage(format!(
        "cannot explain {wanted:?}: there is no such code. {next}"
    ))
}

/// The edit distance. Input much longer than any code is not compared.
fn distance(a: &str, b: &str) -> usize {
    if a.len() > 40 {
        return usize::MAX;
    }
    strsim::levenshtein(a, b)
}
