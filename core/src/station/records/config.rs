//! The settings for records and access.

use alloc::vec::Vec;

use super::rules::AccessRules;
use crate::record::Record;

#[derive(Clone, Debug, Default)]
pub(crate) struct RecordsConfig {
    pub(crate) rules: AccessRules,
    /// Whether the driver stores the records.
    pub(crate) durable: bool,
    pub(crate) initial: Vec<Record>,
}
