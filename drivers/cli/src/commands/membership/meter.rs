//! Prints progress lines, such as `sent 1,024 of 5,000 records`, while a membership command works
//! on many members.

use crate::terminal::format::count;
use crate::terminal::progress::Throttle;

/// Writes messages such as `sent 1,024 of 5,000 records`. Short work shows nothing.
pub(crate) struct Meter {
    verb: &'static str,
    noun: &'static str,
    done: usize,
    total: usize,
    throttle: Throttle,
}

impl Meter {
    pub(crate) fn new(verb: &'static str, total: usize, noun: &'static str) -> Self {
        Self {
            verb,
            noun,
            done: 0,
            total,
            throttle: Throttle::new(),
        }
    }

    pub(crate) fn advance(&mut self, items: usize) {
        self.done += items;
        if self.done < self.total {
            self.throttle.show_if_due(|| {
                let (done, total) = (count(self.done as u64), count(self.total as u64));
                format!("{} {done} of {total} {}", self.verb, self.noun)
            });
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.throttle.erase();
    }
}
