//! The shared parts of the drivers' calls that leave each outcome and notice to the caller, such as
//! `publish` and `subscribe`.
//!
//! They cover serving a procedure, finding and storing membership records, publishing, and reading
//! a subscription. None of them waits for the network: the driver polls them under its lock, and
//! sleeps in its own way. The `Open` types cancel their request in the client when they are
//! dropped, so an abandoned call leaves nothing behind.
//!
//! This module serves the drivers of this project. It is not part of the public interface.

use tidings::call::{CallError, RefusedCaller, Request, ServiceId};
use tidings::record::{Found, Query, Record, RecordError, RecordRequest, Stored};
use tidings::{
    Client, Item, Notice, Now, Publish, RealmId, Refusal, Refused, Sources, SubscriptionId, Ticket,
};

pub use crate::files::epoch::EpochFailure;
use crate::{ClientRef, EpochFile, IncomingCall, WaitError};

/// The number of items that a subscriber reads between retries of paused links. A link that has
/// paused for a full queue may continue once the subscriber has made room.
const RETRY_EVERY: u32 = 32;

/// A driver's handle to a running node.
pub trait NodeHandle: Clone + Send + Sync + 'static {
    /// Calls the client under the driver's lock, and then handles the resulting actions.
    fn with_client<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R;

    /// A handle whose type does not name the driver.
    fn client_ref(&self) -> ClientRef {
        let node = self.clone();
        ClientRef::new(move |call| node.with_client(call))
    }

    /// Logs a warning about a service.
    fn warn(&self, text: std::fmt::Arguments<'_>) {
        crate::report::warn(text);
    }
}

impl NodeHandle for ClientRef {
    fn with_client<R>(&self, call: impl FnOnce(&mut Client, Now) -> R) -> R {
        self.with(call)
    }
}

/// What a service has for its driver.
#[derive(Debug)]
pub struct ServiceItem(Result<Request, RefusedCaller>);

/// A procedure that a node serves. Dropping it ends the service.
#[derive(Debug)]
pub struct OpenService<N: NodeHandle> {
    node: N,
    id: ServiceId,
}

impl<N: NodeHandle> OpenService<N> {
    /// Starts to serve a procedure. Without `sources`, it has the default callers.
    ///
    /// # Errors
    /// As for [`Client::serve_from`].
    pub fn start(
        node: &N,
        realm: RealmId,
        procedure: &str,
        sources: Option<Sources>,
    ) -> Result<Self, CallError> {
        let id = node.with_client(|client, now| match sources {
            Some(sources) => client.serve_from(now, realm, procedure, sources),
            None => client.serve(now, realm, procedure),
        })?;
        let node = node.clone();
        Ok(Self { node, id })
    }

    /// The node to wait on.
    pub fn node(&self) -> &N {
        &self.node
    }

    /// Returns `Some` once a station has accepted the service.
    pub fn poll_accepted(&self, client: &mut Client) -> Option<()> {
        client.service_ready(self.id)?.ok()
    }

    /// Takes the next request or warning. Pass it to [`Self::incoming`] outside the driver's lock.
    pub fn next_request(&self, client: &mut Client, now: Now) -> Option<ServiceItem> {
        let warning = client.poll_refused_caller(self.id).map(Err);
        let request = || tidings::internal::node::next_request(client, now, self.id).map(Ok);
        warning.or_else(request).map(ServiceItem)
    }

    /// Wraps a request for the application. It logs a warning instead, and the driver then takes
    /// the next item.
    pub fn incoming(&self, item: ServiceItem) -> Option<IncomingCall> {
        let warn = |refused| self.node.warn(format_args!("{refused}"));
        let request = item.0.map_err(warn).ok()?;
        Some(IncomingCall::new(self.node.client_ref(), request))
    }

    /// Whether any station passes calls to this service now.
    ///
    /// # Errors
    /// `NoStation`, `SubscribeRefused` or `Closed`.
    pub fn status(&self) -> Result<(), CallError> {
        let ready = self
            .node
            .with_client(|client, _| client.service_ready(self.id));
        ready.unwrap_or(Err(CallError::NoStation))
    }
}

impl<N: NodeHandle> Drop for OpenService<N> {
    fn drop(&mut self) {
        self.node
            .with_client(|client, now| client.stop_serving(now, self.id));
    }
}

/// A record request whose result has the type `T`. Dropping it cancels the request.
#[derive(Debug)]
pub struct OpenRecordRequest<'n, N: NodeHandle, T> {
    node: &'n N,
    id: RecordRequest,
    poll: fn(&mut Client, RecordRequest) -> Option<T>,
}

impl<'n, N: NodeHandle> OpenRecordRequest<'n, N, Found> {
    /// Asks stations for records.
    ///
    /// # Errors
    /// As for [`Client::find_records`].
    pub fn find(node: &'n N, query: Query) -> Result<Self, RecordError> {
        let id = node.with_client(|client, now| client.find_records(now, query))?;
        let poll = Client::poll_found;
        Ok(Self { node, id, poll })
    }
}

impl<'n, N: NodeHandle> OpenRecordRequest<'n, N, Stored> {
    /// Submits a record.
    ///
    /// # Errors
    /// As for [`Client::put_record`].
    pub fn put(node: &'n N, record: &Record) -> Result<Self, RecordError> {
        let id = node.with_client(|client, now| client.put_record(now, record))?;
        let poll = Client::poll_stored;
        Ok(Self { node, id, poll })
    }
}

impl<N: NodeHandle, T> OpenRecordRequest<'_, N, T> {
    /// Takes the result once the stations have answered.
    pub fn poll(&self, client: &mut Client) -> Option<T> {
        (self.poll)(client, self.id)
    }
}

impl<N: NodeHandle, T> Drop for OpenRecordRequest<'_, N, T> {
    fn drop(&mut self) {
        self.node
            .with_client(|client, _| client.cancel_record_request(self.id));
    }
}

/// Claims and stores epochs as a publication needs them. `attempt` calls [`publish`] under the
/// driver's lock.
///
/// # Errors
/// As for [`EpochFile::publish`].
pub fn publish_with_epochs<T>(
    node: &impl NodeHandle,
    epochs: Option<&EpochFile>,
    request: Publish,
    attempt: impl FnMut(Publish, Option<u64>) -> Result<T, Refused<Publish>>,
) -> Result<T, Refused<Publish>> {
    if let Some(Err(failure)) = epochs.map(|epochs| claim_late(node, epochs)) {
        log_refusal(&failure);
        let reason = Refusal::EpochNotKept { epoch: 0 };
        return Err(Refused { reason, request });
    }
    EpochFile::publish(epochs, request, attempt)
}

/// Claims the epoch file of a running node, unless that has been done.
#[inline]
pub(crate) fn claim_late(node: &impl NodeHandle, file: &EpochFile) -> Result<(), EpochFailure> {
    file.claim_with(|kept| node.with_client(|client, _| client.skip_epochs(kept)))
}

/// Stores a block of epochs after the client has refused `epoch`, and lets the client use it. This
/// blocks for the disk, so a driver that must not block calls it on another thread.
///
/// # Errors
/// The file cannot be used. That is also logged.
pub fn reserve_epochs(
    node: &impl NodeHandle,
    file: &EpochFile,
    epoch: u64,
) -> Result<(), EpochFailure> {
    let skip = |kept| node.with_client(|client, _| client.skip_epochs(kept));
    let upto = file.reserve(epoch, skip).inspect_err(log_refusal)?;
    node.with_client(|client, _| client.epochs_kept(upto));
    Ok(())
}

fn log_refusal(failure: &EpochFailure) {
    tracing::error!(target: "tidings", "publication refused: {failure}");
}

/// Publishes with fresh entropy, after the epochs up to `kept` have been stored.
///
/// # Errors
/// As for [`Client::publish`].
#[inline]
pub fn publish(
    client: &mut Client,
    now: Now,
    request: Publish,
    kept: Option<u64>,
) -> Result<Ticket, Refused<Publish>> {
    if let Some(upto) = kept {
        client.epochs_kept(upto);
    }
    client.publish(now, request)
}

/// Reads one subscription from the core's queue.
#[derive(Debug)]
pub struct SubscriptionReader {
    id: SubscriptionId,
    ended: bool,
    /// Items read since paused links were last retried.
    taken: u32,
}

impl SubscriptionReader {
    /// A reader for a subscription that the client has just created.
    pub fn new(id: SubscriptionId) -> Self {
        Self {
            id,
            ended: false,
            taken: 0,
        }
    }

    /// The subscription's id.
    pub fn id(&self) -> SubscriptionId {
        self.id
    }

    /// Whether the `Ended` notice was read.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// Takes the next item. Also returns whether the driver must now retry its paused links.
    #[inline]
    pub fn read(&mut self, client: &mut Client) -> (Option<Item>, bool) {
        let item = client.poll_item(self.id);
        if let Some(Item::Notice(notice)) = &item {
            self.ended |= matches!(**notice, Notice::Ended { .. });
        }
        self.count(item)
    }

    /// Like [`read`](Self::read), for an item that the caller has taken.
    #[inline]
    pub fn count<T>(&mut self, item: Option<T>) -> (Option<T>, bool) {
        self.taken += 1;
        let retry = item.is_none() || self.taken >= RETRY_EVERY;
        if retry {
            self.taken = 0;
        }
        (item, retry)
    }

    /// The number of stations that have accepted the subscription. `None` once it has ended.
    pub fn accepted_by(&self, client: &Client) -> Option<usize> {
        Some(client.subscription(self.id)?.carriers)
    }

    /// Unsubscribes and drops the unread items.
    pub fn close(&self, client: &mut Client, now: Now) {
        // This fails harmlessly if the subscription has ended.
        client.unsubscribe(now, self.id).ok();
        client.discard_items(self.id);
    }
}

/// A wait for a number of stations.
#[derive(Debug)]
pub struct CountWait {
    wanted: usize,
    reached: usize,
}

impl CountWait {
    /// Starts to wait for at least `wanted` stations.
    pub fn new(wanted: usize) -> Self {
        Self { wanted, reached: 0 }
    }

    /// Records the current count, and returns the result once there is one. A count of `None` ends
    /// the wait.
    pub fn update(&mut self, count: Option<usize>) -> Option<Result<usize, WaitError>> {
        let Some(count) = count else {
            return Some(Err(WaitError::Ended));
        };
        self.reached = count;
        (count >= self.wanted).then_some(Ok(count))
    }

    /// The result of a wait whose timeout has expired.
    pub fn timed_out(self) -> WaitError {
        let Self { wanted, reached } = self;
        WaitError::TimedOut { reached, wanted }
    }
}
