//! A worker's side of *jobs*, the anycasts that are no calls. A job belongs to its sender until a
//! worker's program has it, so a worker that stops loses none.
//!
//! A worker has a request at each of its stations exactly while its program waits and it has no
//! job. The first offer withdraws the other requests, because the job may block the driver's
//! thread, and nobody would then answer a second offer. The offered job passes the same checks as
//! any fact, and then waits here instead of in the reader's queue. Its offer ends in one way: the
//! program takes it, the node has dropped it, or `TAKE_WITHIN` or its time to live has passed.
//!
//! A job whose offer has ended never reaches the program. If it still waits for a key or a verdict,
//! the worker asks for no other until that wait is over, so it holds at most one job.

use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;

use crate::base::time::{Duration, Instant, Now};
use crate::wire::JobStep;
use crate::{Delivery, LinkId, PublicationHash, SubscriptionId};

/// A job that the program has not taken by then goes back to its station.
const TAKE_WITHIN: Duration = Duration::from_secs(1);

/// A link, and the id of a subscription that its station has accepted.
pub(super) type Carrier = (LinkId, u64);

/// Sends a frame to a station.
pub(super) type Tell<'a> = &'a mut dyn FnMut(Carrier, JobStep);

/// Observes a publication on its way through the checks. Every part that holds the publication
/// shares these bytes, so the node has dropped it when no strong reference is left.
type Trace = Weak<[u8]>;

#[derive(Debug, Default)]
pub(crate) struct Workers {
    pub(super) all: Vec<Worker>,
    /// How many pushed jobs the node has discarded before their program saw them.
    pub(super) discarded: u64,
    /// A link, and how many of its bytes must be written before the program starts its last job.
    pub(super) confirmation: Option<(LinkId, u64)>,
}

impl Workers {
    pub(super) fn get_mut(&mut self, reader: SubscriptionId) -> Option<&mut Worker> {
        self.all.iter_mut().find(|it| it.reader == reader)
    }
}

#[derive(Debug)]
pub(super) struct Worker {
    pub(super) reader: SubscriptionId,
    /// Whether the program has found its queue empty since its last job.
    pub(super) is_waiting: bool,
    requests: Vec<Request>,
    job: Option<Job>,
    /// The jobs that have come in events, and have not reached the reader's queue. The limits of
    /// the parts that hold them also bound this list.
    pushed: Vec<Trace>,
}

/// What a worker has told one station.
#[derive(Debug)]
struct Request {
    carrier: Carrier,
    /// How often it has asked there. An offer repeats that number.
    asks: u64,
    is_standing: bool,
}

#[derive(Debug)]
struct Job {
    /// The source and the deadline of its offer, while that is open.
    offer: Option<(Carrier, Instant)>,
    /// Present once the job has passed the first checks.
    copy: Option<(Trace, PublicationHash)>,
    /// Present once it has passed them all.
    ready: Option<Delivery>,
}

impl Worker {
    pub(super) fn new(reader: SubscriptionId) -> Self {
        Self {
            reader,
            is_waiting: false,
            requests: Vec::new(),
            job: None,
            pushed: Vec::new(),
        }
    }

    /// Returns whether an offer answers a standing request. A withdrawal has returned any other.
    pub(super) fn handle_offer(&mut self, now: Instant, from: Carrier, ask: u64) -> bool {
        let is_answered =
            |it: &&mut Request| it.is_standing && (it.carrier, it.asks) == (from, ask);
        let Some(request) = self.requests.iter_mut().find(is_answered) else {
            return false;
        };
        request.is_standing = false;
        self.job = Some(Job {
            offer: Some((from, now.saturating_add(TAKE_WITHIN))),
            copy: None,
            ready: None,
        });
        true
    }

    /// Starts to observe an anycast. It is the offered job if that has just arrived.
    pub(super) fn trace(&mut self, job: &Delivery, hash: PublicationHash) {
        let trace = Arc::downgrade(&job.shared());
        match &mut self.job {
            Some(Job {
                copy: it @ None, ..
            }) => *it = Some((trace, hash)),
            _ => self.pushed.push(trace),
        }
    }

    /// Keeps an anycast that has passed every check if it was offered, and otherwise returns it.
    pub(super) fn divert(&mut self, fact: Delivery) -> Option<Delivery> {
        let trace = Arc::downgrade(&fact.shared());
        self.pushed.retain(|it| !it.ptr_eq(&trace));
        let is_offered = |job: &&mut Job| job.copy.iter().any(|(it, _)| it.ptr_eq(&trace));
        let Some(job) = self.job.as_mut().filter(is_offered) else {
            return Some(fact);
        };
        job.ready = job.offer.map(|_| fact);
        None
    }

    pub(super) fn has_ready_job(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.ready.is_some())
    }

    /// Gives the offered job to the program, if it is ready. Also returns who has offered it.
    pub(super) fn take(&mut self) -> Option<(Carrier, Delivery)> {
        let job = self.job.take_if(|job| job.ready.is_some())?;
        self.is_waiting = false;
        Some((job.offer?.0, job.ready?))
    }

    /// Ends an offer that cannot be taken any more. Returns the hash of a job that has gone back,
    /// which must not count as a duplicate when it comes again.
    pub(super) fn review_offer(
        &mut self,
        now: Now,
        carriers: &[Carrier],
        tell: Tell<'_>,
    ) -> Option<PublicationHash> {
        let job = self.job.as_mut()?;
        let is_held = |job: &Job| job.copy.iter().any(|(it, _)| it.strong_count() > 0);
        if let Some((from, until)) = job.offer {
            let is_carried = carriers.contains(&from);
            let is_outdated = job.ready.iter().any(|it| it.has_outlived_ttl(now.wall));
            if is_carried && !is_held(job) {
                tell(from, JobStep::Refused);
                self.job = None;
                return None;
            } else if is_carried && !is_outdated && now.mono < until {
                return None;
            }
            tell(from, JobStep::Returned);
            job.offer = None;
            // A program that leaves a ready job untaken has stopped waiting.
            self.is_waiting &= job.ready.take().is_none() || !is_carried || is_outdated;
        }
        let hash = job.copy.as_ref().map(|(_, hash)| *hash);
        self.job.take_if(|job| !is_held(job));
        hash
    }

    /// Makes or withdraws the request at each station.
    pub(super) fn review_requests(&mut self, carriers: &[Carrier], tell: Tell<'_>) {
        for &carrier in carriers {
            if self.requests.iter().all(|it| it.carrier != carrier) {
                self.requests.push(Request {
                    carrier,
                    asks: 0,
                    is_standing: false,
                });
            }
        }
        let wants_job = self.is_waiting && self.job.is_none();
        self.requests.retain_mut(|request| {
            let is_carried = carriers.contains(&request.carrier);
            let asks = wants_job && is_carried;
            if core::mem::replace(&mut request.is_standing, asks) != asks {
                request.asks += u64::from(asks);
                let step = if asks {
                    JobStep::Wanted
                } else {
                    JobStep::Returned
                };
                tell(request.carrier, step);
            }
            is_carried
        });
    }

    /// Returns how many pushed jobs the end of the subscription has cut off from its queue. Earlier
    /// drops had their own notices.
    pub(super) fn review_pushed(&mut self, has_ended: bool) -> u64 {
        if has_ended {
            return core::mem::take(&mut self.pushed).len() as u64;
        }
        self.pushed.retain(|it| it.strong_count() > 0);
        0
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        Some(self.job.as_ref()?.offer?.1)
    }
}
