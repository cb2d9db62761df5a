//! Signs a *pass*, with which a member lets a non-member, such as a browser, read some topics for a
//! short time. `src/invite.ts` calls this after it has checked the arguments' types.

use tidings::WallMs;
use tidings_common::PassOptions;
use tidings_common::formats::parse;
use wasm_bindgen::prelude::*;

use crate::errors::Failure;
use crate::node::duration;

/// `since` and `life` are in milliseconds.
#[wasm_bindgen]
pub fn invite(
    site: &str,
    id: &str,
    read: Vec<String>,
    name: Option<String>,
    since: Option<f64>,
    life: Option<f64>,
) -> Result<String, Failure> {
    let mut options = PassOptions::new(read);
    (options.name, options.life) = (name, life.map(duration));
    options.since = since.map(|millis| WallMs::new(millis as u64));
    let node = parse::node_id(id).map_err(Failure::invalid)?;
    let invited = tidings_common::invite(site, node, &options);
    invited.map_err(|error| Failure::invalid(error.to_string()))
}
