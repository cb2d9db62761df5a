//! When a publication waits for slow readers, where it waits, and how it continues.
//!
//! On a link with the capability `credit`, it is parked. On any other link it stays in the read
//! buffer, and the link pauses.

use super::Station;
use super::submission::Submission;
use crate::LinkId;
use crate::action::Intake;
use crate::station::backpressure::Released;
use crate::station::types::{PeerLinks, Queue, SubscriberLag};
use crate::time::Now;
use crate::wire;

/// What a publication waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// The readers of a queue.
    Readers(Queue),
    /// A subscription with room for an anycast.
    Worker,
    /// The parked publications of its link.
    Line,
    /// The driver, which needs no input from the link.
    Driver,
}

impl Wait {
    fn queue(self) -> Option<Queue> {
        match self {
            Self::Readers(queue) => Some(queue),
            Self::Worker | Self::Line | Self::Driver => None,
        }
    }
}

impl Station {
    /// Starts or continues the wait of the first unanswered publication of a node, if it must wait.
    pub(super) fn wait(&mut self, now: Now, link: LinkId, input: &Submission<'_>) -> Option<Wait> {
        if let Some(queue) = self.overruns_active(now, link, input) {
            self.backpressure.end_deferral(link);
            return Some(Wait::Readers(queue));
        }
        self.defer(now, link, input)
            .or_else(|| self.defer_anycast(now, link, input))
    }

    /// The queue of an active subscriber, for which a resending node waits without a time limit.
    fn overruns_active(&mut self, now: Now, link: LinkId, input: &Submission<'_>) -> Option<Queue> {
        let length = input.publication.bytes.len();
        let ring = self
            .logs
            .rings
            .overruns_active(now.mono, input.topic?, length)?;
        let waits = self.config.waits_for_subscribers()
            && self.links.resends(link)
            && self.links.has_credit(link);
        waits.then_some(Queue::Topic(ring))
    }

    /// Starts or continues a limited wait if a publication would overrun a subscriber or a peer. It
    /// also waits while its log is full.
    pub(super) fn defer(&mut self, now: Now, link: LinkId, input: &Submission<'_>) -> Option<Wait> {
        let publication = &input.publication;
        let queues = input.queues(input.topic);
        let lag = &mut (&mut self.logs.rings, &mut self.mesh);
        let flow_control = self.links.connections.has_flow_control(link);
        let length = publication.bytes.len();
        self.backpressure
            .defer(now.mono, queues, link, flow_control, length, lag)
            .map(Wait::Readers)
            .or_else(|| self.wait_for_log(link, input))
    }

    /// Lets a link wait if the log of a publication must first store earlier ones.
    pub(super) fn wait_for_log(&mut self, link: LinkId, input: &Submission<'_>) -> Option<Wait> {
        self.is_log_full(&input.publication).then(|| {
            self.backpressure.wait_for_log(link);
            Wait::Driver
        })
    }

    /// Whether a publication joins the parked ones of its link instead of overtaking them.
    pub(super) fn must_follow(&mut self, now: Now, link: LinkId, input: &Submission<'_>) -> bool {
        let publication = &input.publication;
        let lag = &mut (&mut self.logs.rings, &mut self.mesh);
        let overruns = |queue| lag.would_overrun(queue, publication.bytes.len());
        input.queues(input.topic).any(overruns)
            || self.parked.has_topic(link, publication)
            || self.overruns_active(now, link, input).is_some()
            || self.is_log_full(publication)
            || self.anycast_obstacle(link, input).is_some()
    }

    /// Parks a publication if possible. Otherwise its link pauses.
    pub(super) fn park(
        &mut self,
        now: Now,
        link: LinkId,
        frame: &wire::Publish<'_>,
        input: &Submission<'_>,
        wait: Wait,
    ) -> Intake {
        let publish = (frame, &input.publication);
        if wait != Wait::Driver
            && self.links.has_credit(link)
            && self
                .parked
                .push(now.mono, link, publish, input.verified, wait.queue())
        {
            self.links.begin_publish(link);
            return Intake::Open;
        }
        Intake::Later
    }

    /// Tries the parked publications for which there may be room now.
    #[inline]
    pub(super) fn retry_parked(&mut self, now: Now) {
        while let Some((link, waiting)) = self.parked.pop_due() {
            let frame = waiting.frame();
            self.links.cancel_publish(link);
            let wait = self.links.peer(link).and_then(|sender| {
                let checked =
                    self.check_publish(now, link, sender, (&frame, None), waiting.verified);
                self.try_publish(now, (link, frame.id), &checked, true)
            });
            match wait {
                Some(wait) => {
                    self.links.begin_publish(link);
                    self.parked.put_back(link, waiting, wait.queue());
                }
                None => self.parked.finish(link, &waiting),
            }
        }
    }

    pub(super) fn parked_timeout(&mut self, now: Now) {
        self.parked.handle_timeout(now.mono);
    }

    /// Lets the publishers continue that wait for a queue without readers.
    pub(super) fn remove_queue(&mut self, queue: Queue) {
        let released = self.backpressure.remove_queue(queue);
        self.parked.wake_queue(queue);
        self.resume_publishers(released);
    }

    /// Lets the publishers of a queue continue if its readers are close enough again.
    pub(super) fn release_publishers(&mut self, queue: Queue) {
        let lag = &mut (&mut self.logs.rings, &mut self.mesh);
        let released = self.backpressure.release(queue, lag);
        self.parked.wake_queue(queue);
        self.resume_publishers(released);
    }

    pub(super) fn resume_publishers(&mut self, released: Released) {
        for link in released.links {
            self.retry_publisher(link);
        }
        for answer in released.answers {
            self.links
                .answer_publish(answer.link, answer.id, Ok(answer.subscribers));
        }
    }

    /// Tries the waiting publication of a link again, wherever it waits.
    pub(super) fn retry_publisher(&mut self, link: LinkId) {
        match self.parked.has_line(link) {
            true => self.parked.wake_link(link),
            false => self.links.retry_input(link),
        }
    }
}
