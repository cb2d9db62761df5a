//! A damaged, full or restored disk gives a notice or an error, and never a wrong line.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::{folder, stderr};
use crate::faults::checks::{
    assert_complete, assert_one_gap, assert_stored, kept, losses, publish, replay, start,
};
use crate::faults::party::{Ended, Signal};
use crate::faults::pipeline::{Layout, Pipeline};

/// The contents of a stopped station's data folder.
struct Backup(Vec<(PathBuf, Vec<u8>)>);

impl Backup {
    fn take(pipeline: &Pipeline) -> Self {
        let files = fs::read_dir(pipeline.folder.join("data0")).unwrap();
        let paths = files.map(|file| file.unwrap().path());
        // With this file, a restored log would give a gap whether or not it is damaged.
        let paths = paths.filter(|path| path.extension() != Some("running".as_ref()));
        let read = |path| (PathBuf::clone(&path), fs::read(path).unwrap());
        Self(paths.map(read).collect())
    }

    fn restore(&self, pipeline: &Pipeline) {
        let data = pipeline.folder.join("data0");
        fs::remove_dir_all(&data).unwrap();
        fs::create_dir(data).unwrap();
        for (path, bytes) in &self.0 {
            fs::write(path, bytes).unwrap();
        }
    }

    fn file(&self, extension: &str) -> (&Path, &[u8]) {
        let mut files = self.0.iter();
        let found = files.find(|(path, _)| path.extension() == Some(extension.as_ref()));
        found.map(|(path, bytes)| (&**path, &**bytes)).unwrap()
    }

    /// Restores the folder with one bit of one file inverted.
    fn restore_flipped(&self, pipeline: &Pipeline, extension: &str, offset: usize) {
        self.restore(pipeline);
        let (path, bytes) = self.file(extension);
        let mut bytes = bytes.to_vec();
        bytes[offset] ^= 1 << (offset % 8);
        fs::write(path, bytes).unwrap();
    }
}

/// Flips one bit at a time, in the file's header, in page headers and in between.
fn flip_bits(flips: usize) {
    const LINES: u64 = 300;
    const PAGE: usize = 4096;
    let mut pipeline = start(&kept(), Layout::Lone);
    publish(&mut pipeline, 0..LINES);
    assert_complete(&pipeline.finish());
    pipeline.servers[0].stop(Signal::TERM);
    let backup = Backup::take(&pipeline);
    let (path, bytes) = backup.file("sqlite");
    let name = path.file_name().unwrap().to_str().unwrap();

    let scattered = (1..=flips).map(|flip| flip * 2_654_435_761 % bytes.len());
    let in_headers = scattered.clone().map(|at| at - at % PAGE + at % 12);
    let (mut errors, mut notices) = (0, 0);
    for offset in [0].into_iter().chain(scattered).chain(in_headers) {
        println!("flipping a bit at {offset}");
        backup.restore_flipped(&pipeline, "sqlite", offset);
        pipeline.spawn_server(0);
        if !pipeline.servers[0].logs("listening on") {
            let Ended { code, log } = pipeline.servers[0].wait();
            assert!(code == Some(2) && log.contains(name), "{code:?}: {log}");
            errors += 1;
            continue;
        }
        let (received, Ended { code, log }) = replay(&pipeline, &[0]);
        assert!(received.numbers.is_sorted_by(|a, b| a < b), "{received:?}");
        assert!(received.numbers.iter().all(|number| *number < LINES));
        if (received.numbers.len() as u64) < LINES {
            assert_ne!(losses(&received), "", "{log}");
            assert_eq!(code, Some(1), "{log}");
            notices += 1;
        }
        let Ended { code, log } = pipeline.servers[0].stop(Signal::TERM);
        assert_eq!(code, Some(0), "{log}");
    }
    assert!(
        errors > 0 && notices > 0,
        "{errors} errors, {notices} notices"
    );
}

#[test]
#[ignore = "slow"]
fn a_flipped_bit_gives_a_notice_or_an_error() {
    flip_bits(5);
}

#[test]
#[ignore = "starts the station 400 times"]
fn each_of_400_flipped_bits_gives_a_notice_or_an_error_or_is_harmless() {
    flip_bits(200);
}

/// The subscriber reads 200 lines and misses 100 more. `rewind` then takes the log back to before
/// the subscriber's position, and the log grows past that position again.
fn resume_after(rewind: fn(&Pipeline, earlier: Backup)) {
    let mut pipeline = start(&kept(), Layout::Lone);
    publish(&mut pipeline, 0..100);
    pipeline.servers[0].stop(Signal::TERM);
    let earlier = Backup::take(&pipeline);
    pipeline.start_server(0);
    publish(&mut pipeline, 100..200);
    pipeline.output.wait_for(199);
    pipeline.stop_subscriber(Signal::TERM);
    publish(&mut pipeline, 200..300);
    pipeline.servers[0].stop(Signal::KILL);

    rewind(&pipeline, earlier);
    pipeline.start_server(0);
    publish(&mut pipeline, 300..600);
    pipeline.start_subscriber();
    pipeline.output.wait_for(599);
    let tally = pipeline.stop();
    assert_one_gap(&tally, 200);
    let expected: Vec<_> = (0..200).chain(300..600).collect();
    assert_eq!(tally.received.numbers, expected);
}

#[test]
#[ignore = "slow"]
fn a_restored_backup_gives_a_gap_although_the_log_has_grown_again() {
    resume_after(|pipeline, earlier| earlier.restore(pipeline));
}

#[test]
#[ignore = "slow"]
fn a_flipped_bit_in_the_write_ahead_log_gives_a_gap() {
    // SQLite discards the damaged first frame and all later ones.
    resume_after(|pipeline, _| Backup::take(pipeline).restore_flipped(pipeline, "sqlite-wal", 100));
}

/// A small file system in memory.
struct Disk(PathBuf);

impl Disk {
    const BYTES: usize = 48 << 20;

    fn mount(path: PathBuf) -> Option<Self> {
        fs::create_dir(&path).unwrap();
        let mut mount = Command::new("mount");
        mount.args([
            "-t",
            "tmpfs",
            "-o",
            &format!("size={}", Self::BYTES),
            "tmpfs",
        ]);
        let output = mount.arg(&path).output().ok()?;
        output.status.success().then(|| Self(path))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        Command::new("umount").arg("-l").arg(&self.0).status().ok();
    }
}

#[test]
#[ignore = "slow"]
fn a_full_disk_fails_publishers_serves_readers_and_loses_nothing() {
    let (commands, folder) = (kept(), folder("faults"));
    let Some(disk) = Disk::mount(folder.join("data0")) else {
        crate::common::skip::skip("mounting a tmpfs needs root");
        return;
    };
    let mut pipeline = Pipeline::start(Box::new(kept()), folder.clone(), Layout::Lone);
    publish(&mut pipeline, 0..100);
    let ballast = disk.0.join("ballast");
    fs::write(&ballast, vec![1; Disk::BYTES]).unwrap_err();

    pipeline.start_publisher(None);
    pipeline.feed(100..2000);
    let at = commands.each(&folder, "--station", &[(0, pipeline.addresses[0])]);
    let impatient = format!("pub demo/other -m x --wait 2s {at}");
    let output = commands.command(&folder, &impatient).output().unwrap();
    let log = stderr(&output);
    assert!(
        !output.status.success() && log.contains("routed 0"),
        "{log}"
    );
    assert_stored(&pipeline, 100);

    fs::remove_file(ballast).unwrap();
    assert_complete(&pipeline.finish());
    assert_stored(&pipeline, 2000);
}
