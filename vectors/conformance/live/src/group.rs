//! Creates the encryption key with which a conformance case tests whether a client program can
//! decrypt publications (WIRE.md section 6.1).
//!
//! A *group* is a set of topics that share such keys. The program asks for the key through
//! placeholders in its command line, which stand for a key file, or for the key and its id in hex.

use std::time::Duration;

use base16ct::lower::encode_string as hex;
use tempfile::TempDir;
use tidings::WallMs;
use tidings::code::SealPolicy;
use tidings::keyring::{KeySelector, write_answer};
use tidings_common::files::create_group_keys;

use crate::facts::{DAY_MS, Facts};
use crate::raw::Map;
use crate::wait::Checked;

pub(crate) const PLACEHOLDERS: [&str; 3] = ["{keys}", "{group_key}", "{group_key_id}"];
/// The other cases send unsealed facts.
const POLICY: SealPolicy = SealPolicy::Preferred;
const FILE: &str = "group.keys";

/// Dropping it removes its file.
pub(crate) struct Group {
    folder: TempDir,
    pub(crate) key: [u8; 32],
    pub(crate) id: [u8; 8],
}

impl Group {
    pub(crate) fn create(facts: &Facts) -> Checked<Self> {
        let (folder, rotation) = (tempfile::tempdir()?, Duration::from_millis(DAY_MS));
        let file = folder.path().join(FILE);
        let keys = create_group_keys(file, "conformance", &facts.topic, POLICY, rotation)?;
        // The core reveals a period's key only in an answer.
        let mut answer = Vec::new();
        let current = keys.periods(KeySelector::Current, WallMs::new(facts.published_at));
        let current = current.map_err(|reason| reason.text())?;
        write_answer(POLICY, &facts.topic, &current.periods, &mut answer);
        let answer = Map::parse(&answer)?;
        let mut periods = answer.get("epochs");
        periods.array();
        let period = Map::parse(periods.rest())?;
        Ok(Self {
            folder,
            key: period.get("key").bytes().unwrap_or_default().try_into()?,
            id: period.get("id").bytes().unwrap_or_default().try_into()?,
        })
    }

    /// The values of the [`PLACEHOLDERS`].
    pub(crate) fn values(&self) -> [String; 3] {
        let file = self.folder.path().join(FILE);
        [file.display().to_string(), hex(&self.key), hex(&self.id)]
    }
}
