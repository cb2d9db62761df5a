//! Reads a hub's configuration file as text, and explains the problem if that fails.

use std::fs::File;
use std::io::Read;
use std::path::Path;

const MAX_BYTES: u64 = 16 << 20;

/// Returns the text, or the problem with its remedy.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("{error}; check the path and its permissions"))?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err("the file exceeds 16 MiB; check that it is the right one".into());
    }
    let text = tidings_text::decode(&bytes).map_err(|error| error.to_string())?;
    Ok(text.into_owned())
}
