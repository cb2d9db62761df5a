//! Takes the place of `encodings` in WebAssembly. That has no files, and its host decodes all text.

use std::borrow::Cow;
use std::io::{self, Read};

pub(crate) fn decode(bytes: &[u8]) -> (Cow<'_, str>, bool) {
    let text = String::from_utf8_lossy(bytes);
    let is_malformed = matches!(text, Cow::Owned(_));
    (text, is_malformed)
}

/// Reads a stream of UTF-8.
#[derive(Debug)]
pub struct Reader<R>(R);

impl<R: Read> Reader<R> {
    /// Wraps `input`.
    pub fn new(input: R) -> Self {
        Self(input)
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}
