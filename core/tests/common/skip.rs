//! Reports a test that cannot run on this machine. The command's tests include this file too.

use std::io::Write;

/// Names the running test and what it lacks. With `TIDINGS_SKIPS=fail`, as in CI, the test fails.
#[track_caller]
pub(crate) fn skip(lack: &str) {
    let is_fatal = std::env::var("TIDINGS_SKIPS").is_ok_and(|mode| mode == "fail");
    assert!(
        !is_fatal,
        "{lack}. set TIDINGS_SKIPS=allow to skip this test"
    );
    let thread = std::thread::current();
    let line = format!("SKIPPED {}: {lack}\n", thread.name().unwrap_or("a test"));
    // The test harness would hide the output of `eprintln!`.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}
