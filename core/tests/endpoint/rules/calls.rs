use tidings::call::{Call, CallError, CallId, RequestId};
use tidings::internal::checker::{CallEntry, Entry};
use tidings::testbed::Testbed;

use super::{Scene, assert_says, id, realm};

const BODY: u64 = 7;

/// The ids of a call and of its request, which only a client can make.
fn ids() -> (CallId, RequestId) {
    let mut bed = Testbed::open();
    let (pump, desk) = (bed.add_node(), bed.add_node());
    let service = bed.with(pump, |node, now| node.serve(now, realm(), "open"));
    let call = Call::new(realm(), bed.id(pump), "open", "valve");
    let call = bed.with(desk, |node, now| node.call(now, &call));
    let request = bed.with(pump, |node, _| node.poll_request(service.unwrap()));
    (call.unwrap(), request.unwrap().id)
}

/// The desk makes one call, and the pump answers each request that it takes with the body 1.
fn verdict(taken: usize, rekeyed: usize, result: Result<u64, CallError>) -> String {
    let (mut site, (call, request)) = (Scene::new(), ids());
    let began = CallEntry::Began(call, id("pump"), BODY);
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
