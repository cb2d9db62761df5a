//! Checks how a station resumes a stream from memory (WIRE.md section 9.4).
//!
//! The model knows only what the frames show. A publication lies after a position if an event has
//! given it a greater offset, or if the station had shown a greater offset before it arrived. The
//! outcome `resumed` promises all such publications, so none may have expired or gone unrecorded.

use std::collections::BTreeMap;

use tidings::code::OutcomeCode;
use tidings::internal::fakes::FAKE_PROFILE;
use tidings::wire::{
    Event, Frame, Position, Publication, ResumeOutcome, Subscribe, SubscribePaced, Subscribed,
};
use tidings::{WallMs, topic};

use crate::input::draft::realm;

/// A publication that is no anycast.
#[derive(Clone, Debug)]
struct Known {
    object: Vec<u8>,
    topic: String,
    expires_at: WallMs,
    /// It comes after every lower offset of this run.
    not_before: Option<Position>,
    is_accepted: bool,
}

#[derive(Debug)]
struct Stream {
    resume: Option<Position>,
    /// When the station read the request, if it did so at once.
    read_at: Option<WallMs>,
    /// The position in `subscribed`.
    start: Option<Position>,
    /// What a replay must still bring.
    owed: Vec<Known>,
    /// After `resumed`, how many events of the replay may still come.
    remaining: Option<u64>,
    skipped: u64,
}

#[derive(Debug, Default)]
pub struct Resumes {
    known: Vec<Known>,
    /// The furthest position that the station has shown in the run of its last frame.
    shown: Option<Position>,
    /// By link and request id.
    streams: BTreeMap<(usize, u64), Stream>,
    /// The index in `known` of each `publish`.
    published: BTreeMap<(usize, u64), Option<usize>>,
}

impl Resumes {
    /// Records a frame from a node. `read_at` is `None` if the station may read it later.
    pub fn arrived(&mut self, at: usize, frame: &Frame<'_>, read_at: Option<WallMs>) {
        match frame {
            Frame::Subscribe(subscribe)
            | Frame::SubscribePaced(SubscribePaced { subscribe, .. })
                if subscribe.realm == realm() =>
            {
                let stream = Stream {
                    resume: subscribe.resume,
                    read_at,
                    start: None,
                    owed: self.after(subscribe),
                    remaining: None,
                    skipped: 0,
                };
                self.streams.entry((at, subscribe.id)).or_insert(stream);
            }
            Frame::Publish(publish) => {
                let index = self.find_or_add(publish.publication);
                self.published.entry((at, publish.id)).or_insert(index);
            }
            _ => {}
        }
    }

    /// The accepted publications that match a request and lie after its position.
    fn after(&self, request: &Subscribe<'_>) -> Vec<Known> {
        let is_owed = |known: &&Known| {
            let positions = request.resume.zip(known.not_before);
            known.is_accepted
                && positions.is_some_and(|(from, it)| from.run == it.run && from.offset < it.offset)
                && topic::matches(request.filter, &known.topic)
        };
        self.known.iter().filter(is_owed).cloned().collect()
    }

    fn find_or_add(&mut self, object: &[u8]) -> Option<usize> {
        if let Some(index) = self.known.iter().position(|known| known.object == object) {
            return Some(index);
        }
        let publication = Publication::parse(object, FAKE_PROFILE).ok();
        let publication = publication.filter(|it| !it.one && it.realm == realm())?;
        self.known.push(Known {
            object: object.to_vec(),
            topic: publication.topic.to_owned(),
            expires_at: publication.expires_at(),
            not_before: self.shown,
            is_accepted: false,
        });
        Some(self.known.len() - 1)
    }

    /// Checks a frame that the station wrote.
    pub fn wrote(&mut self, at: usize, frame: &Frame<'_>) -> Option<()> {
        match frame {
            Frame::Published(answer) if answer.outcome != OutcomeCode::Refused => {
                let index = (*self.published.get(&(at, answer.id))?)?;
                self.known[index].is_accepted = true;
            }
            Frame::Subscribed(answer) => {
                self.streams.get_mut(&(at, answer.id))?.start(answer);
                self.show(answer.position);
            }
            Frame::Event(event) if event.offset > 0 => {
                let position = self.streams.get_mut(&(at, event.id))?.event(event)?;
                let index = self.find_or_add(event.publication)?;
                let known = &mut self.known[index];
                (known.not_before, known.is_accepted) = (Some(position), true);
                self.show(position);
            }
            Frame::Progress(progress) => {
                let stream = self.streams.get(&(at, progress.id))?;
                stream.confirm(progress.offset);
            }
            Frame::Skipped(skipped) => {
                self.streams.get_mut(&(at, skipped.id))?.skipped += skipped.count;
            }
            _ => {}
        }
        Some(())
    }

    fn show(&mut self, position: Position) {
        let is_further =
            |shown: &Position| shown.run == position.run && shown.offset > position.offset;
        self.shown = self.shown.filter(is_further).or(Some(position));
    }

    /// A link ended, and its requests with it.
    pub fn ended(&mut self, at: usize) {
        self.streams.retain(|(link, _), _| *link != at);
        self.published.retain(|(link, _), _| *link != at);
    }
}

impl Stream {
    fn start(&mut self, answer: &Subscribed) {
        let end = answer.position;
        self.start = Some(end);
        let Some(from) = self.resume else {
            assert_eq!(answer.resume, ResumeOutcome::None, "it had no position");
            return;
        };
        let is_current = from.run == end.run && from.offset <= end.offset;
        match answer.resume {
            ResumeOutcome::Resumed { count } => {
                assert!(is_current, "{from:?} is resumed at {end:?}");
                let has_expired = |it: &Known| self.read_at.is_some_and(|at| at > it.expires_at);
                assert!(
                    self.owed.len() as u64 <= count && !self.owed.iter().any(has_expired),
                    "a replay of {count} cannot be complete: {self:?}"
                );
                self.remaining = Some(count);
            }
            ResumeOutcome::Expired { oldest } => assert!(
                !is_current || from.offset + 1 < oldest,
                "{from:?} is covered from {oldest} on, and is not resumed"
            ),
            _ => panic!("the answer ignores {from:?}"),
        }
    }

    /// Returns the event's position.
    fn event(&mut self, event: &Event<'_>) -> Option<Position> {
        let (start, offset) = (self.start?, event.offset);
        if let Some((from, remaining)) = self.resume.zip(self.remaining) {
            assert!(from.offset < offset, "a replay begins before {from:?}");
            if offset <= start.offset {
                assert!(remaining > 0, "a replay exceeds its count");
                self.remaining = Some(remaining - 1);
            }
            self.owed.retain(|known| known.object != event.publication);
            self.confirm(offset);
        }
        Some(Position { offset, ..start })
    }

    /// Checks that a replay is complete if it ends at `offset` or before.
    fn confirm(&self, offset: u64) {
        if let Some((end, remaining)) = self.start.zip(self.remaining) {
            assert!(
                offset < end.offset || remaining.max(self.owed.len() as u64) <= self.skipped,
                "a replay ends short in silence: {self:?}"
            );
        }
    }
}
