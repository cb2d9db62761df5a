//! One unit of the input of `tidings pub`, which becomes one publication: a line, a JSON value or
//! the whole input.

use super::lines::{Line, MAX_BYTES};
use crate::terminal::format::count;
use crate::values::json::Encoded;

/// A line, a JSON value or a whole input.
#[derive(Debug)]
pub(crate) struct Record {
    /// The line where the record starts. `None` if the record is the whole input.
    pub(crate) line: Option<u64>,
    pub(crate) content: Content,
}

#[derive(Debug)]
pub(crate) enum Content {
    Text(String),
    Json(Encoded),
    Bytes(Vec<u8>),
    /// What `--clear` publishes in place of an input.
    Clearing,
    /// A line that must not be published in any form.
    Refused {
        why: String,
        next_step: &'static str,
    },
    /// Input that is not in the requested format. `bytes` is `None` if it was too long to keep.
    Invalid {
        why: String,
        bytes: Option<Vec<u8>>,
    },
}

impl Content {
    pub(super) fn too_large() -> Self {
        let why = format!("it is too large, over {} bytes", count(MAX_BYTES as u64));
        Self::Invalid { why, bytes: None }
    }
}

impl Record {
    /// Reads a line as text.
    pub(super) fn text(line: Line) -> Self {
        let content = match line.bytes.map(String::from_utf8) {
            Some(Ok(text)) => Content::Text(text),
            Some(Err(error)) => Content::Invalid {
                why: format!(
                    "it is not UTF-8 at byte {}, perhaps Latin-1 or Windows-1252",
                    error.utf8_error().valid_up_to() + 1
                ),
                bytes: Some(error.into_bytes()),
            },
            None => Content::too_large(),
        };
        Self {
            line: Some(line.number),
            content,
        }
    }
}
