//! Explains why a node reaches no station, at its start or in a later outage, and names the next
//! step.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use tidings::code::HandshakeRefusal;
use tidings::{LinkError, LinkState, StationRef};
use tidings_tokio::{Node, TlsFault};

use crate::settings::node_args::NodeArgs;
use crate::terminal::format;
use crate::terminal::stderr::log;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Logs once in an outage that a station has returned with another key or another transport,
/// because waiting will not end such an outage.
#[derive(Debug, Default)]
pub(crate) struct OutageLog {
    logged: BTreeSet<StationRef>,
    /// How often a station had asked for TLS when the outage began.
    tls_demands: Option<u64>,
}

impl OutageLog {
    /// Keeps checking until it is cancelled.
    pub(super) async fn follow(node: &Node, args: &NodeArgs) -> Infallible {
        let mut outage = Self::default();
        loop {
            outage.check(node, args);
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    pub(crate) fn check(&mut self, node: &Node, args: &NodeArgs) {
        let links = node.status().links;
        if links.iter().any(|link| link.state == LinkState::Up) {
            *self = Self::default();
            return;
        }
        // The node counts this fault only for all stations together.
        let demands = node.tls_faults().of(TlsFault::TlsRequired);
        let needs_tls = demands > *self.tls_demands.get_or_insert(demands) && links.len() == 1;
        // A station that has never served this run may be a spare, whose key is not in use yet.
        for (link, address) in (links.iter().zip(&args.stations)).filter(|(it, _)| it.links > 0) {
            let fault = match link.dial_failure.and_then(TlsFault::from_text) {
                Some(fault @ (TlsFault::WrongStation | TlsFault::NotTls)) => fault,
                None if link.last_error == Some(LinkError::WrongStation) => TlsFault::WrongStation,
                _ if needs_tls => TlsFault::TlsRequired,
                _ => continue,
            };
            if self.logged.insert(link.station) {
                let why = explain_fault(fault, args);
                log(format_args!("warning: cannot reach {address}: {why}"));
            }
        }
    }
}

/// Says what has not answered, and the next step.
pub(super) fn explain_silence(node: &Node, args: &NodeArgs, waited: Duration) -> String {
    let waited = format::duration(waited);
    let longer = args.wait.map_or(", or wait longer with --wait", |_| "");
    if node.status().links.iter().any(|link| link.is_resolving) {
        return format!(
            "the lookup of its name got no answer within {waited}. check this host's name servers, or use its IP address{longer}"
        );
    }
    let program = format::program();
    format!("nothing answered within {waited}. start a station with {program} station{longer}")
}

/// The cause of a failed connection attempt and the next step, if the cause is known.
pub(super) fn failure_cause(node: &Node, args: &NodeArgs) -> Option<String> {
    let links = node.status().links;
    if node.tls_faults().of(TlsFault::TlsRequired) > 0 {
        return Some(explain_fault(TlsFault::TlsRequired, args));
    }
    if links
        .iter()
        .any(|link| link.dial_failure == Some("unknown_host"))
    {
        let cause =
            "its name does not resolve here. check it and the name servers, or use its IP address";
        return Some(cause.to_owned());
    }
    let fault = links.iter().find_map(|link| {
        let fault = link.dial_failure.and_then(TlsFault::from_text)?;
        (fault != TlsFault::Io).then_some(fault)
    });
    if let Some(fault) = fault {
        return Some(explain_fault(fault, args));
    }
    let error = links.iter().find_map(|link| link.last_error)?;
    Some(match error {
        LinkError::OwnLink => {
            "the station there has this node's own key. give each a key of its own".to_owned()
        }
        LinkError::RefusedByStation(HandshakeRefusal::Full | HandshakeRefusal::Draining) => {
            format!("{error}. try another station, or later")
        }
        other => format!("{other}. check the address"),
    })
}

fn explain_fault(fault: TlsFault, args: &NodeArgs) -> String {
    let next = match fault {
        TlsFault::TlsRequired => {
            let endpoint = match &args.stations[..] {
                [only] => host_and_port(only),
                _ => "HOST:PORT",
            };
            return format!(
                "that station speaks TLS: use tls://NODEID@{endpoint}, with the node id that it prints when it starts"
            );
        }
        TlsFault::Closed => "it may be full or at its limit for this address; see its log",
        TlsFault::WrongStation => "compare the node id with the one it prints when it starts",
        TlsFault::NotTls if args.stations.iter().all(|it| is_on_this_host(it)) => {
            "use tcp:// for a station on this host that listens without TLS"
        }
        TlsFault::NotTls => {
            "a captive portal or a proxy may have answered. sign in to this network, or check the address"
        }
        TlsFault::Refused => "see the station's log",
        _ => "check the address",
    };
    format!("{fault}. {next}")
}

fn is_on_this_host(address: &str) -> bool {
    let endpoint = host_and_port(address);
    let socket = endpoint.parse::<SocketAddr>();
    endpoint.starts_with("localhost:") || socket.is_ok_and(|it| it.ip().is_loopback())
}

fn host_and_port(address: &str) -> &str {
    address.rsplit(['@', '/']).next().unwrap_or(address)
}
