use tidings::call::{Call, CallError, CallId, RequestId};
use tidings::internal::checker::{CallEntry, Entry};
use tidings::testbed::Testbed;
use tidings::{Duration, LinkId};

use super::{Scene, assert_says, id, realm};

const BODY: u64 = 7;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The ids of a call, its request and a link, which only a client can make.
fn ids() -> (CallId, RequestId, LinkId) {
    let mut bed = Testbed::open();
    let (pump, desk) = (bed.add_node(), bed.add_node());
    let service = bed.with(pump, |node, now| node.serve(now, realm(), "open"));
    let call = Call::new(realm(), bed.id(pump), "open", "valve");
    let call = bed.with(desk, |node, now| node.call(now, &call));
    let request = bed.with(pump, |node, _| node.poll_request(service.unwrap()));
    let link = bed.with(pump, |node, _| node.client().status().links[0].link);
    (call.unwrap(), request.unwrap().id, link.unwrap())
}

/// The desk makes one call, and the pump answers each request that it takes with the body 1.
fn verdict(taken: usize, rekeyed: usize, result: Result<u64, CallError>) -> String {
    let (mut site, (call, request, _)) = (Scene::new(), ids());
    let began = CallEntry::Began(call, id("pump"), BODY, TIMEOUT);
    site.write(site.desk, 0, [Entry::Call(began)]);
    for _ in 0..taken {
        let taken = CallEntry::Taken(request, id("desk"), BODY);
        let entries = [taken, CallEntry::Answered(request, Ok(1))];
        site.write(site.pump, 1, entries.map(Entry::Call));
    }
    let entries = (0..rekeyed).map(|_| CallEntry::Rekeyed(call));
    let entries = entries.chain([CallEntry::Ended(call, result)]);
    site.write(site.desk, 2, entries.map(Entry::Call));
    site.verdict(11)
}

#[test]
fn a_procedure_runs_twice_only_if_its_caller_was_sent_a_new_key() {
    assert_eq!(verdict(1, 0, Ok(1)), "");
    assert_says(&verdict(2, 0, Ok(1)), "from desk to pump has run twice");
    assert_eq!(verdict(2, 1, Ok(1)), "");
    assert_says(&verdict(3, 1, Ok(1)), "has run twice");
}

#[test]
fn a_result_that_means_not_run_is_true() {
    for error in [
        CallError::NoResponder,
        CallError::Busy,
        CallError::NoStation,
    ] {
        assert_eq!(verdict(0, 0, Err(error.clone())), "");
        assert_says(&verdict(1, 0, Err(error.clone())), "has run, although");
        assert_eq!(verdict(1, 1, Err(error)), "");
    }
    assert_eq!(verdict(1, 0, Err(CallError::TimedOut)), "");
}

#[test]
fn a_reply_is_one_that_the_procedure_has_given() {
    assert_says(&verdict(1, 0, Ok(2)), "has not given");
    assert_says(&verdict(0, 0, Ok(1)), "has not given");
}

/// Both nodes are linked, the pump replies after a second, and the call times out all the same.
/// `then` adds what has happened in between.
fn is_timeout_reported(then: impl FnOnce(&mut Scene, LinkId)) -> bool {
    let (mut site, (call, request, link)) = (Scene::new(), ids());
    let linked = CallEntry::Linked(link, id("station"));
    let began = CallEntry::Began(call, id("pump"), BODY, TIMEOUT);
    site.write(site.desk, 0, [linked.clone(), began].map(Entry::Call));
    let taken = CallEntry::Taken(request, id("desk"), BODY);
    site.write(
        site.pump,
        1,
        [linked, taken, CallEntry::Offered(request, 8)].map(Entry::Call),
    );
    then(&mut site, link);
    let ended = CallEntry::Ended(call, Err(CallError::TimedOut));
    site.write(site.desk, 30, [Entry::Call(ended)]);
    site.verdict(11).contains("although its procedure replied")
}

#[test]
fn a_reply_is_owed_if_its_service_has_a_link_well_before_the_deadline() {
    for (back_at, is_owed) in [(3, true), (28, false)] {
        let is_reported = is_timeout_reported(|site, link| {
            site.write(site.pump, 1, [Entry::Call(CallEntry::Unlinked(link))]);
            site.write(
                site.pump,
                back_at,
                [Entry::Call(CallEntry::Linked(link, id("station")))],
            );
        });
        assert_eq!(is_reported, is_owed);
    }
}

#[test]
fn a_close_or_a_crash_excuses_a_reply_but_a_finish_does_not() {
    assert!(!is_timeout_reported(|site, _| site
        .checker
        .stop_run(site.pump)));
    for finishes in [false, true] {
        let is_reported = is_timeout_reported(|site, link| {
            site.write(
                site.pump,
                1,
                finishes.then_some(Entry::Call(CallEntry::Finished)),
            );
            site.write(site.pump, 1, [Entry::Call(CallEntry::Unlinked(link))]);
        });
        assert_eq!(is_reported, finishes);
    }
}

#[test]
fn a_reply_is_not_owed_after_a_refusal_or_to_a_caller_whose_link_has_failed() {
    assert!(is_timeout_reported(|_, _| {}));
    assert!(!is_timeout_reported(|site, _| site.outage(1, 40)));
    assert!(!is_timeout_reported(|site, link| {
        site.write(site.desk, 1, [Entry::Call(CallEntry::Unlinked(link))]);
    }));
    assert!(!is_timeout_reported(|site, _| {
        site.write(site.pump, 2, [Entry::Call(CallEntry::Refused)]);
    }));
}

#[test]
fn a_reply_is_owed_to_a_caller_that_returns_within_three_times_a_shared_outage() {
    for (back_at, is_owed) in [(8, true), (12, false)] {
        let is_reported = is_timeout_reported(|site, link| {
            let unlinked = || Entry::Call(CallEntry::Unlinked(link));
            let linked = || Entry::Call(CallEntry::Linked(link, id("station")));
            let pause = Entry::Call(CallEntry::LongestPause(Duration::from_secs(8)));
            site.write(site.pump, 1, [pause, unlinked()]);
            site.write(site.desk, 1, [unlinked()]);
            site.write(site.pump, 3, [linked()]);
            site.write(site.desk, back_at, [linked()]);
        });
        assert_eq!(is_reported, is_owed);
    }
}

/// Both nodes are linked, and the desk makes a call that the pump never takes, and that times out.
/// `then` adds what has happened in between.
fn verdict_on_stop(then: impl FnOnce(&mut Scene, LinkId)) -> String {
    let (mut site, (call, _, link)) = (Scene::new(), ids());
    let linked = CallEntry::Linked(link, id("station"));
    let began = CallEntry::Began(call, id("pump"), BODY, TIMEOUT);
    let serving = [linked.clone(), CallEntry::Serving(1)];
    site.write(site.pump, 0, serving.map(Entry::Call));
    site.write(site.desk, 0, [linked, began].map(Entry::Call));
    then(&mut site, link);
    let ended = CallEntry::Ended(call, Err(CallError::TimedOut));
    site.write(site.desk, 30, [Entry::Call(ended)]);
    site.verdict(11)
}

#[test]
fn a_service_that_stops_owes_an_answer_unless_its_link_ends_before_its_finish() {
    assert_eq!(verdict_on_stop(|_, _| {}), "");
    for finishes in [false, true] {
        let verdict = verdict_on_stop(|site, link| {
            site.write(site.pump, 1, [Entry::Call(CallEntry::Serving(0))]);
            let finished = finishes.then_some(Entry::Call(CallEntry::Finished));
            site.write(site.pump, 2, finished);
            site.write(site.pump, 2, [Entry::Call(CallEntry::Unlinked(link))]);
        });
        assert_eq!(verdict.contains("its target stopped serving"), finishes);
    }
}

#[test]
fn a_finish_may_wait_long_for_its_callers_only_if_a_link_has_failed() {
    for (until, is_cut, is_reported) in [(3, false, false), (20, false, true), (20, true, false)] {
        let verdict = verdict_on_stop(|site, link| {
            site.write(site.pump, 1, [Entry::Call(CallEntry::Awaiting(true))]);
            let unlinked = is_cut.then_some(Entry::Call(CallEntry::Unlinked(link)));
            site.write(site.pump, 2, unlinked);
            site.write(site.pump, until, [Entry::Call(CallEntry::Awaiting(false))]);
        });
        assert_eq!(verdict.contains("to wait for its callers"), is_reported);
    }
}
