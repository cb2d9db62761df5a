//! Chooses who gets each job that a station holds.
//!
//! The local workers that have asked come first, in turn. The jobs that they leave go to the peers,
//! in turn, or to the backbone. A job from another station is never forwarded. A worker or a peer
//! without the capability `jobs` cannot answer an offer, so the station pushes the job to it in an
//! `event`, and answers `routed` at once.

use alloc::vec::Vec;

use crate::base::time::{Duration, Now};
use crate::code::PublishRefusal;
use crate::rules::credit::Credit;
use crate::station::coordinator::Station;
use crate::station::coordinator::submission::Submission;
use crate::station::jobs::{Job, Rank, Remote, Sender, Taker, Topic};
use crate::station::types::{CursorId, PeerLinks};
use crate::wire::{Frame, Publication, Publish, Route, Via, capability};
use crate::{LinkId, StationRef};

/// The place for a job.
#[derive(Clone, Copy)]
enum Place {
    /// A link and the id of a subscription.
    Worker(LinkId, u64),
    Peer(StationRef, LinkId),
    Backbone,
}

impl Station {
    /// Places the jobs of the topics whose queue has changed.
    #[inline]
    pub(in crate::station::coordinator) fn place_jobs(&mut self, now: Now) {
        while let Some(topic) = self.jobs.pop_due() {
            self.place_topic(now, &topic);
        }
    }

    /// Places the jobs of a topic, the oldest first, until no taker is left.
    pub(in crate::station::coordinator) fn place_topic(&mut self, now: Now, topic: &Topic) {
        while self.place_job(now, topic, false).is_some() {}
        while self.place_job(now, topic, true).is_some() {}
    }

    /// Places the oldest job here, or `forwards` the oldest that may leave. `None` if it must wait.
    fn place_job(&mut self, now: Now, topic: &Topic, forwards: bool) -> Option<()> {
        let job = (self.jobs.held(topic)).find(|job| !forwards || job.via == Via::Direct)?;
        let (bytes, rank) = (job.bytes.clone(), job.rank);
        let publication = Publication::parse(&bytes, self.config.signer.0.profile()).ok()?;
        let place = match forwards {
            _ if self.draining => Err(PublishRefusal::Draining),
            false => Ok(self.choose_worker(&publication)?),
            true => Ok(self.choose_station(now, (topic, &rank), &publication)?),
        };
        let job = self.jobs.take(topic, &rank)?;
        match self.check_sender(now, &job, &publication).and(place) {
            Ok(place) => self.send_job(now, job, place),
            Err(refusal) => self.answer_job(now, job, Err(refusal)),
        }
        Some(())
    }

    /// The local workers that can read a job.
    fn workers(&self, job: &Publication<'_>) -> Vec<CursorId> {
        let mut workers = self.accepted_subscribers(job);
        workers.retain(|it| job.batch.is_none() || !self.subscriptions.needs_single(*it));
        workers
    }

    /// The longest job that a worker or a peer could take. `None` if the topic has neither.
    pub(super) fn longest_job(&self, input: &Submission<'_>) -> Option<usize> {
        let workers = self.workers(&input.publication).into_iter();
        let workers = workers.map(|it| Some(self.subscriptions.get(it)?.link));
        let links = workers.chain(input.active_peers().map(|peer| self.mesh.link(peer)));
        (links.map(|link| link.map_or(usize::MAX, |link| self.links.max_object(link)))).max()
    }

    fn choose_worker(&mut self, job: &Publication<'_>) -> Option<Place> {
        self.next_in_turn(job, Via::Mesh, self.workers(job), |station, cursor| {
            let cursor = station.subscriptions.get(cursor)?;
            let (link, id) = (cursor.link, cursor.id);
            let credit = match station.has_jobs(link) {
                true => (station.jobs.asks.is_open((link, id))).then_some(Credit::UNLIMITED)?,
                false => cursor.credit,
            };
            let candidate = [(link, id, credit)].into_iter();
            let chosen = station.links.choose_anycast(candidate, job.bytes.len());
            chosen.ok().map(|_| Place::Worker(link, id))
        })
    }

    fn choose_station(
        &mut self,
        now: Now,
        key @ (topic, _): (&Topic, &Rank),
        job: &Publication<'_>,
    ) -> Option<Place> {
        let input = self.submission(job.publisher, Via::Direct, *job);
        let (peers, is_relayed) = (
            Vec::from_iter(input.active_peers()),
            self.relay.carries(&job.realm),
        );
        if peers.is_empty() && !is_relayed
            || (self.jobs).reserve(now.mono, key, self.workers(job).len())
        {
            return None;
        }
        if is_relayed {
            let may_forward = self.jobs.may_forward(now.mono, topic, Remote::Backbone);
            return may_forward.then_some(Place::Backbone);
        }
        self.next_in_turn(job, Via::Direct, peers, |station, peer| {
            let link = station.mesh.anycast_link(peer, job.bytes.len())?;
            let can_take = job.bytes.len() <= station.links.max_object(link)
                && !station.mesh.may_replace_link(peer)
                && (job.batch.is_none() || station.links.has_batches(link))
                && (station.jobs).may_forward(now.mono, topic, Remote::Peer(link));
            can_take.then_some(Place::Peer(peer, link))
        })
    }

    /// Tries the candidates from the topic's pointer on. `via` selects one of its two pointers.
    fn next_in_turn<T: Copy>(
        &mut self,
        job: &Publication<'_>,
        via: Via,
        candidates: Vec<T>,
        mut try_place: impl FnMut(&mut Self, T) -> Option<Place>,
    ) -> Option<Place> {
        let (count, limit) = (candidates.len(), self.config.limits.topics);
        let first = self.rotation.pointer(job, via, limit).checked_rem(count)?;
        let mut turns = (first..count).chain(0..first);
        let (index, place) = turns.find_map(|at| Some((at, try_place(self, candidates[at])?)))?;
        *self.rotation.pointer(job, via, limit) = index + 1;
        Some(place)
    }

    /// Checks a node's access again, because it may have lost that while its job was held.
    fn check_sender(
        &mut self,
        now: Now,
        job: &Job,
        publication: &Publication<'_>,
    ) -> Result<(), PublishRefusal> {
        if let (Sender::Link((link, _)), Via::Direct) = (&job.sender, job.via)
            && let Some(node) = self.links.remote_id(*link)
        {
            return self.records.check_publish(now, (*link, node), publication);
        }
        Ok(())
    }

    /// Offers a job, or pushes it to a taker without the capability.
    fn send_job(&mut self, now: Now, job: Job, place: Place) {
        let transit = |link| self.links.transit_time(link, job.bytes.len());
        let (taker, transit) = match place {
            Place::Worker(link, id) if !self.has_jobs(link) => {
                self.send_anycast((link, id), job.via, &job.bytes);
                return self.answer_job(now, job, Ok(true));
            }
            Place::Peer(peer, link) if !self.has_jobs(link) => {
                self.mesh.forward([peer], &job.bytes, &mut self.links);
                return self.answer_job(now, job, Ok(true));
            }
            Place::Worker(link, id) => {
                let (transit, ask) = (transit(link), self.jobs.asks.take((link, id)));
                (self.links).queue_anycast(link, (id, ask), job.via, job.bytes.clone());
                (Taker::Worker(link, id), transit)
            }
            Place::Peer(_, link) => {
                let (transit, id) = (transit(link), self.jobs.next_id());
                let frame = Publish {
                    id,
                    route: Route::One,
                    publication: &job.bytes,
                };
                self.links.answer(link, &Frame::Publish(frame));
                (Taker::Peer(link, id), transit)
            }
            Place::Backbone => {
                let id = self
                    .relay
                    .request(job.topic.0, &job.topic.1, job.bytes.clone());
                (Taker::Backbone(id), Duration::ZERO)
            }
        };
        self.jobs.offer(now.mono, taker, job, transit);
    }

    /// Whether both ends of a link have the capability `jobs`.
    pub(in crate::station::coordinator) fn has_jobs(&self, link: LinkId) -> bool {
        self.links.connections.supports(link, capability::JOBS)
    }
}
