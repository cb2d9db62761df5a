//! Checks that tickets settle, memory stays within its limits, and timers fire only when needed.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use tidings::{Duration, Instant, Outcome};

use crate::findings::Findings;
use crate::foreign::unknown;
use crate::net::{Kind, Net};
use crate::plan::Op;
use crate::run::Run;

/// How long a publication may stay unsettled while no station answers anything.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The same for a job, which a station with that capability holds until a worker has answered.
const JOB_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a backlog may stay unsettled after an answer.
const BACKLOG_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a publication may stay unsettled in a backlog.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(60);

impl Run {
    /// Checks that each publication settles once, in time, and with a true outcome.
    pub(super) fn check_tickets(&self, found: &mut Findings) {
        for (number, made) in self.oracle.publications.iter().enumerate() {
            let client_run = &self.oracle.client_runs[made.client_run];
            let times = made.settled.len();
            if times > 1 || (times == 0 && client_run.ended.is_none()) {
                found.add("tickets", || format!("#{number} was settled {times} times"));
                continue;
            }
            let Some((at, outcome)) = made.settled.first().copied() else {
                continue;
            };
            let may_be_held = made.one && self.oracle.runs.iter().any(|run| run.has_jobs);
            let timeout = if may_be_held { JOB_TIMEOUT } else { TIMEOUT };
            // The wait for the other stations begins when resending ends.
            let since = match self.settings.resends() {
                true => self.check_resending(number, (at, outcome), found),
                false => made.at,
            };
            let mut deadline = since.saturating_add(timeout);
            for answered in &client_run.answered_at {
                if *answered <= deadline {
                    deadline = deadline.max(answered.saturating_add(BACKLOG_ANSWER_TIMEOUT));
                }
            }
            let deadline = deadline.min(since.saturating_add(BACKLOG_TIMEOUT));
            let late = at > deadline.saturating_add(Duration::from_millis(1));
            let is_link_slow = || {
                let mut links = self.progress.values();
                links.any(|link| link.explains(&self.oracle.publications, number, at))
            };
            if late && !self.sleeps() && !is_link_slow() {
                found.add("tickets", || {
                    format!("#{number} was settled after its deadline")
                });
            }
            let admitted = || {
                let mut runs = self.oracle.runs.iter();
                runs.any(|run| {
                    run.admitted
                        .iter()
                        .any(|(other, _)| *other as usize == number)
                })
            };
            let right = match outcome {
                Outcome::Cancelled => made.cancelled,
                Outcome::Routed { .. } | Outcome::NoSubscriber => admitted(),
                Outcome::Unknown => {
                    self.fault_active(made.at, at.max(made.at.saturating_add(TIMEOUT)))
                }
                Outcome::Refused(_) => true,
                other => unknown(&other),
            };
            if !right {
                found.add("tickets", || {
                    format!("#{number} was settled {outcome:?} without a cause")
                });
            }
        }
    }

    fn sleeps(&self) -> bool {
        self.plan
            .acts
            .iter()
            .any(|act| matches!(act.op, Op::SleepNode { .. }))
    }

    /// Whether a fault was active between `from` and `to`.
    fn fault_active(&self, from: Instant, to: Instant) -> bool {
        let margin = Duration::from_secs(3);
        self.fault_periods
            .iter()
            .any(|(began, ended)| *began <= to && ended.saturating_add(margin) >= from)
            || from <= self.plan.calm && to >= self.plan.calm
    }
}

/// Checks that no machine wakes much more often than its inputs and the elapsed time explain.
pub(crate) fn check_wakeups(net: &Net, found: &mut Findings) {
    let seconds = net.true_time().as_micros() / 1_000_000;
    for (index, host) in net.hosts.iter().enumerate() {
        let most = 200 + 8 * seconds + 4 * host.inputs;
        let wakeups = host.wakeups;
        if wakeups > most {
            found.add("deadlines", || {
                format!(
                    "host {index} was woken {wakeups} times in {seconds} s, with {} inputs",
                    host.inputs
                )
            });
        }
    }
}

/// Describes each table that exceeds its limit. `most` gives the bound of a host in bytes. At rest,
/// transient tables must be empty.
pub(crate) fn memory_violations(
    net: &mut Net,
    most: impl Fn(usize) -> usize,
    at_rest: bool,
) -> Vec<String> {
    let mut violations = Vec::new();
    for (host, state) in net.hosts.iter().enumerate() {
        let report = net.saboteur.report(match &state.kind {
            Some(Kind::Client(client)) => client.memory(),
            Some(Kind::Station(station)) => station.memory(),
            Some(Kind::Scripted(_)) | None => continue,
        });
        let (bytes, most) = (report.bytes(), most(host));
        if bytes > most {
            violations.push(format!(
                "host {host} keeps {bytes} bytes, at most {most} are allowed"
            ));
        }
        for line in &report.lines {
            let (name, used, capacity) = (line.name, line.used, line.capacity);
            if used > capacity {
                violations.push(format!("host {host}: {name} holds {used} of {capacity}"));
            }
            let transient = matches!(
                name,
                "tickets" | "verifications" | "held_bytes" | "read_bytes"
            );
            if at_rest && transient && used > 0 {
                violations.push(format!("host {host} at rest: {name} holds {used}"));
            }
        }
    }
    violations
}
