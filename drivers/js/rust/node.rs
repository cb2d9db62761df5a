//! A node's calls and the events of its sockets. `tidings_common::node` has the steps.

use std::time::Duration;

use js_sys::{Array, Uint8Array};
use tidings::{Accepted, LinkState, Publish, Refusal, StationRef};
use tidings_common::NodeError;
use tidings_common::files::NodeConfig;
use tidings_common::node::{self as steps, Driver as _, Log};
use tidings_common::requests::NodeHandle;
use wasm_bindgen::prelude::*;

use crate::bridge::{Sockets, warn};
use crate::driver::{Driver, Pending, State};
use crate::errors::Failure;
use crate::key::Key;
use crate::payload::Value;
use crate::step::{Step, until};
use crate::target::Target;

/// `src/engine.ts` drives it.
#[wasm_bindgen]
pub struct Node(pub(crate) Driver);

#[wasm_bindgen]
impl Node {
    /// With `keeps_epochs`, the node uses only the epochs that were stored.
    #[wasm_bindgen(constructor)]
    pub fn new(
        target: &Target,
        key: Key,
        resend_for: Option<f64>,
        keeps_epochs: bool,
    ) -> Result<Self, Failure> {
        let (settings, group) = target.settings(key.0)?;
        let settings = settings
            .resend_for(resend_for.map_or(NodeConfig::RESEND_FOR, duration))
            .configure(|config| match keeps_epochs {
                true => config.keep_epochs_in_blocks(steps::stored::BLOCK),
                false => config,
            })
            .log_with(Log::to(|_, text| warn(&text.to_string())));
        let node = Driver::start(settings, target.addresses())?;
        if let Some(group) = group {
            let joined = node.with_client(|client, now| client.join_group(now, group));
            joined.map_err(NodeError::from)?;
        }
        Ok(Self(node))
    }

    pub fn id(&self) -> String {
        self.0.lock_client(|client| client.id()).to_string()
    }

    /// Waits for the first link.
    pub fn connect(&self) -> Step {
        let node = self.0.clone();
        Step::new(async move {
            until(steps::first_link(&node)).await?;
            Ok(JsValue::NULL)
        })
    }

    /// For each station: its state, and the last failure if it is not up.
    pub fn links(&self) -> Array {
        let links = self.0.lock_client(|client| client.status().links);
        let describe = |link: &tidings::LinkStatus| {
            let ended = || link.last_end.map(|reason| reason.text());
            let failure = steps::link_failure(link).or_else(ended);
            let (state, reason) = match link.state {
                LinkState::Up => ("up", None),
                LinkState::Waiting { .. } => ("down", failure),
                _ => ("connecting", failure),
            };
            Array::of2(&state.into(), &reason.into())
        };
        links.iter().map(describe).collect()
    }

    /// Encodes `value`, which with `is_encoded` has the bytes of a payload. Returns the step that
    /// waits for room, keys and a stored epoch. Its result is the step that waits for the outcome,
    /// or `null` for a submission.
    pub fn offer(
        &self,
        topic: &str,
        value: JsValue,
        is_encoded: bool,
        anycast: bool,
        ttl: Option<f64>,
        is_submission: bool,
    ) -> Result<Step, Failure> {
        let node = self.0.clone();
        let mut request = match value.dyn_ref::<Uint8Array>().filter(|_| is_encoded) {
            Some(cbor) => Publish::raw(node.context().realm_of(topic)?, topic, cbor.to_vec()),
            None => steps::publication(&node, topic, &Value(value))?,
        };
        if let Some(millis) = ttl {
            request = request.ttl(duration(millis));
        }
        let request = if anycast { request.one() } else { request };
        Ok(Step::new(offer(node, request, is_submission)))
    }

    /// Whether a publication waits for `reserveEpochs` and `epochsKept`.
    #[wasm_bindgen(js_name = wantsEpochs)]
    pub fn wants_epochs(&self) -> bool {
        self.0.lock().epochs.is_wanted()
    }

    /// Takes the content of the store's entry `name`, and returns the next one.
    #[wasm_bindgen(js_name = reserveEpochs)]
    pub fn reserve_epochs(&self, name: &str, stored: &str) -> Result<String, Failure> {
        let wall = self.0.now().wall;
        let reserved = self.0.lock().epochs.reserve(wall, stored);
        reserved.map_err(|why| Failure::stored(name, why))
    }

    /// Reports that the store has the result of `reserveEpochs`.
    #[wasm_bindgen(js_name = epochsKept)]
    pub fn epochs_kept(&self) {
        let State { pump, epochs, .. } = &mut *self.0.lock();
        epochs.confirm(pump.client_mut());
    }

    pub fn flush(&self) -> Step {
        let node = self.0.clone();
        Step::new(async move {
            until(steps::flush(&node)).await?;
            Ok(JsValue::NULL)
        })
    }

    /// Settles every publication, and starts to close the links.
    pub fn close(&self) {
        self.0.close();
    }

    /// Does all work that is due. Returns the milliseconds until the next turn, or `undefined` once
    /// the node and its links have closed.
    pub fn turn(&self, sockets: &Sockets) -> Option<f64> {
        self.0.turn(sockets).map(millis)
    }

    pub fn opened(&self, station: u16) {
        self.0.lock().links.opened(StationRef(station));
    }

    pub fn received(&self, station: u16, bytes: &[u8]) {
        self.0.lock().links.received(StationRef(station), bytes);
    }

    pub fn ended(&self, station: u16, reason: &str) {
        let State { pump, links, .. } = &mut *self.0.lock();
        links.ended(pump, self.0.now(), StationRef(station), reason);
    }
}

async fn offer(node: Driver, request: Publish, is_submission: bool) -> Result<JsValue, Failure> {
    loop {
        let request = request.clone();
        let offered = match is_submission {
            true => until(steps::submit(&node, request)).await.map(|()| None),
            false => until(steps::enqueue(&node, request)).await.map(Some),
        };
        let Err(NodeError::Refused(Refusal::EpochNotKept { epoch })) = offered else {
            return Ok(offered?.map_or(JsValue::NULL, |sent| outcome(node, sent).into()));
        };
        node.lock().epochs.want(epoch);
        until(|| (node.is_closed() || !node.lock().epochs.is_wanted()).then_some(())).await;
    }
}

/// The result is the number of subscribers, or `null` if no station has routed the publication.
fn outcome(node: Driver, pending: Pending) -> Step {
    Step::new(async move {
        let mut step = steps::outcome(&node);
        Ok(match until(|| step(pending.outcome())).await? {
            Accepted::Routed { subscribers } => (subscribers as f64).into(),
            _ => JsValue::NULL,
        })
    })
}

/// The longest time between two polls of a step, in milliseconds.
#[wasm_bindgen(js_name = tickMs)]
pub fn tick_ms() -> f64 {
    millis(steps::TICK)
}

/// How long `close` waits for outcomes by default, in milliseconds.
#[wasm_bindgen(js_name = finishMs)]
pub fn finish_ms() -> f64 {
    millis(steps::FINISH)
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

pub(crate) fn duration(millis: f64) -> Duration {
    Duration::from_micros((millis * 1000.0) as u64)
}
