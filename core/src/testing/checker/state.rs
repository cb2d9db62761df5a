//! What the checker takes from a client: its journal, and the state that its status shows.

use alloc::vec::Vec;

use crate::journal::Run;
use crate::journal::{Journal, ViewState};
use crate::latest::Status;
use crate::{Client, ClientConfig, SubscriptionId, SubscriptionStatus};

/// Makes a client keep a journal.
pub fn keep_journal(mut config: ClientConfig, run: Run) -> ClientConfig {
    config.journal = Some(run);
    config
}

/// Takes what a client has written since the last call.
pub fn take_journal(client: &mut Client) -> Journal {
    let (_, journal) = client.journal();
    core::mem::replace(journal, Journal::new(journal.run))
}

/// What a client has at one moment.
#[derive(Clone, Debug)]
pub struct State {
    /// The client's run.
    pub run: Run,
    /// Why the client has not settled, if it has not.
    pub unsettled: Option<&'static str>,
    /// The views that are live.
    pub(super) views: Vec<ViewState>,
}

impl State {
    pub(super) fn of(run: Run, client: &Client, readers: Vec<SubscriptionId>) -> Self {
        let (mut unsettled, mut views) = (None, Vec::new());
        if !client.is_open() {
            return Self {
                run,
                unsettled,
                views,
            };
        }
        if client.status().unsettled > 0 {
            unsettled = Some("a publication has no result");
        }
        for status in readers.into_iter().filter_map(|id| client.subscription(id)) {
            unsettled = unsettled.or_else(|| reader_wait(&status));
        }
        let (clock, open) = client.open_views();
        for view in open {
            match view.status() {
                Status::Live => views.push(ViewState::of(view, clock)),
                Status::Refused => {}
                Status::Loading | Status::Offline => unsettled = Some("a view is not live"),
            }
        }
        Self {
            run,
            unsettled,
            views,
        }
    }
}

/// Whether a station serves a reader, which has caught up.
pub(super) fn is_idle(client: &Client, reader: SubscriptionId) -> bool {
    (client.subscription(reader)).is_some_and(|it| it.carriers > 0 && reader_wait(&it).is_none())
}

fn reader_wait(status: &SubscriptionStatus) -> Option<&'static str> {
    Some(match status {
        _ if status.queued > 0 => "a reader has items that nobody has taken",
        _ if status.carriers == 0 && status.refused.is_some() => return None,
        _ if status.carriers == 0 => "no station serves a reader",
        _ if status.waiting > 0 => "facts wait for a key or a lookup",
        _ if status.held > 0 || status.replaying || status.outstanding > 0 => {
            "a reader is catching up"
        }
        _ => return None,
    })
}
