//! `tidings explain`: looks up the meaning of a code and its advice in the core's tables.

use std::fmt::Write;

use tidings::LinkError;
use tidings::code::{self, CodeInfo};
use tidings::wire::cbor::CborFault;

use crate::terminal::exit::{Exit, Failure, print};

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
        "SourceRefusal" => "why a source does not admit a publisher",
        "SubscribeRefusal" => "why a station refuses a subscription",
        "UnopenedReason" => "why a sealed fact was not opened",
        other => other,
    }
}

/// The heading for link errors. They are local and have no wire numbers.
const LINKS: &str = "the local cause of a closed link";

/// The heading for the reasons that only a station's log shows.
const MESH: &str = "what a station logs about its mesh";

/// Each reason with its meaning and advice.
const MESH_REASONS: [[&str; 3]; 5] = [
    [
        "not_a_peer",
        "a station that is not listed here tried to join",
        "add it with --peer, or remove this station from its list",
    ],
    [
        "mesh_mismatch",
        "the two stations have different mesh names",
        "give all stations the same --mesh-name",
    ],
    [
        "mesh_unsupported",
        "the other station has no mesh support, or a max_frame below 4096",
        "upgrade that station, or raise its max_frame",
    ],
    [
        "too_many_claims",
        "a peer asked for more topics and filters than the limit allows",
        "raise station.limits.claims_per_peer",
    ],
    [
        "misrouted_anycast",
        "a peer sent an anycast that no subscriber here could take",
        "publish it again if it is still needed",
    ],
];

/// The next step for one of the mesh's own reasons.
pub(crate) fn mesh_advice(reason: &str) -> Option<&'static str> {
    let found = MESH_REASONS.iter().find(|[text, ..]| *text == reason);
    found.map(|[.., advice]| *advice)
}

/// Codes without a wire number: the heading, and the name, meaning and advice.
fn local_codes() -> impl Iterator<Item = (&'static str, [&'static str; 3])> {
    let links = link_errors().map(|error| {
        let [means, advice] = error.explain();
        (LINKS, [error.text(), means, advice])
    });
    links.chain(MESH_REASONS.map(|reason| (MESH, reason)))
}

fn link_errors() -> impl Iterator<Item = LinkError> {
    let cbor = CborFault::ALL.iter().map(|fault| LinkError::Cbor(*fault));
    LinkError::PLAIN.iter().copied().chain(cbor)
}

/// The names of all codes.
fn texts() -> impl Iterator<Item = &'static str> {
    let codes = code::all().map(|code| code.text);
    codes.chain(local_codes().map(|(_, [name, ..])| name))
}

/// Explains the code `wanted`, or lists all codes.
pub(crate) fn run(wanted: Option<&str>) -> Result<Exit, Failure> {
    let Some(wanted) = wanted else {
        return print(&list());
    };
    let text = wanted.trim().to_lowercase().replace(['-', ' '], "_");
    let number = text.parse::<u16>().ok();
    let found = code::all().filter(|code| code.text == text || Some(code.number) == number);
    let mut shown = String::new();
    for code in found {
        let CodeInfo {
            set,
            number,
            text,
            means,
            advice,
            ..
        } = code;
        let what = about(set);
        write!(
            shown,
            "{text} ({what}, {number})\n  means: {means}\n  do: {advice}\n"
        )
        .unwrap_or_default();
    }
    for (heading, [_, means, advice]) in local_codes().filter(|(_, [name, ..])| *name == text) {
        write!(
            shown,
            "{text} ({heading})\n  means: {means}\n  do: {advice}\n"
        )
        .unwrap_or_default();
    }
    if shown.is_empty() {
        Err(unknown(wanted, &text))
    } else {
        print(&shown)
    }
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
            code.number, code.text, code.means
        )
        .unwrap_or_default();
    }
    for (heading, [name, means, _]) in local_codes() {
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
