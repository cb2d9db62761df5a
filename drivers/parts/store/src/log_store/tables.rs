//! Declares the SQLite tables of a station's message log, whose contents `log_store.rs` specifies.
//! `Need` says whether a commit can do without a write that damage prevents.

use crate::sqlite::file::Layout;
use crate::sqlite::rows::{PAGE_BYTES, Table, table};

pub(super) const META: &Table = table!(1, "meta");
pub(super) const ENTRIES: &Table = table!(2, "entries");
pub(super) const SPANS: &Table = table!(3, "spans");
pub(super) const MARKS: &Table = table!(4, "marks");
pub(super) const BUCKETS: &Table = table!(5, "buckets");
/// Only a log that keeps last values has these two.
pub(super) const LISTINGS: &Table = table!(6, "listings");
pub(super) const VALUES: &Table = table!(7, "kept");
/// A log of any version may have this one.
pub(super) const USAGE: &Table = table!(8, "usage");

pub(super) const LAYOUT: Layout = Layout {
    application_id: *b"tdgs",
    format: 4,
    page_bytes: PAGE_BYTES,
    tables: &[META, ENTRIES, SPANS, MARKS, BUCKETS],
};

/// The further tables of a log that keeps last values. Only such a log has the newest format.
pub(super) const KEEPING_LAYOUT: Layout = Layout {
    tables: &[LISTINGS, VALUES],
    ..LAYOUT
};

/// What a commit does when damage stops a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// It fails.
    Required,
    /// It omits the write, and records that the last values are in doubt.
    LastValues,
    /// It omits the write, which costs only space or speed.
    Optional,
}
