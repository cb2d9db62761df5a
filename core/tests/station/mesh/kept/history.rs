//! Subscriptions that start in the past.

use tidings::code::{DropReason, GapReason};
use tidings::{ClientLimits, Item, Notice, OnFull, Publish, Sources, StationConfig};

use super::*;
use crate::common::{realm, signer};
use crate::mesh::net::id;

#[test]
fn history_is_followed_by_live_traffic_without_a_hole_or_a_repeat() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 30);
    mesh.run(30 * MINUTE);
    let since = mesh.now().wall;
    mesh.publish(publisher, 30);
    for (start, first) in [
        (Start::Oldest, 1),
        (Start::Time(since), 31),
        (Start::Last, 60),
        (Start::Now, 61),
    ] {
        assert_eq!(
            replay(&mut mesh, &[0], start),
            with(&[], first..=60, &["caught_up"])
        );
    }
    let reader = reader(
        &mut mesh,
        &[0],
        open().history(Start::Oldest).queue_capacity(8),
    );
    mesh.publish(publisher, 30);
    let mut words = read_all(&mut mesh, reader);
    let marker = words
        .iter()
        .position(|word| word == "caught_up")
        .expect("a marker");
    words.remove(marker);
    assert_eq!(
        (words, (60..=68).contains(&marker)),
        (numbers(1..=90), true)
    );
}

#[test]
fn expired_facts_are_marked_and_one_with_a_time_to_live_is_only_counted() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 1);
    let (now, short) = (
        mesh.now(),
        Publish::raw(realm(), TOPIC, vec![0]).ttl(secs(60)),
    );
    mesh.client(publisher).publish(now, short).unwrap();
    mesh.run(20 * MINUTE);
    mesh.publish(publisher, 1);
    let reader = reader(&mut mesh, &[0], open().history(Start::Oldest));
    let seen = mesh.items(reader).into_iter().map(|item| match item {
        Item::Fact(fact) => Some((fact.seq(), fact.historic())),
        _ => None,
    });
    assert_eq!(
        seen.collect::<Vec<_>>(),
        [Some((1, true)), Some((3, false)), None]
    );
    assert_eq!(
        mesh.client(reader.0)
            .subscription(reader.1)
            .unwrap()
            .expired,
        1
    );
}

#[test]
fn a_saved_position_wins_and_resumes_after_days() {
    let mut mesh = keeping_for(1, 7 * 86_400);
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 3);
    let first = reader(&mut mesh, &[0], open().history(Start::Last).committing());
    assert_eq!(mesh.words(first), ["3", "caught_up"]);
    let saved = mesh.client(first.0).checkpoint(first.1).unwrap();
    mesh.publish(publisher, 3);
    mesh.ms += 3 * 24 * 60 * MINUTE;
    mesh.restart(0);
    let request = open().history(Start::Last).resume_from(&saved).unwrap();
    let second = reader(&mut mesh, &[0], request);
    assert_eq!(mesh.words(second), ["resumed", "4", "5", "6", "caught_up"]);
}

#[test]
fn a_position_that_was_saved_during_a_replay_continues_it() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    for _ in 0..3 {
        mesh.publish(publisher, 10);
        mesh.run(20 * MINUTE);
    }
    let first = reader(
        &mut mesh,
        &[0],
        open().history(Start::Oldest).committing().queue_capacity(5),
    );
    assert_eq!(mesh.words(first), numbers(1..=5));
    mesh.run(MINUTE);
    assert_eq!(mesh.words(first), numbers(6..=10));
    let saved = mesh.client(first.0).checkpoint(first.1).unwrap();
    let second = reader(
        &mut mesh,
        &[0],
        open().history(Start::Oldest).resume_from(&saved).unwrap(),
    );
    assert_eq!(
        read_all(&mut mesh, second),
        with(&["resumed"], 11..=30, &["caught_up"])
    );
}

#[test]
fn a_gap_says_that_the_retention_does_not_reach_back() {
    let mut mesh = keeping_for(1, 60);
    let (publisher, before) = (mesh.node(&[0]), mesh.now().wall);
    mesh.publish(publisher, 2);
    mesh.run(2 * MINUTE);
    let after = mesh.now().wall;
    mesh.publish(publisher, 2);
    for start in [Start::Oldest, Start::Time(after)] {
        assert_eq!(replay(&mut mesh, &[0], start), ["3", "4", "caught_up"]);
    }
    let reader = reader(&mut mesh, &[0], open().history(Start::Time(before)));
    assert_eq!(
        mesh.gaps_over(reader, tidings::Now::new(mesh.now().mono, before)),
        [GapReason::Expired.text()]
    );
}

#[test]
fn the_retention_overtakes_a_paused_replay_with_one_gap() {
    let mut mesh = keeping_for(1, 60);
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 100);
    mesh.restart(0);
    let request = open().history(Start::Oldest).on_full(OnFull::Pause);
    let reader = reader(&mut mesh, &[0], request.queue_capacity(3));
    mesh.run(2 * MINUTE);
    mesh.publish(publisher, 2);
    let words = read_all(&mut mesh, reader);
    assert_eq!(
        words.iter().filter(|word| *word == "gap").count(),
        1,
        "{words:?}"
    );
    let facts: Vec<_> = words
        .iter()
        .filter(|word| word.parse::<u64>().is_ok())
        .collect();
    assert_eq!(facts[facts.len() - 2..], ["101", "102"]);
}

#[test]
fn a_link_may_break_with_its_credit_used_up() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    mesh.publish(publisher, 40);
    mesh.run(20 * MINUTE);
    let reader = reader(
        &mut mesh,
        &[0],
        open()
            .history(Start::Oldest)
            .on_full(OnFull::Pause)
            .queue_capacity(4),
    );
    mesh.restart(0);
    mesh.run(2 * MINUTE);
    let mut expected = with(&[], 1..=4, &["interrupted", "resumed"]);
    expected.extend(with(&[], 5..=40, &["caught_up"]));
    assert_eq!(read_all(&mut mesh, reader), expected);
}

#[test]
fn a_station_that_does_not_keep_the_realm_serves_only_positions() {
    let mut mesh = MeshNet::new(1);
    for start in [Start::Oldest, Start::Last] {
        assert_eq!(replay(&mut mesh, &[0], start), ["subscription_refused"]);
    }
    assert_eq!(replay(&mut mesh, &[0], Start::Now), ["caught_up"]);

    // This station keeps another realm, so it announces the capability.
    let (mut mesh, other) = (kept(), tidings::RealmId::new([9; 32]));
    for (start, word) in [
        (Start::Oldest, "subscription_refused"),
        (Start::Now, "caught_up"),
    ] {
        let reader = reader(
            &mut mesh,
            &[0],
            Subscribe::new(other, TOPIC, Sources::Open).history(start),
        );
        assert_eq!(mesh.words(reader), [word]);
    }
}

#[test]
fn a_refused_last_value_gives_a_notice() {
    let mut mesh = kept();
    let [trusted, other] = [(); 2].map(|()| mesh.node(&[0]));
    mesh.publish(trusted, 1);
    mesh.publish(other, 1);
    let request = Subscribe::new(realm(), TOPIC, Sources::Nodes(vec![id(trusted)]));
    let reader = reader(&mut mesh, &[0], request.history(Start::Last));
    let dropped = format!("dropped {} 1", DropReason::LastRefused);
    assert_eq!(mesh.words(reader), ["last_refused", &*dropped, "caught_up"]);
}

#[test]
fn a_replay_of_more_publishers_than_lanes_delivers_each_once() {
    for is_named in [true, false] {
        let mut mesh = keeping(2, &Store::default());
        for host in (0..2).filter(|_| !is_named) {
            let config = StationConfig::new(signer(host as u64)).peer(id(1 - host));
            mesh.restart_as(host, config);
        }
        mesh.run(6000);
        for n in 0..40 {
            let publisher = mesh.node(&[n % 2]);
            mesh.publish(publisher, 1);
            mesh.run(1);
        }
        mesh.ms += 60 * MINUTE;
        mesh.run(MINUTE);
        let mut limits = ClientLimits::default();
        (limits.lanes, limits.resting_lanes) = (4, if is_named { 4 } else { 40 });
        let node = mesh.configured_node(&[0, 1], |config| config.limits(limits));
        let reader = mesh.request(node, open().history(Start::Oldest));
        mesh.run(MINUTE);
        assert_eq!(
            read_all(&mut mesh, reader),
            with(&[], [1; 40], &["caught_up"])
        );
    }
}

#[test]
fn a_station_cannot_pass_off_an_old_publication_as_new() {
    use crate::common::{Fact, Far, at};
    use tidings::wire::capability::{BATCH, CREDIT, HISTORY};
    let now = at(30 * 24 * 60 * MINUTE);
    let mut client = crate::common::client(tidings::ClientConfig::new(signer(1)).station(None));
    let mut far = Far::answer_as(
        &mut client,
        now,
        signer(100),
        tidings::StationRef(0),
        |settings| {
            settings.capabilities = BATCH | CREDIT | HISTORY;
        },
    );
    let since = now.wall.saturating_sub(60 * MINUTE);
    let reader = client
        .subscribe(now, open().history(Start::Time(since)))
        .unwrap();
    far.accept(&mut client, now, 1);
    let taken = far.event(&mut client, now, 1, 1, &Fact::numbered(1).sign(&signer(7)));
    assert_eq!(taken, Ok(tidings::Intake::Open));
    client.unsubscribe(now, reader).unwrap();
    let items = crate::common::items(&mut client, reader);
    assert!(
        matches!(&items[0], Item::Notice(notice)
        if matches!(**notice, Notice::Dropped { reason: DropReason::OutOfDate, .. })),
        "{items:?}"
    );
}

#[test]
fn the_later_of_two_overlapping_runs_of_a_key_has_the_last_value() {
    let mut mesh = kept();
    let run = |mesh: &mut MeshNet| {
        let node = mesh.configured_node(&[0], |_| tidings::ClientConfig::new(signer(99)));
        mesh.publish(node, 1);
        mesh.run(1000);
        node
    };
    let (service, _) = (run(&mut mesh), run(&mut mesh));
    mesh.publish(service, 29);
    assert_eq!(replay(&mut mesh, &[0], Start::Last), ["30", "caught_up"]);
    // What the service has published before the next run arrives after it.
    mesh.stalled.insert((service, 0));
    mesh.publish(service, 2);
    mesh.run(1000);
    run(&mut mesh);
    mesh.heal();
    assert_eq!(store(&mut mesh, 0).len(), 34);
    assert_eq!(replay(&mut mesh, &[0], Start::Last), ["1", "caught_up"]);
}

#[test]
fn a_plain_subscription_resumes_a_position_after_an_hour() {
    let mut mesh = kept();
    let request = || Subscribe::new(realm(), TOPIC, Sources::Open);
    let publisher = mesh.node(&[0]);
    let first = reader(&mut mesh, &[0], request().committing());
    mesh.items(first);
    let position = mesh.client(first.0).checkpoint(first.1).unwrap();
    mesh.cut(first.0, 0);
    mesh.publish(publisher, 10);
    mesh.run(60 * MINUTE);
    let second = reader(&mut mesh, &[0], request().resume_from(&position).unwrap());
    let expected = with(&["resumed"], 1..=10, &["caught_up"]);
    assert_eq!(read_all(&mut mesh, second), expected);
}

#[test]
fn a_plain_subscription_gets_what_was_kept_during_an_hour_without_a_link() {
    let mut mesh = kept();
    let publisher = mesh.node(&[0]);
    let reader = reader(
        &mut mesh,
        &[0],
        Subscribe::new(realm(), TOPIC, Sources::Open),
    );
    mesh.items(reader);
    mesh.cut(reader.0, 0);
    mesh.publish(publisher, 10);
    mesh.run(60 * MINUTE);
    mesh.heal();
    mesh.run(MINUTE);
    let expected = with(&["interrupted", "resumed"], 1..=10, &[]);
    assert_eq!(read_all(&mut mesh, reader), expected);
}
