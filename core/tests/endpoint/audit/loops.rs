//! The audit passes each right loop, and names the duty that each wrong one breaks.

use tidings::Duration;
use tidings::testbed::{Setup, Testbed};

use super::device::Habit::{self, *};
use super::seeds;
use super::site::{ROUNDS, Site};

const MINUTE: Duration = Duration::from_secs(60);

/// Also asserts that the story has had power cuts and traffic in both directions.
#[track_caller]
fn assert_passes(mut site: Site, habit: Habit, seed: u64) -> Site {
    if let Err(error) = site.play(seed) {
        panic!("{habit:?} fails with seed {seed}: {error}");
    }
    let (boots, orders, readings) = (site.flash.boots, site.flash.orders.len(), site.readings());
    assert!(
        boots > 2 && orders >= ROUNDS as usize / 2 && readings > 0,
        "{habit:?}, seed {seed}: {boots} boots, {orders} orders and {readings} readings"
    );
    site
}

#[track_caller]
fn assert_right(habits: &[Habit]) {
    for habit in habits {
        for seed in seeds() {
            assert_passes(Site::new(*habit), *habit, seed);
        }
    }
}

/// A seed may lack the fault that a mistake needs. Most seeds must fail, and all in this way.
#[track_caller]
fn assert_fails(habit: Habit, texts: [&str; 2]) {
    let errors = seeds().filter_map(|seed| Some((seed, Site::new(habit).play(seed).err()?)));
    let mut failures = 0;
    for (seed, error) in errors {
        let is_expected = texts.iter().all(|it| error.to_string().contains(it));
        assert!(is_expected, "{habit:?}, seed {seed}: {error}");
        failures += 1;
    }
    println!("{habit:?} fails {failures} of {} seeds", seeds().count());
    assert!(failures > seeds().count() / 2, "{habit:?} passes");
}

#[track_caller]
fn assert_breaks(duty: &str, mistakes: &[(Habit, &str)]) {
    let start = format!("the driver of device breaks its duty to {duty}: ");
    for (habit, detail) in mistakes {
        assert_fails(*habit, [&start, detail]);
    }
}

#[test]
fn a_driver_may_complete_its_writes_later() {
    assert_right(&[BuffersWrites, CompletesWritesLater]);
}

#[test]
fn a_driver_may_store_slowly_rarely_or_not_always() {
    assert_right(&[StoresSlowly, StoresRarely, FailsToStoreAtTimes]);
}

#[test]
fn a_driver_may_dial_slowly() {
    assert_right(&[DialsSlowly, BlocksWhileDialling]);
}

#[test]
fn an_application_may_hold_items_and_have_two_readers_of_one_filter() {
    assert_right(&[HoldsItems, NamesTwoReadersOfOneFilter]);
}

#[test]
fn an_application_may_pull_items_between_its_steps() {
    assert_right(&[PullsEveryOtherItem]);
}

#[test]
fn the_bed_does_not_settle_while_an_application_holds_the_last_item_of_an_old_backlog() {
    let mut site = Site::new(HoldsItems);
    site.run_for(MINUTE);
    // They take the device a minute and a half.
    let orders = Vec::from_iter(0..30);
    for order in &orders {
        site.send_order(*order);
    }
    let has_settled = (0..120).any(|_| {
        site.run_for(MINUTE / 60);
        site.bed.is_settled()
    });
    assert!(has_settled);
    site.bed.check().unwrap();
    assert_eq!(site.flash.orders, orders);
}

#[test]
fn a_driver_may_count_from_its_boot_and_ask_about_power_at_any_step() {
    assert_right(&[CountsTimeFromBoot, AsksAboutPowerAfterWaking]);
}

#[test]
fn a_plain_loop_passes_on_a_mesh_with_tls() {
    for seed in seeds() {
        let setup = Setup::private("demo/acme").stations(2).tls();
        assert_passes(Site::with(setup, Plain, Testbed::audit), Plain, seed);
    }
}

#[test]
fn a_node_without_an_audit_gets_power_cuts_but_no_short_reads() {
    for seed in seeds() {
        let site = Site::with(Setup::private("demo/acme"), Plain, |_, _| {});
        let site = assert_passes(site, Plain, seed);
        assert_eq!(site.flash.most_reads, 1);
    }
}

#[test]
fn a_position_that_is_stored_with_the_data_gives_each_order_exactly_once() {
    for seed in seeds() {
        let habit = StoresPositionWithData;
        let site = assert_passes(Site::new(habit), habit, seed);
        assert!(site.flash.most_reads > 1, "no read was short");
        assert_eq!(site.flash.orders, Vec::from_iter(0..ROUNDS), "seed {seed}");
    }
}

/// The device crashes before its first order, which then comes while it is down.
fn crash_before_the_first_order(habit: Habit) -> Site {
    let mut site = Site::new(habit);
    site.run_for(MINUTE);
    site.bed.stop(site.host);
    site.send_order(7);
    site.bed.run_for(10 * MINUTE);
    site.boot();
    site.run_for(2 * MINUTE);
    site
}

#[test]
fn exactly_once_also_needs_the_first_position() {
    let site = crash_before_the_first_order(StoresPositionWithData);
    assert_eq!(site.flash.orders, [7]);
    site.bed.check().unwrap();

    let site = crash_before_the_first_order(StoresOnlyPositionsOfFacts);
    assert_eq!(site.flash.orders, [0; 0]);
    let message = site.bed.check().unwrap_err().to_string();
    assert!(message.contains("starts without a position"), "{message}");
}

#[test]
fn a_driver_must_write_each_offered_byte_once() {
    let mistakes = [
        (TakesShortWriteAsWhole, "`wrote`"),
        (KeepsOutputOfClosedLink, "closed link"),
    ];
    assert_breaks("write each offered byte once", &mistakes);
}

#[test]
fn a_driver_must_pass_on_only_the_bytes_of_a_links_socket() {
    let mistakes = [(FeedsOldBytes, "`received`")];
    assert_breaks("pass on each byte of a link's own socket", &mistakes);
}

#[test]
fn a_driver_must_answer_each_dial() {
    assert_breaks("answer `Dial`", &[(ForgetsFailed, "`failed`")]);
}

#[test]
fn a_driver_must_report_the_end_of_a_stream_and_close_its_socket() {
    let mistakes = [(ForgetsDisconnected, "`disconnected`")];
    assert_breaks("report the end of a stream", &mistakes);
    assert_breaks("close after `Close`", &[(ForgetsClose, "socket open")]);
}

#[test]
fn a_driver_must_answer_the_store_of_an_epoch_and_of_a_first_position() {
    let mistakes = [
        (NeverAnswersEpochs, "an epoch"),
        (NeverAnswersPositions, "first position"),
    ];
    assert_breaks("answer `Store`", &mistakes);
}

#[test]
fn an_application_must_consume_each_item_before_its_commit() {
    let mistakes = [
        (CommitsBeforeProcessing, "`commit`"),
        (DropsNotices, "notices"),
    ];
    assert_breaks("consume each item before its commit", &mistakes);
    assert_breaks(
        "consume each item",
        &[(DropsNoticesAndNeverCommits, "60 s")],
    );
}

#[test]
fn a_power_cut_reveals_a_position_that_covers_an_unprocessed_fact() {
    assert_fails(
        StoresPositionBeforeProcessing,
        ["rule 6", "the driver or the application"],
    );
}

#[test]
fn an_application_must_take_changes_and_requests_until_none() {
    let mistakes = [
        (TakesOneChange, "`poll_change`"),
        (TakesOneRequest, "`poll_request`"),
        (IgnoresRequests, "`poll_request`"),
    ];
    assert_breaks("take changes and requests until `None`", &mistakes);
}

#[test]
fn a_driver_must_pass_the_present_time_and_wake_by_the_deadline() {
    let mistakes = [
        (PassesStaleTime, "`mono`"),
        (PassesMillisAsMicros, "`mono`"),
        (FreezesWallClock, "`wall`"),
    ];
    assert_breaks("pass the present time", &mistakes);
    let mistakes = [(IgnoresDeadline, "`Wait`"), (SleepsInLongTicks, "`Wait`")];
    assert_breaks("wake by the deadline", &mistakes);
}

#[test]
fn a_driver_must_poll_before_it_sleeps() {
    assert_breaks(
        "poll before it sleeps",
        &[(SleepsWithoutPolling, "`received`")],
    );
}

#[test]
fn a_test_may_pause_a_driver_and_set_its_clock_back() {
    let mut site = Site::new(Plain);
    for order in 0..5 {
        site.send_order(order);
        site.run_for(MINUTE / 6);
        site.bed.run_for(MINUTE / 6);
        site.bed.step_clock(site.host, -8_000);
    }
    site.run_for(MINUTE);
    site.bed.check().unwrap();
}

#[test]
fn a_run_must_start_with_new_entropy_and_the_stored_epoch() {
    assert_breaks("start with new entropy", &[(RepeatsEntropy, "earlier run")]);
    let mistakes = [
        (ForgetsEpoch, "bound"),
        (CallsStoredEarlyForEpochs, "durable"),
    ];
    assert_breaks("start with the stored epoch", &mistakes);
}

#[test]
fn a_reader_must_resume_from_its_own_stored_position() {
    let mistakes = [
        (ForgetsPosition, "without a position"),
        (CallsStoredEarlyForPositions, "durable"),
        (StoresTwoReadersUnderTheirFilter, "a name of its own"),
    ];
    assert_breaks("resume from the stored position", &mistakes);
}

#[test]
fn the_audit_names_both_mistakes_if_an_old_position_is_also_that_of_another_reader() {
    let error = Site::new(StoresTwoReadersUnderTheirFilter).play(24);
    let message = error.unwrap_err().to_string();
    let names_both = message.contains("a name of its own") && message.contains("durable");
    assert!(names_both, "{message}");
}

#[test]
#[should_panic = "call `audit` before `take_over`"]
fn an_audit_cannot_begin_in_the_middle_of_a_run() {
    let mut site = Site::with(Setup::private("demo/acme"), Plain, |_, _| {});
    site.bed.audit(site.host);
    site.run_for(MINUTE);
}
