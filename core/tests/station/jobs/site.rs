//! A station with scripted senders, workers and peers.

use std::collections::BTreeMap;

use tidings::code::CloseReason;
use tidings::wire::capability::{FLOW_CONTROL, JOBS, RECORDS, WORKERS};
use tidings::wire::{self, Frame, JobStep, Publication, Route};
use tidings::{Action, Intake, LinkEvent, Now, Station, StationConfig};

use crate::common::{Fact, Far, TOPIC, at, counter, kind, move_to, realm, signer, station};

/// The capabilities of release 0.2.0 that matter to jobs.
pub(super) const OLD: u64 = FLOW_CONTROL | RECORDS | WORKERS;
pub(super) const NEW: u64 = OLD | JOBS;
pub(super) const SENDER: u64 = 7;

/// The job with this number, signed by `SENDER`.
pub(super) fn job(seq: u64) -> Vec<u8> {
    job_on(TOPIC, seq)
}

pub(super) fn job_on(topic: &str, seq: u64) -> Vec<u8> {
    let fact = Fact {
        topic,
        one: true,
        ..Fact::numbered(seq)
    };
    fact.sign(&signer(SENDER))
}

/// Nodes are named by the seed of their key. Each has one subscription at most, with the id 1.
pub(super) struct Site {
    pub(super) station: Station,
    pub(super) links: BTreeMap<u64, Far>,
    pub(super) ms: u64,
    last_id: u64,
}

impl Site {
    pub(super) fn new() -> Self {
        Self::with(StationConfig::new(signer(100)))
    }

    pub(super) fn with(config: StationConfig) -> Self {
        let mut site = Self {
            station: station(config),
            links: BTreeMap::new(),
            ms: 0,
            last_id: 0,
        };
        site.connect(SENDER, NEW);
        site
    }

    pub(super) fn now(&self) -> Now {
        at(self.ms)
    }

    pub(super) fn wait(&mut self, ms: u64) {
        self.ms += ms;
        move_to(&mut self.station, at(self.ms));
    }

    pub(super) fn connect(&mut self, node: u64, bits: u64) {
        let far = Far::dial_with(&mut self.station, at(self.ms), signer(node), bits);
        self.links.insert(node, far);
    }

    pub(super) fn send(&mut self, node: u64, frame: &Frame<'_>) {
        let far = self.links.get_mut(&node).expect("a connected node");
        let taken = far.frame(&mut self.station, at(self.ms), frame);
        assert_eq!(taken, Ok(Intake::Open));
    }

    pub(super) fn subscribe(&mut self, node: u64, filter: &str, worker: bool) {
        let request = wire::Subscribe {
            id: 1,
            realm: realm(),
            filter,
            resume: None,
            worker,
        };
        self.send(node, &Frame::Subscribe(request));
    }

    /// Connects a worker, which has not asked yet.
    pub(super) fn worker(&mut self, node: u64, bits: u64) {
        self.connect(node, bits);
        self.subscribe(node, TOPIC, true);
        assert_eq!(self.read(node), ["subscribed 1"]);
    }

    /// Sends a worker's step, and returns what the worker then reads.
    pub(super) fn step(&mut self, node: u64, step: JobStep) -> Vec<String> {
        self.send(node, &Frame::Job(step, 1));
        self.read(node)
    }

    pub(super) fn submit(&mut self, seq: u64) {
        self.publish(SENDER, &job(seq));
    }

    /// The frames of all nodes are numbered together, from 1.
    pub(super) fn publish(&mut self, node: u64, publication: &[u8]) {
        self.last_id += 1;
        let publish = wire::Publish {
            id: self.last_id,
            route: Route::One,
            publication,
        };
        self.send(node, &Frame::Publish(publish));
    }

    pub(super) fn goodbye(&mut self, node: u64, reason: CloseReason) {
        self.send(node, &Frame::Goodbye(wire::Goodbye { reason, detail: "" }));
    }

    pub(super) fn cut(&mut self, node: u64) {
        let down = LinkEvent::Down {
            link: self.links[&node].id,
            reason: CloseReason::LivenessLost,
        };
        assert!(self.station.handle_link(at(self.ms), down).is_ok());
    }

    /// Summarises the frames for a node that concern subscriptions, jobs and the link's end.
    pub(super) fn read(&mut self, node: u64) -> Vec<String> {
        let far = self.links.get_mut(&node).expect("a connected node");
        let bodies = far.read(&mut self.station, at(self.ms));
        let seq = |object| {
            let parsed = Publication::parse(object, tidings::crypto::Signer::profile(&signer(1)));
            parsed.expect("a publication").seq
        };
        let frames = bodies.iter();
        let frames = frames.map(|body| Frame::decode_with(body, NEW).expect("a frame"));
        let summary = |frame| match frame {
            Frame::JobOffer(it) => Some(format!("job {} ask {}", seq(it.publication), it.offset)),
            Frame::Event(it) => Some(format!("pushed {}", seq(it.publication))),
            Frame::Publish(it) => Some(format!("job {} as {}", seq(it.publication), it.id)),
            Frame::Goodbye(it) => Some(format!("goodbye {}", it.reason)),
            Frame::Published(_) | Frame::Refused(_) | Frame::Subscribed(_) => Some(kind(&frame)),
            _ => None,
        };
        frames.filter_map(summary).collect()
    }

    pub(super) fn answers(&mut self) -> Vec<String> {
        self.read(SENDER)
    }

    pub(super) fn count(&self, name: &str) -> u64 {
        counter(&self.station.status().counters, name)
    }

    pub(super) fn used(&self, line: &str) -> usize {
        self.station.memory().line(line).expect("a line").used
    }

    pub(super) fn reports(&mut self) -> Vec<String> {
        let actions = std::iter::from_fn(|| self.station.poll_action());
        let reports = actions.filter_map(|action| match action {
            Action::Report(one) => Some(format!("{} {}", one.code, one.reason)),
            _ => None,
        });
        reports.collect()
    }
}
