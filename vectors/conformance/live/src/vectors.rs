//! Reads the test vectors, the JSON files of inputs and expected results that are built into the
//! command, so that conformance cases can play some of them to a client program over a socket.
//!
//! In a build without the feature `vectors`, those cases do not apply.

use serde_json::Value;

use crate::rig::Rig;
use crate::rules::{Blame, Rule};
use crate::wait::Checked;

/// The wall clock at the start of every vector, in Unix ms.
pub(crate) const NOW: u64 = 1_790_000_000_000;

/// Plays each chosen entry at a new run of the program.
pub(crate) fn play_each(
    rig: &mut Rig,
    family: &str,
    mut is_chosen: impl FnMut(&Value) -> bool,
    play: impl Fn(&mut Rig, &Value) -> Checked,
) -> Checked {
    let mut entries = entries(family)?;
    entries.retain(|entry| is_chosen(entry));
    if entries.is_empty() {
        return Err(format!("{family}.json has no entry for this case").into());
    }
    // On a busy host, the program may have given up while the entries were read.
    rig.needs_restart = true;
    for entry in &entries {
        let rule = Rule::of_vector(family, name(entry)).map_or("", |rule| rule.name);
        let scene = format!("the entry {} of {family}.json", name(entry));
        rig.scene(&scene, |rig| play(rig, entry)).under(rule)?;
    }
    Ok(())
}

#[cfg(feature = "vectors")]
pub(crate) fn entries(family: &str) -> Checked<Vec<Value>> {
    let entries = tidings_conformance::internal::entries(family);
    Ok(entries.ok_or_else(|| format!("{family}.json is not built in"))?)
}

#[cfg(not(feature = "vectors"))]
pub(crate) fn entries(_: &str) -> Checked<Vec<Value>> {
    Err(crate::wait::NotApplicable("this build lacks the feature vectors").into())
}

pub(crate) fn name(entry: &Value) -> &str {
    text(&entry["name"])
}

/// An absent text is empty.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// An absent number is 0.
pub(crate) fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

/// An absent list is empty.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn bytes(value: &Value) -> Checked<Vec<u8>> {
    Ok(base16ct::lower::decode_vec(text(value)).or(Err("a vector has invalid hex"))?)
}
