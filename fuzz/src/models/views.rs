//! Checks a client's view of last values.
//!
//! A view shows only genuine facts that it wants, and none beyond its time to live. Its changes add
//! up to its values and its status. It is live only after a station has ended a replay.
//!
//! A topic goes back within a sequence only if a station has named an older last value. If the link
//! of the newer value has ended meanwhile, the view must also report a gap.

use std::collections::{BTreeMap, BTreeSet};

use tidings::internal::fakes::FAKE_PROFILE;
use tidings::latest::{Change, Status, ViewId};
use tidings::wire::{Frame, Publication};
use tidings::{Client, Notice, Now, PublicationHash, WallMs};

use crate::input::draft::Sent;
use crate::models::reader::Reader;

/// The most sequences of one topic that a view remembers.
const MAX_SEQUENCES: usize = 8;

#[derive(Debug)]
struct Value {
    sent: Sent,
    link: usize,
    /// How many facts had arrived when that link ended.
    orphaned_at: Option<usize>,
    /// Whether the view has reported a gap since it began to show this value.
    has_gap: bool,
}

#[derive(Debug)]
struct View {
    id: ViewId,
    wanted: Reader,
    values: BTreeMap<String, Value>,
    status: Status,
}

#[derive(Debug, Default)]
pub struct Views {
    open: Option<View>,
    genuine: BTreeMap<PublicationHash, Sent>,
    /// Each genuine fact in the order of arrival, and whether it may be a last value.
    arrivals: Vec<(Sent, bool)>,
    has_replay_ended: bool,
    /// The time of the last `balance`.
    balanced_at: Option<Now>,
}

impl Views {
    pub fn opened(&mut self, id: ViewId, wanted: Reader) {
        self.open = Some(View {
            id,
            wanted,
            values: BTreeMap::new(),
            status: Status::Loading,
        });
    }

    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub fn close(&mut self, client: &mut Client, now: Now) {
        if let Some(View { id, .. }) = self.open.take() {
            client.close_view(now, id);
            assert!(client.view(id).is_none(), "a closed view remains");
        }
    }

    pub fn signed(&mut self, sent: Sent) {
        self.genuine.insert(sent.hash, sent);
    }

    pub fn arrived(&mut self, frame: &Frame<'_>) {
        match frame {
            Frame::Event(event) if self.open.is_some() => {
                let read = Publication::parse(event.publication, FAKE_PROFILE).ok();
                let sent = read.and_then(|it| self.genuine.get(&PublicationHash::of_tbs(it.tbs)));
                (self.arrivals).extend(sent.map(|sent| (*sent, event.offset == 0)));
            }
            Frame::Replayed(_) | Frame::CaughtUp(_) => self.has_replay_ended = true,
            _ => {}
        }
    }

    pub fn ended(&mut self, at: usize) {
        let values = self.open.iter_mut().flat_map(|it| it.values.values_mut());
        for value in values.filter(|value| value.link == at) {
            value.orphaned_at.get_or_insert(self.arrivals.len());
        }
    }

    pub fn handle_ready(&mut self, client: &mut Client, id: ViewId, now: Now) {
        let Some(view) = self.open.as_mut().filter(|view| view.id == id) else {
            return;
        };
        while let Some(change) = client.poll_change(id) {
            match change {
                Change::Set(fact) => {
                    let sent = self.genuine.get(&fact.hash());
                    let sent = *sent.expect("a view shows only genuine facts");
                    assert!(view.wanted.wants(&sent) && !sent.one, "it shows {sent:?}");
                    assert!(!is_over(&sent, now.wall), "it shows the expired {sent:?}");
                    let value = Value {
                        sent,
                        link: fact.station().0.into(),
                        orphaned_at: None,
                        has_gap: false,
                    };
                    if let Some(old) = view.values.insert(sent.topic.into(), value) {
                        check_order(&self.arrivals, &old, &sent);
                    }
                }
                Change::Removed(topic) => {
                    let old = view.values.remove(&topic);
                    assert!(old.is_some(), "{topic} had no value");
                }
                Change::Loss(loss) => {
                    assert!(loss.is_loss(), "{loss:?} is no loss");
                    let is_gap = matches!(*loss, Notice::Gap { .. });
                    (view.values.values_mut()).for_each(|value| value.has_gap |= is_gap);
                }
                Change::Status(status) => {
                    let has_loaded = status != Status::Live || self.has_replay_ended;
                    assert!(has_loaded, "it is live without its last values");
                    view.status = status;
                }
                _ => {}
            }
        }
    }

    pub fn balance(&mut self, client: &Client, now: Now) {
        let before = self.balanced_at.replace(now);
        let Some(model) = &self.open else {
            return;
        };
        let view = client.view(model.id).expect("it is open");
        let shown = model.values.values().map(|value| &value.sent);
        let values = view.values().map(|fact| fact.hash());
        let is_same = values.eq(shown.clone().map(|sent| sent.hash));
        assert!(is_same, "the changes do not add up to the values");
        assert_eq!(view.status(), model.status, "a status is not announced");
        // A view removes values at whole seconds, and follows a clock jump at its next timer.
        if let Some(before) = before.filter(|before| before.mono < now.mono) {
            let wall = before.wall.min(now.wall).saturating_sub(1_000);
            for sent in shown {
                assert!(!is_over(sent, wall), "it keeps the expired {sent:?}");
            }
        }
    }
}

fn is_over(sent: &Sent, wall: WallMs) -> bool {
    sent.ttl_ms.is_some() && wall > sent.until
}

/// Checks that a topic's value may change from `old` to `new`.
fn check_order(arrivals: &[(Sent, bool)], old: &Value, new: &Sent) {
    if new.epoch.is_none() || !new.has_sequence_of(&old.sent) || new.seq >= old.sent.seq {
        return;
    }
    let of_topic = arrivals.iter().filter(|(it, _)| it.topic == new.topic);
    let sequences = BTreeSet::from_iter(of_topic.map(|(it, _)| (it.publisher, it.epoch)));
    if sequences.len() > MAX_SEQUENCES {
        return;
    }
    // The last values of one load have no order, so a station that names several may get any.
    let count = (arrivals.iter())
        .take_while(|(it, _)| it.hash != old.sent.hash)
        .count();
    let load = arrivals.iter().take(count + 1).rev();
    let in_load = load.take_while(|(_, is_last)| *is_last).count();
    let mut since = arrivals.iter().skip(count + 1 - in_load);
    let is_named =
        since.any(|(it, is_last)| *is_last && it.has_sequence_of(new) && it.seq <= new.seq);
    assert!(is_named || old.has_gap, "{old:?} goes back to {new:?}");
    if let Some(at) = old.orphaned_at {
        // Within one load, a view corrects its predictions without a gap.
        let is_newer = |(it, _): &(Sent, bool)| it.has_sequence_of(new) && it.seq >= old.sent.seq;
        let is_reported = old.has_gap || arrivals[at..].iter().any(is_newer);
        assert!(is_reported, "{old:?} goes back to {new:?} without a gap");
    }
}
