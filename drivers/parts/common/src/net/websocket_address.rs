//! Parses the `ws://` or `wss://` address of a station's WebSocket listener (WIRE.md section 8.1).
//! It yields both the URL that a client opens and the address of the TLS stream that runs inside
//! the WebSocket's messages.

use core::fmt;
use core::net::SocketAddr;

use tidings::{NodeId, StationConfig};

use crate::StationAddress;

/// Tells a station who can reach it through a WebSocket listener on this address.
pub fn declare_websocket(config: StationConfig, at: SocketAddr, has_proxy: bool) -> StationConfig {
    match has_proxy {
        true => config.behind_proxy(),
        false => config.listen_on(at.ip()),
    }
}

/// `ws[s]://NODE_ID@HOST[:PORT][/PATH]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebSocketAddress {
    is_wss: bool,
    station: NodeId,
    /// The host, and the port if it was given.
    authority: String,
    path: String,
}

impl WebSocketAddress {
    /// Whether `text` starts with `ws://` or `wss://`.
    pub fn has_scheme(text: &str) -> bool {
        split_scheme(text).is_some()
    }

    /// Parses an address. `station` is the id for an address that names none.
    ///
    /// # Errors
    /// The message says what to write.
    pub fn parse(text: &str, station: Option<NodeId>) -> Result<Self, String> {
        let refuse = |why| {
            let text = crate::secrets::shown_address(text);
            format!(
                "{why} in {text:?}: write ws://NODE_ID@HOST:PORT/, or wss://NODE_ID@HOST/PATH for a proxy"
            )
        };
        let (is_wss, rest) = split_scheme(text).ok_or_else(|| refuse("unknown scheme"))?;
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (station, authority) = match authority.split_once('@') {
            Some((id, authority)) => (NodeId::from_hex(id).ok(), authority),
            None => (station, authority),
        };
        let address = Self {
            is_wss,
            station: station.ok_or_else(|| refuse("no node id"))?,
            authority: authority.to_owned(),
            path: path.to_owned(),
        };
        let is_odd = |c: char| c.is_whitespace() || c.is_control() || "#\\".contains(c);
        let has_bare_colon = !authority.starts_with('[') && authority.matches(':').count() > 1;
        if rest.contains(is_odd) || authority.contains(['@', '?', ',']) || has_bare_colon {
            return Err(refuse("bad host or path"));
        }
        StationAddress::parse(&address.inner()).map_err(|_| refuse("bad host or port"))?;
        Ok(address)
    }

    /// What a WebSocket client opens.
    pub fn url(&self) -> String {
        format!("{}://{}/{}", self.scheme(), self.authority, self.path)
    }

    /// The `tls://` address of the stream inside the messages.
    pub fn inner(&self) -> String {
        let has_port = self.authority.contains(':') && !self.authority.ends_with(']');
        let port = match (has_port, self.is_wss) {
            (true, _) => "",
            (false, true) => ":443",
            (false, false) => ":80",
        };
        format!("tls://{}@{}{port}", self.station, self.authority)
    }

    fn scheme(&self) -> &'static str {
        if self.is_wss { "wss" } else { "ws" }
    }
}

impl fmt::Display for WebSocketAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, station) = (self.scheme(), self.station);
        write!(f, "{scheme}://{station}@{}/{}", self.authority, self.path)
    }
}

/// Returns whether the scheme is `wss`, and the rest of the address.
fn split_scheme(text: &str) -> Option<(bool, &str)> {
    let (scheme, rest) = text.trim().split_once("://")?;
    let is_wss = scheme.eq_ignore_ascii_case("wss");
    (is_wss || scheme.eq_ignore_ascii_case("ws")).then_some((is_wss, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_has_no_node_id_and_the_inner_address_has_a_port() {
        let id = NodeId::new([7; 32]);
        for (scheme, rest, url, inner) in [
            (
                "ws",
                "127.0.0.1:7402",
                "ws://127.0.0.1:7402/",
                "127.0.0.1:7402",
            ),
            (
                " WSS",
                "a.example/b@c?d\r\n",
                "wss://a.example/b@c?d",
                "a.example:443",
            ),
            ("ws", "[::1]/", "ws://[::1]/", "[::1]:80"),
        ] {
            let address =
                WebSocketAddress::parse(&format!("{scheme}://{id}@{rest}"), None).unwrap();
            assert_eq!(address.url(), url);
            assert_eq!(address.inner(), format!("tls://{id}@{inner}"));
            assert_eq!(WebSocketAddress::parse(url, Some(id)), Ok(address.clone()));
            assert_eq!(
                WebSocketAddress::parse(&address.to_string(), None),
                Ok(address)
            );
        }
    }

    #[test]
    fn a_malformed_address_names_its_fault() {
        let id = NodeId::new([7; 32]);
        for (text, why) in [
            ("ws://a.example/".to_owned(), "no node id"),
            ("ws://12@a.example/".to_owned(), "no node id"),
            (format!("https://{id}@a.example/"), "unknown scheme"),
            (format!("ws://{id}@/path"), "bad host or port"),
            (format!("ws://{id}@a.example:70000/"), "bad host or port"),
            (format!("ws://{id}@::1:80/"), "bad host or path"),
            (format!("ws://{id}@a.example/#top"), "bad host or path"),
        ] {
            let message = WebSocketAddress::parse(&text, None).unwrap_err();
            assert!(message.starts_with(why), "{message}");
        }
    }
}
