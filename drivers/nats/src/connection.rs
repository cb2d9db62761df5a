//! Connects to NATS.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use async_nats::{Client, ConnectError, ConnectErrorKind, ConnectOptions, Event, ServerAddr};

use crate::BackboneError;

/// Three missed pings end the connection, well before a station declares an outage.
const PING_INTERVAL: Duration = Duration::from_secs(2);
const RECONNECT_STEP: Duration = Duration::from_millis(100);
const MAX_RECONNECT_STEPS: usize = 10;
/// The most unread messages of one NATS subscription.
pub(crate) const SUBSCRIPTION_CAPACITY: usize = 8192;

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

#[derive(Clone, Debug, Default)]
pub(crate) struct Connection {
    pub(crate) servers: Vec<ServerAddr>,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) root_certificates: Option<PathBuf>,
    pub(crate) client_certificate: Option<(PathBuf, PathBuf)>,
}

impl Connection {
    /// Tries each server once. The client then reconnects for as long as it lives.
    pub(crate) async fn connect(self) -> Result<Client, BackboneError> {
        let mut options = match self.credentials {
            None => ConnectOptions::new(),
            Some(Credentials::Password { user, password }) => {
                ConnectOptions::with_user_and_password(user, password)
            }
            Some(Credentials::Token(token)) => ConnectOptions::with_token(token),
            Some(Credentials::NKey(seed)) => ConnectOptions::with_nkey(seed),
            Some(Credentials::Jwt(text)) => ConnectOptions::with_credentials(&text).or(Err(
                BackboneError::Setting("a credentials file must hold a JWT and an NKey seed"),
            ))?,
        };
        // The requirement also covers the servers that a cluster announces later.
        options = options.require_tls(self.servers.iter().any(ServerAddr::tls_required));
        if let Some(file) = self.root_certificates {
            options = options.require_tls(true).add_root_certificates(file);
        }
        if let Some((certificate, key)) = self.client_certificate {
            options = options
                .require_tls(true)
                .add_client_certificate(certificate, key);
        }
        options
            .name("tidings station")
            .ping_interval(PING_INTERVAL)
            .subscription_capacity(SUBSCRIPTION_CAPACITY)
            .reconnect_delay_callback(|attempt| {
                RECONNECT_STEP * attempt.saturating_sub(1).min(MAX_RECONNECT_STEPS) as u32
            })
            .event_callback(async |event| log_event(&event))
            .connect(&self.servers)
            .await
            .map_err(|error| describe(&error, &self.servers))
    }
}

/// Parses a server's address. The error does not repeat it, because it may hold a password.
pub(crate) fn parse_server(text: &str) -> Result<ServerAddr, BackboneError> {
    if text.contains('@') {
        return Err(BackboneError::Setting(
            "a NATS address must not contain credentials; set them in the backbone's configuration",
        ));
    }
    let is_valid = |server: &ServerAddr| {
        !server.host().is_empty() && !server.is_websocket() && !text.contains([',', '?', '#'])
    };
    text.parse()
        .ok()
        .filter(is_valid)
        .ok_or(BackboneError::Setting(
            "a NATS address must be nats://HOST:PORT or tls://HOST:PORT",
        ))
}

fn describe(error: &ConnectError, servers: &[ServerAddr]) -> BackboneError {
    use ConnectErrorKind::{Authentication, AuthorizationViolation, Tls};
    let source = std::error::Error::source(error).unwrap_or(error);
    let cause = source.to_string().replace(char::is_control, " ");
    // A failed handshake arrives as an I/O error.
    let is_tls = source
        .downcast_ref()
        .and_then(std::io::Error::get_ref)
        .is_some_and(|inner| inner.is::<async_nats::rustls::Error>());
    match error.kind() {
        Authentication | AuthorizationViolation => BackboneError::NotAuthorized,
        kind if kind == Tls || is_tls => BackboneError::Tls(cause),
        _ => {
            let each = servers
                .iter()
                .map(|server| format!("{}:{}", server.host(), server.port()));
            let servers = each.collect::<Vec<_>>().join(", ");
            BackboneError::Unreachable { servers, cause }
        }
    }
}

fn log_event(event: &Event) {
    match event {
        Event::Connected => tracing::info!("connected to NATS"),
        Event::Disconnected => tracing::warn!("lost the connection to NATS"),
        Event::ServerError(_) | Event::SlowConsumer(_) => {
            tracing::warn!(cause = event.to_string(), "NATS reports a problem")
        }
        _ => tracing::debug!(event = event.to_string(), "NATS client event"),
    }
}
