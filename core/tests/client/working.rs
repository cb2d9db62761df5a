//! How a worker asks for jobs, and answers its stations' offers.

use tidings::code::{CloseReason, ObjectFault, SourceRefusal};
use tidings::{
    Action, Answer, ClientConfig, Item, Now, Question, Ready, SourceAnswer, Sources, Subscribe,
    Turn, Verification,
};

use crate::common::{
    self, Fact, NOTHING, Node, TOPIC, asked, at, base_config, lagging, open, realm, signer,
};
use crate::worker::job;

const REFUSED: &str = "job_refused";
const RETURNED: &str = "job_returned";
const TAKEN: &str = "job_taken";
const WANTED: &str = "job_wanted";

fn signed(seq: u64) -> Vec<u8> {
    job(seq).sign(&signer(7))
}

/// A worker that has asked each of its stations once.
fn waiting_with(config: ClientConfig, links: u16, request: Subscribe) -> Node {
    let config = (0..links).fold(config, |config, _| config.station(None));
    let mut node = Node::worker(common::client(config), links, request);
    assert_eq!(node.told(0), NOTHING, "its program has not polled");
    assert_eq!(node.words(), NOTHING);
    for link in 0..links {
        assert_eq!(node.told(link.into()), [WANTED]);
    }
    node
}

fn waiting(links: u16, request: Subscribe) -> Node {
    waiting_with(base_config(signer(1)), links, request)
}

/// Polls once, which must yield a fact.
fn take(node: &mut Node) -> u64 {
    match node.client.poll_item(node.stream) {
        Some(Item::Fact(fact)) => fact.seq(),
        other => panic!("{other:?}"),
    }
}

fn actions(node: &mut Node) -> Vec<Action> {
    core::iter::from_fn(|| node.client.poll_action()).collect()
}

fn tell_verdict(node: &mut Node, millis: u64, verdict: SourceAnswer) {
    let ask = actions(node).into_iter().find_map(|action| match action {
        Action::Ask {
            ask,
            question: Question::Source(_),
            ..
        } => Some(ask),
        _ => None,
    });
    let answer = Answer::Source(verdict);
    node.client
        .answer(at(millis), ask.unwrap(), answer)
        .unwrap();
}

#[test]
fn a_worker_confirms_a_job_when_its_program_takes_it_and_asks_when_it_waits_again() {
    let mut node = waiting(1, open());
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(0), NOTHING, "one request");
    actions(&mut node);
    node.offer(1, 0, 1, &signed(1));
    let is_ready = |it: &Action| matches!(it, Action::Ready(Ready::Subscription(_)));
    assert!(actions(&mut node).iter().any(is_ready));
    let status = node.client.subscription(node.stream).unwrap();
    assert_eq!((status.queued, status.delivered), (1, 0));
    assert_eq!(node.told(0), NOTHING);

    assert_eq!(take(&mut node), 1);
    assert_eq!(node.told(0), [TAKEN]);
    assert_eq!(node.client.subscription(node.stream).unwrap().delivered, 1);
    node.time(at(10_000));
    assert_eq!(node.told(0), NOTHING, "the program is busy");
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(0), [WANTED]);
}

#[test]
fn an_untaken_job_goes_back_after_a_second_and_is_no_duplicate_when_it_comes_again() {
    let mut node = waiting(1, open());
    node.offer(0, 0, 1, &signed(1));
    node.time(at(999));
    assert_eq!(node.told(0), NOTHING);
    node.time(at(1000));
    assert_eq!(node.told(0), [RETURNED], "and it asks no more");
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(0), [WANTED]);
    node.offer(2000, 0, 2, &signed(1));
    assert_eq!(node.words(), ["1"]);
    assert_eq!(node.told(0), [TAKEN, WANTED]);
    assert_eq!(node.faults(ObjectFault::Duplicate), 0);
}

#[test]
fn a_job_that_outlives_its_time_to_live_before_the_poll_goes_back_and_the_worker_asks_again() {
    for (step, told) in [(301_000, [TAKEN, WANTED]), (301_001, [RETURNED, WANTED])] {
        let mut node = waiting(1, open());
        let command = Fact {
            ttl_ms: Some(1000),
            ..job(1)
        };
        node.offer(0, 0, 1, &command.sign(&signer(7)));
        let stepped = Now::new(at(1).mono, at(step).wall);
        assert_eq!(node.client.handle_timeout(stepped), Turn::Done);
        assert_eq!(node.words().len(), usize::from(told[0] == TAKEN));
        assert_eq!(node.told(0), told);
    }
}

#[test]
fn a_job_that_the_program_has_had_is_refused() {
    let mut node = waiting(1, open());
    node.offer(0, 0, 1, &signed(1));
    assert_eq!(node.words(), ["1"]);
    node.offer(1, 0, 2, &signed(1));
    node.offer(2, 0, 3, &signed(1));
    assert_eq!(node.words(), NOTHING);
    assert_eq!(
        node.told(0),
        [TAKEN, WANTED, REFUSED, WANTED, REFUSED, WANTED]
    );
}

#[test]
fn a_forged_job_and_one_from_another_source_are_refused_at_once() {
    let listed = Sources::Nodes(vec![common::id_of(&signer(7))]);
    let mut node = waiting(1, lagging(realm(), TOPIC, listed));
    let mut forged = signed(1);
    let middle = forged.len() - 20;
    forged[middle] ^= 1;
    for (ask, object) in (1..).zip([forged, job(1).sign(&signer(8))]) {
        node.offer(0, 0, ask, &object);
        assert_eq!(node.told(0), [REFUSED, WANTED]);
    }
    assert_eq!(node.words(), NOTHING);
}

#[test]
fn an_offer_withdraws_the_other_requests_and_one_that_has_crossed_that_is_ignored() {
    let mut node = waiting(2, open());
    node.offer(0, 0, 1, &signed(1));
    assert_eq!(node.told(1), [RETURNED]);
    assert_eq!(node.words(), ["1"]);
    assert_eq!(node.told(1), [WANTED]);

    node.offer(600, 1, 1, &signed(2));
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(1), NOTHING);
    node.offer(1200, 1, 2, &signed(2));
    assert_eq!(node.words(), ["2"]);
    assert_eq!(node.told(1), [TAKEN, WANTED]);
    assert_eq!(node.told(0), [TAKEN, WANTED, RETURNED, WANTED]);
}

#[test]
fn a_job_never_reaches_the_program_after_its_link_has_ended() {
    let mut node = waiting(2, open());
    node.offer(0, 0, 1, &signed(1));
    let link = node.links[0].id;
    (node.client.close_link(at(1), link, CloseReason::Normal)).unwrap();
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(1), [RETURNED, WANTED]);
    node.offer(2, 1, 2, &signed(1));
    assert_eq!(node.words(), ["1"]);
}

#[test]
fn a_worker_that_stops_returns_its_job_first() {
    type Stop = fn(&mut Node);
    let stops: [(Stop, &[&str]); 3] = [
        (|it| it.client.close(at(1)), &[RETURNED, "goodbye"]),
        (
            |it| it.client.unsubscribe(at(1), it.stream).unwrap(),
            &[RETURNED, "unsubscribe"],
        ),
        (|it| _ = it.client.finish(at(1), None, true), &[RETURNED]),
    ];
    for (stop, told) in stops {
        let mut node = waiting(1, open());
        node.offer(0, 0, 1, &signed(1));
        stop(&mut node);
        assert!(node.words().iter().all(|word| word == "ended"));
        assert_eq!(node.told(0), told);
        assert_eq!(node.client.unread_jobs(), 0);
    }
}

#[test]
fn a_job_waits_for_the_check_of_its_signature() {
    let config = || base_config(signer(1)).verification(Verification::Asked);
    for (millis, is_valid, words, told) in [
        (500, true, &["1"][..], &[TAKEN, WANTED]),
        (500, false, &[], &[REFUSED, WANTED]),
        (1500, true, &[], &[RETURNED, WANTED]),
    ] {
        let mut node = waiting_with(config(), 1, open());
        node.offer(0, 0, 1, &signed(1));
        // The driver keeps its question while it answers.
        let (ask, _question) = asked(&mut node.client).pop().unwrap();
        node.time(at(millis));
        let answer = Answer::Verified(is_valid);
        node.client.answer(at(millis), ask, answer).unwrap();
        assert_eq!(node.words(), words);
        assert_eq!(node.told(0), told);
    }
}

#[test]
fn a_job_whose_verdict_is_late_goes_back_and_is_taken_the_next_time() {
    let mut node = waiting(1, lagging(realm(), TOPIC, Sources::Members));
    node.offer(0, 0, 1, &signed(1));
    node.time(at(1500));
    assert_eq!(node.words(), NOTHING);
    assert_eq!(node.told(0), [RETURNED]);
    let until = at(600_000).wall;
    tell_verdict(&mut node, 1500, SourceAnswer::Admit { until });
    assert_eq!(node.told(0), [WANTED]);
    assert_eq!(node.words(), NOTHING);
    node.offer(2100, 0, 2, &signed(1));
    assert_eq!(node.words(), ["1"]);
}

#[test]
fn a_job_is_refused_when_its_verdict_refuses_its_sender() {
    let mut node = waiting(1, lagging(realm(), TOPIC, Sources::Members));
    node.offer(0, 0, 1, &signed(1));
    assert_eq!(node.told(0), NOTHING);
    tell_verdict(&mut node, 1, SourceAnswer::Refuse(SourceRefusal::NotFound));
    assert_eq!(node.told(0), [REFUSED, WANTED]);
}

#[test]
fn a_job_follows_the_queued_facts_and_can_be_committed() {
    let mut node = waiting(1, open().committing());
    node.seq(at(0), 0, 1);
    node.time(at(5000));
    node.offer(5000, 0, 1, &signed(9));
    node.seq(at(5000), 0, 2);
    assert_eq!([take(&mut node), take(&mut node)], [1, 2]);
    assert_eq!(node.told(0), NOTHING);
    let Some(Item::Fact(job)) = node.client.poll_item(node.stream) else {
        panic!("no job");
    };
    assert_eq!(job.seq(), 9);
    assert_eq!(node.told(0), [TAKEN]);
    assert!(node.client.commit(node.stream, &job).is_ok());
}

#[test]
fn a_worker_shares_its_subscription_with_nobody() {
    let mut node = waiting(1, open());
    node.client.subscribe(at(0), open().worker()).unwrap();
    assert_eq!(node.told(0), ["subscribe"]);
}

#[test]
fn a_pushed_job_withdraws_the_request_when_the_program_takes_it() {
    let mut node = waiting(1, open());
    node.fact(at(0), 0, job(1));
    assert_eq!(take(&mut node), 1);
    assert_eq!(node.told(0), [RETURNED]);
}

#[test]
fn pushed_jobs_are_counted_until_the_program_reads_them() {
    let request = open();
    let mut node = Node::new(1, request.worker());
    node.words();
    (1..=2).for_each(|seq| node.fact(at(0), 0, job(seq)));
    assert_eq!((take(&mut node), node.client.unread_jobs()), (1, 1));
    node.client.close(at(1));
    assert_eq!(node.client.unread_jobs(), 1);
    node.client.discard_items(node.stream);
    assert_eq!(node.client.unread_jobs(), 1);

    let mut node = Node::new(1, lagging(realm(), TOPIC, Sources::Members).worker());
    (1..=2).for_each(|seq| node.fact(at(0), 0, job(seq)));
    node.client.close(at(1));
    assert_eq!(node.client.unread_jobs(), 2, "they waited for a verdict");
}
