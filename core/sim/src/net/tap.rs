//! Lets a test stall and alter the output of hosts, and collects what they report.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::fmt;

use tidings::LinkError;

/// Maps whole frames to the bytes that are sent instead.
type Rewrite = Box<dyn Fn(&[u8]) -> Vec<u8> + Send + Sync>;

/// The faults that a test sets by hand. Hosts are numbered in the order of their creation.
#[derive(Default)]
#[non_exhaustive]
pub struct Tap {
    /// The first host of each pair writes nothing to the second, and dials between them fail.
    pub stalled: BTreeSet<(usize, usize)>,
    /// The hosts whose output is altered.
    pub rewrites: BTreeMap<usize, Rewrite>,
    /// The host and the reason of each diagnostic.
    pub reports: Vec<(usize, &'static str)>,
    /// The errors for which machines have rejected their input.
    pub errors: Vec<LinkError>,
}

impl Tap {
    pub(super) fn separates(&self, [a, b]: [usize; 2]) -> bool {
        self.stalled.contains(&(a, b)) || self.stalled.contains(&(b, a))
    }
}

impl fmt::Debug for Tap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut tap = f.debug_struct("Tap");
        tap.field("stalled", &self.stalled).finish_non_exhaustive()
    }
}
