//! The settings of a station's access control: the operator's rules, the membership records with
//! which it starts, and whether the driver stores records. `StationConfig` collects them for
//! `Records::new`.

use alloc::vec::Vec;

use super::rules::AccessRules;
use crate::record::Record;

#[derive(Clone, Debug, Default)]
pub(crate) struct RecordsConfig {
    pub(crate) rules: AccessRules,
    /// Whether the driver stores the records.
    pub(crate) durable: bool,
    /// Whether the driver reads the stored records only after the start.
    pub(crate) loads_later: bool,
    pub(crate) initial: Vec<Record>,
}
