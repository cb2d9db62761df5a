//! The bed's verdict on the promise, which the checker can give only when the bed has settled.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::Testbed;
use super::clock::true_date;
use super::watch::inspect;
use crate::testing::checker::{CALM_MS, Fact, Forgery, OVERDUE_MS, State, Violation};
use crate::{Notice, WallMs};

/// Why [`Testbed::check`] has failed. Its message names the rule, the reader and the fact, and
/// lists the faults before it. Times count from the start of the bed.
///
/// `Debug` writes the same message as `Display`, because `unwrap` and `main` print that form.
#[derive(Clone)]
pub struct CheckError(pub(super) String);

impl fmt::Display for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for CheckError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl core::error::Error for CheckError {}

/// Checking the promise.
impl Testbed {
    /// Whether the system has recovered, so that [`check`](Self::check) can tell what is lost.
    ///
    /// That is so when no fault has begun or ended for 30 s, each submission has its result, each
    /// reader has caught up, and each view is live. If a fact is missing even so, the bed waits a
    /// minute for it. The application may go on publishing meanwhile.
    ///
    /// A node that stays cut off never settles, so limit your wait. Ten minutes are ample after
    /// random faults. If they pass, `check` says what has not settled.
    pub fn is_settled(&self) -> bool {
        self.settled_states().is_ok()
    }

    /// Checks the promise for all nodes since the start of the bed. The
    /// [module](super#what-is-checked) lists the rules.
    ///
    /// Call it while the readers still run, because one that has ended is owed only what was
    /// overdue by then.
    ///
    /// # Errors
    /// A rule is broken, the bed has not [settled](Self::is_settled), or no fact has reached a
    /// reader or a view, so that nothing was checked.
    pub fn check(&self) -> Result<(), CheckError> {
        if let Some(breach) = self.first_breach() {
            return Err(CheckError(breach));
        }
        let Some(first) = violations(self)?.into_iter().next() else {
            return Ok(());
        };
        let faults = self.network.watch.checker.world.list_faults(first.date);
        Err(CheckError(format!("{first}.\n{faults}")))
    }

    /// The state of each node that runs, or else what has not settled.
    fn settled_states(&self) -> Result<Vec<State>, String> {
        let (watch, date) = (&self.network.watch, true_date(self.network.time()));
        let (checker, world) = (&watch.checker, &watch.checker.world);
        let calm_since = world.last_change().unwrap_or(WallMs::new(0));
        if self.faults.is_some() {
            return Err("the random faults go on; call `stop_faults`".into());
        }
        if date < calm_since.saturating_add(CALM_MS) {
            return Err("a fault has begun or ended in the last 30 s".into());
        }
        self.check_no_debt_is_doubtful()?;
        let mut states = Vec::new();
        for (host, run, handed) in watch.runs() {
            let endpoint = self.network.node(host).endpoint.as_ref();
            let own = endpoint.map(|endpoint| inspect(checker, run, endpoint));
            let name = || self.name(host);
            let Some(state) = own.or_else(|| handed.cloned()) else {
                return Err(format!(
                    "the driver of {} has not called `take_journal`",
                    name()
                ));
            };
            // A revoked member waits in vain.
            match state
                .unsettled
                .filter(|_| world.revoked(self.id(host)).is_none())
            {
                Some(reason) => return Err(format!("on {}, {reason}", name())),
                None => states.push(state),
            }
        }
        let since = |missing: &Violation| checker.awaited_since(missing).max(calm_since);
        match checker.missing(date, &states).first() {
            Some(oldest) if date < since(oldest).saturating_add(OVERDUE_MS) => Err(format!(
                "it is less than a minute since this was due: {}",
                oldest.text
            )),
            _ => Ok(states),
        }
    }
}

/// Like [`Testbed::check`], but it returns every violation, the earliest first.
///
/// # Errors
/// The bed has not settled, or nothing was checked.
pub fn violations(bed: &Testbed) -> Result<Vec<Violation>, CheckError> {
    let (checker, date) = (&bed.network.watch.checker, true_date(bed.network.time()));
    let states = bed.settled_states().map_err(|reason| {
        let faults = checker.world.list_faults(date);
        CheckError(format!("the bed has not settled: {reason}.\n{faults}"))
    })?;
    let found = checker.check_settled(date, &states);
    if found.is_empty() && !checker.has_checked_a_fact(&states) {
        let text = "nothing was checked, because no fact has reached a reader or a view";
        return Err(CheckError(text.into()));
    }
    Ok(found)
}

/// Falsifies the bed's record in each way that `Checker::falsify` describes, and leaves it as it
/// was.
///
/// # Errors
/// The honest record does not pass.
pub fn falsify(
    bed: &mut Testbed,
    forge: &dyn Fn(&Fact) -> Option<Notice>,
) -> Result<Vec<Forgery>, CheckError> {
    bed.check()?;
    let states = bed.settled_states().map_err(CheckError)?;
    let date = true_date(bed.network.time());
    Ok(bed.network.watch.checker.falsify(date, &states, forge))
}

/// The submissions that lack a result, or have failed without a cause. [`Testbed::check`] leaves
/// them out, because a test may publish what its stations do not permit.
///
/// # Errors
/// The bed has not settled.
pub fn unexplained_failures(bed: &Testbed) -> Result<Vec<Violation>, CheckError> {
    let states = bed.settled_states().map_err(CheckError)?;
    Ok(bed.network.watch.checker.check_failures(&states))
}
