//! Capacities, lag, notices and allocations.

use allocation_counter::measure;
use tidings::code::GapReason;
use tidings::{Notice, WallMs};
use tidings_hub::{Error, Event, Hub, Mode, OnLag, TopicOptions};

use crate::{drain, fill, topic};

#[test]
fn lag_is_reported_in_the_stream_at_its_place() {
    for (on_lag, expected) in [
        (OnLag::DropOldest, "lag(6 from 1) 7 8 9 10 Empty"),
        (OnLag::Disconnect, "lag(6 from 1) Closed"),
    ] {
        let topic = topic(Mode::Broadcast, 4, |options| options.on_lag = on_lag);
        let mut reader = topic.subscribe().unwrap();
        fill(&topic, 1..=10);
        assert_eq!((topic.status().subscribers, topic.status().lag), (1, 10));
        assert_eq!(drain(&mut reader), expected);
    }
}

#[test]
fn capacity_is_exact_and_close_takes_no_place() {
    for capacity in [1, 2, 3, 5, 8] {
        let topic = topic(Mode::Mixed, capacity as usize, |_| ());
        let mut over = topic.subscribe().unwrap();
        fill(&topic, [0]);
        let (mut full, mut worker) = (topic.subscribe().unwrap(), topic.join("g").unwrap());
        fill(&topic, 1..=capacity);
        assert_eq!(topic.try_publish(99).unwrap_err().reason, Error::Full);
        topic.close();
        let all: String = (1..=capacity).map(|n| n.to_string() + " ").collect();
        assert_eq!(drain(&mut full), format!("{all}Closed"));
        assert_eq!(drain(&mut worker), format!("{all}Closed"));
        assert_eq!(drain(&mut over), format!("lag(1 from 1) {all}Closed"));
    }
}

#[test]
fn a_long_lag_is_one_event_and_allocates_nothing() {
    let topic = topic(Mode::Broadcast, 4, |_| ());
    let mut reader = topic.subscribe().unwrap();
    fill(&topic, 1..=4);
    assert_eq!(measure(|| fill(&topic, 5..=100_000)).count_total, 0);
    let expected = "lag(99996 from 1) 99997 99998 99999 100000 Empty";
    assert_eq!(drain(&mut reader), expected);
}

#[test]
fn queues_grow_to_their_capacity_and_then_stop_allocating() {
    const CAPACITY: usize = 600;
    let options = TopicOptions::default().capacity(CAPACITY);
    let topic = Hub::new().create("t", options).unwrap();
    let mut readers = [topic.join("g"), topic.subscribe(), topic.subscribe()].map(Result::unwrap);
    let mut events = Vec::with_capacity(CAPACITY);
    let mut cycle = || {
        while topic.try_publish([0u8; 256]).is_ok() {}
        for reader in &mut readers {
            assert_eq!(reader.try_recv_many(&mut events, 7), 7);
            assert_eq!(reader.try_recv_many(&mut events, usize::MAX), CAPACITY - 7);
            events.clear();
        }
    };
    let (held, payloads) = (measure(&mut cycle).bytes_current, 2 * CAPACITY as i64 * 256);
    assert!((payloads..=payloads * 11 / 10).contains(&held), "{held}");
    assert_eq!(measure(cycle).count_total, 0);
}

#[test]
fn every_subscriber_gets_a_notice_even_when_the_topic_is_full() {
    let topic = topic(Mode::Mixed, 2, |_| ());
    let notify = || topic.notify(WallMs::new(1), Notice::Resumed { recovered: 0 }.into());
    let (mut first, mut reader) = (topic.join("g").unwrap(), topic.subscribe().unwrap());
    for payload in [1, 2] {
        fill(&topic, [payload]);
        notify().unwrap();
    }
    let mut second = topic.join("g").unwrap();
    assert_eq!(drain(&mut reader), "1 notice 2 notice Empty");
    assert_eq!(drain(&mut second), "1 notice 2 notice Empty");
    assert_eq!(drain(&mut first), "notice notice Empty");
    assert_eq!(drain(&mut topic.join("g").unwrap()), "notice Empty");
    topic.close();
    assert_eq!(notify(), Err(Error::Closed));
}

#[test]
fn lent_events_equal_owned_events() {
    let topic = topic(Mode::Broadcast, 3, |_| ());
    let [mut owner, mut borrower] = [(); 2].map(|()| topic.subscribe().unwrap());
    fill(&topic, 1..=4);
    let notice = Notice::Resumed { recovered: 0 };
    topic.notify(WallMs::new(1), notice.into()).unwrap();
    fill(&topic, [5]);
    let (mut owned, mut lent) = (Vec::new(), Vec::new());
    for expected in [3, 2, 0] {
        assert_eq!(owner.try_recv_many(&mut owned, 3), expected);
        let count = borrower.try_recv_with(3, |event| lent.push(format!("{event:?}")));
        assert_eq!(count, expected);
    }
    assert!(owned.iter().map(|event| format!("{event:?}")).eq(lent));
}

#[test]
fn surplus_notices_merge_and_keep_their_window() {
    let topic = topic(Mode::Balanced, 1, |_| ());
    let mut worker = topic.join("g").unwrap();
    for n in 1..=100 {
        let (from, to) = (WallMs::new(n), WallMs::new(n + 1000));
        let gap = Notice::Gap {
            from,
            to,
            reason: GapReason::Lost,
            count: None,
        };
        topic.notify(to, gap.into()).unwrap();
    }
    let mut events = Vec::new();
    assert_eq!(worker.try_recv_many(&mut events, 1000), 64);
    let merged = Notice::Lagged {
        missed: 0,
        notices: 37,
        first: None,
        from: WallMs::new(1),
        to: WallMs::new(1037),
    };
    assert_eq!(events[0], Event::Notice(merged.into()));
}
