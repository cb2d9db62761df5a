//! Checks that stations answer publications truthfully, also at their limits.

use alloc::format;

use tidings::code::{OutcomeCode, PublishRefusal};

use super::Findings;
use crate::oracle::StationAnswer;
use crate::run::{End, Run, StreamItem};

impl Run {
    pub(super) fn check_answers(&self, found: &mut Findings) {
        for answer in &self.oracle.answers {
            let (number, station) = (answer.number, self.oracle.runs[answer.run].station);
            if answer.outcome == OutcomeCode::NoSubscriber && self.had_subscriber(answer) {
                found.add("answers", || {
                    format!("s{station} answered no_subscriber to #{number} despite a subscriber")
                });
            }
            if let Some(reason) = answer.reason
                && !self.may_refuse(station, number, reason)
            {
                found.add("answers", || {
                    format!("s{station} refused #{number} as {reason}, but nothing explains that")
                });
            }
        }
    }

    /// Whether the station held a matching subscription when it admitted the publication. For a
    /// job, only that of a worker counts.
    fn had_subscriber(&self, answer: &StationAnswer) -> bool {
        let made = &self.oracle.publications[answer.number as usize];
        let mut holds = self.oracle.holds.iter();
        holds.any(|hold| {
            let upstream = &self.oracle.upstreams[hold.upstream];
            hold.run == answer.run
                && (upstream.is_worker || !made.one)
                && self.plan.topics.matches(upstream.filter, made.topic)
                && self.oracle.admitted(hold).iter().any(|(number, at)| {
                    // A resumed subscription also lists the admissions that preceded it.
                    *number == answer.number && hold.from.is_some_and(|(from, _)| from < *at)
                    // A publication that is sent again may find that the subscriber has left.
                    && (*at == answer.asked_at || hold.to.is_none_or(|(to, _)| to > answer.asked_at))
                })
        })
    }

    /// Whether a worker that was offered a job has excluded its publisher, or has reported a loss.
    /// One that was killed may not have reported it yet.
    fn may_drop_job(&self, number: u32) -> bool {
        let key = self.oracle.publications[number as usize].key;
        self.subs.iter().enumerate().any(|(index, sub)| {
            let is_loss = |(_, told): &_| matches!(told, StreamItem::Notice(it) if it.is_loss());
            sub.is_worker
                && self.arrivals(index).contains_key(&number)
                && (sub
                    .wanted
                    .sources
                    .is_some_and(|bits| bits & (1 << key) == 0)
                    || self.is_refused(index, number)
                    || sub.items.iter().any(is_loss)
                    || matches!(sub.ended, Some((_, End::Crash))))
        })
    }

    /// Whether a limit or a worker explains a refusal. The oracle checks all other reasons.
    fn may_refuse(&self, station: usize, number: u32, reason: PublishRefusal) -> bool {
        let limits = self.station_limits(station);
        let anycast = self.oracle.publications[number as usize].one;
        match reason {
            PublishRefusal::DedupFull => limits.dedup_entries < 1024,
            PublishRefusal::WindowFull => limits.publish_window < 256,
            PublishRefusal::TooLarge => anycast || limits.publication_bytes < 512,
            PublishRefusal::TopicsFull => limits.topics < usize::from(self.plan.topics.count()),
            PublishRefusal::QueueFull => anycast,
            PublishRefusal::WorkerRefused => self.may_drop_job(number),
            _ => true,
        }
    }
}
