//! The tables of a log.

use crate::store::sqlite::rows::{Table, table};

pub(super) const META: &Table = table!(1, "meta");
pub(super) const ENTRIES: &Table = table!(2, "entries");
pub(super) const SPANS: &Table = table!(3, "spans");
pub(super) const MARKS: &Table = table!(4, "marks");
pub(super) const BUCKETS: &Table = table!(5, "buckets");
