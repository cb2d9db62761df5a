//! Checks the result of `tidings demo`: each subscriber must have received every published weather
//! record, or a notice of loss that covers it.

use serde_json::{Value, json};
use tidings::{Mode, Notice, WallMs};

use super::args::Sabotage;
use crate::terminal::format::count;

/// One received fact.
#[derive(Clone, Debug)]
pub(crate) struct Received {
    /// The day's index, or `None` if the payload matches no day.
    pub(crate) day: Option<usize>,
    pub(crate) late: bool,
    pub(crate) published_at: WallMs,
    /// Whether the fact was published before an outage ended and delivered after it began.
    pub(crate) recovered: bool,
}

/// Everything one subscriber received.
#[derive(Clone, Debug)]
pub(crate) struct Account {
    pub(crate) mode: Mode,
    /// Whether the subscriber reads the kept realm, where no notice excuses a missing day.
    pub(crate) is_kept: bool,
    pub(crate) facts: Vec<Received>,
    pub(crate) notices: Vec<Notice>,
    /// The subscription's own count of superseded facts.
    pub(crate) superseded: u64,
    /// Facts published up to this time count as recovered.
    recovers_until: Option<WallMs>,
}

/// The totals for one subscription.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) mode: &'static str,
    pub(crate) is_kept: bool,
    pub(crate) published: u64,
    pub(crate) delivered: u64,
    pub(crate) late: u64,
    pub(crate) superseded: u64,
    pub(crate) recovered: u64,
    /// Missing, and inside the window of a gap.
    pub(crate) in_gaps: u64,
    /// Missing, and accounted for by another notice.
    pub(crate) in_notices: u64,
    pub(crate) silently_lost: u64,
    pub(crate) twice: u64,
    pub(crate) out_of_order: u64,
    pub(crate) altered: u64,
    pub(crate) findings: Vec<String>,
}

/// The mode's name on the command line.
fn mode_name(mode: Mode) -> &'static str {
    match mode {
        Mode::AsArrives => "as_arrives",
        Mode::LatestOnly => "latest_only",
        _ => "ordered",
    }
}

impl Account {
    pub(crate) fn new(mode: Mode) -> Self {
        Self {
            mode,
            is_kept: false,
            facts: Vec::new(),
            notices: Vec::new(),
            superseded: 0,
            recovers_until: None,
        }
    }

    /// The subscriber's name on the screen.
    pub(crate) fn name(&self) -> &'static str {
        match self.is_kept {
            true => "kept",
            false => mode_name(self.mode),
        }
    }

    /// Records a fact.
    pub(crate) fn receive(&mut self, day: Option<usize>, late: bool, published_at: WallMs) {
        let recovered = self.recovers_until.is_some_and(|at| published_at < at);
        self.facts.push(Received {
            day,
            late,
            published_at,
            recovered,
        });
    }

    /// Records a notice received at wall time `now`.
    pub(crate) fn notice(&mut self, notice: Notice, now: u64) {
        match notice {
            Notice::Interrupted { .. } => self.recovers_until = Some(WallMs::new(u64::MAX)),
            Notice::Resumed { .. } => self.recovers_until = Some(WallMs::new(now)),
            Notice::Gap { .. } => self.recovers_until = None,
            _ => {}
        }
        self.notices.push(notice);
    }

    /// Corrupts the record for `--sabotage` and returns a description of the change.
    pub(crate) fn sabotage(&mut self, how: Sabotage) -> String {
        let at = self.facts.len() / 2;
        let Some(next) = self.facts.get(at + 1).cloned() else {
            return "nothing, too little was received".to_owned();
        };
        match how {
            Sabotage::Drop => {
                self.facts.remove(at);
                format!("one received day removed from {}", self.name())
            }
            Sabotage::Dup => {
                self.facts.insert(at + 1, next);
                format!("one received day duplicated in {}", self.name())
            }
            Sabotage::Swap => {
                self.facts.swap(at, at + 1);
                format!("two received days swapped in {}", self.name())
            }
        }
    }

    /// Accounts for the first `published` days. `dates` labels them in findings.
    pub(crate) fn close(&self, published: usize, dates: &[&str]) -> Row {
        let mut row = Row {
            name: self.name(),
            mode: mode_name(self.mode),
            is_kept: self.is_kept,
            published: published as u64,
            ..Row::default()
        };
        let mut seen: Vec<Option<WallMs>> = vec![None; published];
        let mut newest = None;
        for fact in &self.facts {
            let Some((day, seen)) = fact.day.and_then(|day| Some((day, seen.get_mut(day)?))) else {
                row.altered += 1;
                continue;
            };
            if seen.replace(fact.published_at).is_some() {
                row.twice += 1;
                row.findings
                    .push(format!("{}: {} arrived twice", row.name, dates[day]));
                continue;
            }
            row.delivered += 1;
            row.late += u64::from(fact.late);
            row.recovered += u64::from(fact.recovered);
            if newest.is_some_and(|newest| day < newest)
                && !fact.late
                && self.mode != Mode::AsArrives
            {
                row.out_of_order += 1;
                row.findings
                    .push(format!("{}: {} arrived out of order", row.name, dates[day]));
            }
            newest = newest.max(Some(day));
        }
        let mut uncounted = self.uncounted();
        for (day, _) in seen.iter().enumerate().filter(|(_, seen)| seen.is_none()) {
            if self.is_in_gap(day, &seen) {
                row.in_gaps += 1;
            } else if self.is_skipped(day) {
                row.in_notices += 1;
            } else if self.mode == Mode::LatestOnly && newest.is_some_and(|newest| day < newest) {
                row.superseded += 1;
            } else if uncounted > 0 {
                uncounted -= 1;
                row.in_notices += 1;
            } else {
                row.silently_lost += 1;
                row.findings.push(format!(
                    "{}: {} is missing without a notice",
                    row.name, dates[day]
                ));
            }
        }
        let noticed = row.in_gaps + row.in_notices;
        if self.is_kept && noticed > 0 {
            row.findings.push(format!(
                "{}: {} days are missing from a kept realm",
                row.name,
                count(noticed)
            ));
        }
        if row.altered > 0 {
            row.findings.push(format!(
                "{}: {} facts are not in the data set",
                row.name,
                count(row.altered)
            ));
        }
        // A day inside a gap may also have been superseded.
        let superseded = row.superseded..=row.superseded + row.in_gaps;
        if self.mode == Mode::LatestOnly && !superseded.contains(&self.superseded) {
            row.findings.push(format!(
                "{}: {} days are missing as superseded, the subscription counted {}",
                row.name,
                count(row.superseded),
                count(self.superseded)
            ));
        }
        row
    }

    /// The number of facts that notices count without identifying.
    fn uncounted(&self) -> u64 {
        let told = self.notices.iter().map(|notice| match notice {
            Notice::Conflict { count, .. } | Notice::Dropped { count, .. } => *count,
            Notice::Lagged { missed, .. } => *missed,
            _ => 0,
        });
        told.fold(0, u64::saturating_add)
    }

    /// Whether a `Skipped` notice covers the day. Its sequence number is its index plus one.
    fn is_skipped(&self, day: usize) -> bool {
        let seq = day as u64 + 1;
        self.notices.iter().any(|notice| match notice {
            Notice::Skipped { first, last, .. } => (*first..=*last).contains(&seq),
            _ => false,
        })
    }

    /// Whether a gap covers the day, judged by the times of its received neighbours.
    fn is_in_gap(&self, day: usize, seen: &[Option<WallMs>]) -> bool {
        let before = seen[..day].iter().rev().find_map(|at| *at);
        let after = seen[day..].iter().find_map(|at| *at);
        self.notices.iter().any(|notice| match notice {
            Notice::Gap { from, to, .. } => {
                before.is_none_or(|before| before <= *to)
                    && after.is_none_or(|after| after >= *from)
            }
            _ => false,
        })
    }
}

impl Row {
    /// Whether everything is accounted for, once and in order.
    pub(crate) fn balances(&self) -> bool {
        let told = self.in_gaps + self.in_notices;
        let accounted = self.delivered + self.superseded + told + self.silently_lost;
        self.findings.is_empty() && self.silently_lost == 0 && accounted == self.published
    }

    /// The row as `--json` prints it.
    pub(crate) fn json(&self) -> Value {
        json!({
            "mode": self.mode,
            "published": self.published,
            "delivered": self.delivered,
            "late": self.late,
            "recovered": self.recovered,
            "superseded": self.superseded,
            "in_gaps": self.in_gaps,
            "in_notices": self.in_notices,
            "silently_lost": self.silently_lost,
            "twice": self.twice,
            "out_of_order": self.out_of_order,
            "altered": self.altered,
            "balances": self.balances(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATES: [&str; 6] = ["d0", "d1", "d2", "d3", "d4", "d5"];

    fn account(mode: Mode, days: &[usize]) -> Account {
        let facts = days.iter().map(|day| Received {
            day: Some(*day),
            late: false,
            published_at: WallMs::new(1000 + *day as u64 * 10),
            recovered: false,
        });
        Account {
            facts: facts.collect(),
            ..Account::new(mode)
        }
    }

    fn numbering() -> tidings::SequenceId {
        tidings::SequenceId {
            publisher: tidings::NodeId::new([1; 32]),
            topic: "demo/x".to_owned(),
            epoch: 1,
        }
    }

    #[test]
    fn all_days_once_balance_in_every_mode() {
        for mode in [Mode::Ordered, Mode::LatestOnly, Mode::AsArrives] {
            assert!(
                account(mode, &[0, 1, 2, 3, 4, 5])
                    .close(6, &DATES)
                    .balances()
            );
        }
    }

    #[test]
    fn every_sabotage_is_found() {
        for how in [Sabotage::Drop, Sabotage::Dup, Sabotage::Swap] {
            let mut sabotaged = account(Mode::Ordered, &[0, 1, 2, 3, 4, 5]);
            sabotaged.sabotage(how);
            let row = sabotaged.close(6, &DATES);
            assert!(!row.balances(), "{how:?}");
            assert!(!row.findings.is_empty(), "{how:?}");
        }
    }

    #[test]
    fn a_day_missing_without_notice_is_silently_lost() {
        for mode in [Mode::Ordered, Mode::AsArrives] {
            assert_eq!(
                account(mode, &[0, 1, 3, 4, 5])
                    .close(6, &DATES)
                    .silently_lost,
                1
            );
        }
        assert_eq!(
            account(Mode::LatestOnly, &[0, 1, 2])
                .close(6, &DATES)
                .silently_lost,
            3
        );
    }

    #[test]
    fn superseded_days_are_compared_with_what_the_subscription_counted() {
        let mut latest = account(Mode::LatestOnly, &[0, 2, 5]);
        assert!(!latest.close(6, &DATES).balances());
        latest.superseded = 3;
        assert!(latest.close(6, &DATES).balances());
    }

    #[test]
    fn notices_account_for_what_they_name_and_no_more() {
        let mut account = account(Mode::Ordered, &[0, 3, 4, 5]);
        account.notices.push(Notice::Skipped {
            of: numbering(),
            first: 2,
            last: 2,
        });
        let row = account.close(6, &DATES);
        assert_eq!((row.in_notices, row.silently_lost), (1, 1));
        account.notices.push(Notice::Gap {
            from: WallMs::new(1015),
            to: WallMs::new(1025),
            reason: tidings::code::GapReason::Lost,
            count: None,
        });
        let row = account.close(6, &DATES);
        // The gap began between the neighbours of both.
        assert_eq!((row.in_gaps, row.in_notices), (2, 0));
        assert!(row.balances());
    }

    #[test]
    fn no_notice_excuses_a_missing_day_in_the_kept_realm() {
        let mut account = account(Mode::Ordered, &[0, 2, 3, 4, 5]);
        account.notices.push(Notice::Skipped {
            of: numbering(),
            first: 2,
            last: 2,
        });
        assert!(account.close(6, &DATES).balances());
        account.is_kept = true;
        assert!(!account.close(6, &DATES).balances());
    }

    #[test]
    fn facts_delayed_by_an_outage_count_as_recovered() {
        let mut account = Account::new(Mode::Ordered);
        account.receive(Some(0), false, WallMs::new(1000));
        let interrupted = Notice::Interrupted {
            from: WallMs::new(1001),
            reason: tidings::code::CloseReason::Io,
        };
        account.notice(interrupted, 1014);
        // The first station to reconnect delivers before the others have answered.
        account.receive(Some(1), false, WallMs::new(1005));
        account.notice(Notice::Resumed { recovered: 2 }, 1015);
        account.receive(Some(2), false, WallMs::new(1010));
        account.receive(Some(3), false, WallMs::new(1020));
        let row = account.close(4, &DATES);
        assert_eq!((row.recovered, row.delivered), (2, 4));
        assert!(row.balances());
    }

    #[test]
    fn out_of_order_counts_unless_late_or_as_it_arrives() {
        assert_eq!(
            account(Mode::Ordered, &[0, 2, 1, 3, 4, 5])
                .close(6, &DATES)
                .out_of_order,
            1
        );
        assert!(
            account(Mode::AsArrives, &[0, 2, 1, 3, 4, 5])
                .close(6, &DATES)
                .balances()
        );
        let mut late = account(Mode::Ordered, &[0, 2, 1, 3, 4, 5]);
        late.facts[2].late = true;
        assert!(late.close(6, &DATES).balances());
    }

    #[test]
    fn an_altered_day_is_found() {
        let mut altered = account(Mode::Ordered, &[0, 1, 2, 3, 4, 5]);
        altered.facts[5].day = None;
        let row = altered.close(6, &DATES);
        assert_eq!((row.altered, row.silently_lost), (1, 1));
    }
}
