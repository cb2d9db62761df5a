//! A station with scripted nodes that announce no capabilities.

use std::collections::BTreeMap;

use tidings::wire::{self, Frame, Phase, Position, ResumeOutcome, Route};
use tidings::{Action, Intake, Now, Station, StationConfig, StationLimits, Turn};

use crate::common::{Fact, Far, TOPIC, at, counter, kind, move_to, realm, signer, station};

pub(crate) type Tune = fn(&mut StationLimits);

pub(crate) fn config(tune: impl FnOnce(&mut StationLimits)) -> StationConfig {
    let mut limits = StationLimits::default();
    tune(&mut limits);
    StationConfig::new(signer(1000)).limits(limits)
}

pub(crate) fn on(topic: &str) -> Fact<'_> {
    Fact {
        topic,
        ..Fact::default()
    }
}

/// A station with a publisher and a reader that has not read anything.
pub(crate) fn with_idle_reader(limits: StationLimits) -> (Station, Far, Far) {
    let mut station = station(StationConfig::new(signer(100)).limits(limits));
    let from = Far::dial(&mut station, at(0), signer(7));
    let mut reader = Far::dial(&mut station, at(0), signer(8));
    let taken = reader.subscribe(&mut station, at(0), 1, TOPIC);
    assert_eq!(taken, Ok(Intake::Open));
    assert_eq!(reader.types(&mut station, at(0)), ["subscribed 1"]);
    (station, from, reader)
}

/// A station and its nodes. Nodes are named by the seed of their key, and connect on first use.
pub(crate) struct ScriptedNodes {
    pub(crate) station: Station,
    pub(crate) links: BTreeMap<u64, Far>,
    pub(crate) now_ms: u64,
    /// The last sequence number of the node that publishes in the tests of resuming.
    pub(crate) published: u64,
    last_id: u64,
}

impl ScriptedNodes {
    pub(crate) fn new(tune: impl FnOnce(&mut StationLimits)) -> Self {
        Self::at(station(config(tune)))
    }

    pub(crate) fn at(station: Station) -> Self {
        Self {
            station,
            links: BTreeMap::new(),
            now_ms: 0,
            published: 0,
            last_id: 0,
        }
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        self.now_ms += ms;
        move_to(&mut self.station, at(self.now_ms));
        // Outgoing frames use the time of the last input.
        assert_eq!(self.station.handle_timeout(at(self.now_ms)), Turn::Done);
    }

    /// Gives a node a new link, and returns the node.
    pub(crate) fn connect(&mut self, node: u64) -> u64 {
        let far = Far::dial(&mut self.station, at(self.now_ms), signer(node));
        self.links.insert(node, far);
        node
    }

    /// Appends a frame, if any, to the node's input and passes that to the station.
    pub(crate) fn send(&mut self, node: u64, frame: Option<Frame<'_>>) -> Intake {
        let now = at(self.now_ms);
        if !self.links.contains_key(&node) {
            self.connect(node);
        }
        let far = self.links.get_mut(&node).expect("a connected node");
        let mut bytes = Vec::new();
        if let Some(frame) = frame {
            frame.encode_framed(&mut bytes);
        }
        far.append(&mut self.station, now, &bytes)
            .expect("the link stays open")
    }

    /// Reads the bodies of the node's frames.
    pub(crate) fn bodies(&mut self, node: u64, now: Now) -> Vec<Vec<u8>> {
        let far = self.links.get_mut(&node).expect("a connected node");
        far.read(&mut self.station, now)
    }

    /// Reads the body of at most one frame.
    pub(crate) fn next_body(&mut self, node: u64) -> Option<Vec<u8>> {
        let (link, mut out) = (self.links[&node].id, Vec::new());
        let transmit = self.station.poll_transmit(link, &mut out)?;
        out.extend_from_slice(transmit.body());
        self.station
            .handle_written(at(self.now_ms), link, transmit.len());
        Some(out.split_off(wire::PREFIX))
    }

    fn decode<T>(&mut self, node: u64, convert: impl Fn(Frame<'_>) -> Option<T>) -> Vec<T> {
        let bodies = self.bodies(node, at(self.now_ms));
        let frames = bodies
            .iter()
            .map(|body| Frame::decode(body, Phase::Established));
        frames
            .filter_map(|frame| convert(frame.expect("a valid frame")))
            .collect()
    }

    /// Reads and summarises the node's frames, except for `progress`.
    pub(crate) fn read(&mut self, node: u64) -> Vec<String> {
        self.decode(node, |frame| match frame {
            Frame::Progress(_) => None,
            Frame::Published(answer) => Some(match answer.reason {
                Some(reason) => format!("{reason} {:?}", answer.limit),
                None => format!("{} {}", answer.outcome, answer.subscribers),
            }),
            Frame::Refused(answer) => Some(format!("{} {:?}", answer.reason, answer.limit)),
            Frame::Skipped(loss) => Some(format!("skipped {} {}", loss.count, loss.reason)),
            other => Some(kind(&other)),
        })
    }

    pub(crate) fn send_publish(&mut self, node: u64, fact: Fact<'_>) -> Intake {
        self.last_id += 1;
        let publish = wire::Publish {
            id: self.last_id,
            route: if fact.one { Route::One } else { Route::All },
            publication: &fact.sign(&signer(node)),
        };
        self.send(node, Some(Frame::Publish(publish)))
    }

    /// Publishes and returns the answer, which is empty if it is delayed.
    pub(crate) fn publish(&mut self, node: u64, fact: Fact<'_>) -> String {
        assert_eq!(self.send_publish(node, fact), Intake::Open);
        self.read(node).into_iter().next().unwrap_or_default()
    }

    /// Subscribes without reading the answer. Returns the id of the subscription.
    pub(crate) fn send_subscribe(
        &mut self,
        node: u64,
        filter: &str,
        resume: Option<Position>,
    ) -> u64 {
        self.last_id += 1;
        let request = wire::Subscribe {
            id: self.last_id,
            realm: realm(),
            filter,
            resume,
            worker: false,
        };
        assert_eq!(
            self.send(node, Some(Frame::Subscribe(request))),
            Intake::Open
        );
        self.last_id
    }

    fn accepted(&mut self, node: u64, filter: &str, resume: Option<Position>) -> wire::Subscribed {
        self.send_subscribe(node, filter, resume);
        self.decode(node, |frame| match frame {
            Frame::Subscribed(subscribed) => Some(subscribed),
            _ => None,
        })[0]
    }

    pub(crate) fn subscribe(&mut self, node: u64, filter: &str) -> wire::Subscribed {
        self.accepted(node, filter, None)
    }

    pub(crate) fn resume(&mut self, node: u64, filter: &str, from: Position) -> ResumeOutcome {
        self.accepted(node, filter, Some(from)).resume
    }

    pub(crate) fn unsubscribe(&mut self, node: u64, id: u64) {
        assert_eq!(self.send(node, Some(Frame::Unsubscribe(id))), Intake::Open);
    }

    /// Subscribes and leaves, so that the filter lingers. Returns the position to resume from.
    pub(crate) fn visit(&mut self, node: u64, filter: &str) -> Position {
        let subscribed = self.subscribe(node, filter);
        self.unsubscribe(node, subscribed.id);
        subscribed.position
    }

    pub(crate) fn counter(&self, name: &str) -> u64 {
        counter(&self.station.status().counters, name)
    }

    pub(crate) fn reports(&mut self) -> Vec<String> {
        let actions = std::iter::from_fn(|| self.station.poll_action());
        let reports = actions.filter_map(|action| match action {
            Action::Report(one) => Some(format!("{} {} {}", one.code, one.reason, one.count)),
            _ => None,
        });
        reports.collect()
    }
}
