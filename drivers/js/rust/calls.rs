//! Request and reply for JavaScript: calling a procedure of another node, and serving one.
//!
//! A call that must wait returns a `Step`, a future that TypeScript polls.

use js_sys::Uint8Array;
use tidings::call::{Call, CallError};
use tidings_common::IncomingCall;
use tidings_common::formats::{parse, realm};
use tidings_common::node::{self as steps, Driver as _};
use tidings_common::requests::OpenService;
use wasm_bindgen::prelude::*;

use crate::driver::Driver;
use crate::errors::Failure;
use crate::node::{Node, duration, millis};
use crate::reader::sources;
use crate::step::{Step, until};

/// The step that sends a request and waits for the reply.
#[wasm_bindgen]
pub fn call(
    node: &Node,
    realm: &str,
    target: &str,
    procedure: &str,
    body: &Uint8Array,
    timeout: Option<f64>,
) -> Result<Step, Failure> {
    let realm = realm::parse(realm).map_err(Failure::invalid)?;
    let target = parse::node_id(target).map_err(Failure::invalid)?;
    let mut call = Call::new(realm, target, procedure, copy_of(body));
    let node = node.0.clone();
    if let Some(timeout) = timeout {
        call = call.timeout(duration(timeout));
    }
    Ok(Step::new(async move {
        let reply = until(steps::call(&node, &call)?).await?;
        Ok(Uint8Array::from(&reply[..]).into())
    }))
}

/// Freeing it ends the service.
#[wasm_bindgen]
pub struct Service(OpenService<Driver>);

#[wasm_bindgen]
impl Service {
    /// The step whose result is a service that a station has accepted.
    pub fn start(
        node: &Node,
        realm: &str,
        procedure: &str,
        from: JsValue,
    ) -> Result<Step, Failure> {
        let realm = realm::parse(realm).map_err(Failure::invalid)?;
        let from = (!from.is_undefined()).then(|| sources(&from)).transpose()?;
        steps::check_callers(&node.0, realm, from.as_ref())?;
        let service = OpenService::start(&node.0, realm, procedure, from)?;
        Ok(Step::new(async move {
            until(steps::service_accepted(&service)).await?;
            Ok(Self(service).into())
        }))
    }

    pub fn take(&self) -> Option<Request> {
        let node = self.0.node();
        let next = || node.poll_client(|client, now| self.0.next_request(client, now));
        std::iter::from_fn(next).find_map(|item| self.0.incoming(item).map(Request))
    }
}

/// Freeing it unanswered fails the call.
#[wasm_bindgen]
pub struct Request(IncomingCall);

#[wasm_bindgen]
impl Request {
    pub fn caller(&self) -> String {
        self.0.caller().to_string()
    }

    pub fn name(&self) -> Option<String> {
        self.0.name().map(String::from)
    }

    pub fn body(&self) -> Vec<u8> {
        self.0.body().to_vec()
    }

    #[wasm_bindgen(js_name = timeLeft)]
    pub fn time_left(&self) -> f64 {
        millis(self.0.time_left())
    }

    pub fn reply(self, body: &Uint8Array) -> Result<bool, Failure> {
        is_sent(self.0.reply(copy_of(body)))
    }

    pub fn fail(self, text: &str) -> Result<bool, Failure> {
        is_sent(self.0.fail(text))
    }
}

/// Copies at most one byte beyond the limit, which makes the node refuse the body. The module's
/// memory never shrinks, so the copy of a huge body would stay.
fn copy_of(body: &Uint8Array) -> Vec<u8> {
    body.subarray(0, tidings::call::MAX_BODY as u32 + 1)
        .to_vec()
}

fn is_sent(answered: Result<(), CallError>) -> Result<bool, Failure> {
    Ok(steps::is_answer_sent(answered)?)
}
