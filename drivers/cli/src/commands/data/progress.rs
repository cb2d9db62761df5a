//! Shows how far `tidings data` has come with a file, and stops the work when a signal arrives.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::terminal::format::stderr_is_terminal;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::{log, progress};

/// How often a terminal shows the progress, and how often a log gets a line for it.
const ROW_INTERVAL: Duration = Duration::from_millis(250);
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Returns a function that takes a file and its finished share. It breaks after a signal.
pub(super) fn show_progress(verb: &str) -> impl FnMut(&Path, f64) -> ControlFlow<()> {
    let (is_terminal, mut shown) = (stderr_is_terminal(), Instant::now());
    move |file, done| {
        if shown.elapsed()
            >= if is_terminal {
                ROW_INTERVAL
            } else {
                LINE_INTERVAL
            }
        {
            shown = Instant::now();
            // The whole name of a log would wrap the row.
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            let row = format!(
                "{verb} {:.16}: {:.0} %",
                name.escape_debug().to_string(),
                100.0 * done
            );
            if is_terminal { progress(row) } else { log(row) }
        }
        match Shutdown::is_requested() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}
