//! Connects the [workers](crate::client::workers) to their stations and their readers.
//!
//! An offered job enters `receive` like an event, but moves no position and spends no credit. When
//! its lane releases it, the reader's stream diverts it to its worker. The poll that takes it
//! queues `job_taken`, and passes the job through the empty stream, so that it is counted and
//! committed like any fact. `review_workers` follows each input that can end an offer or change
//! where a worker should ask.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::Client;
use crate::base::optional::Part;
use crate::client::types::{Actions, Incoming, Origin, UpstreamId};
use crate::client::workers::{Carrier, Worker, Workers};
use crate::wire::{Event, Frame, JobStep, Object, capability};
use crate::{Action, Delivery, Instant, Item, LinkId, Now, Ready, SubscriptionId};

/// What a client needs from its workers, which are an [optional](crate::base::optional) part.
pub(super) trait Working: Part<State = Workers> {
    /// Starts to observe an anycast that has arrived.
    fn trace(&mut self, job: &Incoming);

    /// Returns an anycast that is due in a reader's queue, unless it came in an offer.
    fn divert(
        &mut self,
        reader: SubscriptionId,
        job: Delivery,
        to: &mut Actions,
    ) -> Option<Delivery>;

    /// Whether a job waits for a reader's next poll.
    fn has_ready_job(&self, reader: SubscriptionId) -> bool;

    fn poll_timeout(&self) -> Option<Instant>;

    fn calls(&self) -> &'static Calls;
}

/// The calls that need the whole client.
pub(super) struct Calls {
    pub(super) handle_offer: fn(&mut Client, UpstreamId, LinkId, &Event<'_>) -> Option<()>,
    pub(super) handle_poll: fn(&mut Client, SubscriptionId, &mut Option<Item>) -> Option<()>,
    review: fn(&mut Client),
}

impl Working for Workers {
    fn trace(&mut self, job: &Incoming) {
        if let Some(worker) = job.origin.scope.and_then(|reader| self.get_mut(reader)) {
            worker.trace(&job.delivery, job.fingerprint.hash);
        }
    }

    fn divert(
        &mut self,
        reader: SubscriptionId,
        job: Delivery,
        to: &mut Actions,
    ) -> Option<Delivery> {
        let Some(worker) = self.get_mut(reader) else {
            return Some(job);
        };
        let pushed = worker.divert(job);
        if pushed.is_none() && worker.has_ready_job() {
            to.push_back(Action::Ready(Ready::Subscription(reader)));
        }
        pushed
    }

    fn has_ready_job(&self, reader: SubscriptionId) -> bool {
        (self.all.iter()).any(|it| it.reader == reader && it.has_ready_job())
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.all.iter().filter_map(Worker::poll_timeout).min()
    }

    fn calls(&self) -> &'static Calls {
        &Calls {
            handle_offer: Client::handle_offer,
            handle_poll: Client::handle_worker_poll,
            review: Client::review_each_worker,
        }
    }
}

impl Client {
    /// The number of jobs that stations have accepted for this node's workers, and that the program
    /// has not seen. They were discarded with their reader, or are still in its queue.
    ///
    /// Check it after closing. It is 0 unless a sender or a station lacks the capability `jobs`,
    /// because their jobs come unasked. Those that were still on their way are not counted.
    pub fn unread_jobs(&self) -> u64 {
        self.workers.state().map_or(0, |workers| {
            let readers = (workers.all.iter()).filter_map(|it| self.subscriptions.get(it.reader));
            workers.discarded + readers.map(|it| it.queued_anycasts()).sum::<u64>()
        })
    }

    /// Drops the items and the position of a subscription that has ended, and counts its jobs.
    #[doc(hidden)]
    pub fn discard_items(&mut self, reader: SubscriptionId) {
        self.subscriptions.forget_last_position(reader);
        while let Some(item) = self.poll_item(reader) {
            if let (Item::Fact(fact), Some(workers)) = (item, self.workers.state_mut()) {
                workers.discarded += u64::from(fact.anycast());
            }
        }
    }

    /// Whether a station has yet to be told that the program has its last job.
    #[doc(hidden)]
    #[inline]
    pub fn is_confirming_job(&self) -> bool {
        let confirmation = self.workers.state().and_then(|it| it.confirmation);
        confirmation.is_some_and(|(link, end)| {
            let connection = self.links.connections.get(link);
            connection.is_some_and(|it| it.link.written() < end)
        })
    }

    /// Makes a new subscription a worker. Only [`Subscribe::worker`](crate::Subscribe::worker)
    /// names this.
    pub(crate) fn start_worker(&mut self, reader: SubscriptionId) {
        let workers = self.workers.start(|| Box::new(Workers::default()));
        workers.all.push(Worker::new(reader));
        // It asks at its first poll, which a driver makes only for a ready subscription.
        (self.actions).push_back(Action::Ready(Ready::Subscription(reader)));
    }

    #[inline]
    pub(super) fn worker_calls(&self) -> Option<&'static Calls> {
        Some(self.workers.get()?.calls())
    }

    pub(super) fn review_workers(&mut self) {
        if let Some(calls) = self.worker_calls() {
            (calls.review)(self);
        }
    }

    fn handle_offer(
        &mut self,
        upstream: UpstreamId,
        link: LinkId,
        offer: &Event<'_>,
    ) -> Option<()> {
        let reader = *self.upstream.readers(upstream).first()?;
        let worker = self.workers.state_mut()?.get_mut(reader)?;
        (worker.handle_offer(self.now.mono, (link, offer.id), offer.offset)).then_some(())?;
        let origin = Origin {
            upstream,
            link,
            replayed: false,
            scope: Some(reader),
            floor: None,
            is_last: false,
            offset: 0,
        };
        let object = Object::parse(offer.publication);
        if let Err(fault) = object.and_then(|it| self.receive((&it, None), offer.via, origin)) {
            self.reports.faults.add(fault);
        }
        self.review_each_worker();
        Some(())
    }

    /// Follows each poll of a reader's queue. If that was empty, `item` may become a job.
    fn handle_worker_poll(
        &mut self,
        reader: SubscriptionId,
        item: &mut Option<Item>,
    ) -> Option<()> {
        let worker = self.workers.state_mut()?.get_mut(reader)?;
        worker.is_waiting = match item {
            None => true,
            Some(Item::Fact(fact)) if fact.anycast() => false,
            Some(Item::Fact(_)) => return None,
            Some(_) => worker.is_waiting,
        };
        // The program is here, so its job is not overdue.
        let mut told = self.review_worker(Now::new(Instant::ORIGIN, self.now.wall), reader);
        if item.is_none() {
            let ((link, id), job) = self.workers.state_mut()?.get_mut(reader)?.take()?;
            (self.links).send_urgent(link, &Frame::Job(JobStep::Taken, id), &mut self.actions);
            told = Some(link);
            *item = self.with_subscriptions(|all, host| all.pass_through(host, reader, job));
        }
        let end = self.links.connections.get(told?)?.link.queued();
        self.workers.state_mut()?.confirmation = Some((told?, end));
        Some(())
    }

    fn review_each_worker(&mut self) {
        let workers = self.workers.state().into_iter().flat_map(|it| &it.all);
        for reader in Vec::from_iter(workers.map(|it| it.reader)) {
            self.review_worker(self.now, reader);
        }
    }

    /// Tells the stations what has changed for a worker. Returns the last link that got a frame.
    fn review_worker(&mut self, now: Now, reader: SubscriptionId) -> Option<LinkId> {
        let subscriber = self.subscriptions.get(reader);
        let has_ended = subscriber.is_none_or(|it| it.has_ended());
        let is_working = !has_ended && self.finish.is_none();
        let has_jobs = |it: &Carrier| self.links.connections.supports(it.0, capability::JOBS);
        let accepted = self.upstream.accepted_requests(reader).filter(has_jobs);
        let carriers = Vec::from_iter(accepted.filter(|_| is_working));
        let mut told = None;
        let tell = &mut |(link, id), step| {
            (self.links).send_urgent(link, &Frame::Job(step, id), &mut self.actions);
            told = Some(link);
        };
        let workers = self.workers.state_mut()?;
        let worker = workers.get_mut(reader)?;
        if let Some(hash) = worker.review_offer(now, &carriers, tell) {
            self.duplicates.forget_hash(Some(reader), &hash);
        }
        worker.review_requests(&carriers, tell);
        workers.discarded += worker.review_pushed(has_ended);
        (workers.all).retain(|it| it.reader != reader || subscriber.is_some());
        told
    }
}
