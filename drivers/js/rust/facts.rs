//! Converts each received and verified message (a *fact*) from the core's `Delivery` into the
//! JavaScript object that the program sees.

use std::fmt::Display;

use tidings::{Delivery, NodeId};
use tidings_common::NodeError;
use wasm_bindgen::JsValue;

use crate::bridge::new_fact;
use crate::errors::Failure;
use crate::payload::Incoming;

pub(crate) struct Facts {
    topic: LastText<String>,
    publisher: LastText<NodeId>,
    name: LastText<String>,
}

impl Facts {
    pub(crate) fn new() -> Self {
        Self {
            topic: LastText::new(),
            publisher: LastText::new(),
            name: LastText::new(),
        }
    }

    pub(crate) fn convert(&mut self, fact: &Delivery) -> Result<JsValue, Failure> {
        let Incoming(payload) = fact.decode().map_err(NodeError::Payload)?;
        let flags = [fact.late(), fact.historic(), fact.sealed(), fact.anycast()];
        let name = fact.name().map(|name| self.name.of(name));
        Ok(new_fact(
            self.topic.of(fact.topic()),
            payload,
            fact.payload(),
            self.publisher.of(&fact.publisher()),
            name.unwrap_or(&JsValue::UNDEFINED),
            fact.epoch().map(|epoch| epoch as f64),
            fact.seq() as f64,
            fact.published_at().as_millis() as f64,
            flags
                .into_iter()
                .rev()
                .fold(0, |bits, flag| bits << 1 | u8::from(flag)),
        ))
    }
}

/// A value of the last fact, and its string. Most facts repeat it, and a new string is costly.
struct LastText<T>(Option<T>, JsValue);

impl<T: Display> LastText<T> {
    fn new() -> Self {
        Self(None, JsValue::UNDEFINED)
    }

    fn of<V: ToOwned<Owned = T> + ?Sized>(&mut self, value: &V) -> &JsValue
    where
        T: PartialEq<V>,
    {
        if self.0.as_ref().is_none_or(|last| last != value) {
            self.1 = self.0.insert(value.to_owned()).to_string().into();
        }
        &self.1
    }
}
