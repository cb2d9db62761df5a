//! Starts the tokio runtime on which the command's nodes and stations run.

use std::io;

use tidings_store::open_files;
use tokio::runtime::{Builder, Runtime};

use crate::terminal::exit::Failure;

pub(crate) fn start() -> Result<Runtime, Failure> {
    build().map_err(|error| {
        let why = open_files::describe(&error, "check the limits on threads and memory");
        Failure::usage(format!("cannot start the runtime: {why}"))
    })
}

fn build() -> io::Result<Runtime> {
    // tokio opens six descriptors, and panics if it cannot open those for signals.
    #[cfg(unix)]
    drop([io::pipe()?, io::pipe()?, io::pipe()?]);
    Builder::new_multi_thread().enable_all().build()
}
