//! Takes the place of `vectors.rs` in a build without the vectors.

use std::path::Path;

use crate::terminal::exit::{Exit, Failure, missing_feature};

pub(super) fn run(_: Option<&Path>, _: Option<Vec<&str>>, _: bool) -> Result<Exit, Failure> {
    Err(Failure::usage(missing_feature("vectors")))
}
