use tidings::code::{DropReason, GapReason};
use tidings::internal::checker::{Entry, Fact, ViewState};
use tidings::latest::{Change, ViewId};
use tidings::testbed::Testbed;
use tidings::{Delivery, Notice, Sources, Subscribe};

use super::{Scene, TOPIC, assert_says, date, fact, id, realm};

/// The desk has opened a view. Only a client can make its id, and the fact of a change.
fn with_view() -> (Scene, ViewId, Delivery) {
    let mut bed = Testbed::open();
    let node = bed.add_node();
    bed.with(node, |node, now| {
        node.read(now, TOPIC, Sources::Open).unwrap()
    });
    bed.with(node, |node, now| node.submit(now, TOPIC, &1).unwrap());
    let view = bed.with(node, |node, now| {
        node.latest(now, TOPIC, Sources::Open).unwrap()
    });

    let (mut site, request) = (
        Scene::new(),
        Subscribe::new(realm(), TOPIC, Sources::Invited),
    );
    site.write(site.desk, 0, [Entry::ViewOpened(view, request.into())]);
    (site, view, bed.facts(node).remove(0))
}

/// A live view whose application has yet to take its changes.
fn state(id: ViewId, seconds: u64, value: Option<Fact>) -> ViewState {
    ViewState {
        id,
        clock: date(seconds),
        is_live: true,
        has_changes: true,
        values: value.into_iter().collect(),
        losses: Vec::new(),
    }
}

fn dropped(reason: DropReason, seconds: u64) -> Notice {
    Notice::Dropped {
        reason,
        count: 1,
        publishers: 1,
        from: date(seconds),
        to: date(seconds),
    }
}

#[test]
fn the_changes_add_up_to_the_values_whenever_none_waits() {
    let verdict = |is_taken: bool, is_value: bool, entry: fn(ViewState) -> Entry| {
        let (mut site, view, delivery) = with_view();
        let mut state = state(view, 1, is_value.then(|| Fact::of(&delivery)));
        state.has_changes = false;
        let change = is_taken.then(|| Entry::ViewChanged(view, Change::Set(delivery)));
        site.write(site.desk, 1, change.into_iter().chain([entry(state)]));
        site.verdict(7)
    };
    for entry in [Entry::ViewDrained, Entry::ViewUpdated] {
        assert_eq!(verdict(true, true, entry), "");
        assert_says(&verdict(false, true, entry), "no change for its value");
        assert_says(&verdict(true, false, entry), "no change for the removal");
    }
}

#[test]
fn a_value_goes_five_minutes_after_its_time_to_live() {
    let verdict = |seconds| {
        let (mut site, view, _) = with_view();
        let (ttl_ms, fact) = (Some(10_000), fact(1, 0));
        let value = Fact { ttl_ms, ..fact };
        site.checker.publish(date(0), value.clone(), true);
        let entry = Entry::ViewUpdated(state(view, seconds, Some(value)));
        site.write(site.desk, seconds, [entry]);
        site.verdict(7)
    };
    assert_eq!(verdict(311), "");
    assert_says(&verdict(312), "still has the expired number 1");
}

#[test]
fn only_a_loss_at_a_limit_explains_an_old_value() {
    let verdict = |reason| {
        let (mut site, view, _) = with_view();
        site.checker.publish(date(0), fact(1, 0), true);
        site.checker.publish(date(100), fact(2, 100), true);
        let mut state = state(view, 200, Some(fact(1, 0)));
        state.losses.push(dropped(reason, 100));
        site.write(site.desk, 200, [Entry::ViewUpdated(state)]);
        site.verdict(7)
    };
    assert_eq!(verdict(DropReason::LanesFull), "");
    assert_says(&verdict(DropReason::OutOfDate), "in place of number 2");
}

#[test]
fn an_old_value_fails_in_any_calm_period_although_a_later_one_replaces_it() {
    let verdict = |until, has_outage| {
        let (mut site, view, _) = with_view();
        site.checker.publish(date(0), fact(1, 0), true);
        site.checker.publish(date(100), fact(2, 100), true);
        if has_outage {
            site.outage(90, 150);
        }
        for (seconds, value) in [(until, fact(1, 0)), (1000, fact(2, 100))] {
            let entry = Entry::ViewUpdated(state(view, seconds, Some(value)));
            site.write(site.desk, seconds, [entry]);
        }
        site.verdict(7)
    };
    assert_eq!(verdict(150, false), "");
    assert_says(&verdict(200, false), "in place of number 2");
    assert_eq!(verdict(200, true), "");
    assert_says(&verdict(300, true), "in place of number 2");
}

/// What happens to a view after the pump has written two values.
#[derive(Clone, Copy)]
enum Event {
    Load,
    QueueLoss,
    TakeLoss,
    ShowOldValue,
    TakeRemoval,
    Drain,
}

fn verdict_after(reason: DropReason, events: &[Event]) -> String {
    let (mut site, view, _) = with_view();
    site.checker.publish(date(0), fact(1, 0), true);
    site.checker.publish(date(1), fact(2, 1), true);
    if reason == DropReason::LastRefused {
        let mut refused = fact(3, 2);
        refused.of.publisher = id("guest");
        site.checker.publish(date(2), refused, true);
    }
    let mut waiting = Vec::new();
    for (seconds, event) in (100..).step_by(100).zip(events) {
        let entry = match event {
            Event::Load => Entry::ViewLoading(view, waiting.clone()),
            Event::QueueLoss => {
                waiting.push(dropped(reason, seconds));
                continue;
            }
            Event::TakeLoss => Entry::ViewChanged(view, Change::Loss(waiting.remove(0).into())),
            Event::ShowOldValue => Entry::ViewUpdated(ViewState {
                losses: waiting.clone(),
                ..state(view, seconds, Some(fact(1, 0)))
            }),
            Event::TakeRemoval => Entry::ViewChanged(view, Change::Removed(TOPIC.into())),
            Event::Drain => Entry::ViewDrained(state(view, seconds, None)),
        };
        site.write(site.desk, seconds, [entry]);
    }
    site.verdict(7)
}

#[test]
fn a_loss_explains_an_old_value_only_from_its_report_until_the_next_load() {
    use Event::*;
    for reason in [DropReason::LanesFull, DropReason::LastRefused] {
        for right in [
            &[Load, QueueLoss, ShowOldValue, Load][..],
            &[Load, QueueLoss, TakeLoss, ShowOldValue, Load],
            &[QueueLoss, Load, QueueLoss, ShowOldValue],
            &[QueueLoss, Load, QueueLoss, TakeLoss, TakeLoss, ShowOldValue],
        ] {
            assert_eq!(verdict_after(reason, right), "");
        }
        for wrong in [
            &[ShowOldValue, QueueLoss, TakeLoss][..],
            &[QueueLoss, Load, ShowOldValue],
            &[QueueLoss, Load, TakeLoss, ShowOldValue],
            &[QueueLoss, TakeLoss, ShowOldValue, Load, ShowOldValue],
        ] {
            assert_says(&verdict_after(reason, wrong), "in place of number 2");
        }
    }
}

#[test]
fn a_loss_explains_a_removal_after_the_next_load_only_if_that_change_has_waited() {
    use Event::*;
    let verdict = |events| verdict_after(DropReason::BytesFull, events);
    assert_eq!(verdict(&[QueueLoss, TakeLoss, Drain, TakeRemoval]), "");
    assert_eq!(verdict(&[QueueLoss, TakeLoss, Load, TakeRemoval]), "");
    let late = verdict(&[QueueLoss, TakeLoss, Load, Drain, TakeRemoval]);
    assert_says(&late, "without a reason");
}

#[test]
fn a_gap_explains_only_the_removal_of_a_value_that_a_station_may_not_have_copied() {
    let verdict = |is_mesh, outage_at, gap_from| {
        let (mut site, view, _) = with_view();
        if is_mesh {
            site.checker.world.add_station(id("other station"));
        }
        site.checker.publish(date(100), fact(1, 100), true);
        site.outage(outage_at, 200);
        let gap = Notice::Gap {
            from: date(gap_from),
            to: date(200),
            reason: GapReason::Expired,
            count: None,
        };
        let changes = [Change::Loss(gap.into()), Change::Removed(TOPIC.into())];
        site.write(
            site.desk,
            200,
            changes.map(|it| Entry::ViewChanged(view, it)),
        );
        site.verdict(7)
    };
    assert_eq!(verdict(true, 100, 100), "");
    assert_says(&verdict(false, 100, 100), "without a reason");
    assert_says(&verdict(true, 150, 100), "without a reason");
    assert_says(&verdict(true, 100, 150), "without a reason");
}
