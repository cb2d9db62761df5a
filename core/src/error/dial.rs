//! Why a driver could not connect to a station.

use alloc::sync::Arc;

/// Why a dial has failed: a code for programs, and perhaps a message for people.
///
/// A bare code, such as `"connection_refused"`, converts into it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DialFailure {
    code: &'static str,
    message: Option<Arc<str>>,
}

impl DialFailure {
    /// A failure whose message says more than its code, such as "the proxy wants a password".
    pub fn with_message(code: &'static str, message: &str) -> Self {
        let message = Some(message.into());
        Self { code, message }
    }

    /// The code, which also appears in diagnostics and in a link's status.
    pub const fn code(&self) -> &'static str {
        self.code
    }

    /// The driver's message, if it gave one.
    pub fn message(&self) -> Option<&str> {
        self.message.as_deref()
    }
}

impl From<&'static str> for DialFailure {
    fn from(code: &'static str) -> Self {
        let message = None;
        Self { code, message }
    }
}
