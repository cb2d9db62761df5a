//! `FileError`, the error of reading or writing any key, configuration or state file. Its message
//! names the file, the cause and the next step.

use std::fmt;
use std::io::ErrorKind;

/// A file cannot be read or written. The message names the file, the cause and the next step.
/// It never quotes a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct FileError {
    message: String,
    io_kind: Option<ErrorKind>,
}

impl FileError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self {
            message: crate::secrets::hide(&message.into()),
            io_kind: None,
        }
    }

    pub(crate) fn caused_by(self, kind: impl Into<Option<ErrorKind>>) -> Self {
        let io_kind = kind.into();
        Self { io_kind, ..self }
    }

    /// The kind of the I/O error that has caused this one, if there is such a cause.
    pub fn io_kind(&self) -> Option<ErrorKind> {
        self.io_kind
    }
}

#[cfg(feature = "outbox")]
#[doc(hidden)]
impl From<tidings_store::outbox_store::OutboxError> for FileError {
    fn from(error: tidings_store::outbox_store::OutboxError) -> Self {
        Self::new(error.message).caused_by(error.io_kind)
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Shows only the message, because `main` prints this form.
impl fmt::Debug for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FileError").field(&self.message).finish()
    }
}

impl core::error::Error for FileError {}
