//! The credentials with which a station logs in to NATS: a password, a token, an NKey or a JWT. The
//! station asks for them again at each connection, so that they can change while it runs.

use std::fmt;
use std::sync::Arc;

use async_nats::Auth;
use data_encoding::BASE64URL_NOPAD;
use nkeys::KeyPair;
use serde_json::Value;

use crate::BackboneError;

const SEED_LEN: usize = 58;

pub(crate) const NEEDS_TLS: BackboneError = BackboneError::Setting(
    "a password, a token or a bearer JWT needs TLS beyond loopback; write the NATS addresses as tls://HOST:PORT",
);

/// How a station logs in to NATS. The `Debug` output omits the contents.
///
/// A password, a token and a bearer JWT are sent as they are, so they need TLS unless every server
/// is on loopback. An NKey and any other JWT only sign the server's challenge.
#[derive(Clone)]
#[non_exhaustive]
pub enum Credentials {
    /// A user and a password.
    Password {
        /// The name of the user.
        user: String,
        /// The password.
        password: String,
    },
    /// An authentication token.
    Token(String),
    /// The seed of a user's NKey, alone on its line. Other lines, such as the public key, are
    /// ignored.
    NKey(String),
    /// The text of a `.creds` file, with a user's JWT and NKey seed.
    Jwt(String),
}

impl Credentials {
    /// Whether anybody who reads this login on the wire can use it too.
    fn is_replayable(&self) -> bool {
        match self {
            Self::Password { .. } | Self::Token(_) => true,
            Self::NKey(_) => false,
            Self::Jwt(text) => parse_creds(text).is_some_and(|(jwt, _)| is_bearer(jwt)),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// The source of a station's credentials.
#[derive(Clone)]
pub(crate) struct Login(pub(crate) Arc<dyn Fn() -> Credentials + Send + Sync>);

impl Login {
    /// Whether anybody who reads the present login on the wire can use it too.
    pub(crate) fn is_replayable(&self) -> bool {
        (self.0)().is_replayable()
    }

    /// Answers the challenge of a server. `is_private` says that no other host can read the answer.
    pub(crate) fn answer(&self, nonce: &[u8], is_private: bool) -> Result<Auth, BackboneError> {
        let credentials = (self.0)();
        if !is_private && credentials.is_replayable() {
            return Err(NEEDS_TLS);
        }
        let mut auth = Auth::new();
        match credentials {
            Credentials::Password { user, password } => {
                (auth.username, auth.password) = (Some(user), Some(password));
            }
            Credentials::Token(token) => auth.token = Some(token),
            Credentials::NKey(text) => {
                let key = find_seed(&text).ok_or(BackboneError::Setting(
                    "the login has no NKey seed; give it the line of 58 characters that begins with SU",
                ))?;
                (auth.nkey, auth.signature) = (Some(key.public_key()), key.sign(nonce).ok());
            }
            Credentials::Jwt(text) => {
                let (jwt, key) = parse_creds(&text).ok_or(BackboneError::Setting(
                    "a credentials file must hold a JWT and an NKey seed",
                ))?;
                (auth.jwt, auth.signature) = (Some(jwt.into()), key.sign(nonce).ok());
            }
        }
        Ok(auth)
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

/// NATS accepts a bearer JWT without a signature.
fn is_bearer(jwt: &str) -> bool {
    let body = jwt.split('.').nth(1).unwrap_or_default();
    let body = BASE64URL_NOPAD.decode(body.as_bytes()).unwrap_or_default();
    let claims: Value = serde_json::from_slice(&body).unwrap_or_default();
    claims.pointer("/nats/bearer_token") == Some(&Value::Bool(true))
}

/// The JWT stands alone between two lines of dashes. async-nats keeps its parser private.
fn parse_creds(text: &str) -> Option<(&str, KeyPair)> {
    let lines: Vec<_> = text.lines().map(str::trim).collect();
    let is_value = |line: &str| !line.is_empty() && !line.contains(' ');
    let mut values = lines.windows(3).filter_map(|lines| {
        let is_framed = lines[0].starts_with("---") && lines[2].starts_with("---");
        (is_framed && is_value(lines[1])).then_some(lines[1])
    });
    Some((values.next()?, find_seed(text)?))
}

/// The key of the first line that is a seed. NATS's tools write the public key beside it.
fn find_seed(text: &str) -> Option<KeyPair> {
    let mut lines = text.lines().map(str::trim);
    lines.find_map(|line| (line.len() == SEED_LEN).then(|| KeyPair::from_seed(line).ok())?)
}
