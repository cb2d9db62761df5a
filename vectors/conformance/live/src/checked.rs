//! `Checked`, the result of a conformance case, whose error says how the implementation under test
//! has deviated from the protocol.
//!
//! Two errors are not failures in themselves. `NotApplicable` skips the case, and `NoRoom` makes
//! the runner try it again for a limited time.

use std::error::Error;
use std::fmt;

/// The error says how the subject deviated.
pub type Checked<T = ()> = Result<T, Box<dyn Error>>;

/// Ends a case without failing it, because the subject lacks an optional feature.
#[derive(Debug)]
pub(crate) struct NotApplicable(pub(crate) &'static str);

impl fmt::Display for NotApplicable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl Error for NotApplicable {}

/// The station has refused a publication with `topics_full`. The case is run again.
#[derive(Debug)]
pub(crate) struct NoRoom;

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the station keeps answering topics_full. raise its limit on topics")
    }
}

impl Error for NoRoom {}
