//! Checks offers of jobs and their answers, in both directions (WIRE.md section 9.16).
//!
//! A paused machine reads a frame some time after its arrival, so the model compares counts, and
//! does not pair an offer with its request.

use std::collections::BTreeMap;

use tidings::code::OutcomeCode;
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::wire::capability::JOBS;
use tidings::wire::{Frame, JobStep, Publication, Route};
use tidings::{Item, PublicationHash};

use crate::harness::peer::LINKS;

/// The frames of one worker's subscription on one link.
#[derive(Debug, Default)]
struct Counts {
    requests: u64,
    offers: u64,
    /// Its `job_taken` and `job_refused`. A `job_returned` may also withdraw a request.
    answers: u64,
}

#[derive(Debug, Default)]
pub struct Jobs {
    /// Whether the machine is a client. Otherwise its peers are the workers.
    is_client: bool,
    /// Whether a station may have met a link or a backbone without `jobs`, and so may push a job.
    pub may_push: bool,
    /// By link and id.
    workers: BTreeMap<(usize, u64), Counts>,
    /// Each `publish` that awaits its answer, by link and id, with its job if that is genuine.
    unanswered: BTreeMap<(usize, u64), Option<PublicationHash>>,
    /// How often each job has arrived in a `publish` or an `event`.
    arrivals: BTreeMap<PublicationHash, u64>,
    /// The jobs that a station has answered `routed`, or that a client's program has got.
    handed: Vec<PublicationHash>,
    /// The number of `job_taken` frames.
    taken: usize,
    /// The number of `routed` answers that have arrived.
    taken_elsewhere: usize,
    /// The id of the last job that the machine has sent on each link.
    last_sent: [Option<u64>; LINKS],
}

fn hash_of(object: &[u8]) -> Option<PublicationHash> {
    let job = Publication::parse(object, FAKE_PROFILE).ok()?;
    job.one.then(|| PublicationHash::of_tbs(job.tbs))
}

impl Jobs {
    pub fn new(is_client: bool) -> Self {
        Self {
            is_client,
            ..Self::default()
        }
    }

    /// A new link announces these capabilities.
    pub fn opened(&mut self, bits: u64) {
        self.may_push |= !self.is_client && bits & JOBS == 0;
    }

    /// Records a frame from a peer.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>, is_genuine: impl Fn(&[u8]) -> bool) {
        self.count(at, frame, !self.is_client);
        let object = match frame {
            Frame::Publish(publish) => publish.publication,
            Frame::Event(event) => event.publication,
            Frame::Published(answer) if answer.outcome == OutcomeCode::Routed => {
                self.taken_elsewhere += 1;
                return;
            }
            _ => return,
        };
        let hash = hash_of(object);
        if let Some(hash) = hash {
            *self.arrivals.entry(hash).or_default() += 1;
        }
        // A repeated id ends the link, and an answer to it is that of the first request.
        if let Frame::Publish(publish) = frame {
            let job = hash.filter(|_| is_genuine(object));
            self.unanswered.entry((at, publish.id)).or_insert(job);
        }
    }

    /// Checks a frame that the machine wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) {
        self.count(at, frame, self.is_client);
        match frame {
            Frame::JobOffer(offer) => {
                let counts = &self.workers[&(at, offer.id)];
                assert!(counts.offers <= counts.requests, "an unasked offer");
                let asks = counts.offers..=counts.requests;
                assert!(asks.contains(&offer.offset), "`ask` is outside {asks:?}");
            }
            Frame::Job(_, id) => {
                let counts = &self.workers[&(at, *id)];
                let most = counts.offers.min(counts.requests);
                assert!(counts.answers <= most, "an answer without an offer");
            }
            Frame::Publish(publish) if publish.route == Route::One => {
                self.last_sent[at] = Some(publish.id);
            }
            Frame::Published(answer) => {
                let job = self.unanswered.remove(&(at, answer.id));
                if answer.outcome == OutcomeCode::Routed && !self.may_push {
                    self.handed.extend(job.flatten());
                }
            }
            _ => {}
        }
    }

    /// A frame in the wrong direction only ends its link.
    fn count(&mut self, at: usize, frame: &Frame<'_>, is_from_worker: bool) {
        match *frame {
            Frame::JobOffer(offer) if !is_from_worker => {
                self.workers.entry((at, offer.id)).or_default().offers += 1;
            }
            Frame::Job(step, id) if is_from_worker => {
                let counts = self.workers.entry((at, id)).or_default();
                counts.requests += u64::from(step == JobStep::Wanted);
                counts.answers += u64::from(matches!(step, JobStep::Taken | JobStep::Refused));
                self.taken += usize::from(step == JobStep::Taken);
            }
            _ => {}
        }
    }

    /// Records an item that a client's program has got.
    pub fn item(&mut self, item: &Item) {
        if let Item::Fact(fact) = item
            && fact.anycast()
        {
            self.handed.push(fact.hash());
        }
    }

    /// A link ended, and its subscriptions and requests with it.
    pub fn ended(&mut self, at: usize) {
        self.workers.retain(|(link, _), _| *link != at);
        self.unanswered.retain(|(link, _), _| *link != at);
        self.last_sent[at] = None;
    }

    /// Checks a machine that has become idle.
    pub fn balance(&self) {
        match self.is_client {
            true => self.balance_client(),
            false => self.balance_station(),
        }
    }

    /// Checks that a station has answered every job, and `routed` only after a worker or a peer. A
    /// copy can be `routed` on account of its original.
    fn balance_station(&self) {
        let held = self.unanswered.values().flatten().next();
        assert_eq!(held, None, "a job is held for ever");
        let routed = self.handed.iter().filter(|job| self.arrivals[*job] == 1);
        assert!(
            routed.count() <= self.taken + self.taken_elsewhere,
            "`routed` without `job_taken`"
        );
    }

    /// Checks that a client has said `job_taken` for each offered job that its program has got.
    fn balance_client(&self) {
        let offered = self
            .handed
            .iter()
            .filter(|job| !self.arrivals.contains_key(*job));
        assert!(offered.count() <= self.taken, "a job without `job_taken`");
        assert!(self.taken <= self.handed.len(), "`job_taken` without a job");
    }

    /// The number of requests so far for this subscription.
    pub fn requests(&self, at: usize, id: u64) -> u64 {
        self.workers.get(&(at, id)).map_or(0, |it| it.requests)
    }

    pub fn last_sent(&self, at: usize) -> Option<u64> {
        self.last_sent[at]
    }
}
