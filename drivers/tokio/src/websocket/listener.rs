//! The settings of a station's WebSocket listener for browsers: its address, the origins whose
//! pages may connect, and the proxies that it trusts to report a client's address.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use tungstenite::http::Uri;

/// A second listener of a station, for browsers (feature `websocket`).
///
/// Its WebSocket messages carry the same TLS as a `tls://` address, also on loopback. Pass it to
/// [`StationServerBuilder::websocket`](crate::StationServerBuilder::websocket).
///
/// ```
/// # use tidings_tokio::{WebSocketError, WebSocketListener};
/// let listener = WebSocketListener::new(([127, 0, 0, 1], 7402).into())
///     .origin("https://example.com")?
///     .trusted_proxy("127.0.0.1")?;
/// # Ok::<(), WebSocketError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "nothing listens before a station starts with it"]
pub struct WebSocketListener {
    pub(crate) address: SocketAddr,
    origins: Vec<String>,
    proxies: Vec<IpNet>,
}

/// An origin or a proxy is malformed. The message shows what to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebSocketError(String);

impl fmt::Display for WebSocketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl core::error::Error for WebSocketError {}

impl WebSocketListener {
    /// Listens on `address`, refuses all pages and trusts no proxy. Port 0 selects a free port.
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            origins: Vec::new(),
            proxies: Vec::new(),
        }
    }

    /// Accepts the pages of an origin, such as `https://example.com`. Requests without an `Origin`
    /// come from other programs, and are always accepted.
    ///
    /// # Errors
    /// The text is not `SCHEME://HOST[:PORT]`. There are no wildcards.
    pub fn origin(mut self, origin: &str) -> Result<Self, WebSocketError> {
        self.origins.push(canonical(origin).ok_or_else(|| {
            WebSocketError(format!(
                "{origin:?} is no origin. write the scheme, host and port of the page, as in https://example.com or http://localhost:8000, without a path or a wildcard"
            ))
        })?);
        Ok(self)
    }

    /// Believes `X-Forwarded-For` from an IP address, or from a network such as `10.0.0.0/8`. The
    /// limits per address then apply to the last entry that is no trusted proxy.
    ///
    /// # Errors
    /// The text is neither an IP address nor a network.
    pub fn trusted_proxy(mut self, proxy: &str) -> Result<Self, WebSocketError> {
        let single = proxy.trim().parse().map(|ip: IpAddr| ip.to_canonical());
        let network = single.map(IpNet::from).or_else(|_| proxy.trim().parse());
        self.proxies.push(network.map_err(|_| {
            WebSocketError(format!(
                "{proxy:?} is no proxy. write its IP address or its network, as in 127.0.0.1 or 10.0.0.0/8"
            ))
        })?);
        Ok(self)
    }

    /// Tells a station who can reach it through this listener.
    pub(crate) fn declare(&self, config: tidings::StationConfig) -> tidings::StationConfig {
        tidings_common::declare_websocket(config, self.address, !self.proxies.is_empty())
    }

    pub(super) fn allows(&self, origin: &str) -> bool {
        canonical(origin).is_some_and(|origin| self.origins.contains(&origin))
    }

    pub(super) fn trusts(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.proxies.iter().any(|proxy| proxy.contains(&address))
    }
}

/// An origin as browsers send it: in lower case, without a final slash or a default port.
fn canonical(origin: &str) -> Option<String> {
    let origin = origin.trim().to_ascii_lowercase();
    let origin = origin.strip_suffix('/').unwrap_or(&origin);
    let uri: Uri = origin.parse().ok()?;
    let (scheme, host) = (uri.scheme_str()?, uri.host()?);
    let plain = format!("{scheme}://{host}");
    let whole = uri.port_u16().map(|port| format!("{plain}:{port}"));
    let is_page = origin.is_ascii() && !matches!(scheme, "ws" | "wss");
    let is_host = !host.is_empty() && !host.contains(['*', ',']);
    if !is_page || !is_host || whole.as_ref().unwrap_or(&plain) != origin {
        return None;
    }
    match (scheme, uri.port_u16()) {
        ("http", Some(80)) | ("https", Some(443)) => Some(plain),
        _ => Some(origin.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener() -> WebSocketListener {
        WebSocketListener::new(([127, 0, 0, 1], 0).into())
    }

    #[test]
    fn an_origin_from_an_address_bar_equals_the_one_that_a_browser_sends() {
        for (written, sent) in [
            (" HTTPS://Example.com:443/\r\n", "https://example.com"),
            ("http://localhost:8000/", "http://localhost:8000"),
            ("http://[::1]:80", "http://[::1]"),
            ("chrome-extension://abcdef", "chrome-extension://abcdef"),
        ] {
            assert!(listener().origin(written).unwrap().allows(sent), "{sent}");
        }
    }

    #[test]
    fn only_the_same_scheme_host_and_port_are_allowed() {
        let listener = listener().origin("https://example.com").unwrap();
        for other in [
            "http://example.com",
            "https://example.com:80",
            "https://example.com.example.org",
            "https://www.example.com",
            "https://example.com@example.org",
            "null",
            "",
        ] {
            assert!(!listener.allows(other), "{other}");
        }
    }

    #[test]
    fn what_no_browser_sends_is_no_origin() {
        for text in [
            "*",
            "null",
            "example.com",
            "localhost:8000",
            "https://*.example.com",
            "https://example.com/app",
            "https://example.com?a",
            "https://example.com:99999",
            "https://user@example.com",
            "https://bücher.example",
            "wss://example.com",
            "file:///index.html",
        ] {
            let message = listener().origin(text).unwrap_err().to_string();
            assert!(message.contains(text) && message.contains("write the scheme"));
        }
    }

    #[test]
    fn a_proxy_is_an_address_or_a_network() {
        let trusted = listener().trusted_proxy(" 10.0.0.0/8").unwrap();
        let trusted = trusted.trusted_proxy("::1").unwrap();
        let trusts = |address: &str| trusted.trusts(address.parse().unwrap());
        assert!(trusts("10.9.8.7") && trusts("::ffff:10.0.0.1") && trusts("::1"));
        assert!(!trusts("11.0.0.1") && !trusts("127.0.0.1"));
        for text in ["localhost", "10.0.0.0/33", "127.0.0.1:80", ""] {
            assert!(listener().trusted_proxy(text).is_err(), "{text}");
        }
    }
}
