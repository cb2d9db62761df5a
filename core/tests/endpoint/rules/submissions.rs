use tidings::code::PublishRefusal;
use tidings::internal::checker::{Entry, Label, ServiceEntry, SubmissionEntry, Submitted};
use tidings::testbed::Testbed;
use tidings::{Duration, Outcome, Publish, Ticket};

use super::{Scene, TOPIC, assert_says, fact, realm};

/// Only a client can make a ticket.
pub(super) fn ticket() -> Ticket {
    let mut bed = Testbed::open();
    let (node, request) = (bed.add_node(), Publish::new(realm(), TOPIC, &0).unwrap());
    bed.with(node, |node, now| {
        node.submit_with(now, request.clone()).unwrap()
    });
    bed.with(node, |node, now| {
        node.client_mut().publish(now, request).unwrap()
    })
}

impl Scene {
    /// The pump makes a submission at the start, and its client gives it the number `seq`.
    fn submit(&mut self, id: u64, seq: u64, is_accepted: bool) {
        let request = Submitted {
            topic: TOPIC.into(),
            payload: seq,
            is_anycast: false,
            tries_for: Duration::from_secs(300),
        };
        let outcome = match is_accepted {
            true => Outcome::NoSubscriber,
            false => Outcome::Unknown,
        };
        let ticket = ticket();
        let entries = [
            Entry::Submission(SubmissionEntry::Made(id, request)),
            Entry::Published(Some(ticket), fact(seq, 0)),
            Entry::Submission(SubmissionEntry::Passed(id, ticket)),
            Entry::Settled(ticket, outcome),
        ];
        self.write(self.pump, 0, entries);
    }

    fn decide(&mut self, decision: Result<(), PublishRefusal>) {
        let (realm, of, seq) = (realm(), fact(1, 0).of, 1);
        let entry = ServiceEntry::Decided(Label { realm, of, seq }, decision);
        self.write(self.station, 0, [Entry::Service(entry)]);
    }

    fn settle(&mut self, seconds: u64, result: Result<(), &str>) {
        let entry = SubmissionEntry::Settled(0, result.map_err(String::from));
        self.write(self.pump, seconds, [Entry::Submission(entry)]);
    }
}

#[test]
fn submissions_on_a_topic_are_numbered_in_their_order() {
    let verdict = |first, second| {
        let mut site = Scene::new();
        site.submit(0, first, true);
        site.submit(1, second, true);
        site.verdict(9)
    };
    assert_eq!(verdict(1, 2), "");
    assert_says(&verdict(2, 1), "an earlier one has the number 2");
}

#[test]
fn a_success_needs_a_station_that_has_admitted_and_confirmed_the_fact() {
    let verdict = |decision, is_confirmed| {
        let mut site = Scene::new();
        site.submit(0, 1, is_confirmed);
        site.decide(decision);
        site.settle(1, Ok(()));
        site.verdict(9)
    };
    assert_eq!(verdict(Ok(()), true), "");
    assert_says(&verdict(Ok(()), false), "has succeeded");
    assert_says(
        &verdict(Err(PublishRefusal::Draining), true),
        "has succeeded",
    );
}

#[test]
fn a_submission_has_one_result() {
    let mut site = Scene::new();
    site.submit(0, 1, false);
    site.settle(1, Err("unknown"));
    assert_eq!(site.verdict(9), "");
    site.settle(2, Err("unknown"));
    assert_says(&site.verdict(9), "a second result");
}

#[test]
fn a_failure_needs_an_outage_that_lasts_until_the_node_gives_up() {
    let is_explained = |outage_s, failed_s| {
        let mut site = Scene::new();
        site.submit(0, 1, false);
        site.outage(0, outage_s);
        site.settle(failed_s, Err("unknown"));
        assert_eq!(site.verdict(9), "");
        site.checker.check_failures(&[]).is_empty()
    };
    assert!(is_explained(300, 300));
    assert!(!is_explained(300, 5));
    assert!(!is_explained(10, 300));
}

#[test]
fn a_limit_or_a_revocation_explains_a_failure() {
    let is_explained = |cause: fn(&mut Scene)| {
        let mut site = Scene::new();
        site.submit(0, 1, false);
        cause(&mut site);
        site.settle(1, Err("refused"));
        site.checker.check_failures(&[]).is_empty()
    };
    assert!(!is_explained(|_| {}));
    assert!(is_explained(
        |site| site.decide(Err(PublishRefusal::DedupFull))
    ));
    assert!(is_explained(|site| site.revoke("pump", 0)));
    assert!(!is_explained(|site| site.revoke("desk", 0)));
}
