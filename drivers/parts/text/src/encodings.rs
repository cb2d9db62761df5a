//! Calls `encoding_rs`, for a whole file and for a stream.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fmt;
use std::io::{self, ErrorKind, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

const READ_BYTES: usize = 64 << 10;
const LONGEST_MARK: usize = 3;

/// Returns the text, and whether it was malformed. Valid UTF-8 is borrowed, and UTF-16 goes into a
/// buffer that never grows, so neither leaves a copy of a secret.
pub(crate) fn decode(bytes: &[u8]) -> (Cow<'_, str>, bool) {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    (text, is_malformed)
}

/// Reads a stream as UTF-8, without its first mark.
///
/// UTF-8 passes unchecked, so that the caller can decide what to do with a malformed line.
/// Malformed UTF-16 is an error, which follows the text before it.
///
/// `encoding_rs_io` does not fit here. It waits for a third byte, which would hold back a first
/// line of one digit, and it replaces malformed UTF-16 in silence.
pub struct Reader<R> {
    input: R,
    state: State,
    /// Text that the caller has not read yet.
    ready: VecDeque<u8>,
}

// The oldest `encoding_rs` that we allow has no `Debug` for its decoder.
impl<R> fmt::Debug for Reader<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

enum State {
    /// The bytes so far, which may be a part of a mark.
    Start(Vec<u8>),
    Utf8,
    Utf16(Decoder),
    Malformed,
    Ended,
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty() {
            match self.state {
                State::Start(_) | State::Utf16(_) => self.fill()?,
                State::Utf8 => return self.input.read(buffer),
                State::Malformed => {
                    let why = "it begins as UTF-16, but is truncated or continues in another encoding. save it as UTF-8";
                    return Err(io::Error::new(ErrorKind::InvalidData, why));
                }
                State::Ended => return Ok(0),
            }
        }
        self.ready.read(buffer)
    }
}

impl<R: Read> Reader<R> {
    /// Wraps `input`, and reads nothing yet.
    pub fn new(input: R) -> Self {
        Self {
            input,
            state: State::Start(Vec::new()),
            ready: VecDeque::new(),
        }
    }

    /// Reads once from the input, and decodes as much as it can.
    fn fill(&mut self) -> io::Result<()> {
        let mut bytes = vec![0; READ_BYTES];
        let length = self.input.read(&mut bytes)?;
        bytes.truncate(length);
        let is_last = length == 0;
        if let State::Start(start) = &mut self.state {
            start.append(&mut bytes);
            if start.len() < LONGEST_MARK && !start.contains(&b'\n') && !is_last {
                return Ok(());
            }
            let (encoding, mark) = Encoding::for_bom(start).unwrap_or((UTF_8, 0));
            bytes = start.split_off(mark);
            self.state = match encoding == UTF_8 {
                true => State::Utf8,
                false => State::Utf16(encoding.new_decoder_without_bom_handling()),
            };
        }
        let mut result = DecoderResult::InputEmpty;
        if let State::Utf16(decoder) = &mut self.state {
            let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
            let mut text = String::with_capacity(room.expect("one read is short"));
            (result, _) = decoder.decode_to_string_without_replacement(&bytes, &mut text, is_last);
            bytes = text.into_bytes();
        }
        if result != DecoderResult::InputEmpty {
            self.state = State::Malformed;
        } else if is_last {
            self.state = State::Ended;
        }
        self.ready = bytes.into();
        Ok(())
    }
}
