//! The credentials with which a station logs in to NATS: a password, a token, an NKey or a JWT. The
//! station asks for them again at each connection, so that they can change while it runs.

use std::fmt;
use std::sync::Arc;

use async_nats::Auth;
use nkeys::KeyPair;

use crate::BackboneError;

/// How a station logs in to NATS. The `Debug` output omits the contents.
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
    /// The seed of a user's NKey.
    NKey(String),
    /// The text of a `.creds` file, with a user's JWT and NKey seed.
    Jwt(String),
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
    /// Answers the challenge of a server.
    pub(crate) fn answer(&self, nonce: &[u8]) -> Result<Auth, BackboneError> {
        let mut auth = Auth::new();
        match (self.0)() {
            Credentials::Password { user, password } => {
                (auth.username, auth.password) = (Some(user), Some(password));
            }
            Credentials::Token(token) => auth.token = Some(token),
            Credentials::NKey(seed) => {
                let key = KeyPair::from_seed(&seed).or(Err(BackboneError::NotAuthorized))?;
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

/// The JWT and the seed each stand alone between two lines of dashes. async-nats keeps its parser
/// private.
fn parse_creds(text: &str) -> Option<(&str, KeyPair)> {
    let lines: Vec<_> = text.lines().map(str::trim).collect();
    let is_value = |line: &str| !line.is_empty() && !line.contains(' ');
    let mut values = lines.windows(3).filter_map(|lines| {
        let is_framed = lines[0].starts_with("---") && lines[2].starts_with("---");
        (is_framed && is_value(lines[1])).then_some(lines[1])
    });
    Some((values.next()?, KeyPair::from_seed(values.next()?).ok()?))
}
