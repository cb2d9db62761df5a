//! Reads the files that the program's arguments name: an invitation, and its key if it has none.

use std::fs::read_to_string;

use tidings::endpoint::{Settings, parse_key};

use crate::system::{Result, random};

pub(crate) fn settings() -> Result<Settings> {
    let mut files = std::env::args().skip(1).map(read_to_string);
    let invitation = files
        .next()
        .ok_or("the arguments are INVITATION [KEY_FILE]")??;
    let key = match files.next() {
        Some(text) => Some(parse_key(&text?)?),
        None => None,
    };
    Ok(Settings::from_invitation(&invitation, key)?.random_source(|| random().ok()))
}
