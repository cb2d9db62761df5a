use std::collections::VecDeque;
use std::io::{self, Read};

use super::*;

const TEXT: &str = "zoë\r\n€ 😀\n\nend";

fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(order).collect()
}

/// `text` in each encoding that is accepted.
fn saved(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("{MARK}{text}");
    [
        text.into(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        marked.into(),
    ]
}

/// Returns at most one piece for each read, and fails if it is read again after the last one.
struct Pieces<'a>(VecDeque<&'a [u8]>);

impl Read for Pieces<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let piece = self.0.front_mut().expect("this read would block");
        let length = piece.read(buffer)?;
        self.0.pop_front_if(|piece| piece.is_empty());
        Ok(length)
    }
}

fn stream(bytes: &[u8], piece: usize) -> (Vec<u8>, io::Result<usize>) {
    let (mut text, pieces) = (Vec::new(), bytes.chunks(piece).chain([&[][..]]));
    let result = Reader::new(Pieces(pieces.collect())).read_to_end(&mut text);
    (text, result)
}

#[test]
fn every_encoding_gives_the_same_text_however_it_is_split() {
    for text in [TEXT, "", "1", "\n"] {
        for bytes in saved(text) {
            assert_eq!(decode(&bytes).unwrap(), text);
            for piece in 1..=8 {
                let (read, result) = stream(&bytes, piece);
                assert_eq!((&*read, result.unwrap()), (text.as_bytes(), text.len()));
            }
        }
    }
}

#[test]
fn joined_files_lose_their_marks_and_keep_those_inside_a_line() {
    for bytes in saved("a\n\u{feff}b\u{feff}c\r\u{feff}d") {
        assert_eq!(decode(&bytes).unwrap(), "a\nb\u{feff}c\rd");
    }
}

#[test]
fn a_file_that_is_not_text_is_refused_with_its_line_and_cause() {
    let refusal = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
    assert!(refusal(b"ann\nzo\xeb\n").starts_with("line 2 is not UTF-8"));
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        let unmarked = refusal(&utf16(TEXT, order));
        assert!(unmarked.starts_with("line 1 ") && unmarked.contains("UTF-16 without"));
    }
    assert!(refusal(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
}

#[test]
fn a_stream_passes_malformed_utf8_on_and_ends_at_malformed_utf16() {
    assert_eq!(stream(b"\xef\xbb\xbfzo\xeb\n", 2).0, b"zo\xeb\n");
    for rest in [&b"b"[..], b"\x3d\xd8b\0"] {
        let (read, result) = stream(&[b"\xff\xfea\0\n\0", rest].concat(), 64);
        assert_eq!(read, b"a\n");
        assert!(result.unwrap_err().to_string().contains("UTF-16"));
    }
}

#[test]
fn a_short_first_line_does_not_wait_for_more_input() {
    for line in ["\n", "1\n"] {
        let mut reader = Reader::new(Pieces([line.as_bytes()].into()));
        assert_eq!(reader.read(&mut [0; 8]).unwrap(), line.len());
    }
}
