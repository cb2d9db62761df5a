//! Decides whether a request to the monitoring server comes from the station's own host.
//!
//! The address of the connection does not prove that. A proxy on this host connects from loopback,
//! and so does a browser whose page has pointed its own name at 127.0.0.1 (DNS rebinding).

use std::net::{IpAddr, SocketAddr};

use hyper::Request;
use hyper::header::HOST;
use hyper::http::uri::Authority;

/// A proxy also adds headers that begin with `x-forwarded-`.
const PROXY_HEADERS: [&str; 3] = ["forwarded", "via", "x-real-ip"];

#[derive(Clone, Copy)]
pub(super) enum Audience {
    Local,
    /// The connection is from loopback, but the request names another host or has passed a proxy.
    Indirect,
    Remote,
}

impl Audience {
    pub(super) fn of<B>(request: &Request<B>, from: SocketAddr) -> Self {
        // A listener on `[::]` sees 127.0.0.1 as a mapped address.
        if !from.ip().to_canonical().is_loopback() {
            return Self::Remote;
        }
        let headers = request.headers();
        let is_proxied = headers.keys().any(|name| {
            PROXY_HEADERS.contains(&name.as_str()) || name.as_str().starts_with("x-forwarded-")
        });
        // A request without `Host` is local, because browsers and proxies always send one.
        let names_this_host = request.uri().authority().is_none_or(is_this_host)
            && headers.get_all(HOST).iter().all(|value| {
                Authority::try_from(value.as_bytes()).is_ok_and(|named| is_this_host(&named))
            });
        match names_this_host && !is_proxied {
            true => Self::Local,
            false => Self::Indirect,
        }
    }
}

/// Any port counts, because a tunnel has its own. So does 0.0.0.0, which a station that listens
/// there prints in its URL.
fn is_this_host(authority: &Authority) -> bool {
    let host = authority.host();
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}
