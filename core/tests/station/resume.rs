//! Resuming a subscription from a position, and the limits of a station.

mod batches;
mod limits;
mod model;
mod rules;

use tidings::wire::{Frame, Phase, Position, ResumeOutcome};

use crate::common::{Fact, TOPIC, at, signer};
use crate::scripted_nodes::ScriptedNodes;

const PUBLISHER: u64 = 7;

/// A frame of a subscription's stream, or the answer that began it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Got {
    Event(u64),
    Progress { offset: u64, behind_ms: u64 },
    Skipped { count: u64, from: u64, to: u64 },
    Subscribed(Position, ResumeOutcome),
    Other,
}

fn got(bodies: &[Vec<u8>]) -> Vec<Got> {
    let got = |body: &Vec<u8>| match Frame::decode(body, Phase::Established).expect("a frame") {
        Frame::Event(event) => Got::Event(event.offset),
        Frame::Progress(progress) => Got::Progress {
            offset: progress.offset,
            behind_ms: progress.behind_ms,
        },
        Frame::Skipped(skipped) => Got::Skipped {
            count: skipped.count,
            from: skipped.from,
            to: skipped.to,
        },
        Frame::Subscribed(subscribed) => Got::Subscribed(subscribed.position, subscribed.resume),
        _ => Got::Other,
    };
    bodies.iter().map(got).collect()
}

fn events(offsets: impl IntoIterator<Item = u64>) -> Vec<Got> {
    offsets.into_iter().map(Got::Event).collect()
}

fn after(position: Position, offset: u64) -> Option<Position> {
    Some(Position { offset, ..position })
}

fn with_ring(items: usize) -> ScriptedNodes {
    ScriptedNodes::new(|limits| limits.ring_items = items)
}

impl ScriptedNodes {
    /// Publishes the next number without waiting for the answer. Returns the length of the object.
    fn publish_on(&mut self, topic: &str, ttl_ms: Option<u32>) -> usize {
        self.publish_next(Fact {
            topic,
            ttl_ms,
            published_at: at(self.now_ms).wall,
            ..Fact::numbered(self.published + 1)
        })
    }

    /// Publishes a fact that has the next number. Returns the length of the object.
    fn publish_next(&mut self, fact: Fact<'_>) -> usize {
        self.published += 1;
        self.publish(PUBLISHER, fact);
        fact.sign(&signer(PUBLISHER)).len()
    }

    fn publish_many(&mut self, count: u64) {
        for _ in 0..count {
            self.publish_on(TOPIC, None);
        }
    }

    /// Subscribes. Returns the id, the station's answer and the frames after it.
    fn subscribe_from(
        &mut self,
        node: u64,
        filter: &str,
        resume: Option<Position>,
    ) -> (u64, Position, ResumeOutcome, Vec<Got>) {
        let id = self.send_subscribe(node, filter, resume);
        let mut read = self.stream(node);
        let Got::Subscribed(position, outcome) = read.remove(0) else {
            panic!("{read:?}")
        };
        (id, position, outcome, read)
    }

    /// Reads all frames of a node.
    fn stream(&mut self, node: u64) -> Vec<Got> {
        got(&self.bodies(node, at(self.now_ms)))
    }

    /// Reads at most one frame of a node.
    fn frame(&mut self, node: u64) -> Option<Got> {
        Some(got(&[self.next_body(node)?])[0])
    }
}
