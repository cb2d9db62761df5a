//! Plumbing between this crate and the drivers of this project. It is unstable, and not part of the
//! public interface.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

pub use tidings::internal::node::Event;
use tidings::{ClientConfig, Duration, NodeId};

use crate::NodeKey;
pub use crate::endpoint::plumbing::Plumbing;
pub use crate::endpoint::settings::{ORDER_TIMEOUT, RESEND_FOR, Resolve};
use crate::endpoint::{Address, Settings};

/// How long a TLS handshake may take.
pub const HANDSHAKE_TIMEOUT: Duration = crate::HANDSHAKE_TIMEOUT;

/// Settings without any default. `config` has the stations already, and `addresses` may be empty.
pub fn settings(key: NodeKey, config: ClientConfig, addresses: Vec<Address>) -> Settings {
    Settings::from_parts(key, config, addresses)
}

/// Lets `resolver` answer the questions. It may know only group keys, and no members.
pub fn resolve_with(
    settings: Settings,
    resolver: Box<dyn Resolve>,
    knows_members: bool,
) -> Settings {
    let mut settings = settings.forward_questions();
    (settings.resolver, settings.knows_members) = (Some(resolver), knows_members);
    settings
}

/// An address that the caller has checked. Without `tls`, its link is plain.
pub fn address(host: String, port: u16, tls: Option<NodeId>) -> Address {
    Address { host, port, tls }
}
