//! Keeps secrets out of messages.
//!
//! An error quotes the value that caused it. That value is a secret if someone has passed a file's
//! contents in place of its path, or an address with a password.

/// How many hex digits make a key, or enough of one.
const DIGITS: usize = 16;
/// The schemes whose addresses have a node id before the `@`.
const OWN_SCHEMES: [&str; 4] = ["tcp", "tls", "ws", "wss"];

/// Refuses a value that holds the contents of a secret file.
///
/// # Errors
/// The cause and the next step.
pub fn check(value: &str) -> Result<(), String> {
    file_in(value).map_or(Ok(()), |file| {
        Err(format!(
            "a path, an address or a name holds the contents of {file}, which are not shown. save them in a file, and pass its path where that file is expected"
        ))
    })
}

/// Returns a message without secrets. One that quotes a secret file becomes that of [`check`].
pub fn hide(message: &str) -> String {
    check(message).map_or_else(|cause| cause, |()| hide_passwords(message))
}

/// Returns what a message may show of an address.
pub(crate) fn shown_address(address: &str) -> String {
    match file_in(address) {
        Some(file) => format!("<the contents of {file}>"),
        None if address.contains("://") => hide_passwords(address),
        None => hide_login("tls", address),
    }
}

/// Names the secret file whose contents are in `text`, even if they are quoted or escaped.
fn file_in(text: &str) -> Option<&'static str> {
    let has = |mark: &str, is_content: fn(&str) -> bool| text.split(mark).skip(1).any(is_content);
    if has("tidings_invitation", |rest| {
        rest.starts_with(['"', '\'', '\\'])
    }) {
        Some("an invitation")
    } else if has("ed25519", |rest| {
        rest.starts_with(char::is_whitespace) && starts_with_key(rest)
    }) {
        Some("a key file")
    } else if has("secret", is_assigned_key) {
        Some("a group keys file")
    } else if has("tidings-periods-v", has_key) {
        Some("a distributor's keys file")
    } else if has("tidings-secret-v", has_key) {
        Some("a distributor's secret file")
    } else if has("tidings-subkeys-v", has_key) {
        Some("a file of saved keys")
    } else if text.contains("PRIVATE KEY-----") || text.contains("NKEY SEED-----") || has_nkey(text)
    {
        Some("a credentials file")
    } else {
        None
    }
}

fn is_assigned_key(rest: &str) -> bool {
    let value = rest.trim_start().strip_prefix('=').unwrap_or_default();
    let value = value.trim_start().trim_start_matches('\\');
    value.strip_prefix(['"', '\'']).is_some_and(starts_with_key)
}

fn starts_with_key(text: &str) -> bool {
    let start = text.trim_start().as_bytes().first_chunk::<DIGITS>();
    start.is_some_and(|start| start.iter().all(u8::is_ascii_hexdigit))
}

fn has_key(text: &str) -> bool {
    let mut runs = text.split(|c: char| !c.is_ascii_hexdigit());
    runs.any(|run| run.len() >= DIGITS)
}

/// Whether `text` has the seed of a NATS user, which is all that an `nkey_file` holds.
fn has_nkey(text: &str) -> bool {
    let mut runs = text.split(|c| !matches!(c, 'A'..='Z' | '2'..='7'));
    runs.any(|run| run.len() == 58 && run.starts_with("SU"))
}

/// Replaces the login of each URL in `text`.
fn hide_passwords(text: &str) -> String {
    let mut parts = text.split("://");
    let mut hidden = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let scheme = hidden.rsplit(|c: char| !c.is_ascii_alphabetic()).next();
        let (url, rest) = part.split_at(part.find(char::is_whitespace).unwrap_or(part.len()));
        let url = hide_login(scheme.unwrap_or_default(), url);
        hidden.extend(["://", &url, rest]);
    }
    hidden
}

/// Takes a URL without its scheme. Other schemes than ours can have a token in place of a login.
fn hide_login(scheme: &str, url: &str) -> String {
    let is_own = || {
        OWN_SCHEMES
            .iter()
            .any(|own| own.eq_ignore_ascii_case(scheme))
    };
    match url.rsplit_once('@') {
        Some((login, host)) if login.contains(':') || !is_own() => format!("***@{host}"),
        _ => url.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_quotes_a_secret_file_names_its_kind_instead() {
        let key = "5e".repeat(32);
        for (kind, contents) in [
            (
                "invitation",
                format!(r#"{{"tidings_invitation":1,"key":"{key}"}}"#),
            ),
            ("key file", format!("tidings-key-v1 ed25519 {key}\n")),
            ("key file", format!("tidings-key-v1 ed25519 {}", &key[..40])),
            ("key file", format!("v1 ed25519 {key}")),
            ("group keys", format!("[[group]]\r\nsecret = \"{key}\"\r\n")),
            ("group keys", format!("secret='{key}'")),
            ("distributor", format!("tidings-periods-v2\n7 {key}\n")),
            ("secret file", format!("tidings-secret-v1 15m start {key}")),
            ("saved keys", format!("tidings-subkeys-v1\nkey {key}\n")),
            ("credentials", format!("-----BEGIN PRIVATE KEY-----\n{key}")),
            ("credentials", format!("SU{}\n", "5E".repeat(28))),
        ] {
            for message in [format!("no {contents}."), format!("no {contents:?}.")] {
                let hidden = hide(&message);
                assert!(
                    hidden.contains(kind) && !hidden.to_lowercase().contains("5e5e"),
                    "{hidden}"
                );
            }
        }
    }

    #[test]
    fn a_url_loses_its_login() {
        for (url, shown) in [
            ("nats://ann:p@s/s@host:1 and", "nats://***@host:1 and"),
            ("nats://token@a,TLS://ann:pw@b", "nats://***@a,TLS://***@b"),
            ("ann:pw@host:1", "***@host:1"),
        ] {
            assert_eq!(shown_address(url), shown);
        }
    }

    #[test]
    fn ids_and_ordinary_paths_stay() {
        let id = "5e".repeat(32);
        for message in [
            format!("cannot use tls://{id}@a:1,WSS://{id}@b:2/: ask ann@example.org"),
            format!("cannot read /run/secrets/{id} or secret/{id}"),
            format!("demo/secret={id}"),
            format!("demo/SU{}", "5E".repeat(32)),
            "tidings_invitation.json is no tidings-key-v1 ed25519 file".to_owned(),
        ] {
            assert_eq!(hide(&message), message);
        }
    }
}
