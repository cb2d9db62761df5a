//! Opens the connection to NATS from the configured servers and credentials, and explains a failure
//! without quoting a password.

use std::future::ready;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use async_nats::{
    AuthError, Client, ConnectError, ConnectErrorKind, ConnectOptions, Event, ReconnectToServer,
    Server, ServerAddr, rustls,
};

use crate::BackboneError;
use crate::login::{Login, NEEDS_TLS};

/// Three intervals without a whole message end the connection, before a station declares an outage.
/// A ping waits behind a long message, so this also bounds the round trip of that message.
const PING_INTERVAL: Duration = Duration::from_secs(4);
const RECONNECT_STEP: Duration = Duration::from_millis(100);
const MAX_RECONNECT_STEPS: usize = 10;
pub(crate) const CLIENT_NAME: &str = "tidings station";
/// The most unread messages of one NATS subscription.
pub(crate) const SUBSCRIPTION_CAPACITY: usize = 8192;

const PLAINTEXT: BackboneError = BackboneError::Setting(
    "NATS needs TLS beyond loopback, because topics and unsealed payloads would travel in the clear; write its addresses as tls://HOST:PORT, or on a private network pass --backbone-plaintext (plaintext = true in [station.backbone], Backbone::allow_plaintext in Rust)",
);

#[derive(Clone, Debug, Default)]
pub(crate) struct Connection {
    pub(crate) servers: Vec<ServerAddr>,
    pub(crate) login: Option<Login>,
    pub(crate) root_certificates: Option<PathBuf>,
    pub(crate) client_certificate: Option<(PathBuf, PathBuf)>,
    /// Whether a server on another host may be used without TLS.
    pub(crate) allows_plaintext: bool,
    /// Whether the address of a server that was left out has asked for TLS.
    pub(crate) inherits_tls: bool,
    /// Whether TLS begins before the server's greeting, as its `handshake_first` demands.
    pub(crate) tls_first: bool,
}

impl Connection {
    /// Makes an `attempt` with these settings. If TLS is required and no server answers, this makes
    /// another with the opposite `tls_first`, because a server does not say which order it expects.
    pub(crate) async fn in_either_order<T, F>(
        &self,
        attempt: impl Fn(Self) -> F,
    ) -> Result<T, BackboneError>
    where
        F: Future<Output = Result<T, BackboneError>>,
    {
        let is_unanswered =
            |result: &Result<T, _>| matches!(result, Err(BackboneError::Unreachable { .. }));
        let first = attempt(self.clone()).await;
        if !is_unanswered(&first) || !self.requires_tls() {
            return first;
        }
        let mut opposite = self.clone();
        opposite.tls_first = !self.tls_first;
        let second = attempt(opposite).await;
        if is_unanswered(&second) {
            first
        } else {
            second
        }
    }

    /// Tries each server once. The client then reconnects for as long as it lives.
    pub(crate) async fn connect(
        &self,
        on_event: impl Fn(Event) + Send + Sync + 'static,
    ) -> Result<Client, BackboneError> {
        let ignores_announced = self.ignores_announced();
        // The credentials can change while the client lives, so each answer checks them again.
        let is_private = self.requires_tls() || ignores_announced;
        let mut options = match self.login.clone() {
            None => ConnectOptions::new(),
            Some(login) => {
                // Malformed credentials fail before any server is tried.
                login.answer(&[], is_private)?;
                ConnectOptions::with_auth_callback(move |nonce| {
                    ready(login.answer(&nonce, is_private).map_err(AuthError::new))
                })
            }
        };
        if ignores_announced {
            options = options.ignore_discovered_servers();
        } else if self.needs_loopback() {
            options = options.reconnect_to_server_callback(|pool, _| ready(on_this_host(pool)));
        }
        options = match self.requires_tls() {
            true if self.tls_first => options.tls_first(),
            // The requirement also covers the servers that a cluster announces.
            true => options.require_tls(true),
            // A server may still require TLS, and those that it announces then need TLS too.
            false => options.tls_optional(),
        };
        if let Some(file) = self.root_certificates.clone() {
            options = options.add_root_certificates(file);
        }
        if let Some((certificate, key)) = self.client_certificate.clone() {
            options = options.add_client_certificate(certificate, key);
        }
        options
            .name(CLIENT_NAME)
            // An announced server needs a certificate for its own address, as a listed one does.
            // By default, it would need one for the name of the server that has announced it.
            .verify_discovered_servers_by_ip()
            .ping_interval(PING_INTERVAL)
            .request_timeout(None)
            .subscription_capacity(SUBSCRIPTION_CAPACITY)
            .reconnect_delay_callback(|attempt| {
                RECONNECT_STEP * attempt.saturating_sub(1).min(MAX_RECONNECT_STEPS) as u32
            })
            .event_callback(move |event| {
                on_event(event);
                ready(())
            })
            .connect(&self.servers)
            .await
            .map_err(|error| describe(&error, self))
    }

    /// The same settings for only one server. It needs TLS if any of the present ones does.
    pub(crate) fn only(&self, server: &ServerAddr) -> Self {
        Self {
            servers: vec![server.clone()],
            inherits_tls: self.requires_tls(),
            ..self.clone()
        }
    }

    /// Refuses a listed server on another host that would get the traffic in the clear, unless
    /// that is allowed. A login that can be replayed is never allowed. A server that demands TLS
    /// itself is no protection, because anybody on the path can forge its greeting.
    ///
    /// Also refuses malformed credentials.
    pub(crate) fn check(&self) -> Result<(), BackboneError> {
        if let Some(login) = &self.login {
            login.answer(&[], true)?;
        }
        if !self.needs_loopback() || self.servers.iter().all(is_loopback) {
            return Ok(());
        }
        match self.reveals_login() {
            true => Err(NEEDS_TLS),
            false => Err(PLAINTEXT),
        }
    }

    /// Whether the client keeps to its listed servers on loopback. async-nats would send the same
    /// login to every server that they announce.
    pub(crate) fn ignores_announced(&self) -> bool {
        self.reveals_login() && self.servers.iter().all(is_loopback)
    }

    /// Whether the traffic is in the clear, and must therefore stay on this host.
    pub(crate) fn needs_loopback(&self) -> bool {
        self.reveals_login() || !self.requires_tls() && !self.allows_plaintext
    }

    fn reveals_login(&self) -> bool {
        !self.requires_tls() && self.login.as_ref().is_some_and(Login::is_replayable)
    }

    pub(crate) fn requires_tls(&self) -> bool {
        self.inherits_tls
            || self.servers.iter().any(ServerAddr::tls_required)
            || self.root_certificates.is_some()
            || self.client_certificate.is_some()
    }

    pub(crate) fn unreachable(&self, cause: String) -> BackboneError {
        let address = |server: &ServerAddr| format!("{}:{}", server.host(), server.port());
        let servers: Vec<_> = self.servers.iter().map(address).collect();
        let servers = servers.join(", ");
        BackboneError::Unreachable { servers, cause }
    }
}

/// Any other name may lead to another host at its next lookup.
pub(crate) fn is_loopback(server: &ServerAddr) -> bool {
    match server.host().parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => server.host().eq_ignore_ascii_case("localhost"),
    }
}

/// Whether a server of the client's pool is listed, or is announced with a loopback IP address.
pub(crate) fn is_listed_or_local(server: &Server) -> bool {
    let is_literal = server.addr.host().parse::<IpAddr>().is_ok();
    !server.is_discovered || is_literal && is_loopback(&server.addr)
}

/// Chooses the next server if the pool has any on other hosts. With `None`, async-nats tries all.
fn on_this_host(pool: Vec<Server>) -> Option<ReconnectToServer> {
    if pool.iter().all(is_listed_or_local) {
        return None;
    }
    let usable = pool.into_iter().filter(is_listed_or_local);
    let addr = usable.min_by_key(|server| server.failed_attempts)?.addr;
    Some(ReconnectToServer { addr, delay: None })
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

/// Leaves out the advice of async-nats, which names methods that an operator cannot call.
fn tls_error(text: &str) -> BackboneError {
    let cause = text.split_once("; tls_").map_or(text, |(cause, _)| cause);
    let cause = cause.replace("require_tls(true)", "the station");
    BackboneError::Tls(cause.replace(char::is_control, " "))
}

fn describe(error: &ConnectError, connection: &Connection) -> BackboneError {
    use ConnectErrorKind::{Authentication, AuthorizationViolation, TimedOut, Tls};
    let source = std::error::Error::source(error).unwrap_or(error);
    let cause = source.to_string().replace(char::is_control, " ");
    // A failed handshake arrives as an I/O error.
    let handshake: Option<&rustls::Error> = source
        .downcast_ref()
        .and_then(std::io::Error::get_ref)
        .and_then(|inner| inner.downcast_ref());
    let lacks_greeting = error.kind() == TimedOut || cause.starts_with("expected INFO");
    match error.kind() {
        Authentication | AuthorizationViolation => BackboneError::NotAuthorized,
        _ if connection.tls_first
            && matches!(handshake, Some(rustls::Error::InvalidMessage(_))) =>
        {
            connection.unreachable("it greets before TLS".into())
        }
        kind if kind == Tls || handshake.is_some() => tls_error(&cause),
        _ if lacks_greeting && !connection.requires_tls() => connection.unreachable(format!(
            "{cause} (a server with handshake_first needs a tls:// address)"
        )),
        _ => connection.unreachable(cause),
    }
}
