//! Converts between the I/O error of a dial and the failure that the core takes.

use std::io::{self, ErrorKind};

use tidings::DialFailure;
use tidings::tls::TlsFault;

const CODES: [(ErrorKind, &str); 4] = [
    (ErrorKind::ConnectionRefused, "connection_refused"),
    (ErrorKind::HostUnreachable, "unreachable"),
    (ErrorKind::NetworkUnreachable, "unreachable"),
    (ErrorKind::TimedOut, "connect_timeout"),
];
const MAX_MESSAGE_CHARS: usize = 300;

/// The code of a connection error, with its message if that says more.
pub fn dial_failure(error: &io::Error) -> DialFailure {
    let code = match CODES.iter().find(|(kind, _)| *kind == error.kind()) {
        // The system's own message would say no more than the code.
        Some((_, code)) if error.get_ref().is_none() => return (*code).into(),
        Some((_, code)) => code,
        None => TlsFault::Io.text(),
    };
    DialFailure::with_message(code, &shown(error))
}

/// The first kind of error that has this code from [`dial_failure`].
pub(crate) fn kind_of(code: &str) -> Option<ErrorKind> {
    let known = CODES.iter().find(|(_, known)| *known == code);
    known.map(|(kind, _)| *kind)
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
    fn a_failure_has_a_message_unless_its_code_says_as_much() {
        let plain = dial_failure(&ErrorKind::ConnectionRefused.into());
        assert_eq!(plain, "connection_refused".into());
        let of_proxy = dial_failure(&io::Error::new(ErrorKind::TimedOut, "slow proxy"));
        assert_eq!(
            of_proxy,
            DialFailure::with_message("connect_timeout", "slow proxy")
        );
        let unusual = dial_failure(&ErrorKind::PermissionDenied.into());
        assert_eq!(
            unusual,
            DialFailure::with_message("io", "permission denied")
        );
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
