//! What a `StationFile` accepts and refuses. The command's table of promises runs its stations.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use tempfile::TempDir;
use tidings::StationEndpoint;
use tidings_common::files::create_key_without_epochs;
use tidings_common::station::{LogEntry, StationFile, StationLog};
use tidings_common::{Clock, generate_seeds};

struct Folder {
    folder: TempDir,
    log: StationLog,
    entries: Arc<Mutex<Vec<LogEntry>>>,
}

impl Folder {
    fn new() -> Self {
        let (folder, entries) = (
            tempfile::tempdir().unwrap(),
            Arc::<Mutex<Vec<_>>>::default(),
        );
        create_key_without_epochs(&folder.path().join("station.key")).unwrap();
        let written = Arc::clone(&entries);
        let log = StationLog::new(move |entry| written.lock().unwrap().push(entry));
        Self {
            folder,
            log,
            entries,
        }
    }

    /// Writes a file whose third line begins with `keys`.
    fn write(&self, keys: &str) -> PathBuf {
        let file = self.folder.path().join("station.toml");
        fs::write(&file, format!("[station]\nkey = 'station.key'\n{keys}\n")).unwrap();
        file
    }

    fn has_data(&self) -> bool {
        self.folder.path().join("data").exists()
    }

    /// The entries since the last call.
    fn take(&self) -> Vec<LogEntry> {
        std::mem::take(&mut self.entries.lock().unwrap())
    }
}

#[test]
fn a_key_that_the_station_would_ignore_is_refused_with_its_line() {
    let folder = Folder::new();
    let trust = format!("trust = ['demo={}']", "ab".repeat(32));
    for (keys, part) in [
        (
            "may_publsh = []",
            ":3: station.may_publsh: no such key. did you mean may_publish?",
        ),
        (
            "metrics = '127.0.0.1:0'",
            ":3: station.metrics: only the command reads this key",
        ),
        ("peers = []", "StationFile::peer"),
        (
            "[station.backbone]",
            ":3: station.backbone: only the command",
        ),
        ("[node]", ":3: node: no such key"),
        (
            "keep_last = ['demo/**']",
            ":3: station.keep_last: cannot keep the last values",
        ),
        ("may_publish = ['demo=open']", "write demo/** for its realm"),
        ("probe_every = '1ms'", ":3: station.probe_every: 1 s to 1 h"),
        ("listen = 'tls://0.0.0.0:0'", "no rule says whom it admits"),
        (
            &trust,
            ":3: station.trust: the station trusts a realm's key",
        ),
    ] {
        let error = StationFile::load(folder.write(keys))
            .unwrap_err()
            .to_string();
        assert!(error.contains(part), "{keys}: {error}");
    }
}

#[test]
fn an_emptied_file_does_not_start_with_the_defaults() {
    let folder = Folder::new();
    let file = folder.write("");
    fs::write(&file, "").unwrap();
    let error = StationFile::load(file).unwrap_err().to_string();
    assert!(error.ends_with("station: it is missing"), "{error}");
}

#[test]
fn a_refused_start_creates_no_data() {
    let folder = Folder::new();
    for (keys, part) in [
        ("keep = ['demo']", "a new log needs an age"),
        (
            "keep = ['demo=1d']\nwebsocket = '127.0.0.1:0'",
            "only the tokio driver has this listener",
        ),
    ] {
        let file = StationFile::load(folder.write(&format!("data = 'data'\n{keys}"))).unwrap();
        let of_endpoint = file.endpoint_settings(&folder.log).unwrap_err();
        assert_eq!(of_endpoint, file.settings(&folder.log).unwrap_err());
        assert!(of_endpoint.to_string().contains(part), "{of_endpoint}");
        assert!(!folder.has_data());
    }
}

#[test]
fn a_reload_applies_only_valid_rules_and_names_the_keys_that_need_a_restart() {
    let folder = Folder::new();
    let file = StationFile::load(folder.write("")).unwrap();
    let (settings, _) = file.endpoint_settings(&folder.log).unwrap();
    let now = Clock::start().now();
    let mut station = StationEndpoint::new(settings, now, generate_seeds().unwrap().1).unwrap();
    let mut reload = |keys: &str| {
        folder.write(keys);
        let is_applied = file.reload(&folder.log, |it| station.station_mut().set_rules(now, it));
        (is_applied, folder.take())
    };

    // The running station has no record store, whatever the file now says.
    let trust = format!("data = 'data'\ntrust = ['demo={}']", "ab".repeat(32));
    for keys in ["admit = ['nobody']", &trust] {
        let (is_applied, entries) = reload(keys);
        assert!(!is_applied && entries[0].is_warning(), "{entries:?}");
        assert_eq!(entries[0].field("code").unwrap(), "reload_failed");
    }
    let (is_applied, entries) = reload("admit = ['none']\nlimits.topics = 7");
    assert!(is_applied);
    assert_eq!(
        Vec::from_iter(entries.iter().map(LogEntry::to_string)),
        [
            "restart the station to apply station.limits.topics",
            "reloaded: subscriptions withdrawn 0"
        ]
    );
}
