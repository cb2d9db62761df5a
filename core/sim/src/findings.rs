//! Collects the violations that the checkers find.

use alloc::string::String;
use alloc::vec::Vec;

use super::report::Broken;

/// The violations found so far.
#[derive(Debug, Default)]
pub(super) struct Findings(Vec<Broken>);

impl Findings {
    pub(super) fn into_broken(self) -> Vec<Broken> {
        self.0
    }

    /// Records a violation. At most four are kept for each rule.
    pub(super) fn add(&mut self, rule: &'static str, how: impl FnOnce() -> String) {
        if self.0.iter().filter(|broken| broken.rule == rule).count() < 4 {
            self.0.push(Broken { rule, how: how() });
        }
    }
}
