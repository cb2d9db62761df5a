//! Shows how far `tidings data` has come with a file, and stops the work when a signal arrives.

use std::ops::ControlFlow;
use std::path::Path;

use crate::terminal::progress::Throttle;
use crate::terminal::signals::Shutdown;

/// Returns a function that takes a file and its finished share. It breaks after a signal.
pub(super) fn show_progress(verb: &str) -> impl FnMut(&Path, f64) -> ControlFlow<()> {
    let mut throttle = Throttle::new();
    move |file, done| {
        throttle.show_if_due(|| {
            // The whole name of a log would wrap the row.
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let name = name.escape_debug().to_string();
            format!("{verb} {name:.16}: {:.0} %", 100.0 * done)
        });
        match Shutdown::is_requested() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}
