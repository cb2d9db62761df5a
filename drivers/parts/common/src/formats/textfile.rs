//! Reads a text file within a limit, by the encoding rule of `tidings_text`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use tidings_text::grouped;
use zeroize::Zeroizing;

/// Reads a text file of at most `limit` bytes. The message of an `InvalidData` error includes the
/// next step. The file may hold a secret, so all buffers are wiped when dropped.
pub fn read(path: &Path, limit: u64) -> io::Result<Zeroizing<String>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let check_length = |length: u64| match length > limit {
        true => Err(invalid(format!(
            "{length} bytes exceed the limit of {}. check that it is the right file",
            grouped(limit)
        ))),
        false => Ok(()),
    };
    check_length(length)?;
    // A buffer that grows would leave copies behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(length as usize + 64));
    // A pipe has no length until it has been read.
    check_length(file.take(limit + 1).read_to_end(&mut bytes)? as u64)?;
    let text = tidings_text::decode(&bytes).map_err(|error| invalid(error.to_string()))?;
    Ok(Zeroizing::new(text.into_owned()))
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Describes an error of [`read`], with the next step.
pub fn describe(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::InvalidData => error.to_string(),
        _ => tidings_store::open_files::describe(error, "check the path and its permissions"),
    }
}
