//! Generates or parses a node's secret key for JavaScript. The key is an object of its own, so that
//! TypeScript can store it or learn the node's id before the node starts.

use tidings::crypto::SecretKey;
use tidings_common::StartError;
use tidings_common::files::key_text;
use tidings_common::node::stored::parse_key;
use wasm_bindgen::prelude::*;

use crate::errors::Failure;

#[wasm_bindgen]
pub struct Key(pub(crate) SecretKey);

#[wasm_bindgen]
impl Key {
    /// A key that never leaves the module.
    pub fn fresh() -> Result<Self, Failure> {
        Ok(Self(tidings_common::generate_key()?))
    }

    /// The content of a new key file.
    #[wasm_bindgen(js_name = freshText)]
    pub fn fresh_text() -> Result<String, Failure> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).map_err(|_| StartError::NoRandomness)?;
        Ok(key_text(&seed).to_string())
    }

    /// The key in `text`, which is the store's entry `name`.
    pub fn parse(name: &str, text: &str) -> Result<Self, Failure> {
        let key = parse_key(text).map_err(|why| Failure::stored(name, why))?;
        Ok(Self(key))
    }

    pub fn id(&self) -> String {
        self.0.node_id().to_string()
    }
}
