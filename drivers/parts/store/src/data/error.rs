//! `DataError`, which says why the backup or the check of a station's data folder did not finish.
//! Its message names the cause and the next step.

use std::ops::ControlFlow;
use std::path::Path;
use std::{fmt, io};

use crate::open_files::describe;

/// Why a backup or a check did not finish. The message names the cause and the next step.
#[derive(Debug)]
pub struct DataError(pub(super) String);

impl DataError {
    pub(super) fn reading(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| {
            let why = describe(
                &error,
                "check the path, and run this as its owner or as root",
            );
            Self(format!("cannot read {}: {why}", path.display()))
        }
    }

    pub(super) fn writing(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| {
            let why = describe(
                &error,
                "check its folder, the permissions and the free space",
            );
            Self(format!("cannot write {}: {why}", path.display()))
        }
    }

    /// Turns the answer of the caller's progress function into a result.
    pub(super) fn unless_continued(flow: ControlFlow<()>) -> Result<(), Self> {
        match flow {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Self("it was interrupted. run it again".into())),
        }
    }
}

impl fmt::Display for DataError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl core::error::Error for DataError {}
