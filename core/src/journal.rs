//! What a node writes down, so that a test's checker can learn what has happened.
//!
//! A node keeps a journal only with the feature `testbed`, and only if its settings ask for one.
//! Nothing that a node does depends on its journal. Without that feature, this module has only the
//! macro `record!`, which then expands to nothing.

#[cfg(feature = "testbed")]
mod calls;
#[cfg(feature = "testbed")]
mod entries;
#[cfg(feature = "testbed")]
mod items;
#[cfg(feature = "testbed")]
mod outbox;
#[cfg(feature = "testbed")]
mod service;
#[cfg(feature = "testbed")]
mod submissions;
#[cfg(feature = "testbed")]
mod views;

#[cfg(feature = "testbed")]
pub use self::entries::{Entry, Journal, Run};
#[cfg(feature = "testbed")]
pub use self::items::{Beginning, Fact, Seen};
#[cfg(feature = "testbed")]
pub use self::outbox::OutboxEvent;
#[cfg(feature = "testbed")]
pub use self::{
    calls::CallEntry,
    service::{Label, ServiceEntry},
    submissions::{SubmissionEntry, Submitted},
    views::ViewState,
};

/// Writes one entry to the journal of a *keeper*, if it keeps one.
///
/// A keeper has the method `journal`, which returns its time and its journal. The entry is an
/// `Entry` or an `Option` of one. It is evaluated only if there is a journal, and it can name
/// the types of this module without importing them.
///
/// - `record!(keeper, entry)` uses the keeper's time.
/// - `record!(keeper, now, entry)` is for a caller that knows a later time.
/// - `record!(keeper, let copy = value)` saves what the caller is about to change or give away.
///   `copy` is an `Option`, which only a later `record!` may use.
#[cfg(feature = "testbed")]
macro_rules! record {
    ($keeper:expr, let $copy:ident = $value:expr) => {
        let $copy = $keeper.journal().1.is_kept().then(|| $value);
    };
    ($keeper:expr, $entry:expr) => {
        $crate::journal::record!($keeper, $keeper.journal().0, $entry)
    };
    ($keeper:expr, $now:expr, $entry:expr) => {
        if $keeper.journal().1.is_kept() {
            #[allow(unused_imports, reason = "an entry needs only some of them")]
            use $crate::journal::*;
            let (now, entry) = ($now, $entry);
            $keeper.journal().1.write(now, entry);
        }
    };
}

#[cfg(not(feature = "testbed"))]
macro_rules! record {
    ($($ignored:tt)*) => {};
}

pub(crate) use record;
