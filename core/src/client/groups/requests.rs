//! The open requests for keys, each under the id by which its answer names it.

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
    /// Whether the client has yet to send this request to a distributor.
    pub(super) needs_pull: bool,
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

    /// Returns the next request that needs a pull, and marks it as pulled.
    pub(super) fn poll_pull(&mut self) -> Option<(AskId, KeyRequest)> {
        let (id, request) = self.0.iter_mut().find(|(_, open)| open.needs_pull)?;
        request.needs_pull = false;
        Some((id.ask(), *request))
    }

    /// Lets `poll_pull` return a request again. Returns false if the request has ended.
    pub(super) fn repeat_pull(&mut self, ask: AskId) -> bool {
        let Some(request) = self.0.get_mut(RequestId::of(ask)) else {
            return false;
        };
        request.needs_pull = true;
        true
    }

    pub(super) fn memory(&self) -> usize {
        self.0.memory()
    }
}
