//! Splits the input of `tidings pub` into lines, and numbers them so that an error can name its
//! line.

use tidings_text::line_without_mark;

/// The longest line, JSON value or raw input, in bytes. No frame can be this long.
pub(super) const MAX_BYTES: usize = 16 << 20;

/// One line, without its byte order mark and its `\n` or `\r\n`.
#[derive(Debug)]
pub(crate) struct Line {
    /// Counted from 1.
    pub(super) number: u64,
    /// `None` if the line exceeds [`MAX_BYTES`].
    pub(super) bytes: Option<Vec<u8>>,
}

/// Holds the incomplete line between two reads.
#[derive(Debug, Default)]
pub(crate) struct LineSplitter {
    partial: Vec<u8>,
    number: u64,
    /// Whether the rest of an overlong line is being discarded.
    discarding: bool,
}

impl LineSplitter {
    /// Returns the lines that `chunk` completes. An empty chunk marks the end of the input.
    pub(crate) fn feed(&mut self, chunk: &[u8]) -> Vec<Line> {
        let mut lines = Vec::new();
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            let complete = piece.ends_with(b"\n");
            if !self.discarding {
                self.partial.extend_from_slice(piece);
                self.discarding = self.partial.len() > MAX_BYTES;
                if complete || self.discarding {
                    lines.push(self.end_line());
                }
            }
            self.discarding &= !complete;
        }
        if chunk.is_empty() && !line_without_mark(&self.partial).is_empty() {
            lines.push(self.end_line());
        }
        lines
    }

    fn end_line(&mut self) -> Line {
        let line = line_without_mark(&self.partial);
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let bytes = (!self.discarding).then(|| line.to_vec());
        self.partial.clear();
        self.number += 1;
        Line {
            number: self.number,
            bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_do_not_depend_on_read_boundaries() {
        let text = "\u{feff}one\n\ntwo\r\n\u{feff}three".as_bytes();
        for size in 1..=text.len() {
            let mut splitter = LineSplitter::default();
            let lines = text
                .chunks(size)
                .chain([&[][..]])
                .flat_map(|chunk| splitter.feed(chunk));
            let lines: Vec<_> = lines.map(|line| line.bytes.unwrap()).collect();
            assert_eq!(lines, [&b"one"[..], b"", b"two", b"three"]);
        }
    }

    #[test]
    fn an_overlong_line_is_reported_before_its_end_and_not_stored() {
        let mut splitter = LineSplitter::default();
        assert_eq!(splitter.feed(&vec![b'x'; MAX_BYTES + 1])[0].bytes, None);
        assert!(splitter.feed(b"xxx").is_empty() && splitter.partial.is_empty());
        let next = splitter.feed(b"x\nnext\n").remove(0);
        assert_eq!((next.number, next.bytes.unwrap()), (2, b"next".to_vec()));
    }
}
