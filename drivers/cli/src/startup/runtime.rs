//! Starts the tokio runtime on which the command's nodes and stations run.

use tokio::runtime::{Builder, Runtime};

use crate::terminal::exit::Failure;

pub(crate) fn start() -> Result<Runtime, Failure> {
    let runtime = Builder::new_multi_thread().enable_all().build();
    runtime.map_err(|error| {
        Failure::usage(format!(
            "cannot start the runtime: {error}. check the limits on threads and open files"
        ))
    })
}
