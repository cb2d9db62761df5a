//! Jobs at one station.

use tidings::code::CloseReason;
use tidings::wire::Frame;
use tidings::wire::JobStep::{Refused, Returned, Taken, Wanted};
use tidings::{AccessRules, Admission, StationConfig, StationLimits};

use super::site::{NEW, OLD, SENDER, Site, job, job_on};
use crate::common::{Far, NOTHING, TOPIC, at, id_of, signer};

/// Worker 1 has an open offer of job 1, and worker 2 has not asked.
fn with_offer() -> Site {
    let mut site = Site::new();
    site.worker(1, NEW);
    site.worker(2, NEW);
    site.submit(1);
    assert_eq!(site.step(1, Wanted), ["job 1 ask 1"]);
    site
}

#[test]
fn a_job_is_routed_only_when_a_worker_has_taken_it() {
    let mut site = with_offer();
    assert_eq!(site.answers(), NOTHING);
    site.step(1, Taken);
    assert_eq!(site.answers(), ["published 1 routed"]);
    assert_eq!((site.count("admitted"), site.used("job_bytes")), (1, 0));
}

#[test]
fn a_request_allows_one_offer_and_a_return_withdraws_it() {
    let mut site = with_offer();
    site.submit(2);
    assert_eq!(site.step(1, Wanted), NOTHING);
    assert_eq!(site.step(1, Taken), NOTHING);
    assert_eq!(site.step(1, Wanted), ["job 2 ask 3"]);
    for step in [Taken, Wanted, Returned] {
        site.step(1, step);
    }
    site.submit(3);
    assert_eq!(site.step(1, Taken), NOTHING);
    assert_eq!(site.answers(), ["published 1 routed", "published 2 routed"]);
}

#[test]
fn held_jobs_leave_the_publish_window_open_and_have_a_limit_of_that_size() {
    let mut limits = StationLimits::default();
    limits.publish_window = 2;
    let mut site = Site::with(StationConfig::new(signer(100)).limits(limits));
    site.worker(1, NEW);
    (1..=3).for_each(|seq| site.submit(seq));
    assert_eq!(site.answers(), ["published 3 queue_full"]);
    site.step(1, Wanted);
    site.step(1, Taken);
    site.submit(3);
    assert_eq!(site.answers(), ["published 1 routed"]);
}

#[test]
fn the_workers_that_ask_take_turns() {
    let mut site = Site::new();
    for worker in 1..=3 {
        site.worker(worker, NEW);
        site.step(worker, Wanted);
    }
    let mut takers = Vec::new();
    for seq in 1..=6 {
        site.submit(seq);
        let worker = (1..=3).find(|it| !site.read(*it).is_empty()).unwrap();
        site.step(worker, Taken);
        site.step(worker, Wanted);
        takers.push(worker);
    }
    assert_eq!(takers, [1, 2, 3, 1, 2, 3]);
}

#[test]
fn a_worker_gets_the_oldest_job_of_all_its_topics() {
    let mut site = Site::new();
    site.connect(1, NEW);
    site.subscribe(1, "jobs/*", true);
    site.read(1);
    for (topic, seq) in [("jobs/a", 4), ("jobs/b", 2), ("jobs/a", 3), ("jobs/c", 1)] {
        site.publish(SENDER, &job_on(topic, seq));
    }
    for seq in 1..=4 {
        assert_eq!(site.step(1, Wanted), [format!("job {seq} ask {seq}")]);
        site.step(1, Taken);
    }
}

#[test]
fn a_job_goes_back_after_two_seconds_and_is_no_loss() {
    let mut site = Site::new();
    site.worker(1, NEW);
    let timers = site.used("timers");
    site.submit(1);
    assert_eq!(site.station.poll_timeout(), Some(at(2000).mono));
    site.wait(1999);
    assert_eq!(site.answers(), NOTHING);
    site.wait(1);
    assert_eq!(site.answers(), ["published 1 queue_full"]);
    let counts = ["jobs_returned", "dead_letters", "publications_refused"];
    assert_eq!(counts.map(|name| site.count(name)), [1, 0, 0]);
    assert_eq!((site.reports(), site.used("timers")), (vec![], timers));
    site.submit(1);
    assert_eq!(site.step(1, Wanted), ["job 1 ask 1"]);
}

#[test]
fn a_return_an_unsubscription_and_a_goodbye_put_the_job_back() {
    let ends: [fn(&mut Site); 3] = [
        |site| _ = site.step(1, Returned),
        |site| site.send(1, &Frame::Unsubscribe(1)),
        |site| site.goodbye(1, CloseReason::Normal),
    ];
    for end in ends {
        let mut site = with_offer();
        site.submit(2);
        end(&mut site);
        assert_eq!(site.step(2, Wanted), ["job 1 ask 1"]);
        assert_eq!((site.answers(), site.count("dead_letters")), (vec![], 0));
    }
}

#[test]
fn a_workers_refusal_is_final() {
    let mut site = with_offer();
    site.step(1, Refused);
    assert_eq!(site.step(2, Wanted), NOTHING);
    assert_eq!(site.answers(), ["published 1 worker_refused"]);
    assert_eq!(site.count("dead_letters"), 1);
}

#[test]
fn a_killed_or_frozen_worker_costs_one_job_which_nobody_repeats() {
    let faults: [fn(&mut Site); 2] = [|site| site.cut(1), |site| site.wait(3000)];
    for fault in faults {
        let mut site = with_offer();
        fault(&mut site);
        assert_eq!(site.answers(), ["published 1 unconfirmed"]);
        site.submit(1);
        site.submit(2);
        assert_eq!(site.answers(), ["published 2 unconfirmed"]);
        assert_eq!(site.step(2, Wanted), ["job 2 ask 1"]);
        assert_eq!(site.count("jobs_unconfirmed"), 1);
    }
}

#[test]
fn an_offer_lasts_three_seconds_beyond_the_round_trip() {
    let mut site = Site::new();
    let mut far = Far::connect(&mut site.station, at(0), signer(1), None, |link| {
        link.capabilities = NEW;
    });
    site.wait(600);
    far.shake_hands(&mut site.station, at(600));
    site.links.insert(1, far);
    site.subscribe(1, TOPIC, true);
    site.submit(1);
    site.step(1, Wanted);
    site.wait(3599);
    assert_eq!(site.answers(), NOTHING);
    site.wait(1);
    assert_eq!(site.answers(), ["published 1 unconfirmed"]);
}

#[test]
fn an_offer_lasts_longer_while_its_link_is_not_silent() {
    let mut site = with_offer();
    for _ in 0..12 {
        site.wait(2000);
        site.send(1, &Frame::Ping(&[0; 16]));
    }
    assert_eq!(site.answers(), NOTHING);
    site.wait(1000);
    assert_eq!(site.answers(), ["published 1 unconfirmed"]);
}

#[test]
fn a_copy_of_a_held_offered_or_taken_job_reaches_no_worker() {
    let mut site = with_offer();
    site.submit(2);
    site.submit(1);
    site.submit(2);
    let undecided = ["published 3 unconfirmed", "published 4 unconfirmed"];
    assert_eq!(site.answers(), undecided);
    site.step(1, Taken);
    site.submit(1);
    assert_eq!(site.answers(), ["published 1 routed", "published 5 routed"]);
    site.connect(SENDER, OLD);
    site.submit(2);
    assert_eq!(site.step(1, Wanted), ["job 2 ask 2"]);
    assert_eq!(site.step(2, Wanted), NOTHING);
}

#[test]
fn held_jobs_take_a_bounded_number_of_bytes() {
    let mut limits = StationLimits::default();
    (limits.publication_bytes, limits.ring_bytes) = (4096, 8 * 4096);
    let mut site = Site::with(StationConfig::new(signer(100)).limits(limits));
    site.worker(1, NEW);
    (1..=4).for_each(|seq| site.submit(seq));
    assert_eq!(site.answers(), ["published 4 queue_full"]);
    assert_eq!(site.used("job_bytes"), 3 * (job(1).len() + 1024));
    site.cut(SENDER);
    assert_eq!(site.used("job_bytes"), 0);
    assert_eq!(site.step(1, Wanted), NOTHING);
}

fn admit_only(site: &mut Site, nodes: [u64; 2]) {
    let nodes = nodes.map(|node| id_of(&signer(node)));
    let rules = AccessRules::default().admit_by_default(Admission::Nodes(nodes.into()));
    site.station.set_rules(site.now(), rules).unwrap();
}

#[test]
fn a_held_job_is_refused_if_its_sender_has_lost_its_admission() {
    let mut site = with_offer();
    site.submit(2);
    admit_only(&mut site, [1, 2]);
    assert_eq!(site.step(2, Wanted), NOTHING);
    assert_eq!(site.answers(), ["published 2 not_allowed"]);
}

#[test]
fn a_withdrawn_worker_gets_no_job_but_can_answer_its_offer() {
    let mut site = with_offer();
    site.step(2, Wanted);
    admit_only(&mut site, [SENDER, 3]);
    site.submit(2);
    assert_eq!(site.read(2), ["refused 1 not_allowed"]);
    site.step(1, Taken);
    let answers = ["published 2 no_subscriber", "published 1 routed"];
    assert_eq!(site.answers(), answers);
}

#[test]
fn a_drain_returns_the_held_jobs_and_waits_for_the_open_offers() {
    for (step, answer) in [(Taken, "routed"), (Returned, "draining")] {
        let mut site = with_offer();
        site.submit(2);
        site.station.drain(site.now());
        assert_eq!(site.answers(), ["published 2 draining"]);
        assert_eq!(site.read(1), NOTHING);
        assert_eq!(site.step(1, step), ["goodbye draining"]);
        let last = [format!("published 1 {answer}"), "goodbye draining".into()];
        assert_eq!(site.answers(), last);
    }
}

#[test]
fn a_goodbye_leaves_no_job_unanswered_that_may_run() {
    let mut site = with_offer();
    site.submit(2);
    site.station.close(site.now());
    let last = ["published 1 unconfirmed", "goodbye draining"];
    assert_eq!(site.answers(), last);
}

#[test]
fn a_job_is_pushed_if_its_sender_or_its_worker_lacks_the_capability() {
    for (sender, worker) in [(OLD, NEW), (NEW, OLD)] {
        let mut site = Site::new();
        site.connect(SENDER, sender);
        site.worker(1, worker);
        site.submit(1);
        assert_eq!(site.answers(), ["published 1 routed"]);
        assert_eq!(site.read(1), ["pushed 1"]);
    }
}

#[test]
fn a_held_job_goes_to_a_worker_without_the_capability_that_joins_later() {
    let mut site = Site::new();
    site.worker(1, NEW);
    site.submit(1);
    site.worker(2, OLD);
    site.wait(10);
    assert_eq!(site.read(2), ["pushed 1"]);
}

#[test]
fn a_job_without_a_worker_is_a_dead_letter_unless_its_sender_will_resend_it() {
    let mut site = with_offer();
    site.step(1, Taken);
    site.connect(3, NEW);
    site.subscribe(3, "**", false);
    (1..=2).for_each(|worker| site.goodbye(worker, CloseReason::Normal));
    for wait in [5000, 9999] {
        site.wait(wait);
        site.submit(2);
        assert_eq!((site.count("dead_letters"), site.reports()), (0, vec![]));
    }
    site.wait(1);
    site.submit(2);
    assert_eq!(site.reports(), ["only_readers no_worker"]);
    site.publish(SENDER, &job_on("never/served", 1));
    let counts = ["dead_letters", "dead_letters_no_subscriber"];
    assert_eq!(counts.map(|name| site.count(name)), [2, 2]);
    site.worker(4, NEW);
    site.submit(2);
    assert_eq!(site.step(4, Wanted), ["job 2 ask 1"]);
}

#[test]
fn a_job_without_a_worker_causes_a_warning_only_if_it_matches_a_reader() {
    let mut site = Site::new();
    site.submit(1);
    assert_eq!((site.count("dead_letters"), site.reports()), (1, vec![]));
    site.connect(3, NEW);
    site.subscribe(3, "**", false);
    site.submit(2);
    assert_eq!(site.reports(), ["only_readers no_worker"]);
}
