//! Checks that this implementation follows the tidings protocol, by running the *test vectors*:
//! JSON files of inputs and expected results, which implementations in any language can use.
//!
//! Each file holds one *family*, the test cases for one subject, and each case is an *entry*.
//! `vectors/README.md` describes the formats. The command `tidings conformance` and this crate's
//! tests both use this runner.

mod entry;
mod peer;
mod publish_rig;
#[cfg(test)]
mod tests;
mod traces;
mod wire;

use std::path::{Path, PathBuf};
use std::{fs, io};

use miniz_oxide::inflate::decompress_to_vec_zlib;
use serde_json::Value;

use entry::{Error, Fields, Result, ensure};

/// Runs one entry and returns the value to compare with its `expect`.
type Runner = fn(&Value) -> Result<Value>;

macro_rules! families {
    ($(($name:literal, $runner:path),)+) => {
        const FAMILIES: &[(&str, Runner)] = &[$(($name, $runner)),+];
        /// The file of each family, as `build.rs` has compressed it.
        static BUILTIN: &[(&str, &[u8])] =
            &[$(($name, include_bytes!(concat!(env!("OUT_DIR"), "/", $name, ".zlib")))),+];
    };
}

families![
    ("announcements", traces::announcements::run),
    ("backoff", traces::backoff::run),
    ("batches", wire::batches::run),
    ("calls", wire::calls::run),
    ("cbor", wire::cbor::run),
    ("codes", wire::codes::run),
    ("continuity", traces::continuity::run),
    ("dedup", traces::dedup::run),
    ("derived_keys", wire::derived_keys::run),
    ("exports", wire::files::export),
    ("frames", wire::frames::run),
    ("grants", wire::grants::run),
    ("guess", traces::order::guess),
    ("handshake", wire::handshake::run),
    ("hub", traces::hub::run),
    ("ids", wire::ids::run),
    ("invitations", wire::files::invitation),
    ("jobs", traces::jobs::run),
    ("key_history", traces::key_history::run),
    ("keys", wire::keys::run),
    ("links", traces::links::run),
    ("liveness", traces::liveness::run),
    ("mesh", traces::mesh::run),
    ("credit", traces::paced::run),
    ("history", traces::paced::run),
    ("names", wire::topics::run),
    ("history_reader", traces::peer_logs::reader),
    ("node", traces::node::run),
    ("objects", wire::objects::run),
    ("order", traces::order::run),
    ("outcomes", traces::outcomes::run),
    ("packed_positions", wire::positions::run_packed),
    ("passes", traces::passes::run),
    ("peer_logs", traces::peer_logs::station),
    ("permissions", traces::permissions::run),
    ("positions", wire::positions::run),
    ("publications", wire::objects::publication),
    ("records", wire::records::run),
    ("resume", traces::resume::run),
    ("rfc/rfc8032", wire::objects::signature),
    ("rfc/rfc8949", wire::cbor::run),
    ("ring", traces::ring::run),
    ("runs", wire::runs::run),
    ("seal", wire::seal::run),
    ("seal_limits", wire::seal::item_limit),
    ("sequences", traces::sequences::run),
    ("slow_links", traces::slow_links::run),
    ("sources", traces::sources::run),
    ("station", traces::station::run),
    ("tallies", traces::tallies::run),
    ("terms", traces::terms::run),
    ("topics", wire::topics::run),
];

/// The keys of an entry that describe the expected refusal.
const REFUSAL_KEYS: [&str; 6] = ["refuse", "segment", "at", "told", "refusal", "step"];

/// The result of running one file of vectors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The file's path inside the folder, without `.json`.
    pub family: String,
    /// How many entries were accepted with the expected value.
    pub accepted: u64,
    /// How many entries were refused for the expected reason.
    pub refused: u64,
    /// One line per failed entry, and one if the file itself is malformed. Empty on success.
    pub failed: Vec<String>,
}

/// Runs every `.json` file in `dir` and its subfolders, in path order.
///
/// No file is skipped. An unreadable or malformed file, an unknown family and a wrong number of
/// entries all appear in [`Report::failed`].
///
/// # Errors
/// Fails if a folder cannot be listed.
pub fn run(dir: &Path) -> io::Result<Vec<Report>> {
    let files = json_files(dir)?;
    Ok(files.iter().map(|file| run_file(dir, file)).collect())
}

/// Runs the vectors that are compiled into this crate. It reads no files.
pub fn run_builtin() -> Vec<Report> {
    let run = |&(family, file): &(&str, &[u8])| report(family.to_owned(), decompress_json(file));
    BUILTIN.iter().map(run).collect()
}

/// Plumbing for the live cases. It is no part of the public interface.
#[doc(hidden)]
pub mod internal {
    use serde_json::Value;

    /// The entries of a built-in family.
    pub fn entries(family: &str) -> Option<Vec<Value>> {
        let (_, file) = super::BUILTIN.iter().find(|(name, _)| *name == family)?;
        let mut file = super::decompress_json(file).ok()?;
        file.get_mut("entries")?.as_array_mut().map(std::mem::take)
    }
}

fn json_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(json_files(&path)?);
        } else if path.extension() == Some("json".as_ref()) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

fn read_json(path: &Path) -> Result<Value> {
    parse_json(&fs::read(path).map_err(|error| format!("cannot be read: {error}"))?)
}

fn decompress_json(file: &[u8]) -> Result<Value> {
    parse_json(&decompress_to_vec_zlib(file).map_err(|error| format!("is damaged: {error}"))?)
}

fn parse_json(bytes: &[u8]) -> Result<Value> {
    let text = tidings_text::decode(bytes).map_err(|error| format!("is not text: {error}"))?;
    let json = serde_json::from_str(&text);
    Ok(json.map_err(|error| format!("is not JSON: {error}"))?)
}

fn run_file(dir: &Path, path: &Path) -> Report {
    let relative = path.strip_prefix(dir).unwrap_or(path).with_extension("");
    report(
        relative.to_string_lossy().replace('\\', "/"),
        read_json(path),
    )
}

fn report(family: String, file: Result<Value>) -> Report {
    let mut report = Report {
        family,
        ..Report::default()
    };
    if let Err(error) = file.and_then(|file| run_family(&file, &mut report)) {
        report.failed.push(error.message());
    }
    report
}

fn run_family(file: &Value, report: &mut Report) -> Result<()> {
    let family = file.text("family")?;
    ensure!(family == report.family, "declares the family {family:?}");
    let known = FAMILIES.iter().find(|(name, _)| *name == family);
    let (_, runner) = known.ok_or("this build cannot run that family")?;
    let entries = file.list("entries")?;
    for entry in entries {
        let name = entry.text("name").unwrap_or("unnamed entry").escape_debug();
        match run_entry(*runner, entry) {
            Ok(()) if entry.has("expect") => report.accepted += 1,
            Ok(()) => report.refused += 1,
            Err(error) => report.failed.push(format!("{name}: {}", error.message())),
        }
    }
    for (kind, key) in [("accepted", "expect"), ("refused", "refuse")] {
        let declared: usize = file.int(kind)?;
        let found = entries.iter().filter(|entry| entry.has(key)).count();
        ensure!(
            found == declared,
            "declares {declared} {kind} entries and holds {found}"
        );
    }
    ensure!(!entries.is_empty(), "has no entries");
    Ok(())
}

fn run_entry(runner: Runner, entry: &Value) -> Result<()> {
    let field = |key: &&'static str| Some((*key, entry.get(key)?.clone()));
    let refusal: Vec<_> = REFUSAL_KEYS.iter().filter_map(field).collect();
    let wanted = match entry.get("expect") {
        Some(value) if refusal.is_empty() => ("accepted", value.clone()),
        None if entry.has("refuse") => ("refused", Value::from_iter(refusal)),
        _ => return Err("needs either `expect` or a refusal".into()),
    };
    let actual = match runner(entry) {
        Ok(value) => ("accepted", value),
        Err(Error::Refused(refusal)) => ("refused", refusal),
        Err(error) => return Err(error),
    };
    let brief = |(kind, value): (&str, Value)| format!("{kind} {:.300}", value.to_string());
    ensure!(
        actual == wanted,
        "gives {}, wanted {}",
        brief(actual),
        brief(wanted)
    );
    Ok(())
}
