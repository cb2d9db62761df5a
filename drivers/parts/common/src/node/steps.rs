//! Implements `open`, `flush`, `read` and the calls of an outbox once for all drivers.
//!
//! The core's `Client` never waits, but these calls must. Each is therefore written as a *step*: a
//! closure that returns `None` until it has a result. The driver repeats it after every change of
//! the node, and at least every [`TICK`] so that it notices its timeouts. A driver adds only its
//! way of sleeping, so the calls have the same limits, errors and warnings in a task and on a
//! thread. Inside a step, `other_step()?` means "keep waiting if that step is not done". A driver
//! stops calling a step once it has the result.
//!
//! A publication that waits for room or keys is no step. It has a place in the client's
//! [line](super::line), so that no later call overtakes it.
//!
//! Steps reach the client through the trait `Driver`. What outlives one call, such as the outbox
//! and the threads that reload grants, is in the node's `Context`.

mod bindings;
pub(crate) mod distance;
mod failures;
pub(crate) mod finishing;
pub(crate) mod grants;
mod log;
#[cfg(feature = "outbox")]
pub mod outbox;
#[cfg(not(feature = "outbox"))]
#[path = "steps/no_outbox.rs"]
mod outbox;
pub(crate) mod position;
mod read;
mod reading;
mod sending;
pub(crate) mod target;
mod turns;
pub mod unstored;
mod viewing;
mod wait;
mod watching;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

pub use tidings::internal::node::{FINISH, LASTING};
use tidings::tls::TlsFaults;
use tidings::{Client, Group, Now, RealmId};

pub use self::bindings::{
    ErrorKind, call, call_failure, check_callers, is_answer_sent, service_accepted,
};
use self::failures::FailureLog;
pub use self::finishing::{STALLED, drain, finish_outbox, leave};
use self::grants::Follower;
pub use self::grants::join_with_grants;
pub use self::log::{Log, Subject};
pub(crate) use self::outbox::Outbox;
pub use self::read::{AsyncNode, BlockingNode, Read, Since, Starting};
pub use self::reading::Reading;
pub use self::sending::{
    clearing, clearing_in, flush, for_line, keys, line_error, line_up, log_failures, publication,
    room, store, store_now, submit, submit_now, synced, uses_outbox,
};
pub use self::target::{Target, connect, first_link, ready};
use self::turns::Turns;
pub use self::viewing::Viewing;
pub use self::wait::{Delay, DrainLimit, delay, unreachable};
pub use self::watching::Watching;
use crate::files::{FileError, GrantSource};
use crate::requests::NodeHandle;
use crate::simulation::TimeSource;
use crate::{ClientRef, EpochFile, NodeError, StartError, secrets};

/// The longest time between two attempts of a step.
pub const TICK: Duration = Duration::from_millis(250);

/// What the steps need from a driver's node.
pub trait Driver: NodeHandle {
    fn context(&self) -> &Context;

    /// The file that keeps the node from reusing an epoch after a restart, if it has one.
    fn epochs(&self) -> Option<&EpochFile>;

    /// Like `with_client`, but the call does not wake the waiting steps. A step uses this, because
    /// it would otherwise wake itself and never sleep.
    fn poll_client<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R;

    /// Only locks the client, for a call that causes no action and sets no timer.
    fn lock_client<R>(&self, call: impl FnOnce(&mut Client) -> R) -> R;

    /// A handle that does not keep the node open. Each call through it wakes the waiting steps.
    fn detached(&self) -> ClientRef;

    fn is_closed(&self) -> bool;

    /// Whether the node has closed because its tasks or its thread are gone. The program has not
    /// asked for that, so `flush` and readers fail where they would otherwise end quietly.
    fn is_abandoned(&self) -> bool {
        false
    }

    fn tls_faults(&self) -> TlsFaults;
}

/// A node's state outside its client.
#[derive(Debug, Default)]
pub struct Context {
    pub(crate) log: Log,
    /// Times the steps. Its monotonic time may have another origin than the client's.
    pub(crate) clock: TimeSource,
    /// The realm of every topic, if the configuration names one.
    pub(crate) realm: Option<RealmId>,
    /// Caches the name and the id of the first realm in use. Most nodes use only one, and so need
    /// not hash its name for each publication.
    first_realm: OnceLock<(String, RealmId)>,
    /// Whether the node has a resolver that can say which publishers are members.
    pub(crate) knows_members: bool,
    /// Whether the configuration names a group, but no source for its keys.
    pub(crate) lacks_keys: bool,
    /// The group to join, and its grants.
    pub(crate) grant: Option<(Group, GrantSource)>,
    pub(crate) outbox: Option<Outbox>,
    /// One thread for each group that was joined with grants.
    followers: Mutex<Vec<Follower>>,
    failures: FailureLog,
    turns: Turns,
    has_warned_of_cancellation: AtomicBool,
}

impl Context {
    /// The realm of a topic or a filter.
    ///
    /// # Errors
    /// [`NodeError::NoRealm`], or the topic holds the contents of a secret file.
    pub fn realm_of(&self, topic: &str) -> Result<RealmId, NodeError> {
        let name = topic.split_once('/').map_or(topic, |(name, _)| name);
        let first = self.first_realm.get().filter(|(first, _)| first == name);
        if let (Some(realm), _) | (_, Some(&(_, realm))) = (self.realm, first) {
            return Ok(realm);
        }
        // A program may pass a secret as the topic by mistake. Logs and stations would show it.
        secrets::check(name).map_err(FileError::new)?;
        let realm = RealmId::of_topic(name).ok_or(NodeError::NoRealm)?;
        self.first_realm.get_or_init(|| (name.to_owned(), realm));
        Ok(realm)
    }

    pub fn has_outbox(&self) -> bool {
        self.outbox.is_some()
    }

    pub fn log(&self) -> Log {
        self.log
    }

    /// Logs, once for each node, that a `submit` was cancelled after the node had taken its fact.
    pub fn warn_of_late_cancellation(&self) {
        if !(self.has_warned_of_cancellation).swap(true, Ordering::Relaxed) {
            let text = format_args!(
                "a `submit` was cancelled after the node had taken its fact, so the fact is sent. \
                 to cancel exactly, await `room`, and then call `submit_now`"
            );
            self.log.warn(Subject::Publications, text);
        }
    }
}

/// Starts the thread of a new node's outbox, if it has one.
///
/// # Errors
/// [`StartError::Io`].
pub fn start_outbox(node: &impl Driver) -> Result<(), StartError> {
    let context = node.context();
    let mut outbox = context.outbox.iter();
    let started = outbox.try_for_each(|outbox| outbox.start(node.detached(), context.log));
    started.map_err(|error| StartError::Io { kind: error.kind() })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Fails if the configured group can never have keys.
fn check_keys(context: &Context) -> Result<(), NodeError> {
    let text = "cannot seal: node.group has no keys. add node.grant or node.keys";
    match context.lacks_keys {
        true => Err(FileError::new(text).into()),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_topic_names_its_own_realm() {
        let context = Context::default();
        for topic in ["*/a", "demo/a", "demos/a", "demo", "dem/o", "", "demo/b"] {
            assert_eq!(context.realm_of(topic).ok(), RealmId::of_topic(topic));
        }
    }
}
