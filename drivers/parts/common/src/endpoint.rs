//! Opens an [`Endpoint`] for a driver of your own, and keeps its state in files. An endpoint is a
//! whole node (client) without I/O, and a driver is the loop that gives it sockets and clocks.
//!
//! The page `tidings::manual::driver` explains the loop. The files are those of the tokio
//! and mio drivers and of the command, so each continues where another has stopped.
//!
//! ```no_run
//! use tidings::{Sources, Subscribe};
//! use tidings_common::Clock;
//! use tidings_common::endpoint::{self, Step};
//!
//! let clock = Clock::start();
//! let (mut node, mut files) = endpoint::open("alice/node.toml", clock.now())?;
//! let request = Subscribe::new(node.realm_of("demo/acme/**")?, "demo/acme/**", Sources::Invited);
//! files.resume(&mut node, clock.now(), request, "positions")?;
//! loop {
//!     match node.poll(clock.now()) {
//!         Step::Item(reader, item) => {
//!             println!("{item:?}");
//!             node.commit(reader)?;
//!         }
//!         Step::Store(request) => files.store(&mut node, request)?,
//!         Step::Finished => break,
//!         _ => { /* Dial, Write, Close and Wait use your sockets. */ }
//!     }
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod files;

use std::sync::mpsc::channel;

pub use tidings::endpoint::{
    Address, Endpoint, Error, Reservation, Settings, Step, Store, Submission,
};
use tidings::internal::endpoint::{Resolve, resolve_with};
use tidings::keyring::PULL_PATIENCE;
use tidings::{Answer, Now, Question};

pub use self::files::Files;
use crate::files::{FileError, NodeConfig};
pub use crate::net::io_failure::dial_failure;
#[cfg(feature = "outbox")]
pub use crate::node::outbox::inline::Outbox;
use crate::node::{Context, Subject};
use crate::settings::endpoint::granted_settings;
use crate::{EpochFile, NodeError, ResolverThread, StartError, Target, generate_seeds};

/// Starts a node from an invitation, a `node.toml`, an address or any other [`Target`], with the
/// defaults of the drivers' `open`. It does not wait for a station.
///
/// The node stores epochs if its key has a file. It reads its grant file only now, so call
/// [`renew`] when you have replaced that file. A [`Resolver`](crate::Resolver) of your own blocks
/// `poll` while it answers. For a target with an outbox, call `Outbox::open` instead.
///
/// # Errors
/// A file, an address, a grant or a setting cannot be used.
pub fn open(target: impl Into<Target>, now: Now) -> Result<(Endpoint, Files), NodeError> {
    let (node, files, context) = start(target.into(), now)?;
    if context.outbox.is_some() {
        let text = format_args!(
            "endpoint::open ignores node.outbox and node.tally, so unsent facts are lost when the process ends; if the node publishes, use endpoint::Outbox::open"
        );
        context.log.warn(Subject::Outbox, text);
    }
    Ok((node, files))
}

/// Gives a running node the grants or the pass of `target`, such as a new invitation or a
/// `node.toml` whose grant file has changed. The node keeps its stations, readers and submissions.
///
/// # Errors
/// The target cannot be read, or has no usable grant for this node. The node then keeps its grants.
pub fn renew(node: &mut Endpoint, target: impl Into<Target>, now: Now) -> Result<(), NodeError> {
    // The node may have locked the outbox.
    let without_outbox = |config: &mut NodeConfig| (config.outbox, config.tally) = (None, None);
    let (context, _) = target.into().settings_with(without_outbox)?.split_context();
    let group = context.granted_group(node.client().id(), now.wall)?;
    let missing = "the target has no grant. pass an invitation, or a node.toml with node.grant";
    let group = group.ok_or_else(|| FileError::new(missing))?;
    node.join_group(now, group)?;
    Ok(())
}

/// Also returns what an outbox needs.
pub(crate) fn start(target: Target, now: Now) -> Result<(Endpoint, Files, Context), NodeError> {
    let (context, mut node) = target.settings()?.split_context();
    (node.context.grant, node.context.realm) = (context.grant.clone(), context.realm);
    let (epochs, resolver) = (node.take_epochs()?, Box::new(node.resolver_thread()));
    let settings = resolve_with(
        granted_settings(node, now.wall)?,
        resolver,
        context.knows_members,
    );
    let (_, entropy) = generate_seeds()?;
    let node = Endpoint::new(settings, epochs.as_ref().map(EpochFile::kept), now, entropy)?;
    Ok((node, Files::new(epochs), context))
}

/// The resolver of a target's files has its answers in memory.
impl Resolve for ResolverThread {
    fn resolve(&mut self, question: Question) -> Option<Answer> {
        let (reply, answer) = channel();
        self.ask(question, move |it| _ = reply.send(it));
        answer.recv_timeout(PULL_PATIENCE).ok()
    }
}

impl From<Error> for NodeError {
    fn from(error: Error) -> Self {
        match error {
            Error::Config(error) => StartError::from(error).into(),
            Error::NoRealm => Self::NoRealm,
            Error::NotAccepted(error) => Self::NotAccepted(error),
            Error::Payload(error) => Self::Payload(error),
            Error::Refused(reason) => Self::Refused(reason),
            Error::Tls(fault) => StartError::from(fault).into(),
            Error::UnknownMembers => Self::UnknownMembers,
            _ => FileError::new("update tidings-common to match tidings").into(),
        }
    }
}
