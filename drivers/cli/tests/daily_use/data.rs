//! `tidings data backup` and `tidings data check`.

mod backup;
mod check;
mod full_log;
mod kept_values;
mod policies;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tidings::RealmId;

use crate::common::numbers;
use crate::daily_use::site::{Process, Site};

/// A station that keeps the realm `demo` in a folder of the site.
struct Kept {
    process: Process,
    /// The flag that names it.
    at: String,
}

impl Kept {
    const FLAGS: &str = "--listen tcp://127.0.0.1:0 --keep demo=7d";

    fn start(site: &Site, folder: &str) -> Self {
        Self::of(site.start(&format!("station {} --data {folder}", Self::FLAGS)))
    }

    fn of(process: Process) -> Self {
        let process = process.awaits("pub demo/hello");
        let out = process.out();
        let address = out.split("--station ").nth(1).unwrap().lines().next();
        let at = format!("--station {}", address.unwrap());
        Self { process, at }
    }

    fn publish(&self, site: &Site, from: u64, to: u64) {
        let publisher = site.start(&format!("pub demo/a {}", self.at));
        publisher.feed(numbers(from, to)).exits(0);
    }

    fn replay(&self, site: &Site, flags: &str) -> Process {
        let history = "--from open --since start --until-now --wait 2m";
        site.start(&format!("sub demo/a {history} {} {flags}", self.at))
    }

    fn stop(self) {
        self.process.stops("-TERM", 0);
    }
}

/// Returns a site whose station runs on `data` and has the lines from 0 to `lines`.
fn filled(lines: u64) -> (Site, Kept) {
    let site = Site::new();
    let station = Kept::start(&site, "data");
    station.publish(&site, 0, lines);
    (site, station)
}

/// Starts a station on a backup, and returns the lines before its gap.
fn restored(site: &Site, folder: &str) -> String {
    let station = Kept::start(site, folder);
    station.replay(site, "").exits(1).logged("gaps 1").out()
}

fn log_in(site: &Site, folder: &str) -> PathBuf {
    let name = format!("{}.sqlite", RealmId::of_name("demo"));
    site.folder.join(folder).join(name)
}

/// Returns what `check` prints for each store.
#[track_caller]
fn check(site: &Site, folder: &str, code: i32) -> Vec<Value> {
    let out = site.start(&format!("data check {folder} --json"));
    let out = out.exits(code).out();
    out.lines().map(|line| line.parse().unwrap()).collect()
}

/// Everything in a folder and below it, in order.
fn tree(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.extend(paths.clone().iter().flat_map(|path| tree(path)));
    paths.sort();
    paths
}
