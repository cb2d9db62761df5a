//! Realm calls, dead letters, and the isolation of stations.

use tidings::DeadLetterReason;
use tidings::wire::Frame;

use crate::common::{Fact, Far, TOPIC, at, counter, realm, signer, station};
use crate::mesh::net::{MeshNet, id, limits, member};

#[test]
fn realms_and_topics_are_listed_per_station() {
    let mut mesh = MeshNet::of([member(0, 0), member(1, 0)]);
    let (host, _) = mesh.reader(&[0]);
    mesh.subscribe(host, "weather/**");
    mesh.run(0);
    mesh.send(host, 1, "weather/b", false);
    let topics = mesh.stations[0].topics(realm());
    let listed: Vec<_> = topics
        .iter()
        .map(|topic| (&*topic.name, topic.subscribers))
        .collect();
    assert_eq!(listed, [("weather/**", 1), (TOPIC, 2), ("weather/b", 1)]);
    assert_eq!(mesh.stations[1].realms(), []);

    let before = mesh.stations[0].realm(realm()).expect("open");
    assert_eq!(
        (before.pinned, before.filters, before.topics),
        (false, 2, 1)
    );
    mesh.stations[0].pin_realm(realm());
    let now = mesh.now();
    assert_eq!(mesh.client(host).unsubscribe_all(now), 2);
    mesh.run(130_000);
    let after = &mesh.stations[0].realms()[0];
    assert_eq!(
        (after.pinned, after.filters, after.position.run),
        (true, 0, before.position.run)
    );
}

#[test]
fn dead_letters_are_bounded_counted_and_optional() {
    for capacity in [2, 0] {
        let station = &mut station(member(0, 0).limits(limits(|l| l.dead_letters = capacity)));
        let mut node = Far::dial(station, at(0), signer(7));
        let object = |seq| Fact::numbered(seq).sign(&signer(7));
        for seq in 1..=3 {
            assert!(node.publish(station, at(0), seq, &object(seq)).is_ok());
        }
        assert!(node.frame(station, at(0), &Frame::Unknown("novel")).is_ok());
        let letters: Vec<_> = std::iter::from_fn(|| station.poll_dead_letter())
            .map(|letter| {
                (
                    letter.reason,
                    letter.origin,
                    letter.subject,
                    letter.publication,
                )
            })
            .collect();
        let expected = [
            (
                DeadLetterReason::NoSubscriber,
                id(7),
                TOPIC.into(),
                Some(object(3)),
            ),
            (DeadLetterReason::UnknownFrame, id(7), "novel".into(), None),
        ];
        assert_eq!(letters, expected[..capacity]);
        let count = |name| counter(&station.status().counters, &format!("dead_letters_{name}"));
        assert_eq!(
            ["no_subscriber", "unknown_frame", "discarded"].map(count),
            [3, 1, capacity as u64]
        );
    }
}
