use std::vec::Vec;

use proptest::prelude::*;

use super::*;

/// A fact, or a notice that counts `missed` of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TestItem {
    id: u64,
    missed: u64,
    notices: u64,
    bytes: usize,
}

impl TestItem {
    fn fact(id: u64) -> Self {
        Self {
            id,
            missed: 1,
            notices: 0,
            bytes: 1,
        }
    }

    fn skipped(id: u64, missed: u64) -> Self {
        Self {
            missed,
            notices: 1,
            ..Self::fact(id)
        }
    }
}

impl QueueItem for TestItem {
    type First = u64;

    fn missed(&self) -> u64 {
        self.missed
    }

    fn notices(&self) -> u64 {
        self.notices
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    /// The times are not monotonic, like a wall clock.
    fn window(&self) -> (WallMs, WallMs) {
        let from = 1000 + (self.id * 7919) % 100;
        (WallMs::new(from), WallMs::new(from + self.missed))
    }

    fn first(&self) -> Option<u64> {
        (self.notices == 0).then_some(self.id)
    }
}

fn stream(items: usize, on_full: OnFull) -> ReaderQueue<TestItem, Vec<QueueSlot<TestItem>>> {
    let slots = (0..items).map(|_| None).collect();
    ReaderQueue::new(slots, 0, usize::MAX, on_full)
}

fn drain<S: AsRef<[QueueSlot<TestItem>]> + AsMut<[QueueSlot<TestItem>]>>(
    stream: &mut ReaderQueue<TestItem, S>,
) -> Vec<Queued<TestItem, u64>> {
    core::iter::from_fn(|| stream.poll()).collect()
}

fn missed(next: &Queued<TestItem, u64>) -> Option<u64> {
    match next {
        Queued::Lagged(lagged) => Some(lagged.missed),
        _ => None,
    }
}

fn facts(ids: core::ops::RangeInclusive<u64>) -> Vec<Queued<TestItem, u64>> {
    ids.map(|id| Queued::Item(TestItem::fact(id))).collect()
}

#[test]
fn loss_is_reported_at_its_position() {
    let mut lag = stream(4, OnFull::Lag);
    let mut disconnect = stream(4, OnFull::Disconnect);
    for id in 1..=10 {
        assert_eq!(lag.push(TestItem::fact(id)), Ok(()));
        assert_eq!(disconnect.push(TestItem::fact(id)), Ok(()));
    }
    let read = drain(&mut lag);
    assert_eq!(missed(&read[0]), Some(6));
    assert_eq!(read[1..], facts(7..=10));

    let read = drain(&mut disconnect);
    assert_eq!(read[..4], facts(1..=4));
    assert!(matches!(
        read[4],
        Queued::Lagged(Lagged {
            missed: 6,
            first: Some(5),
            ..
        })
    ));
    assert_eq!(read[5..], [Queued::Ended(EndReason::LaggedOut)]);
    assert_eq!(disconnect.push(TestItem::fact(11)), Err(TestItem::fact(11)));
    assert!(disconnect.is_over());
}

#[test]
fn the_end_takes_no_slot() {
    for n in [1, 2, 3, 5, 8] {
        for more in [0, 1] {
            let mut stream = stream(n as usize, OnFull::Lag);
            for id in 1..=n + more {
                assert_eq!(stream.push(TestItem::fact(id)), Ok(()));
            }
            stream.end(EndReason::Unsubscribed);
            let read = drain(&mut stream);
            let lags: Vec<_> = read.iter().filter_map(missed).collect();
            assert_eq!(lags, [1][..more as usize]);
            assert_eq!(
                read[more as usize..][..n as usize],
                facts(1 + more..=n + more)
            );
            assert_eq!(read.last(), Some(&Queued::Ended(EndReason::Unsubscribed)));
            assert_eq!(read.len() as u64, n + more + 1);
        }
    }
}

#[test]
fn one_lagged_per_overflow_names_the_first_loss() {
    let mut stream: HeapQueue<TestItem> = ReaderQueue::with_reserve(
        QueueBounds {
            items: 4,
            reserve: 0,
            bytes: usize::MAX,
        },
        OnFull::Lag,
    );
    for id in 1..=100_000 {
        assert_eq!(stream.push(TestItem::fact(id)), Ok(()));
        assert!(stream.memory() <= 4 * size_of::<QueueSlot<TestItem>>());
    }
    let read = drain(&mut stream);
    assert!(matches!(
        read[0],
        Queued::Lagged(Lagged {
            missed: 99_996,
            notices: 0,
            first: Some(1),
            ..
        })
    ));
    assert_eq!(read[1..], facts(99_997..=100_000));
}

#[test]
fn a_reader_that_is_always_too_slow_sees_a_lagged_per_quarter_of_the_queue() {
    let mut stream = stream(1024, OnFull::Lag);
    let (mut lags, mut items, mut lost) = (0, 0, 0);
    for id in 0..100_000 {
        assert_eq!(stream.push(TestItem::fact(id)), Ok(()));
        if id % 2 == 0 {
            let next = stream.poll().unwrap();
            match missed(&next) {
                Some(missed) => (lags, lost) = (lags + 1, lost + missed),
                None => items += 1,
            }
        }
    }
    assert!(lags <= items / 100, "{lags} for {items}");
    assert_eq!(lost + items + stream.len() as u64, 100_000);
}

#[test]
fn evicted_notices_keep_their_counts() {
    let mut stream = stream(1, OnFull::Lag);
    let again = TestItem {
        id: 3,
        missed: 40,
        notices: 3,
        bytes: 1,
    };
    for thing in [
        TestItem::skipped(1, 5),
        again,
        TestItem::fact(4),
        TestItem::fact(5),
    ] {
        assert_eq!(stream.push(thing), Ok(()));
    }
    let Some(Queued::Lagged(lagged)) = stream.poll() else {
        panic!("nothing lagged");
    };
    assert_eq!((lagged.missed, lagged.notices), (46, 4));
    assert_eq!(
        lagged.first,
        Some(4),
        "the first fact, not the first notice"
    );
}

#[test]
fn pause_loses_nothing_before_its_reserve_is_spent() {
    let bounds = QueueBounds {
        items: 3,
        reserve: 2,
        bytes: 100,
    };
    let mut stream: HeapQueue<TestItem> = ReaderQueue::with_reserve(bounds, OnFull::Pause);
    for id in 1..=5 {
        assert_eq!(stream.is_full(), id > 3);
        assert_eq!(stream.push(TestItem::fact(id)), Ok(()));
    }
    assert_eq!(stream.poll(), Some(Queued::Item(TestItem::fact(1))));
    assert_eq!(stream.push(TestItem::fact(6)), Ok(()));
    assert_eq!(stream.push(TestItem::fact(7)), Ok(()), "beyond the reserve");
    let read = drain(&mut stream);
    assert_eq!(missed(&read[0]), Some(1));
    assert_eq!(read[1..], facts(3..=7));
    assert!(!stream.is_full(), "reading cures it");

    let heavy = TestItem {
        bytes: 60,
        ..TestItem::fact(1)
    };
    assert_eq!(stream.push(heavy), Ok(()));
    assert!(!stream.is_full());
    assert_eq!(stream.push(heavy), Ok(()));
    assert!(stream.is_full(), "by bytes as by items");
}

#[test]
fn single_oversized_item_is_kept() {
    let mut stream = ReaderQueue::new([const { None }; 4], 0, 10, OnFull::Lag);
    let heavy = |id| TestItem {
        bytes: 50,
        ..TestItem::fact(id)
    };
    assert_eq!(stream.push(heavy(1)), Ok(()));
    assert_eq!(stream.bytes(), 50);
    assert_eq!(stream.push(heavy(2)), Ok(()));
    assert_eq!(stream.bytes(), 50);
    let read = drain(&mut stream);
    assert_eq!(
        (missed(&read[0]), &read[1..]),
        (Some(1), &[Queued::Item(heavy(2))][..])
    );
}

#[test]
fn a_shared_budget_takes_the_oldest_and_counts_it() {
    let mut lag = stream(4, OnFull::Lag);
    let mut disconnect = stream(4, OnFull::Disconnect);
    assert!(!lag.collapse_oldest() && !disconnect.collapse_oldest());
    for id in 1..=3 {
        assert_eq!(lag.push(TestItem::fact(id)), Ok(()));
        assert_eq!(disconnect.push(TestItem::fact(id)), Ok(()));
    }
    assert!(lag.collapse_oldest() && disconnect.collapse_oldest());
    assert_eq!((lag.bytes(), disconnect.bytes()), (2, 0));
    assert_eq!(lag.peek(), None, "the notice comes first");
    let read = drain(&mut lag);
    assert_eq!((missed(&read[0]), &read[1..]), (Some(1), &facts(2..=3)[..]));
    let read = drain(&mut disconnect);
    assert_eq!(missed(&read[0]), Some(3));
    assert_eq!(read[1..], [Queued::Ended(EndReason::LaggedOut)]);
}

#[test]
fn ready_is_raised_once_and_again_after_a_drain() {
    let mut stream = stream(4, OnFull::Lag);
    assert!(!stream.take_ready());
    assert_eq!(stream.push(TestItem::fact(1)), Ok(()));
    assert!(stream.take_ready());
    assert_eq!(stream.push(TestItem::fact(2)), Ok(()));
    assert!(!stream.take_ready());
    assert!(stream.poll().is_some());
    assert_eq!(stream.push(TestItem::fact(3)), Ok(()));
    assert!(!stream.take_ready(), "not drained yet");
    drain(&mut stream);
    assert!(!stream.take_ready());
    stream.end(EndReason::Closed);
    stream.end(EndReason::Unsubscribed);
    assert!(stream.take_ready(), "the end is something to read");
    assert_eq!(drain(&mut stream), [Queued::Ended(EndReason::Closed)]);
    assert_eq!((stream.take_ready(), stream.is_over()), (false, true));
    assert_eq!(stream.push(TestItem::fact(4)), Err(TestItem::fact(4)));
}

#[derive(Clone, Debug)]
enum Step {
    Collapse,
    Poll(usize),
    Push {
        missed: u64,
        notice: bool,
        bytes: usize,
    },
}

fn script() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (1..4u64, prop::bool::weighted(0.3), 0..12usize)
            .prop_map(|(missed, notice, bytes)| Step::Push { missed, notice, bytes }),
        3 => (0..6usize).prop_map(Step::Poll),
        1 => Just(Step::Collapse),
    ];
    proptest::collection::vec(step, 0..120)
}

/// Checks that the output equals the input, with evicted runs replaced by exact counts. The limits
/// must hold after every step, and nothing may be evicted while there is room.
fn replay<S: AsRef<[QueueSlot<TestItem>]> + AsMut<[QueueSlot<TestItem>]>>(
    mut stream: ReaderQueue<TestItem, S>,
    on_full: OnFull,
    steps: &[Step],
) -> (usize, usize) {
    let bounds = stream.bounds();
    let slack = if on_full == OnFull::Pause { 2 } else { 1 };
    let mut trace: Vec<TestItem> = Vec::new();
    let mut out = Vec::new();
    let mut raised = false;
    let mut was_full = false;
    let mut collapsed = false;
    for step in steps {
        match *step {
            Step::Push {
                missed,
                notice,
                bytes,
            } => {
                let id = trace.len() as u64;
                let thing = if notice {
                    TestItem::skipped(id, missed)
                } else {
                    TestItem::fact(id)
                };
                let thing = TestItem { bytes, ..thing };
                was_full |= stream.len() >= bounds.items + bounds.reserve
                    || stream.bytes() + bytes > bounds.bytes * slack;
                match stream.push(thing) {
                    Ok(()) => trace.push(thing),
                    Err(back) => {
                        assert_eq!(back, thing);
                        assert!(stream.is_ended());
                    }
                }
            }
            Step::Poll(times) => {
                for _ in 0..times {
                    let held = stream.peek().copied();
                    let readable = stream.is_readable();
                    let next = stream.poll();
                    assert_eq!(next.is_some(), readable);
                    if let Some(held) = held {
                        assert_eq!(next, Some(Queued::Item(held)));
                    }
                    out.extend(next);
                }
                raised &= stream.is_readable();
            }
            Step::Collapse => collapsed |= stream.collapse_oldest(),
        }
        assert_eq!(stream.take_ready(), !raised && stream.is_readable());
        raised |= stream.is_readable();
        assert!(stream.len() <= bounds.items + bounds.reserve);
        assert!(stream.len() <= 1 || stream.bytes() <= bounds.bytes.saturating_mul(slack));
    }
    stream.end(EndReason::Unsubscribed);
    out.extend(drain(&mut stream));
    assert!(stream.is_over() && stream.poll().is_none());

    let mut at = 0;
    let mut lags = 0;
    let mut pending: Vec<Lagged<u64>> = Vec::new();
    for (index, next) in out.iter().enumerate() {
        match next {
            Queued::Item(thing) => {
                check_run(&trace[at..thing.id as usize], &pending);
                assert_eq!(thing, &trace[thing.id as usize]);
                at = thing.id as usize + 1;
                pending.clear();
            }
            Queued::Ended(reason) => {
                assert_eq!(index, out.len() - 1);
                let cut = on_full == OnFull::Disconnect && lags > 0;
                assert_eq!(*reason == EndReason::LaggedOut, cut);
            }
            Queued::Lagged(lagged) => {
                lags += 1;
                pending.push(*lagged);
            }
        }
    }
    check_run(&trace[at..], &pending);
    assert!(
        lags == 0 || was_full || collapsed,
        "no notice without cause"
    );
    (lags, trace.len())
}

/// Checks that the notices between two items count each evicted item exactly once, in order.
fn check_run(run: &[TestItem], lags: &[Lagged<u64>]) {
    let mut rest = run;
    for (index, lagged) in lags.iter().enumerate() {
        let counts = |n: &usize| {
            let part = &rest[..*n];
            let windows = || part.iter().map(QueueItem::window);
            *lagged
                == Lagged {
                    missed: part.iter().map(|thing| thing.missed).sum(),
                    notices: part.iter().map(|thing| thing.notices).sum(),
                    first: part.iter().find_map(QueueItem::first),
                    from: windows().map(|(from, _)| from).min().unwrap(),
                    to: windows().map(|(_, to)| to).max().unwrap(),
                }
        };
        let last = index == lags.len() - 1;
        let n = (1..=rest.len()).find(|n| counts(n) && (!last || *n == rest.len()));
        rest = &rest[n.expect("a notice that counts something else than was lost")..];
    }
    assert!(rest.is_empty(), "lost in silence: {rest:?}");
}

proptest! {
    #[test]
    fn output_equals_input_with_losses_counted(
        steps in script(), items in 1..9usize, reserve in 0..4usize, bytes in prop_oneof![Just(1_000_000usize), 10..60usize]
    ) {
        for on_full in [OnFull::Disconnect, OnFull::Lag, OnFull::Pause] {
            // Unless they are paced, the other policies use no reserve.
            let used = if on_full == OnFull::Pause { reserve } else { 0 };
            let heap = HeapQueue::with_reserve(QueueBounds { items, reserve: used, bytes }, on_full);
            let slots: Vec<_> = (0..items + used).map(|_| None).collect();
            let fixed = ReaderQueue::new(slots.into_boxed_slice(), reserve, bytes, on_full);
            prop_assert_eq!(replay(heap, on_full, &steps), replay(fixed, on_full, &steps));
        }
    }
}

#[test]
fn first_overflow_evicts_one_item() {
    for items in 1..20 {
        let mut stream = stream(items, OnFull::Lag);
        for id in 0..=items as u64 {
            assert_eq!(stream.push(TestItem::fact(id)), Ok(()));
        }
        assert_eq!(stream.len(), items);
        assert_eq!(stream.poll().as_ref().and_then(missed), Some(1));
    }
}

#[test]
fn a_stream_without_slots_counts_everything() {
    let mut stream = stream(0, OnFull::Lag);
    for id in 0..3 {
        assert_eq!(stream.push(TestItem::fact(id)), Ok(()));
    }
    assert_eq!(stream.poll().as_ref().and_then(missed), Some(3));
    assert_eq!(stream.poll(), None);
}
