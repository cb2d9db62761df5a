//! The Rust half of JavaScript's `Reader`, with which a program subscribes, takes messages and
//! notices, and commits its read position. `tidings_common::node` has the shared rules, and
//! `src/position.ts` stores the positions.
//!
//! TypeScript calls `take` until it returns an item. The endpoint holds the reader, so items stay
//! in the core's queue until `take` pulls them. Errors are those of the other drivers, with one
//! exception. If a station refuses a node that renews its invitations, the reader asks for a new
//! one, and withholds the error meanwhile. A program that reads only facts sees it only if the
//! refusal still stands when that wait ends.

use std::cell::Cell;
use std::time::Duration;

use js_sys::{Array, Uint8Array};
use tidings::code::SubscribeRefusal::NotAllowed;
use tidings::reader::SavePace;
use tidings::{Item, Notice, Sources, Start, WallMs};
use tidings_common::formats::parse;
use tidings_common::node::{Driver as _, Reading, stored};
use tidings_common::requests::{NodeHandle, SubscriptionReader};
use tidings_common::{NodeError, Read};
use wasm_bindgen::prelude::*;

use crate::bridge::notice;
use crate::driver::{Driver, State};
use crate::errors::Failure;
use crate::facts::Facts;
use crate::node::Node;
use crate::renewal::Renewal;
use crate::step::{Step, until};

/// Freeing it unsubscribes.
#[wasm_bindgen]
pub struct Reader {
    node: Driver,
    reading: Reading,
    pace: Cell<SavePace>,
    /// The notice of a refusal that a new invitation may yet end.
    withheld: Option<Item>,
    facts: Facts,
}

/// What has become of a station's refusal.
#[derive(PartialEq)]
enum Standing {
    /// Its link has ended, or the station has accepted the reader since.
    Past,
    Refused,
    /// A new invitation may end it.
    Renewing,
}

#[wasm_bindgen]
impl Reader {
    /// The step whose result is a reader that a station has accepted.
    ///
    /// Times are in Unix milliseconds. `since` is `"start"`, `"last"` or a time, and `end` is a
    /// time, or `true` for the present. `position` is `null` in the first run of a reader that
    /// resumes. `proof` has the start and the end that tallies must prove. There, 0 requires the
    /// beginning, and no end.
    #[allow(
        clippy::too_many_arguments,
        reason = "JavaScript passes each option by itself"
    )]
    pub fn start(
        node: &Node,
        filter: &str,
        from: JsValue,
        since: JsValue,
        end: JsValue,
        position: JsValue,
        proof: Option<Vec<f64>>,
        worker: bool,
    ) -> Result<Step, Failure> {
        let mut read = Read::new(&node.0, filter, sources(&from)?);
        if worker {
            read = read.worker();
        }
        read = match (since.as_f64(), since.as_string().as_deref()) {
            (Some(millis), _) => read.since(Start::Time(WallMs::new(millis as u64))),
            (_, Some("start")) => read.since(Start::Oldest),
            (_, Some("last")) => read.last(),
            _ => read,
        };
        if !position.is_undefined() {
            read = read.resume_from(position.dyn_ref().map(Uint8Array::to_vec).as_deref());
        }
        if let Some(&[from, until]) = proof.as_deref() {
            let time = |millis| match millis as u64 {
                0 => Start::Oldest,
                millis => Start::Time(WallMs::new(millis)),
            };
            read = read.complete_from(time(from)).complete_until(time(until));
        }
        read = match end.as_f64() {
            Some(millis) => read.until(Start::Time(WallMs::new(millis as u64))),
            None if end.as_bool() == Some(true) => read.until_now(),
            None => read,
        };
        let starting = read.subscribe()?;
        let (node, reading) = (starting.node, starting.reading);
        node.lock().endpoint.hold_items(reading.id(), true);
        let mut reader = Self {
            node,
            reading,
            pace: Cell::default(),
            withheld: None,
            facts: Facts::new(),
        };
        Ok(Step::new(async move {
            loop {
                match until(reader.reading.accepted(&reader.node, None)).await {
                    Err(NodeError::StationRefused(NotAllowed))
                        if !reader.node.is_closed()
                            && reader.handle_refusal() == Standing::Renewing =>
                    {
                        until(|| (!reader.node.holds_calls()).then_some(())).await;
                    }
                    accepted => break accepted?,
                }
            }
            Ok(reader.into())
        }))
    }

    /// Takes the next item. Returns `undefined` if there is none yet, and `null` at the end.
    pub fn take(&mut self, facts_only: bool) -> Result<JsValue, Failure> {
        loop {
            let next = match self.withheld.take_if(|_| !self.node.holds_calls()) {
                Some(refusal) => Some(refusal),
                None => {
                    let pulled = self.reading.poll(&mut self.node.lock().endpoint);
                    match pulled {
                        Some(next) => next?,
                        None => return Ok(JsValue::UNDEFINED),
                    }
                }
            };
            if next.as_ref().is_some_and(refuses_membership) {
                match self.handle_refusal() {
                    Standing::Past if facts_only => continue,
                    Standing::Renewing if facts_only && !self.node.is_closed() => {
                        self.withheld = next;
                        continue;
                    }
                    _ => {}
                }
            }
            let stations = self.node.stations();
            let item = match next {
                None => return Ok(JsValue::NULL),
                Some(Item::Notice(found)) if !facts_only => return Ok(notice(&found, stations)),
                Some(item) => self.reading.fact(item),
            };
            if let Some(delivery) = item.map_err(|error| Failure::of(error, stations))? {
                return self.facts.convert(&delivery);
            }
        }
    }

    pub fn commit(&self) -> Result<(), Failure> {
        Ok(self.reading.commit(&self.node)?)
    }

    /// Commits, and returns the position.
    pub fn position(&self) -> Result<Vec<u8>, Failure> {
        Ok(self.reading.position(&self.node)?)
    }

    /// The position of the last commit, as the content of a position file.
    pub fn committed(&self, filter: &str) -> Result<String, Failure> {
        let realm = self.node.context().realm_of(filter)?;
        let position = self.reading.committed(&self.node)?;
        self.pace.set(SavePace::after(&position));
        Ok(stored::checkpoint_text(realm, filter, &position))
    }

    /// Whether to save the position, `waited_ms` after the last call of `committed`.
    #[wasm_bindgen(js_name = isSaveDue)]
    pub fn is_save_due(&self, waited_ms: f64, is_stale: bool) -> bool {
        let waited = Duration::from_millis(waited_ms as u64);
        self.pace.get().is_due(waited, is_stale)
    }

    /// The position in `text`, which is the store's entry `name`.
    #[wasm_bindgen(js_name = storedPosition)]
    pub fn stored_position(
        node: &Node,
        filter: &str,
        name: &str,
        text: &str,
    ) -> Result<Vec<u8>, Failure> {
        let realm = node.0.context().realm_of(filter)?;
        let position = stored::parse_checkpoint(text, realm, filter);
        position.map_err(|why| Failure::stored(name, why))
    }
}

impl Reader {
    /// Lets a node that renews ask for an invitation, because a station has refused this reader.
    fn handle_refusal(&self) -> Standing {
        let State {
            endpoint, renewal, ..
        } = &mut *self.node.lock();
        let Some(Renewal { schedule, .. }) = renewal else {
            return Standing::Refused;
        };
        if !endpoint
            .client_mut()
            .is_refused_on_a_link(self.reading.id())
        {
            return Standing::Past;
        }
        schedule.handle_refusal(self.node.host_now().mono);
        match schedule.holds_calls() {
            true => Standing::Renewing,
            false => Standing::Refused,
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let id = self.reading.id();
        self.node.lock().endpoint.hold_items(id, false);
        let rest = SubscriptionReader::new(id);
        self.node.with_client(|client, now| rest.close(client, now));
    }
}

fn refuses_membership(item: &Item) -> bool {
    let Item::Notice(notice) = item else {
        return false;
    };
    matches!(**notice, Notice::SubscriptionRefused { reason, .. } if reason == NotAllowed)
}

pub(crate) fn sources(value: &JsValue) -> Result<Sources, Failure> {
    let invalid = || {
        Failure::invalid(
            r#"sources must be "open", "invited", "members", "name:NAME", "org:NAME" or an array of node ids"#,
        )
    };
    if let Some(ids) = value.dyn_ref::<Array>() {
        let id = |id: JsValue| {
            parse::node_id(&id.as_string().ok_or_else(invalid)?).map_err(Failure::invalid)
        };
        return Ok(Sources::Nodes(
            ids.iter().map(id).collect::<Result<_, _>>()?,
        ));
    }
    let text = value.as_string();
    text.as_deref()
        .and_then(parse::named_sources)
        .ok_or_else(invalid)
}
