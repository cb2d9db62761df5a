//! Views of the current state. The core has their rules.

use js_sys::Array;
use tidings::latest::Change;
use tidings_common::node::Viewing;
use wasm_bindgen::prelude::*;

use crate::bridge::{new_change, notice};
use crate::driver::Driver;
use crate::errors::Failure;
use crate::facts::Facts;
use crate::node::Node;
use crate::open_view::OpenView;
use crate::reader::sources;
use crate::step::Step;
use crate::view::load;

/// Freeing it closes the view.
#[wasm_bindgen]
pub struct Latest {
    viewing: Viewing<Driver>,
    facts: Facts,
}

#[wasm_bindgen]
impl Latest {
    /// The step whose result is a view. If it `waits`, that view has loaded its values.
    pub fn start(node: &Node, filter: &str, from: JsValue, waits: bool) -> Result<Step, Failure> {
        let node = node.0.clone();
        let latest = Self {
            viewing: Viewing::open(&node, filter, sources(&from)?)?,
            facts: Facts::new(),
        };
        node.register(OpenView::Latest(latest.viewing.id()));
        Ok(Step::new(async move {
            if waits {
                load(&node, || latest.viewing.loaded()).await?;
            }
            Ok(latest.into())
        }))
    }

    pub fn status(&self) -> JsValue {
        self.viewing.status().text().into()
    }

    pub fn reason(&self) -> Option<String> {
        Some(self.viewing.obstacle()?.text().into())
    }

    pub fn refused(&self) -> Array {
        let topics = self.viewing.refused().into_iter();
        topics.map(JsValue::from).collect()
    }

    pub fn get(&mut self, topic: &str) -> Result<JsValue, Failure> {
        match self.viewing.get(topic) {
            Some(fact) => self.facts.convert(&fact),
            None => Ok(JsValue::UNDEFINED),
        }
    }

    pub fn values(&mut self) -> Result<Array, Failure> {
        let values = Array::new();
        for fact in &self.viewing.values() {
            values.push(&self.facts.convert(fact)?);
        }
        Ok(values)
    }

    /// Takes the next change. Returns `undefined` if there is none yet, and `null` at the end.
    pub fn take(&mut self) -> Result<JsValue, Failure> {
        while let Some(next) = self.viewing.poll_change() {
            let stations = self.viewing.node().stations();
            let (kind, subject) = match next {
                Some(Change::Set(fact)) => ("set", self.facts.convert(&fact)?),
                Some(Change::Removed(topic)) => ("removed", topic.into()),
                Some(Change::Loss(lost)) => ("loss", notice(&lost, stations)),
                Some(Change::Status(status)) => ("status", status.text().into()),
                Some(_) => continue,
                None => return Ok(JsValue::NULL),
            };
            return Ok(new_change(kind, subject));
        }
        Ok(JsValue::UNDEFINED)
    }
}

impl Drop for Latest {
    fn drop(&mut self) {
        let view = OpenView::Latest(self.viewing.id());
        self.viewing.node().unregister(view);
    }
}
