//! Tracks the requests for encryption keys that the client has passed to its driver (the code that
//! does its I/O), so that each answer reaches the group that asked.
//!
//! `Groups` adds one for each `Action::Ask` about a group whose keys the driver supplies. It
//! removes the request at its answer or its deadline, or when the client leaves the group. A later
//! answer finds no request, and the driver gets `Misuse::DeadHandle`.

use crate::base::id::Asked;
use crate::collections::arena::{Arena, inner_handle};
use crate::keyring::KeySelector;
use crate::{AskId, GroupId, Instant};

inner_handle!(RequestId);

impl RequestId {
    fn of(ask: AskId) -> Self {
        let (_, index, generation) = ask.parts_of();
        Self { index, generation }
    }

    fn ask(self) -> AskId {
        AskId::about(Asked::Keys, self.index, self.generation)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct KeyRequest {
    pub(super) group: GroupId,
    pub(super) which: KeySelector,
    pub(super) deadline: Instant,
}

/// Each group's keyring limits the number of its requests.
#[derive(Debug, Default)]
pub(super) struct Requests(Arena<RequestId, KeyRequest>);

impl Requests {
    pub(super) fn insert(&mut self, request: KeyRequest) -> AskId {
        self.0.insert(request).ask()
    }

    pub(super) fn remove(&mut self, ask: AskId) -> Option<KeyRequest> {
        self.0.remove(RequestId::of(ask))
    }

    pub(super) fn cancel(&mut self, select: impl Fn(&KeyRequest) -> bool) {
        for id in self.0.handles() {
            if self.0.get(id).is_some_and(&select) {
                self.0.remove(id);
            }
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.0.memory()
    }
}
