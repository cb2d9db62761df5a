//! Reads a hub's configuration file as text, and explains the problem if that fails.

use std::fs::File;
use std::io::Read;
use std::path::Path;

const MAX_BYTES: u64 = 16 << 20;

/// Returns the text without a byte order mark, or the problem with its remedy.
pub(super) fn read(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("{error}; check the path and its permissions"))?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err("the file exceeds 16 MiB; check that it is the right one".into());
    }
    // Without a mark, a Latin letter in these encodings has a zero byte beside it.
    if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, ..] | [_, 0, ..] = bytes[..] {
        return Err("the file is encoded as UTF-16 or UTF-32; save it as UTF-8".into());
    }
    match str::from_utf8(&bytes) {
        Ok(text) => Ok(text.trim_start_matches('\u{feff}').into()),
        Err(error) => {
            let line = bytes[..error.valid_up_to()]
                .split(|byte| *byte == b'\n')
                .count();
            Err(format!("line {line} is not UTF-8; save the file as UTF-8"))
        }
    }
}
