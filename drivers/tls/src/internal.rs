//! Plumbing between this crate and the drivers of this project. It is unstable, and not part of the
//! public interface.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

pub use tidings::internal::node::Event;
use tidings::{Answer, ClientConfig, Duration, NodeId, Question};

use crate::NodeKey;
pub use crate::endpoint::plumbing::Plumbing;
use crate::endpoint::{Address, Settings};

/// How long a TLS handshake may take.
pub const HANDSHAKE_TIMEOUT: Duration = crate::HANDSHAKE_TIMEOUT;
/// How long `open` waits for a missing number. A busy machine may need this for half a ring.
pub const ORDER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node from `open` resends.
pub const RESEND_FOR: Duration = Duration::from_secs(300);

/// Answers the client's questions within `poll`. A question without an answer times out.
pub trait Resolve: core::fmt::Debug + Send {
    /// Answers one question.
    fn resolve(&mut self, question: Question) -> Option<Answer>;
}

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
