//! Declares what the WebAssembly module imports from `src/bridge.ts`, so that Rust can build the
//! program's JavaScript objects, log warnings and use the sockets. None of these functions throws.

use js_sys::Array;
use tidings::Notice;
use wasm_bindgen::prelude::*;

#[wasm_bindgen(raw_module = "./bridge.js")]
extern "C" {
    #[wasm_bindgen(js_name = newFact)]
    pub(crate) fn new_fact(
        topic: &JsValue,
        payload: JsValue,
        cbor: &[u8],
        publisher: &JsValue,
        name: &JsValue,
        epoch: Option<f64>,
        seq: f64,
        published_at: f64,
        flags: u8,
    ) -> JsValue;

    /// `line` is that of `tidings sub --json`.
    #[wasm_bindgen(js_name = newNotice)]
    fn new_notice(line: &str, text: &str, is_loss: bool) -> JsValue;

    /// `subject` is the fact, the topic, the notice or the status.
    #[wasm_bindgen(js_name = newChange)]
    pub(crate) fn new_change(kind: &str, subject: JsValue) -> JsValue;

    #[wasm_bindgen(js_name = newMember)]
    pub(crate) fn new_member(
        id: &str,
        name: Option<&str>,
        state: &str,
        since: f64,
        reason: Option<&str>,
    ) -> JsValue;

    /// `subject` is the member or the status.
    #[wasm_bindgen(js_name = newPresenceChange)]
    pub(crate) fn new_presence_change(kind: &str, subject: JsValue) -> JsValue;

    /// Builds a payload from its flat form.
    pub(crate) fn unflatten(items: &[f64], text: &str, others: Array) -> JsValue;

    /// `details` alternates between names and values.
    #[wasm_bindgen(js_name = newError)]
    pub(crate) fn new_error(code: &str, message: &str, details: Array) -> JsValue;

    pub(crate) fn warn(text: &str);
}

#[wasm_bindgen]
extern "C" {
    /// The sockets of a node, by the index of their station. No method throws.
    #[wasm_bindgen(typescript_type = "import(\"./bridge.js\").Sockets")]
    pub type Sockets;

    #[wasm_bindgen(method)]
    pub(crate) fn dial(this: &Sockets, station: usize);

    /// `bytes` is valid only during the call.
    #[wasm_bindgen(method)]
    pub(crate) fn write(this: &Sockets, station: usize, bytes: &[u8]);

    #[wasm_bindgen(method, js_name = allowReading)]
    pub(crate) fn allow_reading(this: &Sockets, station: usize, is_allowed: bool);

    #[wasm_bindgen(method, js_name = hangUp)]
    pub(crate) fn hang_up(this: &Sockets, station: usize);

    /// The bytes that the socket has accepted and not yet sent.
    #[wasm_bindgen(method)]
    pub(crate) fn backlog(this: &Sockets, station: usize) -> usize;
}

/// A notice as the program sees it. `stations` names the node's stations.
pub(crate) fn notice(notice: &Notice, stations: &[String]) -> JsValue {
    let mut line = Vec::new();
    tidings_json::write_notice(&mut line, notice, stations);
    new_notice(
        &String::from_utf8_lossy(&line),
        &notice.to_string(),
        notice.is_loss(),
    )
}
