//! Takes the place of `download.rs` and `upload.rs` in a build without NATS (the feature
//! `backbone`), so that `tidings data` still compiles. Both functions return an error that names
//! the feature.

use std::path::Path;

use super::UploadFlags;
use super::source::BackboneArgs;
use crate::settings::station::StationPart;
use crate::terminal::exit::{Exit, Failure, missing_feature};

pub(super) fn add_to(_: &Path, _: &Path, _: &StationPart) -> Result<Vec<String>, String> {
    Err(missing_feature("backbone"))
}

pub(crate) async fn run(_: &Path, _: &BackboneArgs, _: UploadFlags) -> Result<Exit, Failure> {
    Err(Failure::usage(missing_feature("backbone")))
}
