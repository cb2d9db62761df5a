//! Turns the I/O error of a dial into the code that the core takes, and finds the error's message
//! again for a person.
//!
//! A code is a `&'static str` on its whole way to a status, a report or `NodeError::Unreachable`,
//! and programs compare it. A message such as "the proxy wants a password" can therefore neither
//! replace the code nor travel beside it. Instead, each message gets its own copy of the code,
//! which equals the others, and whose address identifies the message.

use std::io::{self, ErrorKind};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tidings::tls::TlsFault;

const CODES: [(ErrorKind, &str); 4] = [
    (ErrorKind::ConnectionRefused, "connection_refused"),
    (ErrorKind::HostUnreachable, "unreachable"),
    (ErrorKind::NetworkUnreachable, "unreachable"),
    (ErrorKind::TimedOut, "connect_timeout"),
];
/// A process never frees a message. Beyond this many, it shows only the kinds of new errors.
const MAX_MESSAGES: usize = 256;
const MAX_MESSAGE_CHARS: usize = 300;

/// The failure code for a connection error.
pub fn dial_failure(error: &io::Error) -> &'static str {
    let code = match CODES.iter().find(|(kind, _)| *kind == error.kind()) {
        // The system's own message would say no more than the code.
        Some((_, code)) if error.get_ref().is_none() => return code,
        Some((_, code)) => code,
        None => TlsFault::Io.text(),
    };
    let message = shown(error);
    messages().code_for(code, error.kind(), message)
}

/// The first kind of error that has this code from [`dial_failure`].
pub(crate) fn kind_of(code: &str) -> Option<ErrorKind> {
    let known = CODES.iter().find(|(_, known)| *known == code);
    known.map(|(kind, _)| *kind)
}

/// The message of the error for which [`dial_failure`] has returned this very `code`.
pub(crate) fn message_of(code: &'static str) -> Option<String> {
    messages().message_of(code).map(str::to_owned)
}

fn messages() -> MutexGuard<'static, Messages> {
    static MESSAGES: Mutex<Messages> = Mutex::new(Messages(Vec::new()));
    MESSAGES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Each message, after its copy of a code.
struct Messages(Vec<(&'static str, String)>);

impl Messages {
    fn code_for(&mut self, code: &str, kind: ErrorKind, mut message: String) -> &'static str {
        if self.0.len() >= MAX_MESSAGES && self.find(code, &message).is_none() {
            message = kind.to_string();
        }
        self.find(code, &message).unwrap_or_else(|| {
            let copy: &str = String::from(code).leak();
            self.0.push((copy, message));
            copy
        })
    }

    fn find(&self, code: &str, message: &str) -> Option<&'static str> {
        let found = self.0.iter().find(|it| it.0 == code && it.1 == message);
        found.map(|(copy, _)| *copy)
    }

    fn message_of(&self, code: &'static str) -> Option<&str> {
        let found = self.0.iter().find(|(copy, _)| std::ptr::eq(*copy, code));
        found.map(|(_, message)| message.as_str())
    }
}

/// The message may quote a proxy's address with its password, or whatever the proxy has answered.
fn shown(error: &io::Error) -> String {
    let message = crate::secrets::hide(&error.to_string()).replace(char::is_control, " ");
    message.chars().take(MAX_MESSAGE_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_codes_keep_their_own_messages_up_to_the_limit() {
        let mut messages = Messages(Vec::new());
        let mut code_for = |n: usize| messages.code_for("io", ErrorKind::Other, n.to_string());
        let codes = Vec::from_iter((0..1000).chain([7]).map(&mut code_for));
        assert!(codes.iter().all(|code| *code == "io"));
        let found = [0, 255, 256, 1000].map(|n| messages.message_of(codes[n]).unwrap());
        assert_eq!(found, ["0", "255", "other error", "7"]);
        assert_eq!(messages.message_of("io"), None);
        assert_eq!(messages.0.len(), MAX_MESSAGES + 1);
    }

    #[test]
    fn a_message_has_no_password_and_no_control_character() {
        let message = shown(&io::Error::other(
            "http://ann:sesame@proxy:3128 says\x1b[2J\nno",
        ));
        assert!(!message.contains("sesame"), "{message}");
        assert!(message.ends_with("proxy:3128 says [2J no"), "{message}");
    }
}
