//! The Rust half of JavaScript's `Presence`, a live view of which members of a realm are connected.
//! The core has its rules, and this file converts its members and changes to JavaScript objects.

use js_sys::Array;
use tidings::presence::{Absence, Change, Member};
use tidings_common::node::Watching;
use wasm_bindgen::prelude::*;

use crate::bridge::{new_member, new_presence_change};
use crate::driver::Driver;
use crate::errors::Failure;
use crate::node::Node;
use crate::open_view::OpenView;
use crate::step::Step;
use crate::view::load;

/// Freeing it closes the view.
#[wasm_bindgen]
pub struct Presence(Watching<Driver>);

#[wasm_bindgen]
impl Presence {
    /// The step whose result is a view. If it `waits`, that view has loaded its members.
    pub fn start(node: &Node, realm: &str, waits: bool) -> Result<Step, Failure> {
        let presence = Self(Watching::open(&node.0, realm)?);
        node.0.register(OpenView::Presence(presence.0.id()));
        Ok(Step::new(async move {
            if waits {
                load(presence.0.node(), || presence.0.loaded()).await?;
            }
            Ok(presence.into())
        }))
    }

    pub fn status(&self) -> JsValue {
        self.0.status().text().into()
    }

    pub fn reason(&self) -> Option<String> {
        Some(self.0.obstacle()?.text().into())
    }

    #[wasm_bindgen(js_name = missingStations)]
    pub fn missing_stations(&self) -> usize {
        self.0.missing_stations()
    }

    /// `key` is an id or a name.
    pub fn get(&self, key: &str) -> JsValue {
        let by_id = key.parse().ok().and_then(|id| self.0.get_by_id(id));
        let member = by_id.or_else(|| self.0.get(key));
        member.as_ref().map_or(JsValue::UNDEFINED, convert)
    }

    pub fn values(&self) -> Array {
        self.0.members().iter().map(convert).collect()
    }

    /// Takes the next change. Returns `undefined` if there is none yet, and `null` at the end.
    pub fn take(&self) -> JsValue {
        while let Some(next) = self.0.poll_change() {
            let (kind, subject) = match &next {
                Some(Change::Set(member)) => ("set", convert(member)),
                Some(Change::Removed(member)) => ("removed", convert(member)),
                Some(Change::Status(status)) => ("status", status.text().into()),
                Some(_) => continue,
                None => return JsValue::NULL,
            };
            return new_presence_change(kind, subject);
        }
        JsValue::UNDEFINED
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.0.node().unregister(OpenView::Presence(self.0.id()));
    }
}

fn convert(member: &Member) -> JsValue {
    new_member(
        &member.id.to_string(),
        member.name.as_deref(),
        member.state.text(),
        member.since.as_millis() as f64,
        member.reason.map(Absence::text),
    )
}
