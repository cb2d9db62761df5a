//! Signs a pass with an inviter's invitation.

use std::path::Path;

use tidings::NodeId;
use tidings_common::formats::tomlfile;
use tidings_common::{PassOptions, invite};

use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;

/// Prints the invitation of `node`, with a pass that the inviter in the file `site` signs.
pub(super) fn run(site: &Path, node: NodeId, options: &PassOptions) -> Result<Exit, Failure> {
    if site.is_dir() {
        return Err(Failure::usage(format!(
            "cannot use --read with a folder: only an inviter signs passes. save the output of {} invite DIR NAME --inviter FILTER --json, and name that file",
            format::program()
        )));
    }
    let invitation = invite(&tomlfile::read_text(site)?, node, options)?;
    print(&(format::printable_json(&invitation) + "\n")).map(|_| Exit::Done)
}
