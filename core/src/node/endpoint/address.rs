//! Splits the text of a station's address into its parts. Resolving a name is left to the drivers.

use crate::NodeId;

/// What is wrong with the text of an address.
#[derive(Clone, Copy, Debug)]
#[expect(
    clippy::exhaustive_enums,
    reason = "the drivers have a message for each"
)]
pub enum Fault {
    /// The part before `@` is not a node id.
    BadNodeId,
    /// The port is not a number from 0 to 65,535.
    BadPort,
    /// The host is empty.
    MissingHost,
    /// A TLS address has no node id.
    MissingNodeId,
    /// There is no port.
    MissingPort,
    /// The scheme is neither `tls` nor `tcp`.
    UnknownScheme,
}

/// Splits `[tls://]NODE_ID@HOST:PORT` or `[tcp://][NODE_ID@]HOST:PORT`. Returns whether the link
/// has TLS, the id, the host and the port.
pub fn split(text: &str) -> Result<(bool, Option<NodeId>, &str, u16), Fault> {
    let (is_tls, rest) = split_scheme(text)?;
    let is_tls = is_tls.unwrap_or_else(|| rest.contains('@'));
    let (id, rest) = match rest.rsplit_once('@') {
        None if is_tls => return Err(Fault::MissingNodeId),
        None => (None, rest),
        Some((id, rest)) => (Some(NodeId::from_hex(id).or(Err(Fault::BadNodeId))?), rest),
    };
    let (host, port) = split_port(rest)?;
    Ok((is_tls, id, host, port))
}

/// Returns whether the scheme is TLS, if there is a scheme, and the rest of the address.
pub fn split_scheme(text: &str) -> Result<(Option<bool>, &str), Fault> {
    match text.trim().split_once("://") {
        None => Ok((None, text.trim())),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("tcp") => Ok((Some(false), rest)),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("tls") => Ok((Some(true), rest)),
        Some(_) => Err(Fault::UnknownScheme),
    }
}

/// Returns the host, without brackets, and the port.
pub fn split_port(text: &str) -> Result<(&str, u16), Fault> {
    let text = text.strip_suffix('/').unwrap_or(text);
    // The last colon of `[::1]` belongs to the address.
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.is_empty() && !port.ends_with(']') => (host, port),
        _ => return Err(Fault::MissingPort),
    };
    let bare = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    match bare.unwrap_or(host) {
        "" => Err(Fault::MissingHost),
        host => Ok((host, port.parse().or(Err(Fault::BadPort))?)),
    }
}
