//! Decides what a publication that the client cannot take yet may wait for, such as encryption keys
//! or room, and for how long. It also limits how long `finish` waits for the stations' last
//! answers.
//!
//! The drivers' waiting calls share these rules with `Endpoint`, so that all of them give up alike.

use super::progress::is_advancing;
use crate::call::{Request, ServiceId};
use crate::code::UnopenedReason;
use crate::{
    Client, Duration, GroupId, GroupStatus, Instant, Now, Publish, Refusal, SubscriptionId, Ticket,
};

/// Covers one step of a pull that times out, and a retry.
pub const ONE_PULL: Duration = Duration::from_secs(20);
/// How long a publication waits for room, beyond the time for which others are resent.
pub const ROOM: Duration = Duration::from_secs(30);
/// How long `finish` waits for outcomes, unless bytes are still advancing. A node replaces a silent
/// link within this time.
pub const FINISH: Duration = Duration::from_secs(60);
/// How long `finish` waits for calls of `send` while the node has no link. The drivers look four
/// times a second, so the wait ends within 5 s.
const WITHOUT_LINK: Duration = Duration::from_millis(4750);
/// The interval at which the node dials meanwhile.
const REDIAL: Duration = Duration::from_secs(1);

/// How long a node waits for a station or for keys: as long as it resends.
pub fn patience(client: &Client) -> Duration {
    client.resends_for().unwrap_or_default()
}

/// Whether `finish` gives up on the outcomes for which it has `waited`.
pub fn is_finish_over(client: &Client, now: Instant, waited: Duration) -> bool {
    waited >= FINISH && !is_advancing(client, now)
}

/// The part of a driver's `finish` that concerns the application's services.
#[derive(Clone, Copy, Debug)]
pub struct ReplyWait {
    unanswered_before: u64,
}

impl ReplyWait {
    /// Begins the wait.
    pub fn new(client: &Client) -> Self {
        Self {
            unanswered_before: client.unanswered_replies(),
        }
    }

    /// Ends the services, including any that has begun since the last call. Returns whether
    /// their callers are owed nothing more.
    pub fn poll(self, client: &mut Client, now: Now) -> bool {
        client.stop_application_services(now);
        !client.owes_answers()
    }

    /// Ends the wait if nothing is left or its time `is_over`, and returns how many replies no
    /// station has answered. The client then refuses further replies, so close it.
    ///
    /// A hosted distributor serves until nothing else is left. The wait then goes on while its
    /// mailbox drains, which the application's services may have shared.
    pub fn end(self, client: &mut Client, now: Now, is_over: bool) -> Option<u64> {
        if self.poll(client, now) {
            client.stop_distributor(now);
        }
        (self.poll(client, now) || is_over).then(|| {
            client.end_finish(now, !is_over);
            client.unanswered_replies() - self.unanswered_before
        })
    }
}

/// The part of a driver's `finish` that waits for the earlier calls of `send`. Their callers learn
/// the results anyway, so a node without a link waits only briefly.
///
/// This type is outside the compatibility promise.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendWait {
    /// When the node was first seen without a link, and when it has last dialled since.
    unlinked: Option<(Instant, Instant)>,
}

impl SendWait {
    /// Returns whether the wait is over, although a `send` is still open. Until then, a node
    /// without a link dials each second.
    pub fn gives_up(&mut self, client: &mut Client, now: Now) -> bool {
        if client.has_link() {
            self.unlinked = None;
            return false;
        }
        let is_new = self.unlinked.is_none();
        let (since, dialled_at) = self.unlinked.get_or_insert((now.mono, now.mono));
        let is_over = now.mono.saturating_since(*since) >= WITHOUT_LINK;
        if is_new || !is_over && now.mono.saturating_since(*dialled_at) >= REDIAL {
            *dialled_at = now.mono;
            client.dial_now(now);
        }
        is_over
    }
}

/// Whether a publication has its outcome.
pub fn is_settled(client: &Client, ticket: Ticket) -> bool {
    client.is_settled(ticket)
}

/// Takes the next request of a service, after discarding those that have expired by `now`.
pub fn next_request(client: &mut Client, now: Now, service: ServiceId) -> Option<Request> {
    client.next_request(now, service)
}

/// Whether a subscription has no item left but `Ended`, after which its position is gone.
pub fn is_drained(client: &Client, id: SubscriptionId) -> bool {
    client.is_drained(id)
}

/// Promises that the caller repeats this request while it is refused as `GroupPending`. The member
/// may then check its distributor and fetch its key only when it publishes.
pub fn waiting(mut request: Publish) -> Publish {
    request.waits = true;
    request
}

/// Lets an explicit time to live count from `now`, for a caller that waits before it offers the
/// request to the client.
pub fn called_at(mut request: Publish, now: Now) -> Publish {
    request.date_call(now);
    request
}

/// Lets the joined groups be quiet before their first [`waiting`] publication. A publication that
/// does not wait ends this for its group.
pub fn expect_waiting_calls(client: &mut Client) {
    client.expect_waiting_calls();
}

/// Whether a request for a group's keys is advancing, or may still be in a distributor's queue.
pub fn expects_keys(client: &Client, group: GroupId) -> bool {
    client.expects_keys(group)
}

/// What a refused publication can wait for.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_enums, reason = "a driver must handle every case")]
pub enum Lack {
    /// This epoch must be stored.
    Epoch(u64),
    /// The keys of a group, whose last request may have failed. [`KeyWait`] decides how long.
    Keys(GroupId, Option<UnopenedReason>),
    /// A link with room in its window, for at most this time.
    Room(Duration),
}

impl Lack {
    /// Returns `None` if waiting does not help.
    pub fn of(client: &Client, refusal: Refusal) -> Option<Self> {
        match refusal {
            Refusal::EpochNotKept { epoch } => Some(Self::Epoch(epoch)),
            Refusal::Group { group, reason } => Some(Self::Keys(group, Some(reason))),
            Refusal::GroupPending { group } => Some(Self::Keys(group, None)),
            // Resent publications can fill the window for their whole duration.
            _ => refusal
                .is_passing()
                .then(|| Self::Room(patience(client) + ROOM)),
        }
    }
}

/// One call's wait for the keys of a group.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyWait {
    failed: Option<UnopenedReason>,
}

impl KeyWait {
    /// Returns why the wait goes on, unless nothing is wrong. If the node cannot ask for keys,
    /// that is `NoStation` or `WrongClock` instead of a failure of the group's distributor.
    ///
    /// # Errors
    /// The call has `waited` for its `limit`, or the last request `failed` for a lasting reason.
    /// No limit applies while the keys are queued behind other bytes on a slow link.
    pub fn check(
        &mut self,
        client: &Client,
        group: GroupId,
        failed: Option<UnopenedReason>,
        waited: Duration,
        limit: Duration,
    ) -> Result<Option<Refusal>, Refusal> {
        self.failed = failed.or(self.failed);
        let is_usual = self.failed.is_none() && waited < ONE_PULL && is_routine(client, group);
        let may_pass = self.failed.is_none_or(UnopenedReason::is_passing);
        if is_usual || may_pass && client.are_keys_held_up(group) {
            return Ok(None);
        }
        let reason = self.failed.unwrap_or(UnopenedReason::NoDistributor);
        let refusal = client.explain_refusal(Refusal::Group { group, reason });
        match reason.is_passing() && waited < limit {
            true => Ok(Some(refusal)),
            false => Err(refusal),
        }
    }
}

/// Whether a member that has had keys merely checks or renews them, as it does after each pause.
/// On a distant link that takes seconds, which deserve neither a warning nor an error.
fn is_routine(client: &Client, group: GroupId) -> bool {
    let is_healthy = |status: GroupStatus| status.policy.is_some() && status.failed.is_none();
    client.group(group).is_some_and(is_healthy) && client.has_link()
}
