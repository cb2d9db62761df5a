//! Wrong calls get a clear error, and change nothing.

use tidings::endpoint::Error;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::{Endpoint, Entropy, Publish, RealmId, Refusal};

use super::site::{SECOND, Site, TOPIC};

#[test]
fn an_outbox_needs_stored_epochs_some_slots_and_room() {
    let mut site = Site::new();
    for (epoch, slots, max_len, wrong) in [
        (None, 4, 512, Some("saved_epoch")),
        (Some(0), 0, 512, Some("slots")),
        (Some(0), usize::MAX, 512, Some("slots")),
        (Some(0), 4, 511, Some("max_len")),
        (Some(0), 255, 512, None),
    ] {
        let (settings, now) = (site.bed.take_over(site.device), site.now());
        let mut node = Endpoint::new(settings, epoch, now, Entropy::from_os([1; 32])).unwrap();
        match Outbox::new(&mut node, now, std::iter::repeat_n(b"", slots), max_len) {
            Err(Error::Config(error)) => assert_eq!(Some(error.setting), wrong),
            other => assert_eq!(other.err().map(|_| "another error"), wrong),
        }
    }
}

#[test]
fn the_longest_fact_that_submit_takes_has_room_for_its_signature() {
    let mut site = Site::new();
    let Err(Error::Refused(Refusal::TooLarge { limit })) = site.submit_padded(TOPIC, None, 2000)
    else {
        panic!("the fact fits");
    };
    println!(
        "{} bytes of overhead",
        site.firmware.max_len - limit as usize - TOPIC.len()
    );
    // The array, the value and the head of the padding take five bytes.
    let padding = limit as usize - 5;
    assert!(site.submit_padded(TOPIC, None, padding + 1).is_err());
    site.produce(1);
    site.bed.delay(site.device, SECOND);
    site.submit_padded(TOPIC, None, padding).unwrap();
    site.run_for(SECOND * 3 / 2);
    site.cut_power(SECOND);
    site.assert_all_arrive();
    // Without its object in the slot, the fact would have waited for the signature to expire.
    assert_eq!((site.arrivals(), site.reasons()), (vec![1, 2], vec![]));
}

#[test]
fn submit_refuses_an_anycast_a_bad_topic_and_more_facts_than_slots() {
    let mut site = Site::new();
    let (now, run) = (site.now(), site.run());
    let anycast = Publish::new(RealmId::of_name("demo"), TOPIC, &0)
        .unwrap()
        .one();
    let refused = run.outbox.submit(&run.node, now, anycast);
    assert!(matches!(refused, Err(Error::Config(_))));
    let refused = site.submit("demo/*", None);
    assert!(matches!(refused, Err(Error::Refused(Refusal::BadTopic(_)))));
    (0..4).for_each(|_| site.submit(TOPIC, None).unwrap());
    let refused = site.submit(TOPIC, None);
    assert_eq!(refused, Err(Error::Refused(Refusal::WouldBlock)));
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), [1, 2, 3, 4]);
}

#[test]
fn an_answer_of_the_wrong_kind_makes_its_request_come_again() {
    let mut site = Site::new();
    site.produce(1);
    site.submit(TOPIC, None).unwrap();
    let (now, run) = (site.now(), site.run());
    run.outbox.done();
    for _ in 0..2 {
        assert!(matches!(
            run.outbox.poll(&mut run.node, now),
            Work::Append(..)
        ));
        run.outbox.loaded(None);
    }
    site.assert_all_arrive();
    assert_eq!(site.arrivals(), [1, 2]);
}

#[test]
fn more_topics_than_the_outbox_remembers_stay_in_order() {
    let mut site = Site::new();
    for topic in (0..40).chain(0..40) {
        site.submit(&format!("demo/acme/{topic}"), None).unwrap();
        site.run_for(SECOND);
    }
    site.assert_all_arrive();
    assert_eq!(site.arrivals().len(), 80);
}
