//! Decides who writes the output that a call of the core has caused.
//!
//! Normally the engine wakes the task of each link that has output. Three cases differ, to save
//! latency. A link that made the call itself needs no waking. A publisher's link may *give way*: it
//! becomes a *follower* of the first link that its input has woken, and sleeps until that link has
//! called the core, so that the fact leaves before its acknowledgement. And a store's thread writes
//! for idle links itself after a commit. If a link is busy, or the thread reaches `MAX_LINKS` or
//! `MAX_BYTES`, the link's task is woken after all, so no output is left behind.

use std::sync::{Arc, Weak};

use tidings::LinkId;
use tidings::code::CloseReason;
use tokio::sync::Notify;

/// A thread writes for at most this many links, and stops after this many bytes. The runtime's
/// workers do the rest in parallel.
const MAX_LINKS: usize = 64;
const MAX_BYTES: u64 = 64 * 1024;

/// The part of a link's task that another thread can run.
pub(crate) trait Writer: Send + Sync {
    /// Writes the link's output if its task is idle, and returns the number of bytes. Returns
    /// `None` if the task must be woken.
    fn write_if_idle(&self) -> Option<u64>;

    /// Whether the task waits for nothing but input and the engine.
    fn is_idle(&self) -> bool;

    /// Writes until the link has no more output, or its socket takes no more.
    fn write_all(&self);
}

/// The engine's state for one link.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) wake: Arc<Notify>,
    pub(super) writer: Option<Weak<dyn Writer>>,
    pub(super) closing: Option<CloseReason>,
    /// The links that wait until this one has had its turn.
    pub(super) followers: Vec<LinkId>,
    /// Whether the task was woken for output that it has not gathered yet.
    pub(super) is_due: bool,
}

impl Entry {
    pub(super) fn new(wake: Arc<Notify>) -> Self {
        Self {
            wake,
            writer: None,
            closing: None,
            followers: Vec::new(),
            is_due: false,
        }
    }

    /// Notes that the link's task runs, and returns one of the links that have waited for that. One
    /// method does both, so that a turn without followers looks its link up only once.
    pub(super) fn start_turn_and_pop_follower(&mut self) -> Option<LinkId> {
        self.is_due = false;
        self.followers.pop()
    }
}

/// Who calls the core.
pub(super) enum Caller<'a> {
    /// A link's task. It gathers its output itself, so the call does not wake it.
    Link {
        own: LinkId,
        /// Whether it still wants to follow a link that the call wakes.
        gives_way: &'a mut bool,
    },
    /// A thread outside the runtime, which writes for the links after the call.
    Thread(&'a mut Writes),
    Other,
}

impl Caller<'_> {
    /// Handles the news that `link` has output.
    pub(super) fn handle_ready(&mut self, link: LinkId, entry: &mut Entry) {
        match self {
            Self::Link { own, .. } if *own == link => return,
            Self::Link { own, gives_way } => {
                if std::mem::take(*gives_way) {
                    entry.followers.push(*own);
                }
            }
            Self::Thread(Writes(links)) if links.len() < MAX_LINKS => {
                if let Some(writer) = entry.writer.as_ref().and_then(Weak::upgrade) {
                    return links.push((writer, Arc::clone(&entry.wake)));
                }
            }
            Self::Thread(_) | Self::Other => {}
        }
        entry.is_due = true;
        entry.wake.notify_one();
    }
}

/// The links for which a thread writes, each with the signal that wakes its task.
#[derive(Default)]
pub(super) struct Writes(Vec<(Arc<dyn Writer>, Arc<Notify>)>);

impl Writes {
    /// Call this outside the engine's lock.
    pub(super) fn run(self) {
        let mut written = 0;
        // After a commit, the core names the publishers' links before the subscribers'. Go in
        // reverse, so that facts do not wait for acknowledgements.
        for (writer, wake) in self.0.into_iter().rev() {
            match (written < MAX_BYTES)
                .then(|| writer.write_if_idle())
                .flatten()
            {
                Some(bytes) => written += bytes,
                None => wake.notify_one(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    /// Writes this much, or is busy.
    struct Fixed(Option<u64>);

    impl Writer for Fixed {
        fn write_if_idle(&self) -> Option<u64> {
            self.0
        }

        fn is_idle(&self) -> bool {
            self.0.is_some()
        }

        fn write_all(&self) {}
    }

    #[test]
    fn busy_links_and_those_beyond_the_budget_are_woken() {
        let links = [Some(1), Some(MAX_BYTES - 1), None, Some(1)];
        let links = links.map(|bytes| (Arc::new(Fixed(bytes)) as _, Arc::new(Notify::new())));
        Writes(links.to_vec()).run();
        let woken = links.map(|(_, wake)| pin!(wake.notified()).enable());
        assert_eq!(woken, [true, false, true, false]);
    }
}
