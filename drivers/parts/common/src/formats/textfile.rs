//! The encoding rule for all text input: UTF-8, with or without a byte order mark. Errors name any
//! other encoding that can be recognised.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

use super::parse::grouped;

/// How many bytes at the start of the input identify its encoding.
const HEAD_BYTES: usize = 16;

/// Removes a leading byte order mark. Concatenated files can have one on any line.
pub fn without_bom(line: &[u8]) -> &[u8] {
    line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line)
}

/// Refuses UTF-16 and UTF-32. `input` is the whole text, or its start with at least one line.
pub fn check_encoding(input: &[u8]) -> io::Result<()> {
    let head = &input[..input.len().min(HEAD_BYTES)];
    // Without a mark, Latin letters in UTF-16 have a zero in every other byte.
    let alternates = |zero: usize| {
        head.len() >= 4
            && head
                .chunks_exact(2)
                .all(|pair| pair[zero] == 0 && pair[1 - zero] != 0)
            && !is_utf8_with_zeros(input, zero)
    };
    let encoding = match head {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => "UTF-32",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "UTF-16",
        _ if alternates(1) => "UTF-16LE",
        _ if alternates(0) => "UTF-16BE",
        _ => return Ok(()),
    };
    Err(invalid(format!(
        "it is encoded as {encoding}. save it as UTF-8, or convert it with iconv -f {encoding} -t UTF-8"
    )))
}

/// Whether `input` is UTF-8 that only starts like UTF-16 with its high bytes at offset `zero`. Its
/// length is then odd, or none of its line feeds has a high byte.
fn is_utf8_with_zeros(input: &[u8], zero: usize) -> bool {
    let is_line_feed = |pair: &[u8]| pair[zero] == 0 && pair[1 - zero] == b'\n';
    let has_narrow_lines = input.contains(&b'\n') && !input.chunks_exact(2).any(is_line_feed);
    // The start of a text may end inside a character.
    let is_utf8 = str::from_utf8(input)
        .err()
        .is_none_or(|error| error.error_len().is_none());
    is_utf8 && (input.len() % 2 == 1 || has_narrow_lines)
}

/// Reads a text file of at most `limit` bytes. The message of an `InvalidData` error includes the
/// next step. The file may hold a secret, so all buffers are wiped when dropped.
pub fn read(path: &Path, limit: u64) -> io::Result<Zeroizing<String>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    // A buffer that grows would leave copies behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(length.min(limit) as usize + 64));
    file.take(limit + 1).read_to_end(&mut bytes)?;
    check_encoding(&bytes)?;
    if bytes.len() as u64 > limit {
        let (length, limit) = (length.max(limit + 1), grouped(limit));
        return Err(invalid(format!(
            "{length} bytes exceed the limit of {limit}. check that it is the right file"
        )));
    }
    let mut text = Zeroizing::new(String::with_capacity(bytes.len()));
    for (line, number) in bytes.split_inclusive(|byte| *byte == b'\n').zip(1..) {
        let line = str::from_utf8(without_bom(line));
        text.push_str(line.map_err(|_| {
            invalid(format!(
                "line {number} is not UTF-8. save the file as UTF-8"
            ))
        })?);
    }
    Ok(text)
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Describes an error of [`read`], with the next step.
pub fn describe(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::InvalidData => error.to_string(),
        _ => crate::open_files::describe(error, "check the path and its permissions"),
    }
}
