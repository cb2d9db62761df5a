//! `tidings invite FILE --id NODE --read FILTER`: signs a pass.
//!
//! A *pass* lets a node that is no member read for a short time. An *inviter* is a member that may
//! sign passes, with the key in its own invitation. The result is a second invitation, which is
//! for the node and carries the pass.

use std::path::Path;

use tidings::NodeId;
use tidings_common::formats::tomlfile;
use tidings_common::{PassOptions, invite};

use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;

/// Prints the invitation of `node`, with its pass. `site` is the JSON file that holds the
/// inviter's own invitation.
pub(super) fn run(site: &Path, node: NodeId, options: &PassOptions) -> Result<Exit, Failure> {
    if site.is_dir() {
        return Err(Failure::usage(format!(
            "cannot use --read with a folder: only an inviter signs passes. save the output of {} invite DIR NAME --inviter FILTER --json, and name that file",
            format::program()
        )));
    }
    // `read_text` only reads the file, and parses no TOML.
    let invitation = invite(&tomlfile::read_text(site)?, node, options)?;
    print(&(format::printable_json(&invitation) + "\n")).map(|_| Exit::Done)
}
