//! Runs the specification's test vectors for `tidings conformance`, and prints one row for each
//! family of vectors.

use std::path::Path;

use serde_json::{Value, json};
use tidings_conformance::Report;

use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format::count;
use crate::terminal::stderr::log;

/// Failures printed per family. `--json` lists all of them.
const MAX_SHOWN: usize = 5;

fn run_folder(folder: &Path) -> Result<Vec<Report>, Failure> {
    let dir = folder.display();
    let wrong_folder = |cause| Failure::usage(format!("{cause}. name the folder that holds them"));
    let reports = tidings_conformance::run(folder)
        .map_err(|error| wrong_folder(format!("cannot read the vectors in {dir}: {error}")))?;
    if reports.is_empty() {
        return Err(wrong_folder(format!(
            "no vectors in {dir}: it holds no .json file"
        )));
    }
    Ok(reports)
}

/// Keeps the reports of these families, each of which must be there.
fn select(reports: &[Report], families: &[&str]) -> Result<Vec<Report>, Failure> {
    let find = |family: &&str| {
        let report = reports.iter().find(|report| report.family == *family);
        report.cloned().ok_or_else(|| {
            Failure::usage(format!(
                "the profile needs {family}.json. name a folder that holds all vectors"
            ))
        })
    };
    families.iter().map(find).collect()
}

/// Without `families`, it reports all.
pub(super) fn run(
    folder: Option<&Path>,
    families: Option<Vec<&str>>,
    json: bool,
) -> Result<Exit, Failure> {
    let local = Some(Path::new("vectors")).filter(|local| local.is_dir());
    let mut reports = match folder.or(local) {
        Some(folder) => run_folder(folder)?,
        None => tidings_conformance::run_builtin(),
    };
    if let Some(families) = families {
        reports = select(&reports, &families)?;
    }
    for Report { family, failed, .. } in &reports {
        let family = family.escape_debug();
        for failure in failed.iter().take(MAX_SHOWN) {
            log(format_args!("{family}: {failure}"));
        }
        if failed.len() > MAX_SHOWN {
            let more = count((failed.len() - MAX_SHOWN) as u64);
            log(format_args!("{family}: {more} more"));
        }
    }
    let failed = reports.iter().map(|report| report.failed.len()).sum();
    print(&if json {
        as_json(&reports, failed)
    } else {
        as_table(&reports)
    })?;
    Ok(if failed == 0 { Exit::Done } else { Exit::Lost })
}

fn as_table(reports: &[Report]) -> String {
    let row = |name: &str, [accepted, refused, failed]: [String; 3]| {
        format!("{name:<16} {accepted:>8} {refused:>8} {failed:>8}\n")
    };
    let mut table = row("family", ["accepted", "refused", "failed"].map(Into::into));
    let mut totals = [0; 3];
    for report in reports {
        let counts = [report.accepted, report.refused, report.failed.len() as u64];
        table += &row(&report.family.escape_debug().to_string(), counts.map(count));
        totals = std::array::from_fn(|column| totals[column] + counts[column]);
    }
    table + &row("all", totals.map(count))
}

fn as_json(reports: &[Report], failed: usize) -> String {
    let row = |report: &Report| {
        json!({
            "family": report.family,
            "accepted": report.accepted,
            "refused": report.refused,
            "failed": report.failed,
        })
    };
    let families: Value = reports.iter().map(row).collect();
    format!("{:#}\n", json!({ "families": families, "failed": failed }))
}
