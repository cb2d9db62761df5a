//! Controls `failing_disk.c`, which lies between SQLite and the system.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

pub(crate) struct Disk {
    shim: PathBuf,
    control: PathBuf,
    hits: PathBuf,
}

impl Disk {
    /// Builds the library in `folder`. The disk works at first.
    pub(crate) fn new(folder: &Path) -> Self {
        let disk = Self {
            shim: folder.join("failing_disk.so"),
            control: folder.join("failing"),
            hits: folder.join("hits"),
        };
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/failing_disk.c");
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", source, "-ldl", "-o"]);
        assert!(cc.arg(&disk.shim).status().unwrap().success());
        disk.fail("");
        disk
    }

    /// Puts a process on this disk.
    pub(crate) fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("LD_PRELOAD", self.shim.display().to_string()),
            ("FAILING_DISK", self.control.display().to_string()),
            ("FAILING_DISK_HITS", self.hits.display().to_string()),
        ]
    }

    /// Fails reads (`r`), writes (`w`) or syncs (`s`) from now on.
    pub(crate) fn fail(&self, kinds: &str) {
        fs::write(&self.hits, "").unwrap();
        fs::write(&self.control, kinds).unwrap();
    }

    /// Waits until a call has failed, and repairs the disk `after` that.
    #[track_caller]
    pub(crate) fn repair(&self, after: Duration) {
        super::wait_until(|| self.hits.metadata().unwrap().len() > 0);
        sleep(after);
        self.fail("");
    }
}
